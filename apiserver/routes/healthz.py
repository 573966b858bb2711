"""The router for ``/healthz``, ``/livez``, ``/readyz`` and the individual checks below them."""

from fastapi import APIRouter

from minik8s.apiserver.context import Context
from minik8s.apiserver.handlers.responsewriters import write_response
from minik8s.apiserver.healthz import HEALTH_PATHS
from minik8s.apiserver.request import REQUEST, Receive, Scope, Send
from minik8s.apiserver.routes.base import PlainRoute


def router(context: Context) -> APIRouter:
    """Return the router for the health checks. As upstream, they accept any method."""
    routes = APIRouter()
    routes.routes.extend(PlainRoute(path + "{check:path}", _HealthEndpoint(context)) for path in HEALTH_PATHS)
    return routes


class _HealthEndpoint:
    def __init__(self, context: Context) -> None:
        self._context = context

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        request = scope[REQUEST]
        await write_response(request, await self._context.health.answer(request), self._context.metrics)
