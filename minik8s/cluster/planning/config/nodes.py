"""Patches Nodes with the labels and taints from the cluster's configuration file.

This covers labels that a kubelet may not set on its own Node, and changes made to the file after the Node
registered.
"""

from typing import Any

from minik8s.cluster.state.home import Home
from minik8s.kubeclient import Client, Config


async def sync_labels_and_taints(home: Home, wanted: dict[str, dict[str, Any]]) -> None:
    """Patch each Node with its configured ``labels`` and ``taints``, keeping those that others have added."""
    async with Client(Config.load(str(home.own_kubeconfig)), user_agent="mk8s-up") as client:
        listed = await client.resource("v1", "nodes").list()
        for node in listed["items"]:
            if patch := difference(node, wanted.get(node["metadata"]["name"], {})):
                await client.resource("v1", "nodes").patch(node["metadata"]["name"], patch)


def difference(node: dict[str, Any], wanted: dict[str, Any]) -> dict[str, Any]:
    """Return the merge patch that gives a Node the wanted labels and taints; empty if it has them."""
    patch: dict[str, Any] = {}
    labels = node["metadata"].get("labels") or {}
    wanted_labels = wanted.get("labels") or {}
    if missing_labels := {key: value for key, value in wanted_labels.items() if labels.get(key) != value}:
        patch["metadata"] = {"labels": missing_labels}

    taints = node["spec"].get("taints") or []
    wanted_taints = [_without_empty_fields(taint) for taint in wanted.get("taints") or []]
    if any(taint not in taints for taint in wanted_taints):
        replaced = {(taint["key"], taint["effect"]) for taint in wanted_taints}
        others = [taint for taint in taints if (taint["key"], taint["effect"]) not in replaced]
        patch["spec"] = {"taints": [*others, *wanted_taints]}
    return patch


def _without_empty_fields(taint: dict[str, str]) -> dict[str, str]:
    return {field: value for field, value in taint.items() if value}
