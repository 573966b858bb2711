"""Proxies an authorized request, watches and upgrades included, to the extension server of an APIService.

The extension server gets the user's identity in headers, but never the user's credentials.

Upstream: ``kube-aggregator/pkg/apiserver/handler_proxy.go``.
"""

import asyncio
from urllib.parse import quote

from minik8s.apimachinery.errors import StatusError
from minik8s.apiserver import forwarding
from minik8s.apiserver.aggregation.identity import headers_of, is_identity
from minik8s.apiserver.aggregation.provider import Provider
from minik8s.apiserver.handlers.subresources import proxy
from minik8s.apiserver.handlers.subresources.links import Links
from minik8s.apiserver.request import Request
from minik8s.apiserver.response import Response, Stream, text_response
from minik8s.apiserver.webhooks.client import CallFailed
from minik8s.net import httpstream
from minik8s.net.httpstream import HttpError, Location

#: The timeout for discovery and OpenAPI requests.
_DISCOVERY_SECONDS = 5.0
#: The most proxy hops allowed, since an APIService may point back to this server.
_MAX_PROXY_HOPS = 8
_REDIRECT = "the backend attempted to redirect this request, which is not permitted"
_UNCLEAN_PATH = 'a path with "//", "." or ".." is not passed on to an aggregated server: send the cleaned path'


def plain_error(code: int, why: str) -> Response:
    """Return a plain-text error response, as upstream's aggregator does."""
    return text_response(f"{why}\n", code)


async def proxy_request(request: Request, provider: Provider, own_names: frozenset[str]) -> Response | Stream | None:
    """Forward a request to an extension API server. Return its response, or None if the connection was upgraded.

    ``own_names`` are the names and prefixes of the ``--requestheader-*`` identity headers, which are stripped from
    the request along with ``X-Remote-*``.
    """
    path = request.info.path
    segments = path.split("/")
    if "." in segments or ".." in segments or "" in segments[1:-1]:
        return plain_error(404, _UNCLEAN_PATH)  # the backend might resolve it to a path other than the authorized one
    if request.header(b"x-forwarded-for").count(",") >= _MAX_PROXY_HOPS:
        return plain_error(508, "the request came through too many proxies")
    if not provider.available:
        return plain_error(503, "service unavailable")
    try:
        location = provider.location()
    except StatusError:
        return plain_error(503, "service unavailable")
    except CallFailed as error:
        return plain_error(500, str(error))
    upgrade = proxy.upgrading(request)
    try:
        if request.info.is_resource:
            return await _forward(request, location, own_names, upgrade)
        async with asyncio.timeout(_DISCOVERY_SECONDS):
            return await _forward(request, location, own_names, upgrade)
    except (HttpError, TimeoutError) as error:
        prefix = "error dialing backend" if upgrade else "error trying to reach service"
        return plain_error(503, f"{prefix}: {str(error) or 'context deadline exceeded'}")


async def _forward(
    request: Request, location: Location, own_names: frozenset[str], upgrade: bool
) -> Response | Stream | None:
    path = request.info.path
    query = request.scope["query_string"].decode("latin-1")
    target = quote(path, safe=proxy.SAFE)
    if query and not path.startswith("/openapi/"):  # an OpenAPI query holds only our own hash
        target += f"?{query}"
    headers = [("Host", location.authority), *headers_of(request.user)]
    for name, value in proxy.headers_for(request, path):
        names_user = is_identity(name) or name.startswith(tuple(own_names))
        if name != "host" and not names_user:
            headers.append((name, value))
    body = proxy.body_of(request)
    response = await forwarding.send(request.scope.get("connection"), location, request.method, target, headers, body)

    is_redirect = 300 <= response.status < 400 and "location" in response.headers
    if is_redirect and not upgrade:
        response.close()
        return plain_error(502, _REDIRECT)
    if not upgrade or response.status >= 400:
        return await proxy.passed(request, response, Links("", location.authority, request.header(b"host")))
    if response.status != 101:
        response.close()
        return plain_error(503, f"invalid upgrade response: status code {response.status}")
    await httpstream.splice(response, *request.scope["connection"].take_over())
    return None
