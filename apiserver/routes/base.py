"""The route classes that connect plain ASGI endpoints and FastAPI's path operations to the filter chain."""

import functools
from collections.abc import Awaitable, Callable, MutableMapping
from contextlib import AsyncExitStack
from typing import Any, override

import fastapi
import orjson
from fastapi.routing import APIRoute
from starlette.routing import Match, Route

from minik8s.apiserver.context import Context
from minik8s.apiserver.handlers.responsewriters import write_document, write_response
from minik8s.apiserver.request import REQUEST, Receive, Request, Scope, Send
from minik8s.apiserver.response import Response, not_allowed, page_not_found
from minik8s.componentbase import upstream

READ = ["GET", "HEAD"]
_NO_MATCH: tuple[Match, Scope] = (Match.NONE, {})


class PlainRoute(Route):
    """A route to a plain ASGI endpoint, for frequently requested paths where a FastAPI path operation would cost too
    much.
    """

    @override
    def matches(self, scope: Scope) -> tuple[Match, Scope]:
        """Match the request's path. Comparing strings settles most cases, and is much cheaper than the pattern."""
        path = scope["path"]
        if not path.startswith(self._prefix):
            return _NO_MATCH
        if self._prefix == self.path:
            return (Match.FULL, {"path_params": {}}) if path == self.path else _NO_MATCH
        if self._tail:
            return Match.FULL, {"path_params": {self._tail: path[len(self._prefix) :]}}
        return super().matches(scope)

    @functools.cached_property
    def _tail(self) -> str:
        """The name of the only parameter, if it takes all the rest of the path."""
        name = next(iter(self.param_convertors), "")
        return name if self.path == f"{self._prefix}{{{name}:path}}" else ""

    @functools.cached_property
    def _prefix(self) -> str:
        return self.path.partition("{")[0]


class DocumentEndpoint:
    """A read-only ASGI endpoint that sends what ``build(request, context, **path_params)`` returns."""

    def __init__(self, context: Context, build: Callable[..., Response]) -> None:
        self._context = context
        self._build = build

    def __call__(self, scope: Scope, receive: Receive, send: Send) -> Awaitable[None]:
        request: Request = scope[REQUEST]
        if request.method not in READ:
            raise not_allowed()
        return write_document(request, self._build(request, self._context, **scope["path_params"]))


class FilteredRoute(APIRoute):
    """A FastAPI route that adds the flow-control and ``Audit-ID`` headers to its response, and answers an unsupported
    method with a 405 ``Status``.
    """

    @override
    async def handle(self, scope: Scope, receive: Receive, send: Send) -> None:
        request: Request = scope[REQUEST]
        if self.methods and request.method not in self.methods:
            raise not_allowed()

        async def send_with_headers(message: MutableMapping[str, Any]) -> None:
            if message["type"] == "http.response.start":
                request.responded = True
                request.status = message["status"]
                message["headers"] = [*message["headers"], *request.flow_headers]
                if request.audit is not None:
                    request.audit.status = message["status"]
                    message["headers"].append((b"audit-id", request.audit.id.encode("latin-1")))
            await send(message)

        # From FastAPI 0.118, path operations need what its AsyncExitStackMiddleware does. Other routes need not pay.
        async with AsyncExitStack() as stack:
            scope["fastapi_middleware_astack"] = stack
            await super().handle(scope, receive, send_with_headers)


class NotFound:
    """The ASGI endpoint for paths that match no route."""

    def __init__(self, context: Context) -> None:
        self._metrics = context.metrics

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if limit := upstream.limit_at(scope["path"]):
            scope[REQUEST].warnings.append(limit)
        await write_response(scope[REQUEST], page_not_found(), self._metrics)


class ResponseAdapter(fastapi.Response):
    """Lets a path operation return the API server's own ``Response``, with its caching header and compression."""

    def __init__(self, response: Response) -> None:
        self._response = response
        self.background = None

    @override
    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        await self._response.send(Request(scope, receive, send))


def json_document(document: Any) -> fastapi.Response:
    """Return a 200 response with the document as compact JSON."""
    return fastapi.Response(orjson.dumps(document), media_type="application/json")
