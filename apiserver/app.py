"""The FastAPI application: a chain of filters in front of the routers. Upstream: ``DefaultBuildHandlerChain``."""

import asyncio
import contextlib
from collections.abc import AsyncIterator
from typing import override

from fastapi import APIRouter, FastAPI
from starlette.middleware import Middleware
from starlette.types import ASGIApp

from minik8s.apimachinery.release import BUILD
from minik8s.apiserver.context import Context
from minik8s.apiserver.faults.injector import Injector, Settings
from minik8s.apiserver.filters.audit import AuditFilter, Auditor
from minik8s.apiserver.filters.authentication import AuthenticationFilter
from minik8s.apiserver.filters.authorization import AuthorizationFilter
from minik8s.apiserver.filters.flowcontrol import FlowControlFilter
from minik8s.apiserver.filters.impersonation import ImpersonationFilter
from minik8s.apiserver.filters.requestinfo import RequestInfoFilter
from minik8s.apiserver.routes import dashboard, debug, groups, healthz, oidc, openapi, resources, version
from minik8s.apiserver.routes.base import NotFound
from minik8s.apiserver.routes.tracing import LazyTracing

#: From the start of a shutdown. Requests get 5 s to end, and the supervisor kills a process after 6 s.
_FLUSH_SECONDS = 5.5


def filters(
    context: Context, auditor: Auditor | None, tracing: LazyTracing | None = None, faults: Middleware | None = None
) -> list[Middleware]:
    """Return the ASGI middleware that every request passes, outermost first.

    Tracing adds two only while it is on, and fault injection one only with ``--enable-fault-injection``.
    """
    start_span, filters_passed = tracing.filters() if tracing else ([], [])
    return [
        Middleware(RequestInfoFilter, context),
        Middleware(AuthenticationFilter, context, auditor),
        *start_span,
        Middleware(AuditFilter, context, auditor),
        Middleware(ImpersonationFilter, context),
        Middleware(FlowControlFilter, context),
        Middleware(AuthorizationFilter, context),
        *filters_passed,
        *([faults] if faults else []),
    ]


def routers(context: Context) -> list[APIRouter]:
    """Return the routers in matching order. Resources come first: they get most requests."""
    modules = (resources, healthz, groups, version, openapi, oidc, debug, dashboard)
    return [module.router(context) for module in modules]


class App(FastAPI):
    """The application of one API server. Without an ``auditor`` it keeps no audit log."""

    def __init__(self, context: Context, auditor: Auditor | None = None) -> None:
        super().__init__(
            title="minik8s",
            version=BUILD,
            openapi_url=None,  # the schemas are Kubernetes' own: see routes.openapi
            middleware=filters(context, auditor),
            telemetry={"tracing": False, "metrics": False, "logs": False},
        )
        self.router.default = NotFound(context)  # answers a path that no route matches
        self._context = context
        self._auditor = auditor
        self._tracing = LazyTracing(context, self._rebuild_filters)
        self._faults: Middleware | None = None
        for router in (*routers(context), self._tracing.router(), *self._enable_faults()):
            # No router has a prefix or dependencies, and include_router would match each request twice.
            self.router.routes.extend(router.routes)

    @contextlib.asynccontextmanager
    async def flushing(self) -> AsyncIterator[None]:
        """Deliver the buffered audit events and spans, with those of the requests that end during the block."""
        now = asyncio.get_running_loop().time
        deadline = now() + _FLUSH_SECONDS
        if self._auditor is not None:
            self._auditor.stop_batching()
        yield
        if self._auditor is not None:
            await self._auditor.shutdown(deadline - now())
        await self._tracing.shutdown()

    def _enable_faults(self) -> list[APIRouter]:
        """Add the fault filter if the server was started for it, and return the routers that control it."""
        if not self._context.options.enable_fault_injection:
            return []
        # Imported here, so that a server without fault injection starts sooner and stays smaller.
        from minik8s.apiserver.faults.filter import FaultFilter  # noqa: PLC0415
        from minik8s.apiserver.routes import faults  # noqa: PLC0415

        injector = Injector(self._context.options.fault_injection_log)
        injector.configure(Settings.model_validate_json(self._context.options.fault_injection_settings))
        self._faults = Middleware(FaultFilter, self._context, injector)
        self._rebuild_filters()
        return [faults.router(injector)]

    def _rebuild_filters(self) -> None:
        """Make new requests pass the current filter list. Requests in flight keep the old one."""
        self.user_middleware = filters(self._context, self._auditor, self._tracing, self._faults)
        self.middleware_stack = self.build_middleware_stack()

    @override
    def build_middleware_stack(self) -> ASGIApp:
        """Wrap the router in the filters and nothing else.

        FastAPI's default error middleware is left out: errors must be ``Status`` objects, which the filters send, and
        its wrappers around ``send`` would cost every request time and the single write of ``Protocol.respond``.
        """
        app: ASGIApp = self.router.app
        for cls, args, kwargs in reversed(self.user_middleware):
            app = cls(app, *args, **kwargs)
        return app
