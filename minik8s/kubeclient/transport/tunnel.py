"""TCP connections through a kubeconfig's ``proxy-url``: HTTP CONNECT (RFC 9110) or SOCKS5 (RFC 1928, RFC 1929).

The CONNECT handshake reads its own response, because it must leave the bytes after the head in the socket. Our HTTP
transports read ahead, and httpx would add its import time to every command behind a proxy.
"""

import base64
import ipaddress
import re
import socket
from urllib.parse import SplitResult, unquote_to_bytes, urlsplit

from minik8s.kubeclient.transport.wire import CONNECT_TIMEOUT
from minik8s.net import socketerror
from minik8s.net.httprequest import encode_head

_MAX_HEAD = 1 << 16
_DEFAULT_HTTP_PORT = 80
_DEFAULT_SOCKS_PORT = 1080

_SOCKS_VERSION = 5
_PASSWORD_VERSION = 1
#: Authentication methods.
_NO_AUTHENTICATION = 0
_PASSWORD = 2
#: The command, and the reserved byte after it.
_CONNECT = 1
_RESERVED = 0
#: Address types, and the sizes of those that have no length prefix.
_IPV4 = 1
_DOMAIN_NAME = 3
_IPV6 = 4
_ADDRESS_SIZES = {_IPV4: 4, _IPV6: 16}
_PORT_SIZE = 2
_SOCKS_FAILURES = {
    2: "not allowed by its rules",
    3: "network unreachable",
    4: "host unreachable",
    5: "connection refused",
}


def connect(proxy_url: str, host: str, port: int) -> socket.socket:
    """Connect to ``host:port`` through the proxy, which resolves the name. Blocks; raises an OSError that names the
    proxy.
    """
    proxy = urlsplit(proxy_url)
    is_http = proxy.scheme == "http"
    sock = None
    try:
        proxy_port = proxy.port or (_DEFAULT_HTTP_PORT if is_http else _DEFAULT_SOCKS_PORT)
        sock = socket.create_connection((proxy.hostname, proxy_port), CONNECT_TIMEOUT)
        handshake = _http_connect if is_http else _socks5
        handshake(sock, proxy, host, port)
    except (OSError, ValueError) as error:
        if sock is not None:
            sock.close()
        address = proxy.netloc.rpartition("@")[2]
        raise OSError(f"proxy {proxy.scheme}://{address}: {socketerror.reason(error)}") from error
    return sock


def _login(proxy: SplitResult) -> tuple[bytes, bytes]:
    return unquote_to_bytes(proxy.username or ""), unquote_to_bytes(proxy.password or "")


def _receive(sock: socket.socket, size: int) -> bytes:
    """Read exactly ``size`` bytes."""
    data = b""
    while len(data) < size:
        chunk = sock.recv(size - len(data))
        if not chunk:
            raise OSError("it closed the connection")
        data += chunk
    return data


def _http_connect(sock: socket.socket, proxy: SplitResult, host: str, port: int) -> None:
    target = (f"[{host}]" if ":" in host else host.encode("idna").decode()) + f":{port}"
    headers = {"Host": target}
    if proxy.username:
        headers["Proxy-Authorization"] = "Basic " + base64.b64encode(b":".join(_login(proxy))).decode()
    sock.sendall(encode_head("CONNECT", target, headers.items()))
    head = b""
    # Byte by byte: what follows the head belongs to the tunnel.
    while not head.endswith((b"\r\n\r\n", b"\n\n")) and len(head) < _MAX_HEAD:
        head += _receive(sock, 1)
    if not re.match(rb"HTTP/1\.\d 2\d\d", head):
        status_line = head.splitlines()[0].decode("latin-1")
        raise OSError(f"it answered CONNECT with {status_line[:100]!r}")


def _socks5(sock: socket.socket, proxy: SplitResult, host: str, port: int) -> None:
    _socks5_authenticate(sock, proxy)
    sock.sendall(bytes([_SOCKS_VERSION, _CONNECT, _RESERVED]) + _socks5_address(host) + port.to_bytes(_PORT_SIZE))
    _, status, _, address_type = _receive(sock, 4)
    if status:
        raise OSError(_SOCKS_FAILURES.get(status, f"SOCKS5 failure {status}"))
    # Skip the proxy's bound address and port.
    address_size = _ADDRESS_SIZES.get(address_type) or _receive(sock, 1)[0]
    _receive(sock, address_size + _PORT_SIZE)


def _socks5_authenticate(sock: socket.socket, proxy: SplitResult) -> None:
    offered = [_NO_AUTHENTICATION, _PASSWORD] if proxy.username else [_NO_AUTHENTICATION]
    sock.sendall(bytes([_SOCKS_VERSION, len(offered), *offered]))
    version, method = _receive(sock, 2)
    if version != _SOCKS_VERSION or method not in offered:
        raise OSError("it does not speak SOCKS5, or needs another authentication method")
    if method == _PASSWORD:
        username, password = _login(proxy)
        sock.sendall(bytes([_PASSWORD_VERSION, len(username), *username, len(password), *password]))
        _, status = _receive(sock, 2)
        if status:
            raise OSError("it refused the user name and password")


def _socks5_address(host: str) -> bytes:
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        name = host.encode("idna")
        return bytes([_DOMAIN_NAME, len(name)]) + name
    return bytes([_IPV4 if address.version == 4 else _IPV6]) + address.packed
