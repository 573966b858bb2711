"""Runs the hollow nodes of one process, and starts and stops each as its Node is failed, recovered or deleted."""

import asyncio
import logging

from minik8s.api import hollow
from minik8s.apimachinery import v1
from minik8s.apimachinery.release import BUILD
from minik8s.componentbase.process import first_failure
from minik8s.kubeclient import Client, Config, failureevents
from minik8s.kubelet.hollow.node import HollowKubelet
from minik8s.kubelet.hollow.options import Options
from minik8s.kubelet.hollow.server import serve
from minik8s.kubelet.hollow.shared import Shared
from minik8s.util.world import MACHINE, World, enter

log = logging.getLogger(__name__)


class HollowNodes:
    """The nodes that ``options`` describe, all talking to the API server through ``client``.

    It needs only an event loop: no thread, file or listening socket. ``kubelets`` holds the running nodes by name. A
    node does not run while its Node has the annotation ``hollow.minik8s.io/failed=true``, or after it was deleted.
    """

    def __init__(self, client: Client, options: Options) -> None:
        self.shared = Shared(client, options, self._retry)
        self.kubelets: dict[str, HollowKubelet] = {}
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self._stopped: set[str] = set()
        self._group = asyncio.TaskGroup()

    @property
    def synced(self) -> int:
        """The number of nodes that run their pods, or are stopped on purpose."""
        return len(self._stopped) + sum(kubelet.synced for kubelet in self.kubelets.values())

    async def run(self) -> None:
        """Run until cancelled. A later run adopts the nodes and their pods."""
        await self.shared.client.wait_ready()
        try:
            await first_failure(*self.shared.loops(), self._run_nodes())
        finally:
            await self.shared.references.close()

    async def _run_nodes(self) -> None:
        nodes = self.shared.nodes
        await nodes.wait_synced()
        log.info("starting %d hollow nodes", len(self.shared.numbers))
        async with self._group:
            try:
                for name in self.shared.numbers:
                    self._set_running(name, not _is_failed(nodes.get(name)))
                nodes.on(self._node_changed, lambda old, new: self._node_changed(new), self._node_deleted)
                await asyncio.Future()
            finally:
                self.shared.numbers.clear()  # no Node change may start a node from here on

    def _node_changed(self, node: v1.Node) -> None:
        name = node["metadata"]["name"]
        self._set_running(name, not _is_failed(node))
        if kubelet := self.kubelets.get(name):
            kubelet.node_changed(node)

    def _node_deleted(self, node: v1.Node) -> None:
        self._set_running(node["metadata"]["name"], False)

    def _set_running(self, name: str, running: bool) -> None:
        if name not in self.shared.numbers:
            return
        if not running:
            self._stopped.add(name)
            if self.kubelets.pop(name, None):
                self._tasks[name].cancel()
        elif name not in self.kubelets:
            self._stopped.discard(name)
            kubelet = HollowKubelet(self.shared, self.shared.numbers[name])
            self.kubelets[name] = kubelet
            self._tasks[name] = self._group.create_task(_run_after(self._tasks.get(name), kubelet), name=name)

    def _retry(self, pod: v1.Pod) -> None:
        if kubelet := self.kubelets.get(pod["spec"]["nodeName"]):
            kubelet.workers.retry(pod["metadata"]["uid"])


def _is_failed(node: v1.Node | None) -> bool:
    return node is not None and (node["metadata"].get("annotations") or {}).get(hollow.FAILED) == "true"


async def _run_after(earlier: asyncio.Task[None] | None, kubelet: HollowKubelet) -> None:
    """Run a node once its earlier run has cleaned up."""
    if earlier is not None:
        await asyncio.wait([earlier])
        del earlier
    await kubelet.run()


async def run(options: Options, world: World = MACHINE) -> int:
    """Run the hollow nodes, and their server if it has a port, until cancelled."""
    enter(world)
    async with Client(Config.load(options.kubeconfig), user_agent=f"kubelet/{BUILD}", http2=True) as client:
        failures = failureevents.install(client, "kubelet")
        nodes = HollowNodes(client, options)
        serving = [serve(nodes.shared, nodes.kubelets, lambda: nodes.synced)] if options.port else []
        await first_failure(nodes.run(), failures.run(), *serving)
    return 0
