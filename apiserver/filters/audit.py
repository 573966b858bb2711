"""The audit filter: gives each request an ``AuditContext`` and emits its first and last stage."""

from collections.abc import Awaitable
from typing import Protocol

from starlette.types import ASGIApp

from minik8s.apiserver.context import Context
from minik8s.apiserver.handlers.responsewriters import write_error
from minik8s.apiserver.request import REQUEST, AuditRecorder, Receive, Request, Scope, Send

_SWITCHING_PROTOCOLS = 101


class Auditor(Protocol):
    """What the server needs of ``audit.auditor.PolicyAuditor``, which is imported only if auditing is configured."""

    def begin(self, request: Request) -> AuditRecorder | None:
        """Return the request's audit context, or None if the policy does not audit it."""

    def stop_batching(self) -> None:
        """Deliver the buffered events, and all later ones, without delay."""

    async def shutdown(self, seconds: float) -> None:
        """Wait up to ``seconds`` for the delivery of the buffered events, and log those that are lost."""


class AuditFilter:
    """Audits each request, like upstream's ``WithAudit``. Later filters and ``responsewriters`` add details to
    ``request.audit``.
    """

    def __init__(self, app: ASGIApp, context: Context, auditor: Auditor | None) -> None:
        self._app = app
        self._metrics = context.metrics
        self._auditor = auditor

    def __call__(self, scope: Scope, receive: Receive, send: Send) -> Awaitable[None]:
        audit = None if self._auditor is None else self._auditor.begin(scope[REQUEST])
        return self._app(scope, receive, send) if audit is None else self._audited(scope[REQUEST], audit)

    async def _audited(self, request: Request, audit: AuditRecorder) -> None:
        request.audit = audit
        request.receive = audit.capture_body(request.receive)
        audit.emit("RequestReceived")
        try:
            await self._app(request.scope, request.receive, request.send)
            audit.status = audit.status or _SWITCHING_PROTOCOLS  # no response: a handler took over the connection
        except Exception as error:
            await write_error(request, error, self._metrics)  # here, so that the event includes it
        finally:
            audit.emit("ResponseComplete")
            request.audit = None
