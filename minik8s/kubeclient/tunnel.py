"""TCP connections through a kubeconfig's ``proxy-url``: HTTP CONNECT (RFC 9110) or SOCKS5 (RFC 1928, RFC 1929)."""

import base64
import ipaddress
import re
import socket
from urllib.parse import SplitResult, unquote_to_bytes, urlsplit

from minik8s.componentbase.net.httprequest import encode_head
from minik8s.kubeclient.wire import CONNECT_TIMEOUT

_MAX_HEAD = 1 << 16
_NO_AUTHENTICATION = b"\x05\x00"
_PASSWORD = b"\x05\x02"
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
        sock = socket.create_connection((proxy.hostname, proxy.port or (80 if is_http else 1080)), CONNECT_TIMEOUT)
        (_http_connect if is_http else _socks5)(sock, proxy, host, port)
    except (OSError, ValueError) as error:
        if sock is not None:
            sock.close()
        raise OSError(f"proxy {proxy.scheme}://{proxy.netloc.rpartition('@')[2]}: {error}") from error
    return sock


def _login(proxy: SplitResult) -> tuple[bytes, bytes]:
    return unquote_to_bytes(proxy.username or ""), unquote_to_bytes(proxy.password or "")


def _receive(sock: socket.socket, size: int) -> bytes:
    data = b""
    while len(data) < size:
        if not (more := sock.recv(size - len(data))):
            raise OSError("it closed the connection")
        data += more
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
        raise OSError(f"it answered CONNECT with {head.splitlines()[0][:100].decode('latin-1')!r}")


def _socks5(sock: socket.socket, proxy: SplitResult, host: str, port: int) -> None:
    sock.sendall(b"\x05\x02\x00\x02" if proxy.username else b"\x05\x01\x00")
    method = _receive(sock, 2)
    if method == _PASSWORD and proxy.username:
        sock.sendall(b"\x01" + b"".join(bytes([len(part)]) + part for part in _login(proxy)))
        if _receive(sock, 2)[1]:
            raise OSError("it refused the user name and password")
    elif method != _NO_AUTHENTICATION:
        raise OSError("it does not speak SOCKS5, or needs another authentication method")
    try:
        packed = ipaddress.ip_address(host).packed
        address = (b"\x01" if len(packed) == 4 else b"\x04") + packed
    except ValueError:
        name = host.encode("idna")
        address = bytes([3, len(name)]) + name
    sock.sendall(b"\x05\x01\x00" + address + port.to_bytes(2))
    _, status, _, address_type = _receive(sock, 4)
    if status:
        raise OSError(_SOCKS_FAILURES.get(status, f"SOCKS5 failure {status}"))
    _receive(sock, ({1: 4, 4: 16}.get(address_type) or _receive(sock, 1)[0]) + 2)
