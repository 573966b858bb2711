"""Follows the devices of each plugin, and allocates them to containers.

As upstream, a new pod is rejected unless there are enough healthy devices for it, and their plugin allocates them.
Upstream allocates at admission, and so fails a pod that comes before its plugin after a reboot. Here a container gets
its devices when it starts, and one that has had them waits if it must.
"""

import asyncio
import logging
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass, field

from minik8s.api.resourcequota import is_extended
from minik8s.apimachinery import names, quantity, v1
from minik8s.kubelet import migrations
from minik8s.kubelet.admission import Rejection
from minik8s.kubelet.cm.devices import allocations
from minik8s.kubelet.cm.devices.allocations import Allocation, Resource
from minik8s.kubelet.cm.devices.client import VERSION, DevicePlugin
from minik8s.kubelet.container.failures import DEVICE_UNAVAILABLE, ContainerFailure
from minik8s.kubelet.container.resources import limits, pod_requests
from minik8s.kubelet.criapi import ContainerConfig
from minik8s.kubelet.layout import Layout
from minik8s.kubelet.node.state import NodeState
from minik8s.kubelet.plugins.handler import DriverError, PluginError, PluginInfo
from minik8s.kubelet.pods.podworkers import PodWorkers
from minik8s.kubelet.volumes.hostpath import HostPaths
from minik8s.util.world import current_world

log = logging.getLogger(__name__)

#: How long the devices of a plugin that has gone stay in the capacity. Upstream: ``endpointStopGracePeriod``.
GRACE_SECONDS = 300.0


@dataclass(slots=True)
class Endpoint:
    """The live state of a resource. It has a ``plugin`` from that one's first list of devices until it goes away."""

    plugin: DevicePlugin | None = None
    healthy: set[str] = field(default_factory=set)
    unhealthy: set[str] = field(default_factory=set)  # as last listed, even if the plugin has gone
    stopped_at: float = field(default_factory=lambda: current_world().monotonic())
    watch: asyncio.Task[None] | None = None
    allocating: asyncio.Lock = field(default_factory=asyncio.Lock)


class DeviceManager:
    """The ``PluginHandler`` of device plugins. ``has_ended(uid)`` says that a pod is sure to need no more devices."""

    def __init__(
        self, layout: Layout, host: HostPaths, state: NodeState, workers: PodWorkers, has_ended: Callable[[str], bool]
    ) -> None:
        self._checkpoint = layout.device_allocations
        self._host = host
        self._state = state
        self._workers = workers
        self._has_ended = has_ended
        self.resources = allocations.load(self._checkpoint)
        self.endpoints: dict[str, Endpoint] = defaultdict(Endpoint)

    # --- plugins

    async def register_plugin(self, info: PluginInfo) -> None:
        if VERSION not in info.versions:
            raise PluginError(f"requested API version {', '.join(info.versions)} is not supported: use {VERSION}")
        if not is_extended(info.name) or names.qualified_name(info.name):
            raise PluginError(f'the ResourceName "{info.name}" is invalid')
        plugin = DevicePlugin(self._host.find(info.endpoint))
        try:
            await plugin.connect()
            await self.deregister_plugin(info.name)
        except BaseException:
            await plugin.close()
            raise
        self.endpoints[info.name].watch = asyncio.create_task(self._watch(info.name, plugin), name=info.name)
        log.info("the device plugin of %s is registered", info.name)

    async def deregister_plugin(self, name: str) -> None:
        while (watch := self.endpoints[name].watch) and watch.cancel():  # another may register meanwhile
            await asyncio.wait([watch])

    async def close(self) -> None:
        for name in list(self.endpoints):
            await self.deregister_plugin(name)

    async def _watch(self, name: str, plugin: DevicePlugin) -> None:
        endpoint = self.endpoints[name]
        try:
            async for devices in plugin.list_and_watch():
                listed = {device.id: [node.id for node in device.topology.nodes] for device in devices}
                if name not in self.resources or listed != self.resources[name].devices:
                    self.resources.setdefault(name, Resource()).devices = listed
                    self._try_to_save()
                endpoint.plugin = plugin
                endpoint.healthy = {device.id for device in devices if device.health == "Healthy"}
                endpoint.unhealthy = listed.keys() - endpoint.healthy
                self._state.request_update()
                for uid in self._requesting(name):
                    self._workers.retry(uid)
        finally:
            endpoint.plugin = None
            endpoint.healthy = set()
            endpoint.stopped_at = current_world().monotonic()
            self._state.request_update()
            await plugin.close()

    def _requesting(self, name: str) -> list[str]:
        return [pod["metadata"]["uid"] for pod in self._workers.active_pods() if pod_requests(pod).get(name)]

    def _try_to_save(self) -> None:
        try:
            allocations.save(self._checkpoint, self.resources)
        except OSError as error:
            log.error("cannot write the device manager checkpoint: %s", error)

    # --- the node

    def amounts(self) -> tuple[dict[str, str], dict[str, str]]:
        """Return the capacity and the allocatable of each resource, and forget those that are gone for good."""
        self._release_ended_pods()
        reported = (self._state.node.get("status") or {}).get("capacity") or {}
        capacity = {}
        for name, resource in list(self.resources.items()):
            endpoint = self.endpoints[name]
            is_gone = not endpoint.plugin and current_world().monotonic() - endpoint.stopped_at >= GRACE_SECONDS
            capacity[name] = "0" if is_gone else str(len(resource.devices))
            if is_gone and reported.get(name) == "0" and not resource.pods and not self._requesting(name):
                del self.resources[name]
                self._try_to_save()
        return capacity, {name: str(len(self.endpoints[name].healthy)) for name in capacity}

    def for_admission(self, node: v1.Node) -> v1.Node:
        """Return the Node with all known devices as allocatable, so that a pod waits for one that may come back."""
        known = {name: str(len(each.devices.keys() | each.in_use())) for name, each in self.resources.items()}
        status = node.get("status") or {}
        return {**node, "status": {**status, "allocatable": {**status.get("allocatable", {}), **known}}}

    def admit(self, pod: v1.Pod, others: list[v1.Pod]) -> Rejection | None:
        """Reject a pod if the admitted ``others`` leave it too few healthy devices, unless it has had its devices."""
        for name, count in pod_requests(pod).items():
            if not count or name not in self.resources or pod["metadata"]["uid"] in self.resources[name].pods:
                continue
            if not self.endpoints[name].healthy:
                cause = f"no healthy devices present; cannot allocate unhealthy devices {name}"
            elif (available := self._unclaimed(name, others)) < count:
                cause = (
                    f"requested number of devices unavailable for {name}. Requested: {count}, Available: {available}"
                )
            else:
                continue
            return _rejection(cause)
        return None

    def _unclaimed(self, name: str, pods: list[v1.Pod]) -> int:
        """Return how many healthy devices these pods neither have, nor will take when their containers start."""
        healthy = self.endpoints[name].healthy
        claimed = 0
        for pod in pods:
            held = self.resources[name].pods.get(pod["metadata"]["uid"], {}).values()
            unhealthy = {device for allocation in held for device in allocation.ids} - healthy
            claimed += max(0, pod_requests(pod).get(name, 0) - len(unhealthy))
        return max(0, len(healthy) - claimed)

    # --- containers

    def health(self, pod: v1.Pod, container: v1.Container) -> list[v1.ResourceStatus]:
        """Return the health of a container's devices. As upstream, one is healthy until its plugin says otherwise."""
        statuses: list[v1.ResourceStatus] = []
        for name, resource in sorted(self.resources.items()):
            if allocation := resource.pods.get(pod["metadata"]["uid"], {}).get(container["name"]):
                unhealthy = self.endpoints[name].unhealthy
                devices: list[v1.ResourceHealth] = [
                    {"resourceID": device, "health": "Unhealthy" if device in unhealthy else "Healthy"}
                    for device in sorted(allocation.ids)
                ]
                statuses.append({"name": name, "resources": devices})
        return statuses

    async def attach(self, pod: v1.Pod, container: v1.Container, sandbox_id: str, config: ContainerConfig) -> None:
        """Add the devices in a container's limits to ``config``, just before it is created. Raises ContainerFailure."""
        for name, amount in limits(container).items():
            if name in self.resources and (count := quantity.value(amount)):
                try:
                    async with self.endpoints[name].allocating:
                        allocation = await self._allocate(name, count, pod, container["name"], sandbox_id)
                except (PluginError, OSError) as error:
                    raise ContainerFailure(DEVICE_UNAVAILABLE, f"cannot allocate {name}: {error}") from None
                allocation.apply(config, self._host)

    async def _allocate(self, name: str, count: int, pod: v1.Pod, container: str, sandbox_id: str) -> Allocation:
        """Return a container's allocation, checkpointed and ready for use. Raises PluginError or OSError."""
        resource = self.resources[name]
        endpoint = self.endpoints[name]
        plugin = endpoint.plugin
        uid = pod["metadata"]["uid"]
        allocation = resource.pods.get(uid, {}).get(container)
        if allocation and allocation.sandbox_id != sandbox_id:
            allocation = None  # a reboot may have undone what the plugin prepared, so it is asked again
        if plugin is None:
            if allocation and not allocation.needs_pre_start:
                return allocation
            raise PluginError("its device plugin is not running on this node")
        if allocation is None or not endpoint.healthy.issuperset(allocation.ids):
            try:
                ids = await self._choose(name, count, plugin, resource.reusable(pod, container))
                response = (await plugin.allocate(ids)).SerializeToString().hex()
            except DriverError as error:
                # Upstream sets no deadline for these calls.
                if container not in resource.pods.get(uid, {}) and error.code != "DEADLINE_EXCEEDED":
                    self._reject(uid, str(error))
                raise
            allocation = Allocation(ids, sandbox_id, response, plugin.options.pre_start_required)
            resource.pods.setdefault(uid, {})[container] = allocation
        allocations.save(self._checkpoint, self.resources)
        await plugin.pre_start(allocation.ids)
        return allocation

    def _reject(self, uid: str, cause: str) -> None:
        """Fail a pod, unless an earlier release started it: an upgrade must not stop its other containers."""
        worker = self._workers.get(uid)
        if worker is not None and not (worker.sandbox and migrations.is_exempt(worker.sandbox)):
            worker.refuse(*_rejection(cause))

    async def _choose(self, name: str, count: int, plugin: DevicePlugin, reusable: list[str]) -> list[str]:
        """Choose healthy devices: first the ``reusable`` ones, then those that the plugin prefers, then any."""
        self._release_ended_pods()
        resource = self.resources[name]
        healthy = self.endpoints[name].healthy
        kept = [device for device in reusable if device in healthy]
        free = sorted(healthy - resource.in_use())
        if (available := len(kept) + len(free)) < count:
            unhealthy = len(resource.devices) - len(healthy)
            raise PluginError(f"requested: {count}, available: {available}, unhealthy: {unhealthy}")
        preferred = await plugin.preferred([*kept, *free], kept, count) if len(kept) < count else []
        return [*kept, *sorted(free, key=lambda device: device not in preferred)][:count]

    def _release_ended_pods(self) -> None:
        for resource in self.resources.values():
            resource.pods = {uid: held for uid, held in resource.pods.items() if not self._has_ended(uid)}


def _rejection(cause: str) -> Rejection:
    return "UnexpectedAdmissionError", f"Allocate failed due to {cause}, which is unexpected"
