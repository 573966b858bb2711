"""Assembles and runs the agent."""

import asyncio
import logging
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any, override

from minik8s.apimachinery import v1
from minik8s.componentbase.flags import flag
from minik8s.componentbase.health import HealthServer
from minik8s.componentbase.options import Connecting, Logging
from minik8s.componentbase.process import first_failure
from minik8s.images.errors import RuntimeServiceError
from minik8s.kubeclient import Client, Config
from minik8s.kubeclient.informer import Informer, without_managed_fields
from minik8s.kubelet.cri.containerd.settings import ContainerdPaths
from minik8s.kubelet.cri.remote.connection import Connection
from minik8s.kubelet.cri.remote.network import RemoteNetwork
from minik8s.kubelet.cri.remote.proto import cri_pb2 as pb
from minik8s.kubelet.network import routes
from minik8s.kubelet.upstream.agent.images import LocalImages
from minik8s.util import wait
from minik8s.util.retrylog import RetryLog

log = logging.getLogger(__name__)

_RETRY_SECONDS = 1.0


@dataclass(frozen=True, kw_only=True)
class Options(Connecting, Logging):
    hostname_override: str = flag("", "name of this node", required=True)
    containerd_home: str = flag("", "the --home of the node's containerd", required=True)
    cluster_cidr: str = flag("", "CIDR of all pods; traffic that leaves it is masqueraded")
    disable_default_cni: bool = flag(False, "leave the pod network to another plugin, and only provide the images")
    healthz_bind_address: str = flag("127.0.0.1", "address of the health endpoint")
    healthz_port: int = flag(10246, "port of the health endpoint")


class _Network(RemoteNetwork):
    """Serves the CNI plugin and, on the same socket, the runc hook."""

    def __init__(self, home: Path, live_sandboxes: Callable[[], Awaitable[set[str]]], images: LocalImages) -> None:
        super().__init__(home, live_sandboxes)
        self._images = images

    @override
    async def _handle(self, request: dict[str, Any]) -> dict[str, Any]:
        if "image" in request:
            return {"mounts": await self._images.program_mounts(request["image"], request["targets"])}
        return await super()._handle(request)


class _NodeFollower:
    """Sets up the pod network once the Node has a podCIDR, and keeps the routes to the other nodes' pods."""

    def __init__(self, options: Options, nodes: Informer[v1.Node], network: RemoteNetwork) -> None:
        self._options = options
        self._nodes = nodes
        self._network = network
        self._changed = asyncio.Event()
        #: Why the pod network is not ready, or None.
        self.problem: str | None = "the node has no podCIDR yet"
        nodes.on_any(lambda _: self._changed.set())

    async def run(self) -> None:
        await self._nodes.wait_synced()
        while True:
            await self._changed.wait()
            self._changed.clear()
            try:
                await self._sync()
            except (RuntimeServiceError, OSError) as error:
                log.error("cannot set up the pod network: %s", error)
                self.problem = str(error)
                self._changed.set()
                await asyncio.sleep(_RETRY_SECONDS)

    async def _sync(self) -> None:
        name = self._options.hostname_override
        node = self._nodes.get(name)
        cidrs = node and node.get("spec", {}).get("podCIDRs")
        if not cidrs:
            return
        if not self._options.disable_default_cni:
            self._network.pod_cidr = ",".join(cidrs)
            await self._network.joined()
            await routes.sync(self._nodes.list(), node_name=name, cluster_cidr=self._options.cluster_cidr)
        self.problem = None


async def _await_runtime(runtime: Connection) -> None:
    log.info("waiting for containerd at %s", runtime.path)
    retries = RetryLog(log, str(runtime.path))
    async for _ in wait.AsyncAttempts(None, 0.1):
        try:
            await runtime.call(pb.ListPodSandboxRequest())
            return
        except RuntimeServiceError as error:
            retries.failed("waiting for containerd", error, logging.DEBUG)


async def run(options: Options) -> None:
    """Run the agent until cancelled."""
    paths = ContainerdPaths(Path(options.containerd_home))
    runtime = Connection(f"unix://{paths.socket}")
    runtime.open()

    async def live_sandboxes() -> set[str]:
        sandboxes = (await runtime.call(pb.ListPodSandboxRequest())).items
        return {sandbox.id for sandbox in sandboxes if sandbox.state == pb.SANDBOX_READY}

    images = LocalImages(runtime, paths)
    network = _Network(paths.home, live_sandboxes, images)
    health = HealthServer(options.healthz_bind_address, options.healthz_port, metrics=False)
    async with Client(Config.load(options.kubeconfig), user_agent="minik8s-cni") as client:
        nodes: Informer[v1.Node] = Informer(client.resource("v1", "nodes"), transform=without_managed_fields)
        follower = _NodeFollower(options, nodes, network)
        health.add_check("network", lambda: follower.problem, ready_only=True)
        await health.start()
        try:
            await _await_runtime(runtime)
            await images.start()
            await network.start()
            await first_failure(nodes.run(), follower.run())
        finally:
            network.close()
            images.close()
            await health.stop()
            await runtime.close()
