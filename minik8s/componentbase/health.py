"""Serves ``/healthz``, ``/livez``, ``/readyz`` and ``/metrics`` for a component with no other API. Upstream:
``apiserver/pkg/server/healthz``.

It speaks HTTPS when given a certificate, else HTTP. A check is a named callable that returns None when healthy, or a
failure message; ``?verbose`` lists the checks.
"""

import asyncio
import logging
import socket
from collections.abc import Callable
from typing import Any
from urllib.parse import parse_qs

from minik8s.componentbase.options import Serving
from minik8s.componentbase.slis import MEDIA_TYPE, HealthMetrics
from minik8s.componentbase.world import current_world

log = logging.getLogger(__name__)

Check = Callable[[], str | None]


class HealthServer:
    """The health and metrics server, which runs on the component's own event loop.

    A check added with ``ready_only=True`` affects only ``/readyz``: an unsynced informer makes a process unready,
    not dead.
    """

    def __init__(self, host: str, port: int, *, cert_file: str = "", key_file: str = "", metrics: bool = True) -> None:
        """Configure the server. Pass ``metrics=False`` to hide ``/metrics`` on an address that other hosts can reach."""
        self.host = host
        self.port = port
        self._metrics = metrics
        self._tls = (cert_file, key_file)
        self._checks: list[tuple[str, Check, bool]] = [("ping", lambda: None, False)]
        self._slis = HealthMetrics()
        self._texts: dict[str, str] = {}
        self._server: object | None = None
        self._task: asyncio.Task[None] | None = None

    @classmethod
    def of(cls, options: Serving) -> "HealthServer":
        return cls(
            options.bind_address,
            options.secure_port,
            cert_file=options.tls_cert_file,
            key_file=options.tls_private_key_file,
        )

    def add_check(self, name: str, check: Check, *, ready_only: bool = False) -> None:
        self._checks.append((name, check, ready_only))

    def add_text(self, path: str, text: str) -> None:
        """Serve a fixed text at ``path``. Call before :meth:`start`."""
        self._texts[path] = text

    def _checked(self, path: str, *, verbose: bool) -> tuple[int, str]:
        found = [(name, check()) for name, check, ready_only in self._checks if path == "/readyz" or not ready_only]
        for name, wrong in found:
            self._slis.observe(name, path[1:], healthy=wrong is None)
        lines = "".join(f"[+]{name} ok\n" if wrong is None else f"[-]{name} failed: {wrong}\n" for name, wrong in found)
        if any(wrong is not None for _, wrong in found):
            return 500, f"{lines}{path[1:]} check failed\n"
        return 200, f"{lines}{path[1:]} check passed\n" if verbose else "ok"

    async def __call__(self, scope: dict[str, Any], receive: Any, send: Any) -> None:
        """Handle a request as plain ASGI; a framework for four paths would cost memory in every process."""
        path = scope["path"].removesuffix("/") or "/"
        media = b"text/plain; charset=utf-8"
        if scope["method"] not in ("GET", "HEAD"):
            code = 405
            text = "Method Not Allowed"
        elif path in ("/healthz", "/livez", "/readyz"):
            query = parse_qs(scope["query_string"].decode("latin-1"), keep_blank_values=True)
            code, text = self._checked(path, verbose="verbose" in query)
        elif path == "/metrics" and self._metrics:
            # Imported on the first scrape: most processes of a short-lived cluster are never scraped.
            from prometheus_client import generate_latest

            code = 200
            text = generate_latest(current_world().metrics_registry).decode()
            media = MEDIA_TYPE.encode()
        elif path == "/metrics/slis" and self._metrics:
            code = 200
            text = self._slis.render()
            media = MEDIA_TYPE.encode()
        else:
            code, text = (200, self._texts[path]) if path in self._texts else (404, "Not Found")
        body = text.encode()
        headers = [(b"content-type", media), (b"content-length", b"%d" % len(body))]
        await send({"type": "http.response.start", "status": code, "headers": headers})
        await send({"type": "http.response.body", "body": body})

    async def start(self, listener: socket.socket | None = None) -> None:
        """Start serving on ``listener``, or on the configured address. Raises OSError, naming the address, if the port
        is taken.
        """
        import uvicorn

        from minik8s.componentbase.net.connection import Server, listen, secure

        config = uvicorn.Config(
            self,
            log_config=None,
            access_log=False,
            lifespan="off",
            ws="none",
        )
        secure(config, *self._tls)
        listener = listener or listen(self.host, self.port)
        self.port = listener.getsockname()[1]
        server = Server(config)
        self._server = server
        self._task = asyncio.create_task(server.serve(sockets=[listener]), name="health")

    async def stop(self) -> None:
        if self._task is None:
            return
        self._server.stop()  # type: ignore[union-attr]
        await self._task
