"""Handlers of ``/metrics``, the endpoints below it, and ``/stats/summary``."""

import asyncio
import contextlib
import functools
import logging
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import TYPE_CHECKING

import orjson
from starlette.requests import Request
from starlette.responses import PlainTextResponse, Response

from minik8s.api.volumes import claims_of
from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.criapi import ContainerState
from minik8s.kubelet.metrics import operations
from minik8s.kubelet.node import machine
from minik8s.kubelet.stats import exposition, sample
from minik8s.kubelet.stats.cadvisor import Collector
from minik8s.kubelet.stats.exposition import kubelet_metrics, operation_metrics, volume_metrics
from minik8s.kubelet.stats.filesystems import FsStatsCache
from minik8s.kubelet.stats.summary import Running, log_bytes
from minik8s.kubelet.stats.summary import summary as build_summary
from minik8s.util.ratesampler import RateSampler

if TYPE_CHECKING:
    from minik8s.kubelet.server.host import Host

log = logging.getLogger(__name__)
Handler = Callable[[Request], Awaitable[Response]]
_TEXT = "text/plain; version=0.0.4; charset=utf-8"


def resource_metrics(kubelet: Host) -> Handler:
    """Return the handler of ``/metrics/resource``."""

    async def handler(request: Request) -> Response:
        try:
            text = exposition.exposition(await sample.read(kubelet), kubelet.cache.running())
        except RuntimeServiceError as error:
            log.warning("cannot read container stats: %s", error)
            text = exposition.failure()
        return Response(text, media_type=_TEXT)

    return handler


def cadvisor_metrics(kubelet: Host) -> Handler:
    """Return the handler of ``/metrics/cadvisor``."""

    @functools.cache
    def collector() -> Collector:
        return Collector(kubelet.runtime, kubelet.layout.root, kubelet.machine)

    async def handler(request: Request) -> Response:
        try:
            reading = await sample.read(kubelet)
        except RuntimeServiceError as error:
            return PlainTextResponse(f"cannot read container stats: {error}\n", 500)
        return Response(await collector().scrape(reading, kubelet.cache.running()), media_type=_TEXT)

    return handler


def probe_metrics(kubelet: Host) -> Handler:
    """Return the handler of ``/metrics/probes``."""

    async def handler(request: Request) -> Response:
        return Response(exposition.probe_metrics(kubelet.prober.metrics), media_type=_TEXT)

    return handler


def metrics(kubelet: Host) -> Handler:
    """Return the handler of ``/metrics``: the kubelet's own metrics, and the usage of its pods' claims."""

    @functools.cache
    def cache() -> FsStatsCache:
        return FsStatsCache(inodes=True)

    async def handler(request: Request) -> Response:
        claims = _mounted_claims(kubelet)
        stats = await cache().get(claims.values())
        volumes = volume_metrics({claim: stats[path] for claim, path in claims.items() if path in stats})
        own = kubelet_metrics(kubelet.options.node_name, kubelet.cache.running()) + operation_metrics(operations())
        return Response(own + volumes, media_type=_TEXT)

    return handler


def _mounted_claims(kubelet: Host) -> dict[tuple[str, str], Path]:
    """Return where the volumes of the node's pods are, by the namespace and name of their claims."""
    paths = {}
    for pod in kubelet.workers.pods() if kubelet.workers is not None else []:
        claims = claims_of(pod)
        for volume in pod["spec"].get("volumes") or ():
            with contextlib.suppress(KeyError):  # it has no claim, or is not set up
                key = pod["metadata"]["namespace"], claims[volume["name"]]
                paths[key] = kubelet.volumes.path(pod, volume)
    return paths


def summary(kubelet: Host) -> Handler:
    """Return the handler of ``/stats/summary``."""
    sampler = RateSampler(lambda: sample.read(kubelet))

    async def handler(request: Request) -> Response:
        only_cpu_and_memory = request.query_params.get("only_cpu_and_memory") == "true"
        try:
            before, now = await sampler()
        except RuntimeServiceError as error:
            return PlainTextResponse(f"failed to list pod stats: {error}\n", 500)
        pods = (
            _running(kubelet)
            if only_cpu_and_memory
            else await asyncio.to_thread(_with_logs, kubelet, _running(kubelet))
        )
        observations = None if only_cpu_and_memory else machine.observe(kubelet.layout.root)
        body = build_summary(kubelet.options.node_name, sample.boot_time(), before, now, pods, observations)
        return Response(orjson.dumps(body), media_type="application/json")

    return handler


def _running(kubelet: Host) -> list[Running]:
    pods = kubelet.workers.pods() if kubelet.workers is not None else []
    running = []
    for pod in pods:
        containers = kubelet.cache.pod(pod["metadata"]["uid"]).containers
        running.append(Running(pod, [c for c in containers if c.state is ContainerState.RUNNING], {}))
    return running


def _with_logs(kubelet: Host, pods: list[Running]) -> list[Running]:
    def logs(pod: Running) -> dict[str, int]:
        return {container.id: log_bytes(kubelet.layout.log_of(container)) for container in pod.containers}

    return [pod._replace(logs=logs(pod)) for pod in pods]
