"""Handlers of ``/metrics``, the endpoints below it, and ``/stats/summary``."""

import asyncio
import functools
import logging
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING

import orjson
from starlette.requests import Request
from starlette.responses import PlainTextResponse, Response

from minik8s.apimachinery import meta, v1
from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.criapi import ContainerState
from minik8s.kubelet.metrics import operations
from minik8s.kubelet.node import machine
from minik8s.kubelet.stats import details, exposition, sample
from minik8s.kubelet.stats.cadvisor import Collector
from minik8s.kubelet.stats.exposition import kubelet_metrics, operation_metrics, volume_metrics
from minik8s.kubelet.stats.summary import Running, log_bytes
from minik8s.kubelet.stats.summary import summary as build_summary
from minik8s.kubelet.stats.volumes import VolumeStatsCollector
from minik8s.util.ratesampler import RateSampler

if TYPE_CHECKING:
    from minik8s.kubelet.server.host import Host

log = logging.getLogger(__name__)
type Handler = Callable[[Request], Awaitable[Response]]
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
    def collector() -> VolumeStatsCollector:
        return VolumeStatsCollector(kubelet.volumes, kubelet.csi, only_claims=True)

    async def handler(request: Request) -> Response:
        stats = await collector().get(_pods(kubelet))
        volumes = volume_metrics({(meta.namespace(volume.pod), volume.claim): volume.usage for volume in stats})
        own = kubelet_metrics(kubelet.options.node_name, kubelet.cache.running()) + operation_metrics(operations())
        return Response(own + volumes, media_type=_TEXT)

    return handler


def summary(kubelet: Host) -> Handler:
    """Return the handler of ``/stats/summary``."""
    sampler = RateSampler(lambda: sample.read(kubelet))

    @functools.cache
    def collectors() -> tuple[Collector, VolumeStatsCollector]:
        containers = Collector(kubelet.runtime, kubelet.layout.root, kubelet.machine, inodes=True)
        return containers, VolumeStatsCollector(kubelet.volumes, kubelet.csi, only_claims=False)

    async def measure(now: sample.Sample, pods: list[Running]) -> details.Details:
        of_containers, of_volumes = collectors()
        (node, containers), volumes, images = await asyncio.gather(
            of_containers.measure(now, [container for running in pods for container in running.containers]),
            of_volumes.get(running.pod for running in pods),
            _image_bytes(kubelet),
        )
        return details.Details(node, containers, volumes, machine.meminfo(), images)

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
        if not only_cpu_and_memory:
            details.add(body, pods, now, await measure(now, pods))
        return Response(orjson.dumps(body), media_type="application/json")

    return handler


async def _image_bytes(kubelet: Host) -> int | None:
    try:
        return sum(image.size for image in await kubelet.images.list_images())
    except RuntimeServiceError as error:
        log.warning("cannot list images: %s", error)
        return None


def _pods(kubelet: Host) -> list[v1.Pod]:
    return kubelet.workers.pods() if kubelet.workers is not None else []


def _running(kubelet: Host) -> list[Running]:
    running = []
    for pod in _pods(kubelet):
        containers = kubelet.cache.pod(pod["metadata"]["uid"]).containers
        running.append(Running(pod, [c for c in containers if c.state is ContainerState.RUNNING], {}))
    return running


def _with_logs(kubelet: Host, pods: list[Running]) -> list[Running]:
    def logs(pod: Running) -> dict[str, int]:
        return {container.id: log_bytes(kubelet.layout.log_of(container)) for container in pod.containers}

    return [pod._replace(logs=logs(pod)) for pod in pods]
