"""Builds DaemonSets, their pods and their nodes."""

from typing import Any

from minik8s.apimachinery.meta import Object
from tests.controllers.objects import metadata, node, pod, template


def daemon_set(**spec: Any) -> Object:
    body = {"selector": {"matchLabels": {"app": "agent"}}, "template": template(labels={"app": "agent"}), **spec}
    return {"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": metadata("agent"), "spec": body, "status": {}}


def nodes(count: int) -> list[Object]:
    return [node(f"n{number}") for number in range(count)]


def daemon(where: str, revision: str = "new", **facts: Any) -> Object:
    return pod(
        f"agent-{where}-{revision}", node=where, labels={"app": "agent", "controller-revision-hash": revision}, **facts
    )


def taint(effect: str, key: str = "gpu") -> Object:
    return {"key": key, "effect": effect}
