"""Builds StatefulSets."""

from typing import Any

from minik8s.apimachinery.meta import Object
from tests.controllers.objects import metadata, template


def stateful_set(replicas: int = 3, **spec: Any) -> Object:
    body = {
        "replicas": replicas,
        "serviceName": "db",
        "selector": {"matchLabels": {"app": "db"}},
        "template": template(labels={"app": "db"}),
        **spec,
    }
    about = metadata("db")
    return {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": about, "spec": body, "status": {}}
