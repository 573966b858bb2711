"""The authentication filter: sets ``request.user``, or rejects the request with 401."""

from starlette.types import ASGIApp

from minik8s.apimachinery import errors
from minik8s.apiserver.authentication.user import ANONYMOUS
from minik8s.apiserver.context import Context
from minik8s.apiserver.filters.audit import AuditFilter, Auditor
from minik8s.apiserver.handlers.responsewriters import write_error, write_response
from minik8s.apiserver.kubelet import LOOP_HEADER
from minik8s.apiserver.request import REQUEST, Receive, Request, Scope, Send
from minik8s.apiserver.response import not_found_response


class AuthenticationFilter:
    """Authenticates each request, like upstream's ``WithAuthentication``. Rejected requests are audited too
    (``WithFailedAuthenticationAudit``).
    """

    def __init__(self, app: ASGIApp, context: Context, auditor: Auditor | None) -> None:
        self._app = app
        self._context = context
        self._auditor = auditor

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        request: Request = scope[REQUEST]
        if request.header(LOOP_HEADER):
            await self._reject(request, errors.bad_request("address not allowed"))
            return
        try:
            request.user = await self._context.authenticator.authenticate(request)
        except Exception as error:
            await self._reject(request, error)
            return
        if request.info.malformed and request.user.name != ANONYMOUS:
            await self._reject(request, None)  # such a path names nothing that could be authorized
        else:
            await self._app(scope, receive, send)

    async def _reject(self, request: Request, error: Exception | None) -> None:
        """Respond with the error, or with 404 if there is none, bypassing every later filter except audit."""
        metrics = self._context.metrics

        async def respond(scope: Scope, receive: Receive, send: Send) -> None:
            if error is None:
                await write_response(request, not_found_response(request), metrics)
            else:
                await write_error(request, error, metrics)

        await AuditFilter(respond, self._context, self._auditor)(request.scope, request.receive, request.send)
