"""Builds CRDs and custom resources for tests, each CRD in a group of its own."""

import itertools
from typing import Any

from minik8s.apimachinery.meta import Object

_numbers = itertools.count(1)
SPEC: Object = {
    "type": "object",
    "required": ["when"],
    "properties": {
        "when": {"type": "string"},
        "image": {"type": "string", "default": "busybox"},
        "replicas": {"type": "integer", "minimum": 0, "maximum": 10},
    },
}
SCHEMA: Object = {
    "type": "object",
    "properties": {
        "spec": SPEC,
        "status": {"type": "object", "properties": {"replicas": {"type": "integer"}, "selector": {"type": "string"}}},
    },
}


def version(name: str = "v1", schema: Object = SCHEMA, *, storage: bool = True, **more: Any) -> Object:
    return {"name": name, "served": True, "storage": storage, "schema": {"openAPIV3Schema": schema}, **more}


def definition(
    plural: str = "crontabs",
    kind: str = "CronTab",
    *versions: Object,
    group: str = "",
    scope: str = "Namespaced",
    **names: Any,
) -> Object:
    group = group or f"g{next(_numbers)}.example.com"
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{plural}.{group}"},
        "spec": {
            "group": group,
            "scope": scope,
            "names": {"plural": plural, "kind": kind, **names},
            "versions": list(versions) or [version()],
        },
    }


def instance(crd: Object, name: str = "mine", at: str = "v1", **spec: Any) -> Object:
    return {
        "apiVersion": f"{crd['spec']['group']}/{at}",
        "kind": crd["spec"]["names"]["kind"],
        "metadata": {"name": name},
        "spec": {"when": "now", **spec},
    }
