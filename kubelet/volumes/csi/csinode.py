"""Pure functions that record CSI drivers in the CSINode and in the Node's labels and annotation."""

import json
from typing import Protocol

from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.meta import Object
from minik8s.kubelet.plugins.handler import PluginError

_NODE_ID_ANNOTATION = "csi.volume.kubernetes.io/nodeid"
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


def empty(node: v1.Node) -> Object:
    """Return a CSINode without drivers, owned by this Node."""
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
    return _with_drivers(csi_node, [*(driver for driver in drivers if driver["name"] != name), entry])


def without_driver(csi_node: Object, name: str) -> Object:
    drivers = csi_node["spec"].get("drivers") or []
    others = [driver for driver in drivers if driver["name"] != name]
    return _with_drivers(csi_node, others) if len(others) < len(drivers) else csi_node


def _with_drivers(csi_node: Object, drivers: list[Object]) -> Object:
    return {**csi_node, "spec": {**csi_node["spec"], "drivers": drivers}}


def _normalized(driver: Object) -> Object:
    return {**driver, "topologyKeys": sorted(driver.get("topologyKeys") or ())}


def node_patch(node: v1.Node, name: str, info: NodeInfo) -> Object:
    """Return the Node metadata patch that records a driver; empty if unchanged. Raises TopologyCollision."""
    labels = meta.labels(node)
    for key, value in info.topology.items():
        if labels.get(key, value) != value:
            raise TopologyCollision(
                f'detected topology value collision: driver reported "{key}":"{value}" but existing label is '
                f'"{key}":"{labels[key]}"'
            )
    ids = _node_ids(node)
    new_labels = {key: value for key, value in info.topology.items() if key not in labels}
    if not new_labels and ids.get(name) == info.id:
        return {}
    return {
        "labels": new_labels,
        "annotations": {_NODE_ID_ANNOTATION: json.dumps({**ids, name: info.id}, separators=(",", ":"))},
    }


def node_removal_patch(node: v1.Node, name: str) -> Object:
    """Return the patch that removes a driver from the Node's annotation. Labels stay: volumes may select on them."""
    ids = _node_ids(node)
    if name not in ids:
        return {}
    remaining = {key: value for key, value in ids.items() if key != name}
    return {"annotations": {_NODE_ID_ANNOTATION: json.dumps(remaining, separators=(",", ":")) if remaining else None}}


def _node_ids(node: v1.Node) -> dict[str, str]:
    try:
        ids = json.loads(meta.annotations(node).get(_NODE_ID_ANNOTATION, "{}"))
    except ValueError:
        return {}
    return ids if isinstance(ids, dict) else {}
