"""The impersonation filter: replaces ``request.user`` by the user that the ``Impersonate-*`` headers name."""

from collections.abc import Awaitable

from starlette.types import ASGIApp

from minik8s.apiserver.authentication.user import User
from minik8s.apiserver.authorization import impersonation
from minik8s.apiserver.authorization.action import Action, forbidden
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
        """Switch users if ``impersonate`` or a constrained mode allows it. Otherwise raise the former's 403."""
        user, actions = impersonation.requested(request)
        if denied := await self._first_denied(request, actions):
            user = await self._constrained_user(request, denied)
        request.user = user

    async def _constrained_user(self, request: Request, denied: Action) -> User:
        for verb, user, actions in impersonation.constrained(request):
            if not await self._first_denied(request, actions):
                if request.audit is not None:
                    request.audit.impersonation_constraint = verb
                return user
        _, reason = self._context.authorizer.decide(request.user, denied)
        raise forbidden(request.user, denied, reason)

    async def _first_denied(self, request: Request, actions: list[Action]) -> Action | None:
        for action in actions:
            if not await self._context.authorizer.permits(request.user, action):
                return action
        return None
