"""TCP connections through a kubeconfig's ``proxy-url``. Only a client that has one imports this module.

python-socks speaks SOCKS5. CONNECT is left to ``http.client``, because python-socks reads the proxy's response only
once, and would take the rest of a head that arrives in two segments for the server's data.
"""

import base64
import contextlib
import http.client
import socket
from urllib.parse import SplitResult, unquote, unquote_to_bytes, urlsplit

from python_socks import ProxyConnectionError, ProxyError, ProxyType
from python_socks.sync import Proxy

from minik8s.net import socketerror

_SOCKS_PORT = 1080


def connect(proxy_url: str, host: str, port: int, timeout: float) -> socket.socket:
    """Connect to ``host:port`` through the proxy, which resolves the name. Blocks; raises an OSError that names the
    proxy.
    """
    proxy = urlsplit(proxy_url)
    try:
        return (_by_connect if proxy.scheme == "http" else _by_socks5)(proxy, host, port, timeout)
    except (OSError, ValueError, ProxyError, http.client.HTTPException) as error:
        address = proxy.netloc.rpartition("@")[2]
        cause = error.__context__ if isinstance(error, ProxyConnectionError) else None
        raise OSError(f"proxy {proxy.scheme}://{address}: {socketerror.reason(cause or error)}") from error


def _by_socks5(proxy: SplitResult, host: str, port: int, timeout: float) -> socket.socket:
    login = (unquote(proxy.username or ""), unquote(proxy.password or ""))
    server = Proxy(ProxyType.SOCKS5, proxy.hostname or "", proxy.port or _SOCKS_PORT, *login, rdns=True)
    return server.connect(host, port, timeout)


def _by_connect(proxy: SplitResult, host: str, port: int, timeout: float) -> socket.socket:
    target = (f"[{host}]" if ":" in host else host.encode("idna").decode()) + f":{port}"
    headers = {"Host": target}
    if proxy.username:
        login = unquote_to_bytes(f"{proxy.username}:{proxy.password or ''}")
        headers["Proxy-Authorization"] = f"Basic {base64.b64encode(login).decode()}"
    connection = http.client.HTTPConnection(proxy.hostname or "", proxy.port or http.client.HTTP_PORT, timeout)
    with contextlib.closing(connection):
        connection.request("CONNECT", target, headers=headers)
        with connection.sock.dup() as sock, connection.getresponse() as response:  # which closes the original
            if not 200 <= response.status < 300:
                raise OSError(f"it answered CONNECT with {response.status} {response.reason[:100]}")
            return sock.dup()
