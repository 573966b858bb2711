"""The streaming server of the served CRI. Upstream: ``k8s.io/kubelet/pkg/cri/streaming``.

``Exec``, ``Attach`` and ``PortForward`` answer with a URL on the node's loopback. Its token is the only credential, so
it is random, works once, and expires.
"""

import asyncio
import secrets
import socket

from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import PlainTextResponse, Response
from starlette.routing import Route

from minik8s.kubelet.server import connection
from minik8s.kubelet.server.lookup import RequestError
from minik8s.kubelet.server.streams import Handler
from minik8s.net.grpc.status import Code, RpcError
from minik8s.net.listeners import listen

_TOKEN_SECONDS = 60.0
_MAX_PENDING = 1000


class StreamingServer:
    """Hands out URLs, and serves them while :meth:`run` runs."""

    def __init__(self) -> None:
        self._listener: socket.socket = listen("127.0.0.1", 0)
        self._listener.listen()
        self._pending: dict[str, Handler] = {}

    def url(self, action: str, handler: Handler) -> str:
        """Return a URL whose first request goes to ``handler``."""
        if len(self._pending) >= _MAX_PENDING:
            raise RpcError(Code.RESOURCE_EXHAUSTED, "maximum number of in-flight requests exceeded")
        token = secrets.token_urlsafe()
        self._pending[token] = handler
        asyncio.get_running_loop().call_later(_TOKEN_SECONDS, self._pending.pop, token, None)
        return f"http://127.0.0.1:{self._listener.getsockname()[1]}/{action}/{token}"

    async def run(self) -> None:
        """Serve until cancelled."""
        app = Starlette(routes=[Route("/{action}/{token}", self._handle, methods=["GET", "POST"])])
        server = connection.build(app, cert_file="", key_file="", client_ca_file="")
        serving = asyncio.create_task(server.serve(sockets=[self._listener]), name="CRI streams")
        try:
            await asyncio.shield(serving)
        finally:
            server.stop()
            await asyncio.gather(serving, return_exceptions=True)

    async def _handle(self, request: Request) -> Response:
        handler = self._pending.pop(request.path_params["token"], None)
        if handler is None:
            return PlainTextResponse("404 page not found\n", status_code=404)
        try:
            return await handler(request)
        except RequestError as error:
            return PlainTextResponse(str(error), status_code=error.code)
