"""The ``proxy`` subresource of pods, Services and nodes: forwards any request to the backend.

The name may be ``name``, ``name:port`` or ``scheme:name:port``. Links in the response are rewritten to lead back
through the proxy, and an upgrade joins the two connections. The client's credentials are never forwarded.
"""

import asyncio
import ipaddress
import posixpath
import socket
from collections.abc import AsyncIterator
from dataclasses import replace
from typing import override
from urllib.parse import quote, unquote

from minik8s.apimachinery import errors
from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.meta import Object
from minik8s.apiserver import forwarding
from minik8s.apiserver.authentication.websocket import without_token
from minik8s.apiserver.context import Context
from minik8s.apiserver.endpoint import Endpoint
from minik8s.apiserver.handlers.subresources import pages
from minik8s.apiserver.handlers.subresources.admission import admit_connection
from minik8s.apiserver.handlers.subresources.container import find_node
from minik8s.apiserver.handlers.subresources.links import Links
from minik8s.apiserver.kubelet import LOOP_HEADER
from minik8s.apiserver.request import Request, RequestInfo
from minik8s.apiserver.response import Response, Stream
from minik8s.componentbase.serving.connection import allow_status
from minik8s.net import httpstream
from minik8s.net.httpstream import HttpError, Location, StreamedResponse
from minik8s.net.tls import unverified
from minik8s.util.world import current_world

_MAX_PORT = 65535
#: Hop-by-hop and credential headers, which are never forwarded.
_HOP_BY_HOP = frozenset((
    "connection", "keep-alive", "proxy-connection", "proxy-authenticate", "proxy-authorization", "te", "trailer",
    "transfer-encoding", "upgrade", "expect",
))  # fmt: skip
_CREDENTIALS = ("authorization", "impersonate-")
_FORWARDED = ("x-forwarded-for", "x-forwarded-uri")
#: Response headers that are dropped: uvicorn sets the date, and the backend must not set the CORS policy.
_NOT_RETURNED = _HOP_BY_HOP | {
    "date", "access-control-allow-credentials", "access-control-allow-headers", "access-control-allow-methods",
    "access-control-allow-origin",
}  # fmt: skip
#: Characters that need no escaping in a path.
SAFE = "/~!$&'()*+,;=:@"
_DEFAULT_PORTS = {"": 80, "http": 80, "https": 443}


async def node(request: Request, endpoint: Endpoint, context: Context) -> Response | Stream | None:
    """Proxy to the node's kubelet, or to another port of the node."""
    await admit_connection(request, endpoint, context, {"path": request.info.rest})
    scheme, name, port = split_name(request.info.name, "node")
    kubelet = context.kubelets.location(find_node(name, context))
    addresses = await _resolve(kubelet.host, context)
    if port and port != str(kubelet.port):
        hosts = [_check_host(address) for address in addresses]
        return await _forward(request, _location(scheme, hosts[0], port))

    is_hollow = bool(kubelet.headers)  # then the loopback address is this server's choice, not the node's
    allow_loopback = is_hollow or _nodes_are_on_loopback(context)
    hosts = [_check_host(address, allow_loopback=allow_loopback) for address in addresses]
    headers = (*kubelet.headers, (LOOP_HEADER.decode(), "true"))
    # Connect to the address that was checked: a name could resolve differently the next time.
    location = replace(kubelet, host=hosts[0], name=kubelet.host, headers=headers)
    return await _forward(request, location)


async def pod(request: Request, endpoint: Endpoint, context: Context) -> Response | Stream | None:
    await admit_connection(request, endpoint, context, {"path": request.info.rest})
    scheme, name, port = split_name(request.info.name, "pod")
    await endpoint.cacher.consistent()
    target_pod = _lookup(endpoint, request.info.namespace, name)
    if target_pod is None:
        raise endpoint.not_found(name)
    if not port:
        ports = [c["ports"][0]["containerPort"] for c in target_pod["spec"].get("containers") or () if c.get("ports")]
        port = str(ports[0]) if ports else ""
    host = _check_pod_host(_pod_ips(target_pod)[0], target_pod, context)
    return await _forward(request, _location(scheme, host, port))


async def service(request: Request, endpoint: Endpoint, context: Context) -> Response | Stream | None:
    """Proxy to a random ready pod of the Service. As upstream, endpoints that are not pods are not used."""
    await admit_connection(request, endpoint, context, {"path": request.info.rest})
    namespace = request.info.namespace
    scheme, name, port = split_name(request.info.name, "service")
    await endpoint.cacher.consistent()
    if port.isdigit():
        port = _service_port_name(endpoint, namespace, name, port)
    endpoints = _lookup(context.endpoint("", "endpoints"), namespace, name)
    if endpoints is None:
        raise endpoint.not_found(name)  # names the requested resource, as upstream
    subsets = endpoints.get("subsets") or []
    if not subsets:
        raise errors.service_unavailable(f"no endpoints available for service {errors.quote(name)}")

    for subset in current_world().random.sample(subsets, len(subsets)):
        number = next((entry["port"] for entry in subset.get("ports") or () if entry.get("name", "") == port), None)
        if number is None:
            continue
        addresses = subset.get("addresses") or []
        for address in current_world().random.sample(addresses, len(addresses)):
            backend_pod = _pod_behind(address, namespace, context)
            if backend_pod is not None:
                host = _check_pod_host(address["ip"], backend_pod, context)
                return await _forward(request, _location(scheme, host, str(number)))
    raise errors.service_unavailable(f"no endpoints available for service {errors.quote(request.info.name)}")


# --- resolving the target


def split_name(text: str, what: str) -> tuple[str, str, str]:
    """Split ``[scheme:]name[:port]`` into its parts, which are empty if omitted. Raises 400 if it is invalid."""
    match text.split(":"):
        case [name] if name:
            return "", name, ""
        case [name, port] if name:
            return "", name, port
        case [scheme, name, port] if name and scheme in _DEFAULT_PORTS:
            return scheme, name, port
    raise errors.bad_request(f"invalid {what} request {errors.quote(text)}")


def _service_port_name(services: Endpoint, namespace: str, name: str, number: str) -> str:
    """Return the name of a Service's port, by which its Endpoints list it."""
    target_service = _lookup(services, namespace, name)
    if target_service is None:
        raise services.not_found(name)
    for port in target_service["spec"].get("ports") or ():
        if port["port"] == int(number):
            return str(port.get("name", ""))
    raise errors.service_unavailable(f"no service port {int(number)} found for service {errors.quote(name)}")


def _location(scheme: str, host: str, port: str) -> Location:
    if port and not (port.isdigit() and int(port) <= _MAX_PORT):
        # Upstream reports this when it dials.
        text = f"error trying to reach service: dial tcp: lookup tcp/{port}: unknown port"
        raise errors.service_unavailable(text)
    tls = unverified.context() if scheme == "https" else None  # as upstream: encrypt, but do not verify the server
    return Location(host, int(port) if port else _DEFAULT_PORTS[scheme], tls)


async def _resolve(host: str, context: Context) -> list[str]:
    """Return the IP addresses of a node's address, which may be a name. Those of this server's family come first."""
    if _parse_address(host) is not None:
        return [host]
    try:
        answers = await asyncio.get_running_loop().getaddrinfo(host, None, type=socket.SOCK_STREAM)
    except (OSError, ValueError) as error:
        raise errors.bad_request(f"lookup {host}: {error}") from None
    is_ipv6 = ":" in context.options.advertise_address
    return sorted((str(answer[4][0]) for answer in answers), key=lambda address: (":" in address) != is_ipv6)


def _parse_address(host: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        return None
    return getattr(address, "ipv4_mapped", None) or address  # ::ffff:127.0.0.1 connects to 127.0.0.1


def _is_loopback(host: str) -> bool:
    address = _parse_address(host)
    return address is not None and address.is_loopback


def _nodes_are_on_loopback(context: Context) -> bool:
    """Return whether nodes share this server's network, as in a cluster without network namespaces.

    They do if they reach it on loopback. A Node's own status cannot tell, because its kubelet writes it.
    """
    return _is_loopback(context.options.advertise_address)


def _check_host(host: str, *, allow_loopback: bool = False) -> str:
    """Return the host if it may be proxied to. Raises 400 for loopback and similar addresses, which a kubelet could
    write into a status.
    """
    if allow_loopback and _is_loopback(host):
        return host
    address = _parse_address(host)
    if address is None or address.is_loopback or address.is_link_local:
        raise errors.bad_request("address not allowed")
    if address.is_multicast or address.is_unspecified:
        raise errors.bad_request("address not allowed")
    return host


def _check_pod_host(host: str, pod: Object, context: Context) -> str:
    """Like ``_check_host``, but where nodes are on loopback, a pod may have its node's address."""
    node_name = pod["spec"].get("nodeName")
    if node_name and _is_loopback(host) and _nodes_are_on_loopback(context):
        node_host = context.kubelets.location(find_node(node_name, context)).host
        return _check_host(host, allow_loopback=node_host == host)
    return _check_host(host)


def _pod_ips(pod: Object) -> list[str]:
    """Return the pod's IP addresses, one per family, the primary first."""
    return [str(entry.get("ip") or "") for entry in (pod.get("status") or {}).get("podIPs") or [{}]]


def _pod_behind(address: Object, namespace: str, context: Context) -> Object | None:
    reference = address.get("targetRef") or {}
    if reference.get("namespace") != namespace:
        return None
    target_pod = _lookup(context.endpoint("", "pods"), namespace, reference.get("name", ""))
    return target_pod if target_pod is not None and address["ip"] in _pod_ips(target_pod) else None


def _lookup(endpoint: Endpoint, namespace: str, name: str) -> Object | None:
    entry = endpoint.cache.get(endpoint.key(namespace, name))
    return None if entry is None else endpoint.decode_entry(entry)


# --- forwarding


async def _forward(request: Request, location: Location) -> Response | Stream | None:
    info = request.info
    path = request.scope["path"]
    target, prefix = _target(info)
    query = request.scope["query_string"].decode("latin-1")
    suffix = f"?{query}" if query else ""
    if not upgrading(request) and not target and request.method in ("GET", "HEAD"):
        # Redirect to the trailing slash, so that a page's relative links stay below the proxy.
        return Response(b"", 301, headers=[(b"location", f"{quote(path, safe=SAFE)}/{suffix}".encode("latin-1"))])
    headers = headers_for(request, prefix + target)
    if not any(name == "host" for name, _ in headers):  # HTTP/1.0 needs none, but the backend is sent HTTP/1.1
        headers.append(("Host", location.authority))
    if "\N{REPLACEMENT CHARACTER}" in target:  # decoding has lost bytes that are not UTF-8
        target, _ = _target(RequestInfo(request.method, unquote(request.scope["raw_path"], errors="surrogateescape")))
    escaped = quote(target or "/", safe=SAFE, errors="surrogateescape")
    return await _exchange(request, location, escaped + suffix, headers, prefix)


def upgrading(request: Request) -> bool:
    return "upgrade" in request.header(b"connection").lower()


def _target(info: RequestInfo) -> tuple[str, str]:
    """Return the normalized path to request from the backend, and the proxy's own path."""
    rest = info.rest
    cleaned = posixpath.normpath(rest).replace("//", "/") if rest else ""
    if rest.endswith("/") and not cleaned.endswith("/"):
        cleaned += "/"
    return cleaned, info.path.removesuffix(rest)


def headers_for(request: Request, uri: str) -> list[tuple[str, str]]:
    """Return the headers to send to the backend: the client's, without hop-by-hop headers and credentials."""
    if request.header(b"transfer-encoding").lower() not in ("", "chunked"):
        raise StatusError(501, "", "Unsupported transfer encoding", {})
    if sum(name == b"host" for name, _ in request.scope["headers"]) > 1:
        raise errors.bad_request("too many Host headers")
    connection_headers = {word.strip().lower() for word in request.header(b"connection").split(",")}
    forwarded: list[tuple[str, str]] = []
    for raw, value in request.scope["headers"]:
        name = raw.decode("latin-1")
        if name in _HOP_BY_HOP or name.startswith(_CREDENTIALS) or name in _FORWARDED:
            continue
        if (
            name in connection_headers and name != "content-length"
        ):  # without its length a body would be read as the next request
            continue
        text = value.decode("latin-1")
        forwarded.append((name, without_token(text) if name == "sec-websocket-protocol" else text))

    client = request.scope.get("client")
    forwarded_for = request.header(b"x-forwarded-for")
    if client:
        forwarded.append(("X-Forwarded-For", f"{forwarded_for}, {client[0]}" if forwarded_for else client[0]))
    forwarded.append(("X-Forwarded-Uri", quote(uri, safe=SAFE)))
    if upgrading(request):
        forwarded += [("Connection", "Upgrade"), ("Upgrade", request.header(b"upgrade"))]
    else:
        forwarded.append(("Connection", "close"))
        if request.header(b"transfer-encoding"):
            forwarded.append(("Transfer-Encoding", "chunked"))
    return forwarded


async def _exchange(
    request: Request, location: Location, target: str, headers: list[tuple[str, str]], prefix: str
) -> Response | Stream | None:
    """Send the request to the backend. Return its response, or None once an upgraded connection has ended."""
    upgrade = upgrading(request)
    links = Links(prefix, location.authority, request.header(b"host"))
    try:
        response = await forwarding.send(
            request.scope.get("connection"), location, request.method, target, headers, body_of(request)
        )
        if not upgrade or response.status >= 400:
            return await passed(request, response, links)
    except HttpError as error:
        if upgrade:
            raise StatusError(500, "", f"error dialing backend: {error}", {}) from None
        raise errors.service_unavailable(f"error trying to reach service: {error}") from None
    if response.status != 101:
        response.close()
        raise StatusError(500, "", f"invalid upgrade response: status code {response.status}", {})
    await httpstream.splice(response, *request.scope["connection"].take_over())
    return None


async def passed(request: Request, answer: StreamedResponse, links: Links) -> ProxiedResponse:
    """Wrap a backend's response for the client, rewriting the links of an HTML page."""
    if answer.status == 101:
        answer.close()
        raise HttpError("unexpected 101 Switching Protocols")
    connection = request.scope.get("connection")
    if connection is not None:
        connection.on_lost(answer.close)
    body: AsyncIterator[bytes] = answer.body()
    length = answer.length
    media_type = answer.headers.get("content-type", "").partition(";")[0].strip()
    if media_type == "text/html" and "location" not in answer.headers:
        body, length = await pages.changed(answer, links)
    return ProxiedResponse(answer, links, body, length)


async def body_of(request: Request) -> AsyncIterator[bytes]:
    """Yield the request body as it arrives, without a size limit, in chunked encoding if the client used that."""
    chunked = bool(request.header(b"transfer-encoding"))
    if upgrading(request) and request.header(b"content-length") in ("", "0"):
        return
    more = True
    while more:
        message = await request.receive()
        if message["type"] == "http.disconnect":
            return
        data = message.get("body", b"")
        more = message.get("more_body", False)
        if data:
            yield b"%x\r\n%b\r\n" % (len(data), data) if chunked else data
    if chunked:
        yield b"0\r\n\r\n"


class ProxiedResponse(Stream):
    """A backend's response, streamed to the client. ``length`` is its size in bytes, if known."""

    def __init__(self, answer: StreamedResponse, links: Links, body: AsyncIterator[bytes], length: int | None) -> None:
        connection_headers = {word.strip().lower() for word in answer.headers.get("connection", "").split(",")}
        headers = [(k, v) for k, v in answer.listed if k not in _NOT_RETURNED and k not in connection_headers]
        headers = [(k, links.url(v) if k == "location" else v) for k, v in headers]
        if length is not None:
            headers.append(("content-length", str(length)))
        if not any(k == "cache-control" for k, _ in headers):
            headers.append(("cache-control", "no-cache, private"))
        encoded = [(k.encode("latin-1"), v.encode("latin-1")) for k, v in headers]
        allow_status(answer.status)
        super().__init__(body, answer.status, headers=encoded)

    @override
    def head(self, request: Request) -> list[tuple[bytes, bytes]]:
        return list(self.headers)
