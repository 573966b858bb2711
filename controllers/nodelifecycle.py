"""Marks unresponsive Nodes Unknown, taints them, and marks their pods not ready. Upstream:
``pkg/controller/nodelifecycle``.

A Node is alive while its Lease or status changes, timed by our own clock, so clock skew does not matter. Taints
follow conditions immediately. NoExecute taints are rate-limited, and are removed while *every* zone is down, since
then the control plane is more likely the one cut off. After an outage of the API server, every Node gets a new grace
period.
"""

import asyncio
from typing import Any, override

from minik8s.api.pod import is_ready, is_terminal
from minik8s.apimachinery import meta, v1
from minik8s.controllers.loop import BaseController, Context
from minik8s.controllers.util import pods
from minik8s.controllers.util.nodehealth import (
    NOT_READY,
    UNREACHABLE,
    desired_taints,
    disruption,
    ready_state,
    unknown_conditions,
    zone_of,
)
from minik8s.kubeclient import ApiError, Informer, ResourceClient, TransportError

#: The index of Nodes by readiness and zone.
_HEALTH = "health"
#: A Node with this label does not count towards the health of its zone.
_EXCLUDE_DISRUPTION = "node.kubernetes.io/exclude-disruption"
#: The reasons with which this controller sets a condition to Unknown.
_SILENT_REASONS = ("NodeStatusUnknown", "NodeStatusNeverUpdated")
#: A slower read of one Lease means that the kubelets could not renew theirs either.
_STALLED_SECONDS = 5.0
#: A kubelet that is back may report its pods before its Node. Contradicting it at once would start a tight loop.
_REMARK_SECONDS = 1.0
#: The grace period of a Node that has never reported whether it is ready. Upstream: ``--node-startup-grace-period``.
_STARTUP_GRACE_SECONDS = 60.0


class NodeLifecycleController(BaseController):
    name = "node-lifecycle-controller"
    shares_cache = True  # it never modifies a cached object
    workers = 8

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        options = context.options
        self.period = options.node_monitor_period
        self.grace = options.node_monitor_grace_period
        self.rate = options.node_eviction_rate
        self.slow_rate = options.secondary_node_eviction_rate
        self.large_zone = options.large_cluster_size_threshold
        self.threshold = options.unhealthy_zone_threshold
        self.nodes: Informer[v1.Node] = self.watch("v1", "nodes")
        self.leases: Informer[v1.Lease] = self.watch("coordination.k8s.io/v1", "leases", namespace="kube-node-lease")
        self.pods = self.watch_pods()
        self.api: ResourceClient[v1.Node] = self.client.resource("v1", "nodes")
        self.pods_api: ResourceClient[v1.Pod] = self.client.resource("v1", "pods")
        self.events = context.recorder("node-controller")
        self._last_heartbeat: dict[str, float] = {}
        self._next_eviction: dict[str, float] = {}
        self._last_outage = float("-inf")
        self.nodes.add_index(_HEALTH, _health_index)
        self.nodes.on(self._node_added, self._node_updated, self._node_deleted)
        self.leases.on(self._on_lease_update, lambda old, new: self._on_lease_update(new))
        self.pods.informer.on(self._pod_added, self._pod_updated)

    # --- heartbeats

    def _now(self) -> float:
        return asyncio.get_running_loop().time()

    def _node_added(self, node: v1.Node) -> None:
        self._last_heartbeat[meta.name(node)] = self._now()
        self.events.event(
            node,
            "Normal",
            "RegisteredNode",
            f"Node {meta.name(node)} event: Registered Node {meta.name(node)} in Controller",
        )
        self.queue.add(meta.name(node))

    def _node_updated(self, old: v1.Node, new: v1.Node) -> None:
        if _heartbeat_fields(old) != _heartbeat_fields(new):
            self._last_heartbeat[meta.name(new)] = self._now()
        if _taint_inputs(old) != _taint_inputs(new) or _legacy_labels(new):
            self.queue.add(meta.name(new))

    def _node_deleted(self, node: v1.Node) -> None:
        name = meta.name(node)
        self._last_heartbeat.pop(name, None)
        self.events.event(node, "Normal", "RemovingNode", f"Node {name} event: Removing Node {name} from Controller")

    def _on_lease_update(self, lease: v1.Lease) -> None:
        name = meta.name(lease)
        if name in self._last_heartbeat:
            self._last_heartbeat[name] = self._now()

    def _pod_added(self, pod: v1.Pod, delay: float = 0.0) -> None:
        """Enqueue the pod's Node if the pod is Ready although the Node is unresponsive. This happens when a pod status
        arrives after the Node's pods were marked not ready.
        """
        name = pods.node_name(pod)
        node = self.nodes.get(name) if name else None
        if node is not None and _is_marked_silent(node) and is_ready(pod):
            self.queue.add_after(name, delay)

    def _pod_updated(self, old: v1.Pod, new: v1.Pod) -> None:
        if is_ready(new) and not is_ready(old):
            self._pod_added(new, _REMARK_SECONDS)

    @override
    async def run(self) -> None:
        await asyncio.gather(*(informer.wait_synced() for informer in self.informers))
        # A new leader has seen no heartbeats yet, so every Node gets the full grace period.
        now = self._now()
        self._last_heartbeat = dict.fromkeys(self._last_heartbeat, now)
        async with asyncio.TaskGroup() as group:
            group.create_task(self.controller.run())
            group.create_task(self._monitor())

    async def _monitor(self) -> None:
        """Periodically enqueue the Nodes that are overdue or not ready."""
        while True:
            await asyncio.sleep(self.period)
            deadline = self._now() - self.grace
            for node in self.nodes.list():
                is_overdue = self._last_heartbeat.get(meta.name(node), deadline) < deadline
                # A Node that is not ready may still be waiting for its rate-limited NoExecute taint.
                if is_overdue or ready_state(node) != "True":
                    self.queue.add(meta.name(node))

    # --- one node

    @override
    async def reconcile(self, key: str) -> None:
        node = self.nodes.get(key)
        if node is None:
            return
        if self._is_overdue(key) and unknown_conditions(node, "") is not None and await self._is_silent(key):
            node = await self._mark_unknown(node)
        state = ready_state(node)
        all_down = state != "True" and self._all_zones_are_down()
        # One NoExecute taint replaces the other without a wait: the Node has had its turn.
        allowed = state == "True" or _has_execute_taint(node) or (not all_down and self._may_evict(node))
        taints = desired_taints(node, evict=allowed, now=meta.format_time(self.clock()), all_down=all_down)
        if taints is not None:
            precondition = {"resourceVersion": node["metadata"]["resourceVersion"]}
            await self.api.patch(key, {"metadata": precondition, "spec": {"taints": taints or None}})
        if labels := _legacy_labels(node):
            await self.api.patch(key, {"metadata": {"labels": labels}})
        # A kubelet that reports its Node as not ready still reports on its pods.
        if _is_marked_silent(node):
            await self._mark_pods_not_ready(key)

    def _is_overdue(self, name: str) -> bool:
        """Return whether a Node has been silent for a whole grace period in which the API server was reachable."""
        since = max(self._last_heartbeat.get(name, 0.0), self.leases.failed_at, self._last_outage)
        node = self.nodes.get(name)
        is_starting = node is not None and meta.get_condition(node, "Ready") is None
        return since < self._now() - (_STARTUP_GRACE_SECONDS if is_starting else self.grace)

    async def _is_silent(self, name: str) -> bool:
        """Confirm with the API server that a Node's Lease has not been renewed, since the informer may be behind."""
        started_at = self._now()
        try:
            listed = await self.leases.resource.list(self.leases.namespace, field_selector=f"metadata.name={name}")
        except TransportError, ApiError:  # an API server without its store accepts no renewal either
            self._last_outage = self._now()
            raise
        if self._now() - started_at > _STALLED_SECONDS:
            self._last_outage = self._now()
        for lease in listed["items"]:
            cached = self.leases.get(meta.key(lease))
            if cached is None or cached["spec"] != lease["spec"]:
                self._on_lease_update(lease)
        return self._is_overdue(name)

    async def _mark_unknown(self, node: v1.Node) -> v1.Node:
        conditions = unknown_conditions(node, meta.format_time(self.clock()))
        if conditions is None:
            return node
        was_ready = ready_state(node) == "True"
        status: v1.NodeStatus = {**(node.get("status") or {}), "conditions": conditions}
        node = await self.api.update_status({**node, "status": status})
        if was_ready:
            name = meta.name(node)
            self.events.event(node, "Normal", "NodeNotReady", f"Node {name} status is now: NodeNotReady")
        return node

    def _all_zones_are_down(self) -> bool:
        values = self.nodes.index_values(_HEALTH)
        return bool(values) and not any(value.startswith("True ") for value in values)

    def _may_evict(self, node: v1.Node) -> bool:
        """Return whether the rate limit of the Node's zone allows a NoExecute taint now."""
        zone = zone_of(node)
        now = self._now()
        if now < self._next_eviction.get(zone, 0.0):
            return False
        ready_states = self._ready_states_by_zone().get(zone, [])
        rate = self.rate
        if disruption(ready_states, self.threshold) == "partial":
            rate = self.slow_rate if len(ready_states) > self.large_zone else 0.0
        if rate <= 0:
            return False
        self._next_eviction[zone] = now + 1.0 / rate
        return True

    def _ready_states_by_zone(self) -> dict[str, list[str]]:
        """Return, for each zone, one "True" for each ready Node and one "False" for each other Node."""
        zones: dict[str, list[str]] = {}
        for index_value in self.nodes.index_values(_HEALTH):
            state, _, zone = index_value.partition(" ")
            zones.setdefault(zone, []).extend([state] * self.nodes.count(_HEALTH, index_value))
        return zones

    async def _mark_pods_not_ready(self, node: str) -> None:
        """Mark the pods of an unresponsive Node not ready, so that Services stop routing to them."""
        for pod in self.pods.on_node(node):
            if is_ready(pod) and not is_terminal(pod):
                await self._mark_not_ready(pod)

    async def _mark_not_ready(self, pod: v1.Pod) -> None:
        status: v1.PodStatus = {**pod["status"], "conditions": [c.copy() for c in pod["status"]["conditions"]]}
        now = meta.format_time(self.clock())
        for condition in status["conditions"]:
            if condition["type"] == "Ready":
                condition.update({"status": "False", "lastTransitionTime": now})
        try:
            await self.pods_api.update_status({**pod, "status": status})
        except ApiError as error:
            if not error.not_found:
                raise
        self.events.event(pod, "Warning", "NodeNotReady", "Node is not ready")


def _is_marked_silent(node: v1.Node) -> bool:
    """Return whether this controller, and not another client, has set the Node's Ready condition to Unknown.

    The reason tells, so that a new leader finishes what the last one began.
    """
    ready = meta.get_condition(node, "Ready")
    return ready is not None and ready["status"] == "Unknown" and ready.get("reason") in _SILENT_REASONS


def _health_index(node: v1.Node) -> list[str]:
    return [] if _EXCLUDE_DISRUPTION in meta.labels(node) else [f"{ready_state(node) == 'True'} {zone_of(node)}"]


def _heartbeat_fields(node: v1.Node) -> Any:
    """Return the fields of the Ready condition that show a kubelet's heartbeat. Other programs write other conditions,
    and this controller writes Unknown.
    """
    ready = meta.get_condition(node, "Ready")
    return None if ready is None or ready["status"] == "Unknown" else (ready.get("lastHeartbeatTime"), ready["status"])


def _legacy_labels(node: v1.Node) -> dict[str, str]:
    """Return the deprecated ``beta.kubernetes.io/os`` and ``beta.kubernetes.io/arch`` labels that must be set on the
    Node to match its stable os and arch labels.
    """
    labels = meta.labels(node)
    present = (key for key in ("kubernetes.io/os", "kubernetes.io/arch") if key in labels)
    return {f"beta.{key}": labels[key] for key in present if labels.get(f"beta.{key}") != labels[key]}


def _taint_inputs(node: v1.Node) -> Any:
    """Return the fields that a Node's taints depend on, so that plain heartbeats can be ignored."""
    spec = node.get("spec") or {}
    conditions = (node.get("status") or {}).get("conditions") or ()
    return spec.get("taints"), spec.get("unschedulable"), [(c["type"], c["status"]) for c in conditions]


def _has_execute_taint(node: v1.Node) -> bool:
    taints = (node.get("spec") or {}).get("taints") or ()
    return any(taint["effect"] == "NoExecute" and taint["key"] in (NOT_READY, UNREACHABLE) for taint in taints)
