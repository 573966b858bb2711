"""The impersonation filter: replaces ``request.user`` by the user that the ``Impersonate-*`` headers name."""

from collections.abc import Awaitable

from starlette.types import ASGIApp

from minik8s.apiserver.authorization import impersonation
from minik8s.apiserver.context import Context
from minik8s.apiserver.filters.authorization import enforce
from minik8s.apiserver.request import REQUEST, Receive, Request, Scope, Send


class ImpersonationFilter:
    """Authorizes a request's ``Impersonate-*`` headers and switches to that user. Upstream: ``WithImpersonation``."""

    def __init__(self, app: ASGIApp, context: Context) -> None:
        self._app = app
        self._context = context

    def __call__(self, scope: Scope, receive: Receive, send: Send) -> Awaitable[None]:
        app = self._impersonated if impersonation.wanted(scope[REQUEST]) else self._app
        return app(scope, receive, send)

    async def _impersonated(self, scope: Scope, receive: Receive, send: Send) -> None:
        await enforce(self._context, scope[REQUEST], self._impersonate)
        await self._app(scope, receive, send)

    async def _impersonate(self, request: Request) -> None:
        user, actions = impersonation.requested(request)
        for action in actions:
            await self._context.authorizer.require(request.user, action)
        request.user = user
