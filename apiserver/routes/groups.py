"""The discovery router: ``/api``, ``/apis`` and the groups and versions below them, in legacy or aggregated form."""

from collections.abc import Callable

import orjson
from fastapi import APIRouter

from minik8s.apimachinery.meta import Object
from minik8s.apiserver.context import Context
from minik8s.apiserver.discovery import documents
from minik8s.apiserver.request import Request
from minik8s.apiserver.response import Response, not_found_response, page_not_found
from minik8s.apiserver.routes.base import DocumentEndpoint, PlainRoute


def router(context: Context) -> APIRouter:
    """Return the discovery router. Each path is also served with a trailing slash."""
    table: dict[str, Callable[..., Response]] = {
        "/api": core_versions,
        "/api/": core_versions,
        "/apis": group_list,
        "/apis/": group_list,
        "/api/{version:path}": resource_list,
        "/apis/{group}": api_group,
        "/apis/{group}/": api_group,
        "/apis/{group}/{version:path}": resource_list,
        "/apis//{version:path}": resource_list,
    }
    routes = APIRouter()
    routes.routes.extend(PlainRoute(path, DocumentEndpoint(context, build)) for path, build in table.items())
    return routes


def core_versions(request: Request, context: Context) -> Response:
    """Return ``/api``: the versions of the core group."""
    return _negotiated(request, context, [""], lambda: documents.api_versions(context.address))


def group_list(request: Request, context: Context) -> Response:
    """Return ``/apis``: all named groups, those of aggregated API servers included."""
    return _negotiated(request, context, context.aggregation.groups(), context.aggregation.api_group_list)


def api_group(request: Request, context: Context, group: str) -> Response:
    """Return a group's ``APIGroup``, or 404."""
    if group not in context.aggregation.groups():
        return page_not_found()
    return _document({"kind": "APIGroup", "apiVersion": "v1", **context.aggregation.api_group(group)})


def resource_list(request: Request, context: Context, version: str, group: str = "") -> Response:
    """Return a group version's ``APIResourceList``, or 404."""
    try:
        return _document(documents.api_resource_list(group, version.removesuffix("/")))
    except KeyError:
        return not_found_response(request)


def _document(document: Object, *headers: tuple[bytes, bytes]) -> Response:
    return Response(orjson.dumps(document, option=orjson.OPT_APPEND_NEWLINE), headers=headers)


def _negotiated(request: Request, context: Context, groups: list[str], legacy: Callable[[], Object]) -> Response:
    """Return aggregated discovery, with an ETag, if the client accepts it; otherwise the legacy document."""
    vary = (b"vary", b"Accept")
    version = _aggregated_version(request.header(b"accept"))
    if version is None:
        return _document(legacy(), vary)

    body = documents.encode(context.aggregation.aggregated(groups, version))
    tag = documents.etag(body)
    headers = ((b"etag", tag.encode()), vary)
    caching = (b"cache-control", b"public")
    media = f"application/json;g={documents.AGGREGATED_GROUP};v={version};as=APIGroupDiscoveryList".encode()
    if request.header(b"if-none-match") == tag:
        # A 304 needs the content type too: caches apply its headers to the body that they hold.
        return Response(b"", 304, media, headers, caching)
    return Response(body, 200, media, headers, caching)


def _aggregated_version(accept: str) -> str | None:
    """Return the version of aggregated discovery that an Accept header prefers, or None for the legacy form."""
    for clause in accept.split(","):
        pairs = (part.strip().partition("=") for part in clause.split(";"))
        parameters = {name: value for name, _, value in pairs}
        if "application/json" not in parameters:
            continue
        if not parameters.get("g"):
            return None
        if parameters["g"] == documents.AGGREGATED_GROUP and parameters.get("v") in ("v2", "v2beta1"):
            return parameters["v"]
    return None
