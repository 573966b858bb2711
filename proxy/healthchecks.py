"""Serves ``healthCheckNodePort`` for Services with ``externalTrafficPolicy: Local``. Upstream:
``pkg/proxy/healthcheck``.

The response is 200 or 503, with the number of local endpoints in the JSON body and in a header.
"""

import asyncio
import json
import logging
from collections.abc import Callable
from http import HTTPStatus

from minik8s.net.http1.server import JSON, Exchange, WebServer
from minik8s.net.httprequest import Headers, encode_response_head
from minik8s.proxy.tracker import ChangeTracker

log = logging.getLogger(__name__)
_IDLE_SECONDS = 5.0


class ServiceHealthServer:
    """The health-check listeners of one IP family, one per Service.

    Call ``trigger`` after a Service changes. ``healthy`` reports whether this node's rules are up to date.
    """

    def __init__(self, tracker: ChangeTracker, healthy: Callable[[], bool], address: str = "") -> None:
        self._tracker = tracker
        self._healthy = healthy
        self._address = address or ("0.0.0.0" if tracker.family == 4 else "::")
        self._servers: dict[int, tuple[str, WebServer]] = {}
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
                server.stop()

    async def _sync(self) -> None:
        wanted: dict[int, str] = {}
        for service in self._tracker.services():
            ports = self._tracker.ports(service)
            if ports and ports[0].health_check_node_port:  # all ports of a Service have the same
                wanted[ports[0].health_check_node_port] = service
        for number, (service, server) in list(self._servers.items()):
            if wanted.get(number) != service:
                server.stop()
                del self._servers[number]
        for number, service in wanted.items():
            if number not in self._servers:
                await self._listen(number, service)

    async def _listen(self, number: int, service: str) -> None:
        async def serve(exchange: Exchange) -> None:
            status, headers, body = self._response(service)
            exchange.close_afterwards()
            await exchange.reply(status, JSON, body, dict(headers))

        server = WebServer(serve, idle=_IDLE_SECONDS)
        try:
            await server.listen(self._address, number)
            self._servers[number] = service, server
        except OSError as error:
            log.warning("%s: no health checks on port %d: %s", service, number, error)

    def answer(self, service: str) -> bytes:
        """Return the complete HTTP response to a Service's health check."""
        status, headers, body = self._response(service)
        return encode_response_head(status, [*headers, ("Content-Length", str(len(body)))]) + body

    def _response(self, service: str) -> tuple[HTTPStatus, Headers, bytes]:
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
        headers = {
            "Content-Type": "application/json",
            "X-Content-Type-Options": "nosniff",
            "X-Load-Balancing-Endpoint-Weight": str(len(local_ips)),
            "Connection": "close",
        }
        status = HTTPStatus.OK if local_ips and healthy else HTTPStatus.SERVICE_UNAVAILABLE
        return status, headers.items(), json.dumps(report).encode()
