"""The scheduler cache: nodes and their pods, updated by informers. Upstream: ``pkg/scheduler/backend/cache``.

A pod that has just been assigned a node is *assumed* to be there, so that the next scheduling cycle counts it before
the API server confirms the binding. The watch event confirms the assumption; a failed binding forgets it.

A ``NodeInfo`` holds a Node (``node``), its pods and the sums of their requests. Its ``generation`` grows with every
change. A ``Topology`` maps each node to its value of one label, such as its zone.
"""

from collections import OrderedDict
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence

from minik8s.apimachinery import v1
from minik8s.scheduler.framework.event import ClusterEvent
from minik8s.scheduler.framework.interface import ClusterView
from minik8s.scheduler.framework.node import NodeInfo
from minik8s.scheduler.framework.pod import PodInfo
from minik8s.scheduler.placed import PlacedPods, Topology

_MAX_TOPOLOGIES = 64
#: Says whether a node is part of a topology.
type _Includes = Callable[[NodeInfo], bool] | None


class Cache:
    """The scheduler's in-memory view of all nodes and the pods on them.

    Plugins read it directly, without a snapshot: updates run on the same event loop, so it changes only between
    scheduling cycles.
    """

    def __init__(self) -> None:
        self._node_infos: dict[str, NodeInfo] = {}
        self._assumed: set[str] = set()
        self._pod_nodes: dict[str, str] = {}  # pod uid -> node name
        self._image_nodes: dict[str, int] = {}
        self._order: list[NodeInfo] | None = []
        self._changes: OrderedDict[str, NodeInfo] = OrderedDict()
        self._topologies: dict[tuple[str, Hashable], tuple[Topology, _Includes]] = {}
        self.placed = PlacedPods()
        self.epoch = 0
        self.affinity_nodes = 0
        self.anti_affinity_nodes = 0
        self.namespace_labels: dict[str, dict[str, str]] = {}
        #: Changes when the set of nodes or of images does.
        self.image_epoch = 0

    # --- reading

    @property
    def nodes(self) -> Sequence[NodeInfo]:
        """All nodes, interleaved by zone, so that a search that stops early has seen every zone."""
        if self._order is None:
            self._order = _interleave_zones(info for info in self._node_infos.values() if info.node is not None)
        return self._order

    def get(self, name: str) -> NodeInfo | None:
        info = self._node_infos.get(name)
        return info if info is not None and info.node is not None else None

    @property
    def live_cache(self) -> Cache:
        return self

    def image_nodes(self, image: str) -> int:
        return self._image_nodes.get(image, 0)

    @property
    def generation(self) -> int:
        """The generation of the most recently changed node. Pass it to `changed_since` to get later changes."""
        return next(reversed(self._changes.values())).generation if self._changes else 0

    def changed_since(self, generation: int) -> list[NodeInfo]:
        """Return the nodes changed after ``generation``. A deleted node is returned with ``node`` set to None."""
        changed = []
        for info in reversed(self._changes.values()):
            if info.generation <= generation:
                break
            changed.append(info)
        return changed

    def topology(self, key: str, name: Hashable = None, includes: Callable[[NodeInfo], bool] | None = None) -> Topology:
        """Return the domains of a node label; see ``ChangingCluster.topology``."""
        topology, _ = self._topologies.get((key, name), (None, None))
        if topology is None:
            values = {node.name: value for node in self.nodes if (value := _domain(node, key, includes)) is not None}
            if len(self._topologies) >= _MAX_TOPOLOGIES:
                self._topologies.clear()
            topology = Topology(values, dict.fromkeys(values.values(), 0))
            self._topologies[key, name] = (topology, includes)
        return topology

    def _drop_outdated_topologies(self, changed: NodeInfo) -> None:
        """Drop the topologies that a node has joined, left or moved in."""
        for (key, name), (topology, includes) in list(self._topologies.items()):
            if topology.values.get(changed.name) != _domain(changed, key, includes):
                del self._topologies[key, name]

    def _mark_changed(self, info: NodeInfo) -> None:
        self._changes[info.name] = info
        self._changes.move_to_end(info.name)
        if len(self._changes) > 2 * len(self._node_infos) + 64:
            # Mostly deleted nodes: drop them, and bump the epoch so that pod counters start over.
            oldest_first = sorted(self._node_infos.values(), key=lambda node: node.generation)
            self._changes = OrderedDict((node.name, node) for node in oldest_first)
            self.epoch += 1

    def is_assumed(self, uid: str) -> bool:
        return uid in self._assumed

    def sizes(self) -> dict[str, int]:
        return {"nodes": len(self.nodes), "pods": len(self._pod_nodes), "assumed_pods": len(self._assumed)}

    # --- nodes

    def set_node(self, node: v1.Node) -> tuple[NodeInfo, ClusterEvent]:
        """Add or update a Node. Return its NodeInfo, and the flags for what changed (none for a heartbeat)."""
        name = node["metadata"]["name"]
        info = self._ensure_node_info(name)
        updated = NodeInfo(name)
        updated.set_node(node)
        change = info.changes(updated)
        if not change and info.images == updated.images:
            info.node = node
            return info, change
        if info.images != updated.images or change & ClusterEvent.NODE_ADD:
            self._count_images(info.images, -1)
            self._count_images(updated.images, 1)
            self.image_epoch += 1
        if change & ClusterEvent.NODE_ADD or info.zone != updated.zone:
            self._order = None
        info.set_node(node)
        self._drop_outdated_topologies(info)
        self._mark_changed(info)
        return info, change

    def _ensure_node_info(self, name: str) -> NodeInfo:
        if name not in self._node_infos:
            self._node_infos[name] = NodeInfo(name)
        return self._node_infos[name]

    def remove_node(self, name: str) -> None:
        info = self._node_infos.get(name)
        if info is None:
            return
        self._count_images(info.images, -1)
        info.set_node(None)
        self._mark_changed(info)
        self.image_epoch += 1
        self._order = None
        self._topologies.clear()
        if not info.pods:  # pods have their own watch, so their deletions may arrive after the node's
            del self._node_infos[name]

    def _count_images(self, images: Mapping[str, int], sign: int) -> None:
        for image in images:
            count = self._image_nodes.get(image, 0) + sign
            if count:
                self._image_nodes[image] = count
            else:
                self._image_nodes.pop(image, None)

    # --- pods

    def assume(self, pod: PodInfo, node_name: str) -> None:
        assert pod.uid not in self._pod_nodes, f"{pod.key} is assumed twice"
        self._add_to_node(pod.on(node_name))
        self._assumed.add(pod.uid)

    def forget(self, uid: str) -> None:
        """Remove an assumed pod after its binding failed, unless the API server has meanwhile reported it as bound."""
        if uid in self._assumed:
            self._assumed.discard(uid)
            self._remove_from_node(uid)

    def set_pod(self, pod: PodInfo) -> None:
        """Add or update a bound pod as the API server reports it, confirming or correcting an assumption."""
        self._assumed.discard(pod.uid)
        cached = self.pod(pod.uid)
        if cached is not None:
            if cached.same_to_others(pod):  # nothing changed that affects where other pods fit
                cached.pod = pod.pod
                cached.spec = pod.spec
                return
            self._remove_from_node(pod.uid)
        self._add_to_node(pod)

    def remove_pod(self, uid: str) -> None:
        """Remove a deleted or terminated pod from the cache, whether it was assumed or confirmed."""
        self._assumed.discard(uid)
        if uid in self._pod_nodes:
            self._remove_from_node(uid)

    def pod(self, uid: str) -> PodInfo | None:
        name = self._pod_nodes.get(uid)
        return self._node_infos[name].pods[uid] if name is not None else None

    def _add_to_node(self, pod: PodInfo) -> None:
        info = self._ensure_node_info(pod.node_name)
        self._count_affinity(info, -1)
        info.add(pod)
        self.placed.add(pod)
        self._mark_changed(info)
        self._count_affinity(info, 1)
        self._pod_nodes[pod.uid] = pod.node_name

    def _remove_from_node(self, uid: str) -> None:
        info = self._node_infos[self._pod_nodes.pop(uid)]
        self._count_affinity(info, -1)
        self.placed.remove(info.pods[uid])
        info.remove(uid)
        self._mark_changed(info)
        self._count_affinity(info, 1)
        if info.node is None and not info.pods:
            del self._node_infos[info.name]

    def _count_affinity(self, info: NodeInfo, sign: int) -> None:
        self.affinity_nodes += sign if info.affinity_pods else 0
        self.anti_affinity_nodes += sign if info.anti_affinity_pods else 0


class DryRunView:
    """A view of the cluster with one node replaced by a modified copy, for dry runs."""

    def __init__(self, cluster: ClusterView, changed: NodeInfo) -> None:
        self._cluster = cluster
        self._changed = changed
        self.nodes: Sequence[NodeInfo] = [changed if node.name == changed.name else node for node in cluster.nodes]
        # These counts are only tested for zero, and the copy may hold the only such pod.
        self.affinity_nodes = cluster.affinity_nodes + 1
        self.anti_affinity_nodes = cluster.anti_affinity_nodes + 1
        self.namespace_labels: Mapping[str, Mapping[str, str]] = cluster.namespace_labels

    @property
    def live_cache(self) -> None:
        """Always None, because pod counts are not cached for dry runs."""
        return None

    def get(self, name: str) -> NodeInfo | None:
        return self._changed if name == self._changed.name else self._cluster.get(name)

    def image_nodes(self, image: str) -> int:
        return self._cluster.image_nodes(image)


def _domain(node: NodeInfo, key: str, includes: _Includes) -> str | None:
    """Return the node's value of a topology label, or None if it has none or is not included."""
    return node.labels.get(key) if includes is None or includes(node) else None


def _interleave_zones(nodes: Iterable[NodeInfo]) -> list[NodeInfo]:
    zones: dict[str, list[NodeInfo]] = {}
    for node in nodes:
        zones.setdefault(node.zone, []).append(node)
    if len(zones) <= 1:
        return next(iter(zones.values()), [])
    ordered: list[NodeInfo] = []
    for position in range(max(map(len, zones.values()))):
        ordered.extend(zone[position] for zone in zones.values() if position < len(zone))
    return ordered
