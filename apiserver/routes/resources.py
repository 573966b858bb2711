"""The router for API resources and aggregated APIs. Upstream: ``k8s.io/apiserver/pkg/endpoints/installer.go``."""

import asyncio
from collections.abc import Awaitable
from typing import override

from fastapi import APIRouter
from starlette.datastructures import URLPath
from starlette.routing import BaseRoute, Match, NoMatchFound

from minik8s.apimachinery.errors import timeout
from minik8s.apiserver.context import Context
from minik8s.apiserver.handlers.deadline import requested_timeout
from minik8s.apiserver.handlers.dispatcher import ResourceDispatcher
from minik8s.apiserver.handlers.responsewriters import write_response
from minik8s.apiserver.request import REQUEST, Receive, Request, Scope, Send
from minik8s.apiserver.response import Response, Stream
from minik8s.apiserver.timeslice import interruptible


def router(context: Context) -> APIRouter:
    """Return the router for ``/api/v1/<resource>...`` and ``/apis/<group>/<version>/<resource>...``."""
    routes = APIRouter()
    routes.routes.append(ResourceRoute(context))
    return routes


class ResourceRoute(BaseRoute):
    """One plain ASGI route for all resources.

    It matches on the ``RequestInfo`` that was authorized, not on a pattern, so that routing and authorization cannot
    read a path differently, and custom resources come and go without changing the routes.
    """

    def __init__(self, context: Context) -> None:
        self._context = context
        self._dispatcher = ResourceDispatcher(context)

    @override
    def matches(self, scope: Scope) -> tuple[Match, Scope]:
        info = scope[REQUEST].info
        is_served = info.is_resource or self._context.is_aggregated(info.path)
        return Match.FULL if is_served else Match.NONE, {}

    @override
    def url_path_for(self, name: str, /, **path_params: object) -> URLPath:
        raise NoMatchFound(name, path_params)

    @override
    async def handle(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Dispatch the request within its timeout, and send the response. Watches and streams have no timeout."""
        request: Request = scope[REQUEST]
        if request.info.verb == "watch":
            response = await self._dispatcher.serve(request)
        elif request.info.is_long_running:
            response = await self._serve(request)
        else:
            deadline = asyncio.timeout(self._timeout(request))
            try:
                async with deadline:
                    response = await self._serve(request)
            except TimeoutError:
                if not deadline.expired():
                    raise
                raise timeout("request did not complete within requested timeout - context deadline exceeded") from None
        if response is not None:  # None: the handler has upgraded the connection
            await write_response(request, response, self._context.metrics)

    def _serve(self, request: Request) -> Awaitable[Response | Stream | None]:
        """Dispatch the request. A reset of its HTTP/2 stream cancels it, unless it has begun to write to the store."""
        if request.is_http2:
            return interruptible(self._dispatcher.serve, request)
        return self._dispatcher.serve(request)

    def _timeout(self, request: Request) -> float:
        """Return the client's ``timeout`` parameter in seconds, capped by ``--request-timeout``."""
        limit = self._context.options.request_timeout
        seconds = requested_timeout(request)
        return seconds if 0 < seconds < limit else limit
