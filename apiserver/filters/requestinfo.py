"""The outermost filter: parses the request, counts it as in flight, and turns exceptions into ``Status`` responses."""

from starlette.types import ASGIApp

from minik8s.apiserver.authentication.user import ANONYMOUS
from minik8s.apiserver.context import Context
from minik8s.apiserver.handlers.deadline import requested_timeout
from minik8s.apiserver.handlers.responsewriters import write_error
from minik8s.apiserver.request import REQUEST, Receive, Request, Scope, Send
from minik8s.apiserver.timeslice import Account

_STRANGERS = ("", ANONYMOUS)


class RequestInfoFilter:
    """Parses each request into a ``Request`` in the ASGI scope, counts it as in flight, and turns any exception into a
    ``Status`` response. Upstream: ``WithRequestInfo`` and ``WithPanicRecovery``.
    """

    def __init__(self, app: ASGIApp, context: Context) -> None:
        self._app = app
        self._metrics = context.metrics

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http":
            raise RuntimeError(f"unsupported ASGI scope type {scope['type']!r}: only http is served")
        request = Request(scope, receive, send)
        scope[REQUEST] = request
        info = request.info
        if info.verb == "list" and info.is_resource and request.flag("watch"):
            info.verb = "watch"
        if not info.is_long_running:
            request.inflight = "readOnly" if request.method in ("GET", "HEAD") else "mutating"
            self._metrics.inflight[request.inflight] += 1
        account = Account()
        account.open(request)
        try:
            if not info.is_resource and not info.is_long_running:
                requested_timeout(request)  # a resource's route checks it, and applies it
            await self._app(scope, receive, send)
        except Exception as error:
            await write_error(request, error, self._metrics)
        finally:
            account.close()
            if request.inflight:
                self._metrics.inflight[request.inflight] -= 1
            request.release_seats()
            if request.user.name in _STRANGERS and request.is_http2:
                scope["connection"].shutdown()  # as upstream, so that a flood without credentials costs handshakes
            del scope[REQUEST]  # an idle connection keeps its last scope, and must not keep the body with it
