"""Handlers of ``/metrics``, ``/metrics/resource``, ``/metrics/cadvisor`` and ``/stats/summary``."""

import asyncio
import logging
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING

import orjson
from starlette.requests import Request
from starlette.responses import PlainTextResponse, Response

from minik8s.componentbase.ratesampler import RateSampler
from minik8s.kubelet.cri.api import ContainerState, RuntimeServiceError
from minik8s.kubelet.node import machine
from minik8s.kubelet.stats import sample
from minik8s.kubelet.stats.summary import Running, log_bytes
from minik8s.kubelet.stats.summary import summary as build_summary

if TYPE_CHECKING:
    from minik8s.kubelet.server.host import Host

log = logging.getLogger(__name__)
Handler = Callable[[Request], Awaitable[Response]]
_TEXT = "text/plain; version=0.0.4; charset=utf-8"


def resource_metrics(kubelet: "Host") -> Handler:
    """Return the handler of ``/metrics/resource`` and ``/metrics/cadvisor``."""

    async def handler(request: Request) -> Response:
        from minik8s.kubelet.stats.exposition import cadvisor, exposition, failure

        shown = cadvisor if request.url.path.endswith("/cadvisor") else exposition
        try:
            text = shown(await sample.read(kubelet), kubelet.cache.running())
        except RuntimeServiceError as error:
            log.warning("cannot read container stats: %s", error)
            text = failure()
        return Response(text, media_type=_TEXT)

    return handler


def metrics(kubelet: "Host") -> Handler:
    async def handler(request: Request) -> Response:
        # Imported on the first scrape: most nodes of a short-lived cluster are never scraped.
        from minik8s.kubelet.stats.exposition import kubelet_metrics

        return Response(kubelet_metrics(kubelet.options.node_name, kubelet.cache.running()), media_type=_TEXT)

    return handler


def summary(kubelet: "Host") -> Handler:
    sampler = RateSampler(lambda: sample.read(kubelet))

    async def handler(request: Request) -> Response:
        short = request.query_params.get("only_cpu_and_memory") == "true"
        try:
            before, now = await sampler()
        except RuntimeServiceError as error:
            return PlainTextResponse(f"failed to list pod stats: {error}\n", 500)
        pods = _running(kubelet) if short else await asyncio.to_thread(_with_logs, kubelet, _running(kubelet))
        room = None if short else machine.observe(kubelet.layout.root)
        body = build_summary(kubelet.options.node_name, sample.boot_time(), before, now, pods, room)
        return Response(orjson.dumps(body), media_type="application/json")

    return handler


def _running(kubelet: "Host") -> list[Running]:
    pods = kubelet.workers.pods() if kubelet.workers is not None else []
    found = []
    for pod in pods:
        containers = kubelet.cache.pod(pod["metadata"]["uid"]).containers
        found.append(Running(pod, [c for c in containers if c.state is ContainerState.RUNNING], {}))
    return found


def _with_logs(kubelet: "Host", pods: list[Running]) -> list[Running]:
    def logs(one: Running) -> dict[str, int]:
        return {container.id: log_bytes(kubelet.layout.log_of(container)) for container in one.containers}

    return [one._replace(logs=logs(one)) for one in pods]
