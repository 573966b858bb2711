"""Builds the pods whose rights are tested."""

from typing import Any


def pod(image: str, name: str, script: str = "true", **fields: Any) -> dict[str, Any]:
    container = {"name": "c", "image": image, "imagePullPolicy": "IfNotPresent", "command": ["/bin/sh", "-c", script]}
    container |= fields.pop("container", {})
    spec = {"restartPolicy": "Never", "terminationGracePeriodSeconds": 0, "containers": [container], **fields}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}
