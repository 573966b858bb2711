"""The gateway's ASGI application: the page from the API server, its libraries, and its WebSocket.

No other API path is forwarded over HTTP. Cluster data reaches the page only as WebSocket messages, so what a pod
serves through the API server's proxy can never become a document in the dashboard's origin.
"""

import html
import re
from pathlib import Path

from starlette.requests import HTTPConnection
from starlette.responses import FileResponse, HTMLResponse, PlainTextResponse, RedirectResponse, Response
from starlette.types import Receive, Scope, Send
from starlette.websockets import WebSocket

from minik8s.cli.dashboard.calls import Calls
from minik8s.cli.dashboard.guard import Guard
from minik8s.cli.util.session import Session
from minik8s.kubeclient.rest import ApiError
from minik8s.kubeclient.transport.wire import TransportError

_PAGE_FILE = re.compile(r"(?:[a-z]+/)?[a-z]+\.(?:js|css|svg)")
_HEADERS = {
    # xterm.js and CodeMirror write their own style elements.
    "content-security-policy": (
        "default-src 'none'; script-src 'self'; style-src 'self' 'unsafe-inline'; font-src 'self'; "
        "img-src 'self' data:; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
        "require-trusted-types-for 'script'; trusted-types vue"
    ),
    "referrer-policy": "no-referrer",
    "x-content-type-options": "nosniff",
    "cross-origin-opener-policy": "same-origin",
    "cross-origin-resource-policy": "same-origin",
}
_REFUSED = "Open the address that `mk8s dashboard` printed in its terminal. It is new for each run.\n"
_WAITING = """<!doctype html><html lang="en"><meta charset="utf-8"><meta name="color-scheme" content="light dark">
<meta name="viewport" content="width=device-width"><link rel="icon" href="data:,"><title>minik8s</title>
<body style="font: 15px/1.5 system-ui; max-width: 32rem; margin: 20vh auto; padding: 1rem"><main>
<h1>Waiting for the API server</h1><p>{}<p>This page reloads by itself. <code>mk8s status</code> shows what is down.
"""
_PAGE_TIMEOUT = 10.0


class Gateway:
    """Serves one user's dashboard below ``/SECRET/``. ``libraries`` maps paths in the page to local files."""

    def __init__(self, session: Session, guard: Guard, libraries: dict[str, Path]) -> None:
        self._session = session
        self._guard = guard
        self._libraries = libraries
        self._calls = Calls(session)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        connection = HTTPConnection(scope)
        token, slash, name = scope["path"].removeprefix("/").partition("/")
        admitted = self._guard.admits(connection, token)
        if scope["type"] == "websocket":
            socket = WebSocket(scope, receive, send)
            await (self._calls.serve(socket) if admitted and name == "socket" else socket.close())
            return
        response: Response
        if scope["method"] != "GET":
            response = PlainTextResponse("Only GET is allowed.\n", 405, {"allow": "GET"})
        elif admitted and slash:
            response = await self._file(name)
        elif admitted or self._guard.redeems(connection, token):
            response = RedirectResponse(f"/{self._guard.secret}/", 303)
        else:
            response = PlainTextResponse(_REFUSED, 403)
        response.headers.update(_HEADERS)
        response.headers.setdefault("cache-control", "no-store")
        await response(scope, receive, send)

    async def _file(self, name: str) -> Response:
        if name in self._libraries:
            return FileResponse(self._libraries[name], headers={"cache-control": "private, max-age=86400"})
        if name and not _PAGE_FILE.fullmatch(name):
            return PlainTextResponse("Not found.\n", 404)
        try:
            answer = await self._session.client.request("GET", f"/dashboard/{name}", timeout=_PAGE_TIMEOUT)
        except (ApiError, TransportError) as error:
            if name:
                return PlainTextResponse(f"{error}\n", error.code if isinstance(error, ApiError) else 502)
            return HTMLResponse(_WAITING.format(html.escape(str(error))), 503, {"refresh": "2"})
        return Response(answer.content, media_type=answer.headers.get("content-type"))
