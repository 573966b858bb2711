"""Renders API objects without what differs between two runs of the same test, so that end states can be compared."""

import re
from collections.abc import Iterable
from typing import Any

from minik8s.apimachinery.meta import Object
from minik8s.util.formats import yamlwriter

#: Fields whose values depend on timing, or are allocated at random.
_VOLATILE = frozenset((
    "resourceVersion", "managedFields", "generation", "observedGeneration",
    "clusterIP", "clusterIPs", "nodePort", "podIP", "podIPs", "containerID",
))  # fmt: skip
_MASKS = (
    (re.compile(r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}"), "<uid>"),
    (re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d{1,9})?(?:Z|[+-]\d\d:\d\d)?"), "<time>"),
)


def render(objects: Iterable[Object]) -> str:
    """Return the objects as sorted YAML documents. Every generated name is replaced by its prefix and ``*``."""
    objects = list(objects)
    generated = {
        obj["metadata"]["name"]: f"{prefix}*"
        for obj in objects
        if (prefix := obj["metadata"].get("generateName")) and obj["metadata"]["name"] != prefix
    }
    return "---\n".join(sorted(yamlwriter.dump(_masked(obj, generated)) for obj in objects))


def _masked(value: Any, generated: dict[str, str]) -> Any:
    if isinstance(value, dict):
        return {key: _masked(item, generated) for key, item in value.items() if key not in _VOLATILE}
    if isinstance(value, list):
        return [_masked(item, generated) for item in value]
    if isinstance(value, str):
        for name, mask in generated.items():
            value = value.replace(name, mask)
        for pattern, mask in _MASKS:
            value = pattern.sub(mask, value)
    return value
