"""Builds node affinities."""

from typing import Any


def name_is(operator, *names):
    return {"key": "metadata.name", "operator": operator, "values": list(names)}


ZONE = "topology.kubernetes.io/zone"


def require(**nodeselector: Any) -> dict[str, Any]:
    return {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": nodeselector}}


def expression(key: str, operator: str, *values: str) -> dict[str, Any]:
    return {"nodeSelectorTerms": [{"matchExpressions": [{"key": key, "operator": operator, "values": list(values)}]}]}
