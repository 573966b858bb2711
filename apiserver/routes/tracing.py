"""The router for ``/debug/tracing``, which imports :mod:`apiserver.tracing` when it is first needed."""

from collections.abc import Callable
from typing import TYPE_CHECKING

from fastapi import APIRouter
from starlette.middleware import Middleware

from minik8s.api import storekeys
from minik8s.apiserver.context import Context
from minik8s.apiserver.request import REQUEST, Receive, Scope, Send
from minik8s.apiserver.routes.base import PlainRoute
from minik8s.apiserver.storage.store import KeyValue

if TYPE_CHECKING:
    from minik8s.apiserver.tracing.api import TracingApi


class LazyTracing:
    """Loads tracing at the first request for it, or when one of its keys appears in the store.

    ``on_switch`` is called whenever ``filters`` would return something else.
    """

    def __init__(self, context: Context, on_switch: Callable[[], None]) -> None:
        self._context = context
        self._on_switch = on_switch
        self._api: TracingApi | None = None
        context.cacher.on_other_key.append(self._on_store_change)

    def router(self) -> APIRouter:
        """Return the router for ``/debug/tracing`` and the paths below it."""
        routes = APIRouter()
        routes.routes += [PlainRoute(path, self) for path in ("/debug/tracing", "/debug/tracing/{rest:path}")]
        return routes

    def filters(self) -> tuple[list[Middleware], list[Middleware]]:
        """Return the filters to put after authentication and after authorization; none while tracing is off."""
        return ([], []) if self._api is None else self._api.filters()

    async def shutdown(self) -> None:
        """Export the spans that are still queued."""
        if self._api is not None:
            await self._api.tracer.shutdown()

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        await self._load().serve(scope[REQUEST])

    def _on_store_change(self, change: KeyValue) -> None:
        if change.key.startswith(storekeys.TRACING if self._api else storekeys.TRACING_SWITCHES):
            self._load().tracer.observe(change)

    def _load(self) -> TracingApi:
        if self._api is None:
            from minik8s.apiserver.tracing.api import TracingApi  # noqa: PLC0415
            from minik8s.apiserver.tracing.tracer import Tracer  # noqa: PLC0415

            self._api = TracingApi(self._context, Tracer(self._context, self._on_switch))
        return self._api
