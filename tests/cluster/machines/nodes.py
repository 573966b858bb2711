"""Sample nodes of several machines."""

from typing import Any

from minik8s.cluster.machines.topology import MACHINE_ADDRESS


def node(name: str, address: str, network: str) -> dict[str, Any]:
    addresses = [{"type": "InternalIP", "address": address}]
    return {"metadata": {"name": name}, "spec": {"podCIDR": network}, "status": {"addresses": addresses}}


JOINED = {"first": "192.168.1.1", "address": "192.168.1.2", "pods": "10.64.128.0/17"}
NODES = [
    node("node-1", "10.64.0.11", "10.64.128.0/24"),
    node("far", "192.168.1.2", "10.64.129.0/24"),
    node("further", "192.168.1.3", "10.64.130.0/24"),
]


def meshed(made: dict[str, Any], address: str) -> dict[str, Any]:
    metadata = made["metadata"]
    return {
        **made,
        "metadata": {**metadata, "annotations": {**metadata.get("annotations", {}), MACHINE_ADDRESS: address}},
    }
