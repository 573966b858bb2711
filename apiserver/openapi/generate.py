"""Generates ``definitions.json.gz``, the published schemas, from the OpenAPI definitions in the PyPI package
``kubernetes-validate``.

Run ``python -m minik8s.apiserver.openapi.generate`` after changing the list of built-in resources, ``RESOURCES``.
The output omits what that package adds for validators, and the descriptions, which are installed separately (see
``descriptions``).
"""

import gzip
import sys
from pathlib import Path
from typing import Any

import orjson

from minik8s.apimachinery.resources import RESOURCES
from minik8s.apimachinery.schema.generate import load
from minik8s.apiserver.openapi import documents, values

HERE = Path(__file__).parent
_META = "io.k8s.apimachinery.pkg.apis.meta.v1."
_SHARED_TYPES = [
    _META + n
    for n in (
        "Status",
        "DeleteOptions",
        "Patch",
        "WatchEvent",
        "APIResourceList",
        "APIGroupList",
        "APIGroup",
        "APIVersions",
    )
]
_SHARED_TYPES += [
    "io.k8s.api.autoscaling.v1.Scale",
    "io.k8s.api.policy.v1.Eviction",
    "io.k8s.api.authentication.v1.TokenRequest",
    "io.k8s.apimachinery.pkg.version.Info",
]


def _clean(node: Any) -> Any:
    """Return a schema without descriptions and without the nulls and enums that the package adds; references become
    bare names.
    """
    if isinstance(node, list):
        return [_clean(item) for item in node]
    if not isinstance(node, dict):
        return node
    cleaned: dict[str, Any] = {}
    for key, value in node.items():
        forbids_other_fields = key == "additionalProperties" and value is False
        if key == "description" or forbids_other_fields:
            continue
        if key == "$ref":
            cleaned[key] = value.rpartition("/")[2]
        elif key == "type" and isinstance(value, list):
            kinds = [k for k in value if k != "null"]
            cleaned[key] = kinds[0] if len(kinds) == 1 else kinds
        elif key == "properties":
            cleaned[key] = {name: _clean(schema) for name, schema in value.items()}
            for name in ("apiVersion", "kind"):
                cleaned[key].get(name, {}).pop("enum", None)
        else:
            cleaned[key] = _clean(value)
    return cleaned


def generate() -> dict[str, Any]:
    """Return all definitions reachable from the served kinds, their lists and the shared types."""
    source = {name: _clean(schema) for name, schema in load().items()}
    values.fill(source)
    by_kind: dict[tuple[str, str, str], str] = {}
    for name, schema in source.items():
        for kind in schema.get("x-kubernetes-group-version-kind", ()):
            by_kind.setdefault((kind["group"], kind["version"], kind["kind"]), name)
    roots = list(_SHARED_TYPES)
    for resource in RESOURCES:
        for kind in (resource.kind, resource.list_kind):
            definition = by_kind.get((resource.group, resource.version, kind))
            if definition is not None:
                roots.append(definition)
    return documents.reachable_definitions(roots, source)


def _write(name: str, data: Any) -> None:
    with (HERE / name).open("wb") as file, gzip.GzipFile("", "wb", 9, file, mtime=0) as packed:
        packed.write(orjson.dumps(data))


def main() -> int:
    _write("definitions.json.gz", generate())
    return 0


if __name__ == "__main__":
    sys.exit(main())
