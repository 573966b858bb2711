"""The OpenAPI definitions of custom kinds and their lists, under upstream's names."""

from collections.abc import Iterable

import orjson

from minik8s.apimachinery import resources
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import Resource
from minik8s.apiserver.extensions.kinds import Kind
from minik8s.apiserver.extensions.version import Version

_LIST_META = "io.k8s.apimachinery.pkg.apis.meta.v1.ListMeta"


def register_kinds(definitions: Iterable[Object]) -> None:
    """Register the API resources that the given CRDs define, replacing all custom resources registered before. Used by
    the child process that renders OpenAPI documents, which has no watch cache.
    """
    resources.change(remove=[row for row in resources.served() if row.definition is not None])
    for crd in definitions:
        kind = Kind(crd, orjson.dumps(crd)[1:])
        served = [row for version, row in zip(kind.versions, kind.rows, strict=True) if version.facts["served"]]
        resources.change(add=[row for row in served if kind.is_established and not _is_taken(row)])


def _is_taken(row: Resource) -> bool:
    return bool(resources.lookup(row.group, row.version, row.plural) or resources.by_kind(row.api_version, row.kind))


def definitions(version: int) -> dict[str, Object]:
    """Return the definitions of all custom kinds by name, for OpenAPI ``version`` 2 or 3."""
    by_name: dict[str, Object] = {}
    for row in resources.served():
        if isinstance(row.definition, Version):
            reversed_group = ".".join(reversed(row.group.split(".")))
            name = f"{reversed_group}.{row.version}.{row.kind}"
            selectable = _selectable_extension(row.definition)
            by_name[name] = row.definition.structural.openapi(version) | _gvk_extension(row, row.kind) | selectable
            list_name = f"{reversed_group}.{row.version}.{row.list_kind}"
            by_name[list_name] = _list_definition(row, name, by_name[name]) | _gvk_extension(row, row.list_kind)
            by_name[list_name] |= selectable
    return by_name


def _gvk_extension(row: Resource, kind: str) -> Object:
    return {"x-kubernetes-group-version-kind": [{"group": row.group, "kind": kind, "version": row.version}]}


def _selectable_extension(version: Version) -> Object:
    fields = [{"fieldPath": f["jsonPath"].removeprefix(".")} for f in version.facts.get("selectableFields") or ()]
    return {"x-kubernetes-selectable-fields": fields} if fields else {}


def _list_definition(row: Resource, name: str, item: Object) -> Object:
    properties = item.get("properties") or {}
    return {
        "description": f"{row.list_kind} is a list of {row.kind}",
        "type": "object",
        "required": ["items"],
        "properties": {
            "apiVersion": properties.get("apiVersion", {"type": "string"}),
            "items": {
                "description": f"The {row.plural} in this list.",
                "type": "array",
                "items": {"$ref": name},
            },
            "kind": properties.get("kind", {"type": "string"}),
            "metadata": {
                "$ref": _LIST_META,
                "description": "The list's resource version and continue token.",
            },
        },
    }
