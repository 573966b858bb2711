"""The API Priority and Fairness filter: waits for seats, or rejects the request with 429."""

from starlette.types import ASGIApp

from minik8s.apiserver.context import Context
from minik8s.apiserver.request import REQUEST, Receive, Request, Scope, Send


class FlowControlFilter:
    """Makes a request wait for its seats (concurrency slots) under API Priority and Fairness, like upstream's
    ``WithPriorityAndFairness``.

    ``request.release_seats()`` releases the seats. Long-running requests take none.
    """

    def __init__(self, app: ASGIApp, context: Context) -> None:
        self._app = app
        self._context = context

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        request: Request = scope[REQUEST]
        if not request.info.is_long_running:
            await self._context.flows.enter(request)
        await self._app(scope, receive, send)
