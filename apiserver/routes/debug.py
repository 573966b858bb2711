"""The router for ``/metrics``, the flow-control debug pages, and the index of paths at ``/``."""

from fastapi import APIRouter, Request, Response
from fastapi.responses import PlainTextResponse

from minik8s.apiserver.context import Context
from minik8s.apiserver.flowcontrol.metrics import PAGES
from minik8s.apiserver.response import page_not_found
from minik8s.apiserver.routes.base import FilteredRoute, ResponseAdapter, json_document
from minik8s.apiserver.timeslice import sliced
from minik8s.componentbase.slis import MEDIA_TYPE

_LISTED = ("/api", "/apis", "/metrics", "/metrics/slis", "/openapi/v2", "/openapi/v3", "/version", "/version/")


def router(context: Context) -> APIRouter:
    """Return the router for the pages that describe the running server."""
    routes = APIRouter(route_class=FilteredRoute)

    @routes.get("/metrics")
    async def get_metrics() -> Response:
        return PlainTextResponse(await sliced(context.metrics.render), media_type=MEDIA_TYPE)

    @routes.get("/metrics/slis")
    async def get_sli_metrics() -> Response:
        return PlainTextResponse(context.health.slis.render(), media_type=MEDIA_TYPE)

    @routes.get("/debug/api_priority_and_fairness/{page}")
    async def get_flow_control_page(request: Request) -> Response:
        page = request.path_params["page"]
        if page not in PAGES:
            return ResponseAdapter(page_not_found())
        return PlainTextResponse(context.flows.collector.page(page))

    @routes.get("/")
    async def get_index() -> Response:
        return json_document({"paths": sorted({*_LISTED, *(resource.api_root for resource in context.endpoints)})})

    return routes
