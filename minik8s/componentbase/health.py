"""Serves ``/healthz``, ``/livez``, ``/readyz`` and ``/metrics`` for a component with no other API. Upstream:
``apiserver/pkg/server/healthz``.

It speaks HTTPS when given a certificate, else HTTP. A check is a named callable that returns None when healthy, or a
failure message; ``?verbose`` lists the checks.
"""

import logging
import socket
import ssl
from collections.abc import Callable

from minik8s.componentbase import liveness, upstream
from minik8s.componentbase.options import Serving
from minik8s.componentbase.serving import tls
from minik8s.componentbase.slis import MEDIA_TYPE, HealthMetrics
from minik8s.net.http1.server import TEXT, Exchange, WebServer
from minik8s.net.listeners import listen
from minik8s.util.world import current_world

log = logging.getLogger(__name__)

#: An idle TLS connection holds large buffers.
_IDLE_SECONDS = 30.0

type Check = Callable[[], str | None]


class HealthServer:
    """The health and metrics server, which runs on the component's own event loop.

    A check added with ``ready_only=True`` affects only ``/readyz``: an unsynced informer makes a process unready,
    not dead.
    """

    def __init__(self, host: str, port: int, *, cert_file: str = "", key_file: str = "", metrics: bool = True) -> None:
        """Configure the server. ``metrics=False`` hides ``/metrics``, for an address that other hosts can reach."""
        self.host = host
        self.port = port
        self._metrics = metrics
        self._tls = (cert_file, key_file)
        #: Each check's name, its function, and whether only ``/readyz`` runs it.
        self._checks: list[tuple[str, Check, bool]] = [("ping", lambda: None, False)]
        self._awaited: set[str] = set()
        self._slis = HealthMetrics()
        self._texts: dict[str, str] = {}
        #: If set, turns the verdict of ``/healthz`` and ``/livez`` into a status code and JSON, in place of ``ok``.
        self.render_health: Callable[[bool], tuple[int, str]] | None = None
        #: Metrics that never change, in Prometheus' text format, to append to ``/metrics``.
        self.constant_metrics = ""
        self._server = WebServer(self._serve, idle=_IDLE_SECONDS)

    @classmethod
    def from_options(cls, options: Serving) -> HealthServer:
        return cls(
            options.bind_address,
            options.secure_port,
            cert_file=options.tls_cert_file,
            key_file=options.tls_private_key_file,
        )

    def add_check(self, name: str, check: Check, *, ready_only: bool = False) -> None:
        self._checks.append((name, check, ready_only))
        self._awaited.discard(name)

    def expect_check(self, name: str) -> None:
        """Fail ``/readyz`` until a check of this name is added, for a check that cannot be built before the start."""
        self._awaited.add(name)

    def add_text(self, path: str, text: str) -> None:
        """Serve a fixed text at ``path``. Call before :meth:`start`."""
        self._texts[path] = text

    def _run_checks(self, path: str, *, verbose: bool) -> tuple[int, str]:
        """Run the checks of a health endpoint, and return the response's status code and text."""
        endpoint = path.removeprefix("/")
        failures = [
            (name, check()) for name, check, ready_only in self._checks if endpoint == "readyz" or not ready_only
        ]
        if stopped := liveness.failure():
            failures.insert(0, ("work", stopped))
        if endpoint == "readyz":
            failures += [(name, "not started") for name in sorted(self._awaited)]
        report = ""
        for name, failure in failures:
            self._slis.observe(name, endpoint, healthy=failure is None)
            report += f"[+]{name} ok\n" if failure is None else f"[-]{name} failed: {failure}\n"
        if any(failure is not None for _, failure in failures):
            return 500, f"{report}{endpoint} check failed\n"
        return 200, f"{report}{endpoint} check passed\n" if verbose else "ok"

    def _respond(self, request: Exchange) -> tuple[int, str, str]:
        """Return the status code, text and media type of the response to a request."""
        path = request.path.removesuffix("/") or "/"
        if request.method not in ("GET", "HEAD"):
            return 405, "Method Not Allowed", TEXT
        if path in ("/healthz", "/livez", "/readyz"):
            verbose = "verbose" in request.query
            code, text = self._run_checks(path, verbose=verbose)
            if self.render_health and path != "/readyz" and not verbose:
                return *self.render_health(code == 200), "application/json"
            return code, text, TEXT
        if path == "/metrics" and self._metrics:
            # Imported on the first scrape: most processes of a short-lived cluster are never scraped.
            from prometheus_client import generate_latest  # noqa: PLC0415

            return 200, generate_latest(current_world().metrics_registry).decode() + self.constant_metrics, MEDIA_TYPE
        if path == "/metrics/slis" and self._metrics:
            return 200, self._slis.render(), MEDIA_TYPE
        if path in self._texts:
            return 200, self._texts[path], TEXT
        return 404, upstream.limit_at(path) or "Not Found", TEXT

    async def _serve(self, exchange: Exchange) -> None:
        code, text, media_type = self._respond(exchange)
        await exchange.reply(code, media_type, text)

    async def start(self, listener: socket.socket | None = None) -> None:
        """Start serving on ``listener``, or on the configured address. Raises OSError, naming the address, if the port
        is taken.
        """
        context = self._tls_context()
        listener = listener or listen(self.host, self.port)
        self.port = listener.getsockname()[1]
        await self._server.listen_on(listener, context)

    def _tls_context(self) -> ssl.SSLContext | None:
        return tls.context(*self._tls)

    async def stop(self) -> None:
        await self._server.abort()
