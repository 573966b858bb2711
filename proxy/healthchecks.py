"""Serves ``healthCheckNodePort`` for Services with ``externalTrafficPolicy: Local``. Upstream:
``pkg/proxy/healthcheck``.

The response is 200 or 503, with the number of local endpoints in the JSON body and in a header.
"""

import asyncio
import contextlib
import json
import logging
from collections.abc import Callable

from minik8s.proxy.tracker import ChangeTracker

log = logging.getLogger(__name__)
_REQUEST_TIMEOUT = 5.0


class ServiceHealthServer:
    """The health-check listeners of one IP family, one per Service.

    Call ``trigger`` after a Service changes. ``healthy`` reports whether this node's rules are up to date.
    """

    def __init__(self, tracker: ChangeTracker, healthy: Callable[[], bool], address: str = "") -> None:
        self._tracker = tracker
        self._healthy = healthy
        self._address = address or ("0.0.0.0" if tracker.family == 4 else "::")
        self._servers: dict[int, tuple[str, asyncio.Server]] = {}
        self._changed = asyncio.Event()

    @property
    def ports(self) -> set[int]:
        """Return the ports that are being listened on."""
        return set(self._servers)

    def trigger(self, _changed: object = None) -> None:
        self._changed.set()

    async def run(self) -> None:
        """Open and close listeners as Services change, until cancelled."""
        try:
            while True:
                await self._changed.wait()
                self._changed.clear()
                await self._sync()
        finally:
            for _, server in self._servers.values():
                server.close()

    async def _sync(self) -> None:
        wanted: dict[int, str] = {}
        for service in self._tracker.services():
            ports = self._tracker.ports(service)
            if ports and ports[0].health_check_node_port:  # all ports of a Service have the same
                wanted[ports[0].health_check_node_port] = service
        for number, (service, server) in list(self._servers.items()):
            if wanted.get(number) != service:
                server.close()
                del self._servers[number]
        for number, service in wanted.items():
            if number not in self._servers:
                await self._listen(number, service)

    async def _listen(self, number: int, service: str) -> None:
        async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            # The response does not depend on the request.
            with contextlib.suppress(OSError, TimeoutError, asyncio.LimitOverrunError, asyncio.IncompleteReadError):
                async with asyncio.timeout(_REQUEST_TIMEOUT):
                    await reader.readuntil(b"\r\n\r\n")
                    writer.write(self.answer(service))
                    await writer.drain()
            writer.close()

        try:
            self._servers[number] = service, await asyncio.start_server(answer, self._address, number)
        except OSError as error:
            log.warning("%s: no health checks on port %d: %s", service, number, error)

    def answer(self, service: str) -> bytes:
        """Return the complete HTTP response to a Service's health check."""
        local_ips: set[str] = set()
        for port in self._tracker.ports(service):
            local_ips.update(e.ip for e in self._tracker.endpoints(service, port) if e.local and e.ready)
        healthy = self._healthy()
        namespace, name = service.split("/")
        report = {
            "service": {"namespace": namespace, "name": name},
            "localEndpoints": len(local_ips),
            "serviceProxyHealthy": healthy,
        }
        body = json.dumps(report).encode()
        status = b"200 OK" if local_ips and healthy else b"503 Service Unavailable"
        lines = [
            b"HTTP/1.1 " + status,
            b"Content-Type: application/json",
            b"X-Content-Type-Options: nosniff",
            b"X-Load-Balancing-Endpoint-Weight: %d" % len(local_ips),
            b"Content-Length: %d" % len(body),
            b"Connection: close",
        ]
        return b"\r\n".join(lines) + b"\r\n\r\n" + body
