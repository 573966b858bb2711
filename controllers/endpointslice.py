"""Maintains each Service's EndpointSlices, of at most 100 endpoints, so that a pod change rewrites one small object.

:func:`reconcile` compares existing slices with the desired endpoints and changes as few slices as possible.
Upstream: ``pkg/controller/endpointslice``.

A ``PortKey`` is a pod's ports for a Service, as sorted tuples of name, protocol, number and application protocol.
"""

import itertools
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from typing import override

from minik8s.api.pod import is_ready, is_terminal
from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.meta import ReadOnlyObject
from minik8s.controllers.endpoints import (
    HEADLESS,
    PortKey,
    ip_families,
    is_headless,
    pod_ip,
    port_key,
    shown_hostname,
    target_reference,
)
from minik8s.controllers.loop import BaseController, Context
from minik8s.controllers.util import pods, topologyhints
from minik8s.controllers.util.throttle import SyncThrottle
from minik8s.kubeclient import ApiError, Informer, ResourceClient

MAX_ENDPOINTS = 100
SERVICE_NAME = "kubernetes.io/service-name"
MANAGED_BY = "endpointslice.kubernetes.io/managed-by"
MANAGER = "endpointslice-controller.k8s.io"
ZONE = topologyhints.ZONE
#: Requeue delay while the cache does not show our writes.
_STALE_CACHE_DELAY = 0.02
_IDENTITY_FIELDS = ("name", "uid", "resourceVersion", "finalizers")
_RESERVED_LABELS = frozenset({SERVICE_NAME, MANAGED_BY, HEADLESS})


@dataclass
class Changes:
    create: list[v1.EndpointSlice] = field(default_factory=list)
    update: list[v1.EndpointSlice] = field(default_factory=list)
    delete: list[v1.EndpointSlice] = field(default_factory=list)


def endpoint(pod: v1.Pod, ip: str, service: v1.Service, zones: dict[str, str]) -> v1.Endpoint:
    """Build the EndpointSlice endpoint for a pod's address ``ip``. ``zones`` maps node names to their topology zone."""
    serving = is_ready(pod)
    terminating = meta.is_deleting(pod)
    publish = bool(service["spec"].get("publishNotReadyAddresses"))
    entry: v1.Endpoint = {
        "addresses": [ip],
        "conditions": {
            "ready": publish or (serving and not terminating),
            "serving": serving,
            "terminating": terminating,
        },
        "targetRef": target_reference(pod),
    }
    if hostname := shown_hostname(pod, service):
        entry["hostname"] = hostname
    if node := pods.node_name(pod):
        entry["nodeName"] = node
        if node in zones:
            entry["zone"] = zones[node]
    if entry["conditions"]["ready"] and (hints := _hints(service, entry)):
        entry["hints"] = hints
    return entry


def _hints(service: v1.Service, entry: v1.Endpoint) -> v1.EndpointHints:
    """Return the topology hints that the Service's ``trafficDistribution`` implies for a ready endpoint.

    There are none if the older topology annotation is set to Auto, since it takes precedence.
    """
    if topologyhints.is_auto(service):
        return {}
    preference = service["spec"].get("trafficDistribution")
    hints: v1.EndpointHints = {}
    if preference in ("PreferClose", "PreferSameZone", "PreferSameNode") and entry.get("zone"):
        hints["forZones"] = [{"name": entry["zone"]}]
    if preference == "PreferSameNode" and entry.get("nodeName"):
        hints["forNodes"] = [{"name": entry["nodeName"]}]
    return hints


def desired(
    service: v1.Service, members: Iterable[v1.Pod], zones: dict[str, str]
) -> dict[tuple[str, PortKey], dict[str, v1.Endpoint]]:
    """Return the desired endpoints by pod uid, grouped by address type and ports. A slice holds only one group."""
    groups: dict[tuple[str, PortKey], dict[str, v1.Endpoint]] = {}
    families = ip_families(service)
    for pod in members:
        if is_terminal(pod):
            continue
        ports = port_key(pod, service)
        for family in families:
            ip = pod_ip(pod, family)
            if ip is not None:
                groups.setdefault((family, ports), {})[meta.uid(pod)] = endpoint(pod, ip, service, zones)
    for family in families:
        # A Service without endpoints gets an empty placeholder slice.
        if not any(group[0] == family for group in groups):
            groups[(family, ())] = {}
    return groups


def ports_of(key: PortKey) -> list[v1.EndpointPort]:
    ports = []
    for name, protocol, number, app_protocol in key:
        port: v1.EndpointPort = {"name": name, "port": number, "protocol": protocol}
        if app_protocol:
            port["appProtocol"] = app_protocol
        ports.append(port)
    return ports


def group_of(existing: v1.EndpointSlice) -> tuple[str, PortKey]:
    ports = [
        (p.get("name") or "", p.get("protocol", "TCP"), p.get("port") or 0, p.get("appProtocol") or "")
        for p in existing.get("ports") or ()
    ]
    return existing["addressType"], tuple(sorted(ports))


def labels_for(service: v1.Service) -> dict[str, str]:
    labels = {k: v for k, v in meta.labels(service).items() if k not in _RESERVED_LABELS}
    labels[SERVICE_NAME] = meta.name(service)
    labels[MANAGED_BY] = MANAGER
    if is_headless(service):
        labels[HEADLESS] = ""
    return labels


def reconcile(
    service: v1.Service, existing: Sequence[v1.EndpointSlice], groups: dict[tuple[str, PortKey], dict[str, v1.Endpoint]]
) -> Changes:
    changes = Changes()
    labels = labels_for(service)
    by_group: dict[tuple[str, PortKey], list[v1.EndpointSlice]] = {}
    for endpoint_slice in existing:
        group = group_of(endpoint_slice)
        # A slice of an earlier Service of this name is about to be garbage collected.
        if group in groups and meta.is_controlled_by(endpoint_slice, service):
            by_group.setdefault(group, []).append(endpoint_slice)
        else:
            changes.delete.append(endpoint_slice)
    for group, endpoints in groups.items():
        _reconcile_group(service, group, by_group.get(group, []), endpoints, labels, changes)
    reuse_deleted(changes, service)
    if meta.is_deleting(service):  # a new slice would hold up a foreground deletion
        changes.create.clear()
    return changes


def reuse_deleted(changes: Changes, owner: ReadOnlyObject) -> None:
    """Turn each pair of a deletion and a creation in ``changes`` into one update, so that watchers see no gap.

    Only slices of the same address type are paired, because that field is immutable.
    """
    for new_slice in list(changes.create):
        reusable = (
            s
            for s in changes.delete
            if s["addressType"] == new_slice["addressType"] and meta.is_controlled_by(s, owner)
        )
        if (spare := next(reusable, None)) is not None:
            changes.delete.remove(spare)
            changes.create.remove(new_slice)
            identity = meta.pick(spare["metadata"], *_IDENTITY_FIELDS)
            changes.update.append({**new_slice, "metadata": {**new_slice["metadata"], **identity}})


@dataclass
class _Draft:
    """An existing slice, and the endpoints that it is going to hold."""

    existing: v1.EndpointSlice
    endpoints: list[v1.Endpoint] = field(default_factory=list)
    changed: bool = False


def _reconcile_group(
    service: v1.Service,
    group: tuple[str, PortKey],
    existing: list[v1.EndpointSlice],
    endpoints: dict[str, v1.Endpoint],
    labels: dict[str, str],
    changes: Changes,
) -> None:
    """Plan the slices of one group.

    An endpoint stays in its slice. New ones go into slices that change anyway, then where there is room, then into
    new slices.
    """
    unassigned = dict(endpoints)
    drafts: list[_Draft] = []
    for endpoint_slice in existing:
        draft = _Draft(endpoint_slice)
        for old in endpoint_slice.get("endpoints") or ():
            new = unassigned.pop((old.get("targetRef") or {}).get("uid", ""), None)
            if new is not None:
                draft.endpoints.append(new)
            draft.changed = draft.changed or new != old
        drafts.append(draft)
    to_add = list(unassigned.values())
    for draft in sorted(drafts, key=lambda draft: (not draft.changed, -len(draft.endpoints))):
        room = MAX_ENDPOINTS - len(draft.endpoints)
        if to_add and (draft.changed or len(to_add) <= room):
            draft.endpoints += to_add[:room]
            del to_add[:room]
            draft.changed = True
        if not draft.endpoints and (endpoints or draft.existing is not existing[0]):
            changes.delete.append(draft.existing)
        elif draft.changed or meta.labels(draft.existing) != labels:
            metadata: v1.ObjectMeta = {**draft.existing["metadata"], "labels": labels}
            changes.update.append({**draft.existing, "metadata": metadata, "endpoints": draft.endpoints})
    if not existing and not to_add:
        changes.create.append(_new_slice(service, group, [], labels))
    for batch in itertools.batched(to_add, MAX_ENDPOINTS, strict=False):
        changes.create.append(_new_slice(service, group, list(batch), labels))


def _new_slice(
    service: v1.Service, group: tuple[str, PortKey], endpoints: list[v1.Endpoint], labels: dict[str, str]
) -> v1.EndpointSlice:
    address_type, ports = group
    return {
        "apiVersion": "discovery.k8s.io/v1",
        "kind": "EndpointSlice",
        "metadata": {
            "generateName": f"{meta.name(service)}-",
            "namespace": meta.namespace(service),
            "labels": labels,
            "ownerReferences": [meta.controller_reference(service)],
        },
        "addressType": address_type,
        "endpoints": endpoints,
        "ports": ports_of(ports),
    }


class EndpointSliceTracker:
    """Reads and writes one controller's EndpointSlices, and tracks the writes until the cache shows them."""

    def __init__(self, loop: BaseController, manager: str) -> None:
        self._queue = loop.queue
        self._manager = manager
        self._api: ResourceClient[v1.EndpointSlice] = loop.client.resource("discovery.k8s.io/v1", "endpointslices")
        self._informer: Informer[v1.EndpointSlice] = loop.watch("discovery.k8s.io/v1", "endpointslices")
        self._informer.add_index(manager, self._service_keys)
        self._informer.on(lambda new: self._on_update(new, new), self._on_update, self._on_delete)
        # By Service: the resourceVersion of each slice written, until the cache shows it (or something newer).
        self._pending_versions: dict[str, dict[str, int]] = {}

    def _service_keys(self, endpoint_slice: v1.EndpointSlice) -> list[str]:
        """Index a slice by its Service's key, if this controller manages it."""
        labels = meta.labels(endpoint_slice)
        if labels.get(MANAGED_BY) != self._manager or SERVICE_NAME not in labels:
            return []
        return [f"{meta.namespace(endpoint_slice)}/{labels[SERVICE_NAME]}"]

    def _on_update(self, old: v1.EndpointSlice, new: v1.EndpointSlice) -> None:
        """Enqueue the slice's Service, unless the update is our own write."""
        for key in dict.fromkeys((*self._service_keys(old), *self._service_keys(new))):
            if self._pending_versions.get(key, {}).get(meta.key(new)) != int(new["metadata"]["resourceVersion"]):
                self._queue.add(key)

    def _on_delete(self, endpoint_slice: v1.EndpointSlice) -> None:
        for key in self._service_keys(endpoint_slice):
            self._pending_versions.get(key, {}).pop(meta.key(endpoint_slice), None)
            self._queue.add(key)

    def slices_of(self, key: str) -> list[v1.EndpointSlice] | None:
        """Return a Service's slices. If the cache is behind our writes, requeue the key and return None."""
        for slice_key, version in self._pending_versions.get(key, {}).items():
            cached = self._informer.get(slice_key)
            # A slice that the cache lacks is either still to come, or deleted already.
            seen = self._informer.resource_version if cached is None else cached["metadata"]["resourceVersion"]
            if int(seen or 0) < version:
                self._queue.add_after(key, _STALE_CACHE_DELAY)
                return None
        return [s for s in self._informer.by_index(self._manager, key) if not meta.is_deleting(s)]

    def any(self, key: str) -> bool:
        return bool(self._informer.by_index(self._manager, key))

    def forget(self, key: str) -> None:
        self._pending_versions.pop(key, None)

    async def apply(self, key: str, changes: Changes) -> None:
        pending_versions = self._pending_versions.setdefault(key, {})
        try:
            for endpoint_slice in changes.create:
                created = await self._api.create(endpoint_slice)
                self._record_version(pending_versions, created)
                self._informer.expect(created, self._on_delete)
            for endpoint_slice in changes.update:
                self._record_version(pending_versions, await self._api.update(endpoint_slice))
            for endpoint_slice in changes.delete:
                pending_versions.pop(meta.key(endpoint_slice), None)
                await self._api.delete(meta.name(endpoint_slice), meta.namespace(endpoint_slice))
        except ApiError as error:
            if error.namespace_terminating:
                return
            if not error.not_found:
                raise
            # Deleted concurrently; wait for the watch event.
            self._queue.add_after(key, _STALE_CACHE_DELAY)

    def _record_version(self, pending_versions: dict[str, int], endpoint_slice: v1.EndpointSlice) -> None:
        pending_versions[meta.key(endpoint_slice)] = int(endpoint_slice["metadata"]["resourceVersion"])


class EndpointSliceController(BaseController):
    name = "endpointslice-controller"
    shares_cache = True  # it never modifies a cached object

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self.services: Informer[v1.Service] = self.watch("v1", "services")
        self.slices = EndpointSliceTracker(self, MANAGER)
        self.events = context.recorder("endpoint-slice-controller")
        self.nodes: Informer[v1.Node] = self.watch("v1", "nodes")
        self.pods = self.watch_pods()
        self.throttle = SyncThrottle(self.queue)
        # The pods that each Service selects. The throttle delays a Service's sync in proportion to their number.
        self.members = self.watch_service_pods(lambda key: self.throttle.add(key, self.members.count(key)))
        #: The keys of the Services whose endpoints have automatic zone hints.
        self._hinted: set[str] = set()
        self.services.add_index("topology", lambda service: ["Auto"] if topologyhints.is_auto(service) else [])
        self.nodes.on(self._node_added, self._node_updated, self._rebalance_zones)

    def _rebalance_zones(self, _node: v1.Node) -> None:
        for service in self.services.by_index("topology", "Auto"):
            self.throttle.add(meta.key(service), self.nodes.count())  # its sync looks at every Node

    def _node_added(self, node: v1.Node) -> None:
        self._rebalance_zones(node)
        self._enqueue_services_on(node)

    def _node_updated(self, old: v1.Node, new: v1.Node) -> None:
        if topologyhints.capacity(old) != topologyhints.capacity(new):
            self._rebalance_zones(new)
        if meta.labels(old).get(ZONE) != meta.labels(new).get(ZONE):
            self._enqueue_services_on(new)

    def _enqueue_services_on(self, node: v1.Node) -> None:
        for pod in self.pods.on_node(meta.name(node)):
            for key in sorted(self.members.services_of(meta.key(pod))):
                self.queue.add(key)

    @override
    async def reconcile(self, key: str) -> None:
        self.throttle.synced(key)
        service = self.services.get(key)
        if service is None:
            # The Service owns its slices, so the garbage collector deletes them.
            self.throttle.forget(key)
            self.slices.forget(key)
            self._hinted.discard(key)
            return
        if service["spec"].get("type") == "ExternalName" or not service["spec"].get("selector"):
            return
        existing = self.slices.slices_of(key)
        if existing is None:
            return
        members = self.members.pods_of(key)
        nodes = {name: node for name in set(map(pods.node_name, members)) if (node := self.nodes.get(name))}
        if not service["spec"].get("publishNotReadyAddresses"):
            # Without a Node, nothing keeps a pod's readiness up to date.
            members = [pod for pod in members if pods.node_name(pod) in nodes]
        zones = {name: zone for name, node in nodes.items() if (zone := meta.labels(node).get(ZONE))}
        groups = desired(service, members, zones)
        if topologyhints.is_auto(service):
            for family in ip_families(service):
                self._balance_zones(service, family, groups)
        elif key in self._hinted:
            self._hinted.discard(key)
            message = f"Topology Aware Hints has been disabled, addressType: {ip_families(service)[0]}"
            self.events.event(service, "Warning", "TopologyAwareHintsDisabled", message)
        try:
            await self.slices.apply(key, reconcile(service, existing, groups))
        except ApiError as error:
            if not error.conflict:
                message = f"Error updating Endpoint Slices for Service {key}: {error}"
                self.events.event(service, "Warning", "FailedToUpdateEndpointSlices", message)
            raise

    def _balance_zones(
        self,
        service: v1.Service,
        family: str,
        groups: dict[tuple[str, PortKey], dict[str, v1.Endpoint]],
    ) -> None:
        """Add zone hints to the ready endpoints of one IP family in ``groups``, and say so in an event."""
        entries = [entry for group, by_uid in groups.items() if group[0] == family for entry in by_uid.values()]
        try:
            topologyhints.add_hints([entry for entry in entries if entry["conditions"]["ready"]], self.nodes.list())
        except topologyhints.NoHints as reason:
            self._hinted.discard(meta.key(service))
            self.events.event(service, "Warning", "TopologyAwareHintsDisabled", f"{reason}, addressType: {family}")
            return
        if meta.key(service) not in self._hinted:
            self._hinted.add(meta.key(service))
            message = f"Topology Aware Hints has been enabled, addressType: {family}"
            self.events.event(service, "Normal", "TopologyAwareHintsEnabled", message)
