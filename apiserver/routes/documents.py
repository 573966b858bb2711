"""The FastAPI application of what is neither a resource nor discovery: version, metrics, schemas.

It is built with the first request that needs it: FastAPI takes longer to import than the rest of the server, and a
cluster's own components never ask for these documents.
"""

import gzip
from typing import Any

import orjson
from fastapi import FastAPI, Request
from fastapi.responses import PlainTextResponse, Response

from minik8s.apimachinery.release import BUILD
from minik8s.apiserver.context import Context
from minik8s.apiserver.discovery import documents as discovery
from minik8s.apiserver.flowcontrol.metrics import PAGES
from minik8s.apiserver.openapi import documents, v2_protobuf
from minik8s.apiserver.openapi.rendered import V2, V2_PROTOBUF, Rendered
from minik8s.apiserver.response import not_allowed
from minik8s.apiserver.routes import version


def build(context: Context) -> FastAPI:
    """Routes only; who may ask is decided before a request gets here."""
    rendered = Rendered(lambda group: b"" if context.custom is None else context.custom.published(group))
    app = FastAPI(title="minik8s", version=BUILD, docs_url=None, redoc_url=None, openapi_url=None)

    @app.get("/version")
    @app.get("/version/")
    async def get_version() -> Response:
        return _document(version.document())

    @app.get("/metrics")
    async def metrics() -> Response:
        return PlainTextResponse(context.metrics.render(), media_type="text/plain; version=0.0.4; charset=utf-8")

    @app.get("/debug/api_priority_and_fairness/{page}")
    async def flows(page: str) -> Response:
        return PlainTextResponse(context.flows.told.page(page)) if page in PAGES else _not_found()

    @app.get("/")
    async def paths() -> Response:
        found = [p for p in (getattr(r, "path", "{") for r in app.routes) if "{" not in p]
        roots = {r.api_root for r in context.endpoints}
        return _document({"paths": sorted({*found, *roots, "/api", "/apis"} - {"/"})})

    @app.get("/openapi/v3")
    async def openapi_index() -> Response:
        index = documents.v3_index()
        index["paths"] |= context.aggregation.schemas()
        return _document(index)

    @app.get("/openapi/v3/{group_version:path}")
    async def openapi_v3(group_version: str, request: Request) -> Response:
        if group_version not in documents.document_names():
            return _not_found()
        headers = {"vary": "Accept"}
        if "hash" in request.query_params:
            headers["cache-control"] = "public, immutable"  # the address changes with the content
        return _compressed(request, await rendered.get(group_version), headers)

    @app.get("/openapi/v2")
    async def openapi_v2(request: Request) -> Response:
        wanted = request.headers.get("accept", "").split(",")[0].strip()
        protobuf, others = wanted == v2_protobuf.MEDIA_TYPE, context.aggregation
        if others.documents():
            body = await others.described(await rendered.get(V2), protobuf=protobuf)
        else:
            body = await rendered.get(V2_PROTOBUF if protobuf else V2)
        media_type = "application/octet-stream" if protobuf else "application/json"
        return _compressed(request, body, {"vary": "Accept"}, media_type)

    @app.exception_handler(404)
    async def not_found(request: Request, error: Exception) -> Response:
        return _not_found()

    @app.exception_handler(405)
    async def other_method(request: Request, error: Exception) -> Response:
        return _document(not_allowed().status(), status=405)

    return app


def _compressed(
    request: Request, body: bytes, headers: dict[str, str], media_type: str = "application/json"
) -> Response:
    """``body`` is compressed already; who does not accept that gets it unpacked."""
    tag = discovery.etag(body)
    headers = {**headers, "etag": tag}
    if request.headers.get("if-none-match") == tag:
        return Response(status_code=304, headers=headers)
    if "gzip" in request.headers.get("accept-encoding", ""):
        headers["content-encoding"] = "gzip"
    else:
        body = gzip.decompress(body)
    return Response(body, media_type=media_type, headers=headers)


def _not_found() -> Response:
    return PlainTextResponse("404 page not found\n", 404)


def _document(document: Any, status: int = 200) -> Response:
    return Response(orjson.dumps(document), status, media_type="application/json")
