"""Registers the Node, or adopts an existing one, and keeps its status current. Upstream: ``kubelet_node_status.go``.

The status is computed every ``--node-status-update-frequency`` and on request, and sent when it has changed or five
minutes have passed. In between, the Lease is the heartbeat.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Collection

from minik8s.api import volumes
from minik8s.apimachinery import v1
from minik8s.apimachinery.meta import ReadOnlyObject, annotations, labels, now_rfc3339
from minik8s.images.errors import RuntimeServiceError
from minik8s.kubeclient import ApiError, Client, ResourceClient, TransportError
from minik8s.kubeclient.rest import STRATEGIC_MERGE_PATCH
from minik8s.kubelet.criapi import Image, ImageService, RuntimeService
from minik8s.kubelet.node import status
from minik8s.kubelet.node.machine import MachineInfo
from minik8s.kubelet.node.state import NodeState
from minik8s.kubelet.options import Options
from minik8s.util import retry, wait
from minik8s.util.backoff import Backoff
from minik8s.util.errors import error_text
from minik8s.util.retrylog import RetryLog

log = logging.getLogger(__name__)

_REPORT_SECONDS = 300.0
_RETRY_SECONDS = 10.0
#: The period of upstream's image cache.
_IMAGE_LIST_SECONDS = 30.0
_RETRY = Backoff(0.1, cap=5.0)
#: A condition's type and new status -> the reason of the event that announces it.
_CONDITION_EVENTS = {
    ("Ready", "True"): "NodeReady",
    ("Ready", "False"): "NodeNotReady",
    ("MemoryPressure", "True"): "NodeHasInsufficientMemory",
    ("MemoryPressure", "False"): "NodeHasSufficientMemory",
    ("DiskPressure", "True"): "NodeHasDiskPressure",
    ("DiskPressure", "False"): "NodeHasNoDiskPressure",
    ("PIDPressure", "True"): "NodeHasInsufficientPID",
    ("PIDPressure", "False"): "NodeHasSufficientPID",
}

type _OnAdopt = Callable[[v1.Node], Awaitable[None]]


class NodeRegistration:
    """Registers the Node and posts its status.

    ``record_event(type, reason, message)`` records a node event. ``problems()`` returns further reasons for
    NotReady, and ``pressures()`` the pressure conditions that are true. ``devices()`` returns the capacity and the
    allocatable of device plugins' resources.
    """

    def __init__(
        self,
        client: Client,
        options: Options,
        machine: MachineInfo,
        runtime: RuntimeService,
        image_service: ImageService,
        record_event: Callable[[str, str, str], None],
        problems: Callable[[], list[str]],
        pressures: Callable[[], Collection[str]],
        *,
        state: NodeState | None = None,
        on_network_ready: Callable[[], None] = lambda: None,
        volumes_in_use: Callable[[], list[str]] = list,
        devices: Callable[[], tuple[dict[str, str], dict[str, str]]] = lambda: ({}, {}),
    ) -> None:
        self._nodes: ResourceClient[v1.Node] = client.resource("v1", "nodes")
        self._options = options
        self._machine = machine
        self._runtime = runtime
        self._images = image_service
        self._record_event = record_event
        self._problems = problems
        self._pressures = pressures
        self._devices = devices
        self._version = ("unknown", "")
        self._sent_at = 0.0
        self._image_list: list[Image] = []
        self._image_list_expiry = 0.0
        self._image_loss = ""
        #: Why the last attempt to register failed; empty once one has succeeded.
        self.failure = ""
        self._state = state or NodeState()
        self.on_network_ready = on_network_ready
        self.volumes_in_use = volumes_in_use

    @property
    def node(self) -> v1.Node:
        return self._state.node

    @property
    def network_problem(self) -> str:
        return self._state.network_error

    @property
    def uid(self) -> str:
        return self.node["metadata"]["uid"]

    # --- registering --------------------------------------------------------------------------------------------

    async def register(self, on_adopt: _OnAdopt | None = None) -> v1.Node:
        """Create the Node, or adopt the one that an earlier kubelet registered. Retries until it succeeds.

        ``on_adopt(node)`` is awaited before the status of an existing Node is reported.
        """
        self._version = await self._runtime.version()
        retries = RetryLog(log, self._nodes.client.config.server)

        def report(error: Exception) -> None:
            self.failure = " ".join(error_text(error).split())
            retries.failed("node not registered yet", error)

        self._state.node = await retry.on_error(
            lambda: self._register(on_adopt), (ApiError, TransportError), report, _RETRY
        )
        self.failure = ""
        log.info("registered as node %s", self._options.node_name)
        return self.node

    async def _register(self, on_adopt: _OnAdopt | None) -> v1.Node:
        """Create the Node. If it exists, patch in our labels, annotations and status instead."""
        name = self._options.node_name
        initial = await self._initial_node()
        self._sent_at = asyncio.get_running_loop().time()
        try:
            return await self._nodes.create(initial)
        except ApiError as error:
            # Admission runs before the check for a duplicate, so it may refuse a Node that needs no creating.
            if not error.already_exists and not await self._exists(name):
                raise
        node = await self._nodes.get(name)
        if on_adopt is not None:
            await on_adopt(node)
        patch = {}
        for field, read in (("labels", labels), ("annotations", annotations)):
            desired = read(initial)
            existing = read(node)
            if missing := {key: value for key, value in desired.items() if existing.get(key) != value}:
                patch[field] = missing
        if patch:
            node = await self._nodes.patch(name, {"metadata": patch})
        new = await self._status(node)
        return await self._patch_status(node, new)

    async def _exists(self, name: str) -> bool:
        try:
            await self._nodes.get(name)
        except ApiError:
            return False
        return True

    async def _initial_node(self) -> v1.Node:
        options = self._options
        sharing = {volumes.SHARES_VOLUMES: "true"} if options.shares_volumes else {}
        node: v1.Node = {
            "apiVersion": "v1",
            "kind": "Node",
            "metadata": {
                "name": options.node_name,
                "labels": status.labels(self._machine, options.node_name, sharing | options.node_labels),
                "annotations": {"volumes.kubernetes.io/controller-managed-attach-detach": "true"},
            },
            "spec": {},
        }
        if options.pod_cidr:
            networks = options.pod_cidr.split(",")
            node["spec"].update({"podCIDR": networks[0], "podCIDRs": networks})
        if options.taints:
            node["spec"]["taints"] = options.taints
        node["status"] = await self._status(node)
        return node

    # --- the status ---------------------------------------------------------------------------------------------

    async def _status(self, node: v1.Node) -> v1.NodeStatus:
        """Compute the Node's full status, keeping the fields and extended resources that others have written."""
        options = self._options
        old = node.get("status") or {}
        problems = await self.update_runtime_status()
        conditions = status.pressures(self._pressures())
        conditions += status.lost_layers(self._image_loss, old.get("conditions") or [])
        conditions.append(status.ready([*problems, *self._problems()]))
        now = now_rfc3339()
        extended = status.extended(old)
        devices, healthy_devices = self._devices()
        in_use = self.volumes_in_use()
        return {
            **old,
            **({"volumesInUse": in_use} if in_use or old.get("volumesInUse") else {}),
            "capacity": {**status.capacity(self._machine, options.max_pods), **extended, **devices},
            "allocatable": {**status.allocatable(self._machine, options.max_pods), **extended, **healthy_devices},
            "conditions": status.with_conditions(old.get("conditions") or [], conditions, now),
            "addresses": status.addresses(options.node_name, options.node_ips),
            "daemonEndpoints": {"kubeletEndpoint": {"Port": options.port}},
            "nodeInfo": status.node_info(self._machine, self._version),
            "features": status.features(self._version, self._state.features),
            "declaredFeatures": list(status.DECLARED_FEATURES),
            "runtimeHandlers": status.runtime_handlers(self._state.features),
            "images": status.images(await self._recent_images()),
        }

    async def _recent_images(self) -> list[Image]:
        """List the runtime's images. Docker's list is reused for a while, since the engine measures each image anew."""
        now = asyncio.get_running_loop().time()
        if self._version[0] != "docker" or now >= self._image_list_expiry:
            try:
                self._image_list = await self._images.list_images()
                self._image_list_expiry = now + _IMAGE_LIST_SECONDS
            except RuntimeServiceError as error:  # the status is needed all the more, to say that the runtime is down
                log.warning("cannot list the images for the node's status: %s", error)
        return self._image_list

    async def update_runtime_status(self) -> list[str]:
        """Query the runtime's RuntimeReady and NetworkReady conditions, and store the network error in the shared node
        state. Return one message, in upstream's wording, for each problem; the list is empty if both are ready.
        """
        try:
            conditions = await self._runtime.status()
        except RuntimeServiceError as error:
            return [f"container runtime is down: {error}"]
        problems = []
        is_ready, detail = conditions.get("RuntimeReady", (False, "no answer"))
        if not is_ready:
            problems.append(f"container runtime not ready: RuntimeReady=false reason:{detail}")
        _, loss = conditions.get("ImagesIntact", (True, ""))  # only of the native runtime
        if loss and loss != self._image_loss:
            self._record_event("Warning", "ImageCacheDeleted", loss)
        self._image_loss = loss
        is_ready, detail = conditions.get("NetworkReady", (False, "no answer"))
        before = self.network_problem
        self._state.network_error = "" if is_ready else detail
        if not is_ready:
            problems.append(
                "container runtime network not ready: NetworkReady=false reason:NetworkPluginNotReady message:"
                f"Network plugin returns error: {detail}"
            )
        elif before:
            self.on_network_ready()
        return problems

    async def _patch_status(self, node: v1.Node, new: ReadOnlyObject) -> v1.Node:
        """Patch the changed fields of the Node's status; conditions are merged by type."""
        old: ReadOnlyObject = node.get("status") or {}
        patch = {key: value for key, value in new.items() if old.get(key) != value}
        self._sent_at = asyncio.get_running_loop().time()
        if not patch:
            return node
        for amounts in {"capacity", "allocatable"} & patch.keys():
            patch[amounts] = {**dict.fromkeys(old.get(amounts) or ()), **patch[amounts]}
        if "addresses" in patch:  # as upstream, because their merge key is the type, which two addresses may share
            patch["addresses"] = [*patch["addresses"], {"$patch": "replace"}]
        return await self._nodes.patch(
            self._options.node_name, {"status": patch}, content_type=STRATEGIC_MERGE_PATCH, subresource="status"
        )

    def request_update(self) -> None:
        """Request a status update now, ahead of the next period."""
        self._state.request_update()

    def seen(self, node: v1.Node) -> None:
        """Store the informer's copy of the Node, which others also change (podCIDR, taints, labels)."""
        self._state.node = node

    async def run(self) -> None:
        """Update the Node's status until cancelled."""
        period = self._options.status_update_frequency
        retries = RetryLog(log, self._nodes.client.config.server)
        while True:
            await wait.for_event(self._state.update_requested, period)
            self._state.update_requested.clear()
            try:
                await self._update()
                period = self._options.status_update_frequency
            except (ApiError, TransportError) as error:
                period = min(period, _RETRY_SECONDS)
                retries.failed("node status not updated", error, logging.WARNING)
                if isinstance(error, ApiError) and error.not_found:
                    await self.register()

    async def _update(self) -> None:
        node = self.node
        new = await self._status(node)
        old = node.get("status") or {}
        overdue = asyncio.get_running_loop().time() - self._sent_at >= _REPORT_SECONDS
        if not overdue and not status.changed(old, new):
            return
        self._record_condition_events(old, new)
        self._state.node = await self._patch_status(node, new)

    def _record_condition_events(self, old: ReadOnlyObject, new: ReadOnlyObject) -> None:
        before = {c["type"]: c["status"] for c in old.get("conditions") or []}
        name = self._options.node_name
        for condition in new["conditions"]:
            if before.get(condition["type"]) == condition["status"]:
                continue
            reason = _CONDITION_EVENTS.get((condition["type"], condition["status"]))
            if reason:
                self._record_event("Normal", reason, f"Node {name} status is now: {reason}")
