"""Pods and network policies for the behaviour tests."""

from typing import Any


def pod(name: str, command: str, **more: Any) -> dict[str, Any]:
    container = {"name": "c", "image": "mk8s.local/host", "command": ["/bin/sh", "-c", command]}
    spec = {"terminationGracePeriodSeconds": 0, "containers": [container], **more}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": {"app": name}}, "spec": spec}


def policy(name: str, **spec: Any) -> dict[str, Any]:
    kind = {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy"}
    return {**kind, "metadata": {"name": name}, "spec": {"podSelector": {}, **spec}}
