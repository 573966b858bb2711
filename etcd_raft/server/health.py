"""The member's HTTP endpoints: /health, /livez, /readyz, /version, /metrics, and the JSON gateway under /v3.

Client URLs serve all of them alongside gRPC. ``--listen-metrics-urls`` omits the gateway, so that monitoring has no
access to keys.
"""

import json
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any

from minik8s.etcd_raft.mvcc.errors import StoreError
from minik8s.etcd_raft.proto import rpc_pb2 as pb
from minik8s.etcd_raft.server import metrics
from minik8s.etcd_raft.server.config import API_VERSION, VERSION, ServerConfig, address
from minik8s.etcd_raft.server.endpoints import Api
from minik8s.etcd_raft.server.gateway import Gateway
from minik8s.etcd_raft.tlsinfo import server_context
from minik8s.net.http1.server import JSON, TEXT, Exchange, Handler, WebServer

_METRICS = "text/plain; version=0.0.4; charset=utf-8"
_PAGE_BODY = 1 << 16
_LIVENESS_CHECKS = ("serializable_read",)
_READINESS_CHECKS = ("data_corruption", "serializable_read", "linearizable_read")
# Like etcd's default --cors: any origin is allowed, since authorization does not depend on the origin.
_CORS = {
    "Access-Control-Allow-Headers": "accept, content-type, authorization",
    "Access-Control-Allow-Methods": "POST, GET, OPTIONS, PUT, DELETE",
    "Access-Control-Allow-Origin": "*",
}


async def _with_cors(handler: Handler, exchange: Exchange) -> None:
    exchange.response_headers = _CORS
    if exchange.method == "OPTIONS":
        await exchange.reply(200, "", b"")
    else:
        await handler(exchange)


class HealthServer:
    """Routes the HTTP/1.1 requests of the client and metrics URLs."""

    def __init__(self, api: Api) -> None:
        self._api = api
        self._gateway: Any = None
        self._pages: dict[str, Callable[[Exchange], Awaitable[None]]] = {
            "/health": self._health,
            "/healthz": self._health,
            "/livez": lambda exchange: self._checks(exchange, _LIVENESS_CHECKS),
            "/readyz": lambda exchange: self._checks(exchange, _READINESS_CHECKS),
            "/version": self._version,
            "/metrics": self._metrics,
        }
        limit = api.member.config.max_request_bytes * 2 + _PAGE_BODY  # room for base64 and JSON overhead
        self._for_clients = WebServer(partial(_with_cors, self._serve_client), limit)
        self._for_metrics = WebServer(partial(_with_cors, self._serve_page), _PAGE_BODY)

    async def start(self, config: ServerConfig) -> None:
        """Listen on the metrics URLs, and register to receive the HTTP/1.1 connections of the client URLs."""
        self._api.http1 = self._for_clients.protocol
        for url in config.listen_metrics_urls:
            host, port = address(url)
            await self._for_metrics.listen(
                host, port, server_context(config.client_tls) if url.startswith("https") else None
            )

    def stop(self) -> None:
        self._for_metrics.stop()
        self._for_clients.stop()

    async def _serve_client(self, exchange: Exchange) -> None:
        if self._api.member.config.grpc_gateway and exchange.path.startswith(("/v3/", "/v3beta/")):
            if self._gateway is None:
                self._gateway = Gateway(self._api)
            await self._gateway.serve(exchange)
        else:
            await self._serve_page(exchange)

    async def _serve_page(self, exchange: Exchange) -> None:
        page = self._pages.get(exchange.path)
        if page is None:
            await exchange.refuse(404, "404 page not found\n")
        elif exchange.method != "GET" and exchange.path != "/metrics":
            await exchange.refuse(405, "Method Not Allowed\n", {"Allow": "GET"})
        else:
            await page(exchange)

    async def _version(self, exchange: Exchange) -> None:
        body = {"etcdserver": VERSION, "etcdcluster": f"{API_VERSION}.0"}
        await exchange.reply(200, JSON, json.dumps(body, separators=(",", ":")))

    async def _metrics(self, exchange: Exchange) -> None:
        await exchange.reply(200, _METRICS, metrics.render(self._api))

    # ---- health

    async def _health(self, exchange: Exchange) -> None:
        reason = self._alarm(exchange.query.get("exclude", ""))
        serializable = exchange.query.get("serializable") == "true"
        if not reason and not serializable and not self._api.member.node.leader:
            reason = "RAFT NO LEADER"
        if not reason and (error := await self._read(serializable)):
            operation = "RANGE" if serializable else "QGET"
            reason = f"{operation} ERROR:{error}"
        if reason:
            self._api.health_failures += 1
        else:
            self._api.health_successes += 1
        body = json.dumps({"health": "false" if reason else "true", "reason": reason}, separators=(",", ":"))
        await exchange.reply(503 if reason else 200, TEXT, body)

    def _alarm(self, excluded: str) -> str:
        """Return ``ALARM <name>`` for the first active alarm that is not in the comma-separated list ``excluded``, or
        "" if there is none.
        """
        for _, kind in sorted(self._api.member.state.alarms):
            name = pb.AlarmType.Name(kind)
            if name not in excluded.split(","):
                return f"ALARM {name}"
        return ""

    async def _read(self, serializable: bool) -> str:
        """Perform a test read without authorization. Return the error message, or "" on success."""
        if self._api.member.node.failure is not None:
            return str(self._api.member.node.failure)
        try:
            await self._api.kv.range(pb.RangeRequest(key=b"health", limit=1, serializable=serializable))
        except StoreError as error:
            return error.text
        return ""

    async def _checks(self, exchange: Exchange, names: tuple[str, ...]) -> None:
        """Serve /livez or /readyz as etcd does: "ok", or one line per check. Supports ``?verbose`` and
        ``?exclude=NAME``.
        """
        lines = []
        failed = False
        for name in names:
            if name in exchange.query.get("exclude", "").split(","):
                lines.append(f"[+]{name} excluded: ok")
                continue
            reason = await self._check(name)
            failed = failed or bool(reason)
            lines.append(f"[-]{name} failed: {reason}" if reason else f"[+]{name} ok")
        text = "\n".join(lines) + "\n" if failed or "verbose" in exchange.query else ""
        await exchange.reply(503 if failed else 200, TEXT, text + ("" if failed else "ok\n"))

    async def _check(self, name: str) -> str:
        if name == "data_corruption":
            return "alarm activated: CORRUPT" if self._api.member.state.has_alarm(pb.CORRUPT) else ""
        return await self._read(serializable=name == "serializable_read")
