"""Discovery at its paths: ``/api``, ``/apis`` and what is below them, legacy or aggregated as the client asks."""

from typing import Any

import orjson

from minik8s.apiserver.context import Context
from minik8s.apiserver.discovery import documents
from minik8s.apiserver.request import Request
from minik8s.apiserver.response import Response, nothing_at, page_not_found


def answer(request: Request, context: Context) -> Response | None:
    """None for a path that is not discovery's."""
    every = context.aggregation
    match request.info.path.removesuffix("/").split("/")[1:]:
        case ["api"]:
            return _groups(request, [""], lambda: documents.api_versions(context.address), every.aggregated)
        case ["apis"]:
            return _groups(request, every.groups(), every.api_group_list, every.aggregated)
        case ["api", version]:
            return _resources(request, "", version)
        case ["apis", group]:
            if group not in every.groups():
                return page_not_found()
            return _document({"kind": "APIGroup", "apiVersion": "v1", **every.api_group(group)})
        case ["apis", group, version]:
            return _resources(request, group, version)
    return None


def _document(document: Any, *headers: tuple[bytes, bytes]) -> Response:
    return Response(orjson.dumps(document, option=orjson.OPT_APPEND_NEWLINE), headers=headers)


def _resources(request: Request, group: str, version: str) -> Response:
    try:
        return _document(documents.api_resource_list(group, version))
    except KeyError:
        return nothing_at(request)


def _groups(request: Request, groups: list[str], legacy: Any, aggregated: Any) -> Response:
    """The aggregated form for clients that ask for it, with an ETag so that they ask for it in full only once."""
    vary = (b"vary", b"Accept")
    for wanted in request.header(b"accept").split(","):
        parts = dict(p.strip().partition("=")[::2] for p in wanted.split(";"))
        if "application/json" not in parts:
            continue
        version = parts.get("v", "")
        if parts.get("g") == documents.AGGREGATED_GROUP and version in ("v2", "v2beta1"):
            body = documents.encode(aggregated(groups, version))
            tag = documents.etag(body)
            headers, public = ((b"etag", tag.encode()), vary), (b"cache-control", b"public")
            media = f"application/json;g={documents.AGGREGATED_GROUP};v={version};as=APIGroupDiscoveryList".encode()
            # Also with 304: caches put the new headers onto the old body, and the type says how to read that.
            status, body = (304, b"") if request.header(b"if-none-match") == tag else (200, body)
            return Response(body, status, media, headers, public)
        if not parts.get("g"):
            break
    return _document(legacy(), vary)
