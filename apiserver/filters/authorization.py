"""The authorization filter: rejects a request with 403, or with 401 if it is anonymous."""

import asyncio
import logging
from collections.abc import Awaitable, Callable

from starlette.types import ASGIApp

from minik8s.apimachinery.errors import StatusError
from minik8s.apiserver.authentication.user import ANONYMOUS, MASTERS_GROUP
from minik8s.apiserver.authorization.action import action_of
from minik8s.apiserver.authorization.authorizer import is_public
from minik8s.apiserver.context import Context
from minik8s.apiserver.healthz import HEALTH_PATHS
from minik8s.apiserver.request import REQUEST, Receive, Request, Scope, Send

log = logging.getLogger(__name__)
#: How long a request waits for a starting server to load its roles.
_START_SECONDS = 10.0


class AuthorizationFilter:
    """Authorizes each request and rejects those that are not allowed. Upstream: ``WithAuthorization``."""

    def __init__(self, app: ASGIApp, context: Context) -> None:
        self._app = app
        self._context = context

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        request: Request = scope[REQUEST]
        await enforce(self._context, request, self._authorize)
        if request.audit is not None:
            request.audit.record_decision(True, _reason(self._context, request))
        await self._app(scope, receive, send)

    async def _authorize(self, request: Request) -> None:
        authorizer = self._context.authorizer
        if authorizer.has_webhook and request.user.name != ANONYMOUS and not is_public(request):
            await authorizer.permits(request.user, action_of(request))  # caches the webhook's decision for check()
        authorizer.check(request)


async def enforce(context: Context, request: Request, check: Callable[[Request], Awaitable[None]]) -> None:
    """Run an authorization check, and repeat it once with up-to-date caches if it raises 403.

    The role binding or pod that allows the request may be newer than the watch cache.
    """
    if context.informed.is_set():
        try:
            return await check(request)
        except StatusError as error:
            if error.code != 403:
                raise
        await context.cacher.consistent()
    else:
        await _wait_until_started(context, request)
    try:
        await check(request)
    except StatusError as error:
        log.info("%s", error.message)  # makes a component's missing permission easy to find
        if request.audit is not None and error.code == 403:
            request.audit.record_decision(False, _reason(context, request))
        raise


def _reason(context: Context, request: Request) -> str:
    _, reason = context.authorizer.decide(request.user, action_of(request))
    return reason


async def _wait_until_started(context: Context, request: Request) -> None:
    """Wait until the roles are loaded, or raise 503. Upstream denies requests meanwhile."""
    is_probe = request.info.path.startswith((*HEALTH_PATHS, "/debug/etcd/members"))  # they say why a start is stuck
    is_admin_probe = is_probe and MASTERS_GROUP in request.user.groups
    if is_public(request) or is_admin_probe:
        return
    try:
        async with asyncio.timeout(_START_SECONDS):
            await context.informed.wait()
    except TimeoutError:
        message = f"the server is still starting: {context.cacher.behind or 'creating the default objects'}"
        raise StatusError(503, "ServiceUnavailable", message, {"retryAfterSeconds": 1}) from None
