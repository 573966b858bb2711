"""Pure functions that record CSI drivers in the CSINode and in the Node's labels and annotation."""

import json
from typing import Protocol

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.kubelet.plugins.handler import PluginError

_IDS = "csi.volume.kubernetes.io/nodeid"
_MAX_INT32 = (1 << 31) - 1


class NodeInfo(Protocol):
    """A driver's view of this node: its ID, volume limit (0 for unlimited) and topology."""

    @property
    def id(self) -> str: ...
    @property
    def limit(self) -> int: ...
    @property
    def topology(self) -> dict[str, str]: ...


class TopologyCollision(PluginError):
    """A driver's topology conflicts with an existing label of the node."""


def empty(node: Object) -> Object:
    owner = {"apiVersion": "v1", "kind": "Node", "name": meta.name(node), "uid": meta.uid(node)}
    return {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "CSINode",
        "metadata": {"name": meta.name(node), "ownerReferences": [owner]},
        "spec": {"drivers": []},
    }


def with_driver(csi_node: Object, name: str, node: NodeInfo) -> Object:
    """Return the CSINode with this driver's entry, or the same object if it is already up to date."""
    entry: Object = {"name": name, "nodeID": node.id, "topologyKeys": sorted(node.topology)}
    if node.limit:
        entry["allocatable"] = {"count": min(node.limit, _MAX_INT32)}
    drivers = csi_node["spec"].get("drivers") or []
    if any(_normalized(driver) == entry for driver in drivers):
        return csi_node
    return _with(csi_node, [*(driver for driver in drivers if driver["name"] != name), entry])


def without_driver(csi_node: Object, name: str) -> Object:
    drivers = csi_node["spec"].get("drivers") or []
    kept = [driver for driver in drivers if driver["name"] != name]
    return _with(csi_node, kept) if len(kept) < len(drivers) else csi_node


def _with(csi_node: Object, drivers: list[Object]) -> Object:
    return {**csi_node, "spec": {**csi_node["spec"], "drivers": drivers}}


def _normalized(driver: Object) -> Object:
    return {**driver, "topologyKeys": sorted(driver.get("topologyKeys") or ())}


def node_patch(node: Object, name: str, found: NodeInfo) -> Object:
    """Return the Node metadata patch that records a driver; empty if unchanged. Raises TopologyCollision."""
    labels = meta.labels(node)
    for key, value in found.topology.items():
        if labels.get(key, value) != value:
            raise TopologyCollision(
                f'detected topology value collision: driver reported "{key}":"{value}" but existing label is '
                f'"{key}":"{labels[key]}"'
            )
    ids = _ids(node)
    new = {key: value for key, value in found.topology.items() if key not in labels}
    if not new and ids.get(name) == found.id:
        return {}
    return {"labels": new, "annotations": {_IDS: json.dumps({**ids, name: found.id}, separators=(",", ":"))}}


def node_removal_patch(node: Object, name: str) -> Object:
    """Return the patch that removes a driver from the Node's annotation. Labels stay, since volumes may select on them."""
    ids = _ids(node)
    if name not in ids:
        return {}
    left = {key: value for key, value in ids.items() if key != name}
    return {"annotations": {_IDS: json.dumps(left, separators=(",", ":")) if left else None}}


def _ids(node: Object) -> dict[str, str]:
    try:
        found = json.loads(meta.annotations(node).get(_IDS, "{}"))
    except ValueError:
        return {}
    return found if isinstance(found, dict) else {}
