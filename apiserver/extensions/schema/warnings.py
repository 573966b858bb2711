"""The warnings about a valid CRD's schemas. Upstream: ``WarningsOnCreate`` in ``registry/customresourcedefinition``."""

from minik8s.apimachinery.errors import quote
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.extensions.schema.constraints import is_known_format
from minik8s.apiserver.extensions.schema.node import subschemas


def schema_warnings(crd: Object) -> list[str]:
    """Return one warning for each format that is ignored, and for each type of items that a set does not support."""
    formats: set[str] = set()
    item_types: set[str] = set()
    for version in crd["spec"].get("versions") or ():
        for schema in subschemas((version.get("schema") or {}).get("openAPIV3Schema") or {}):
            if (name := schema.get("format")) and not is_known_format(schema.get("type") or "", name):
                formats.add(name)
            if schema.get("x-kubernetes-list-type") == "set" and isinstance(schema.get("items"), dict):
                item_types.add(schema["items"].get("type", ""))
    unsupported = "is not supported by server-side apply or CEL validation rules"
    return [f"unrecognized format {quote(name)}" for name in sorted(formats)] + [
        f"x-kubernetes-list-type: set for items of type {quote(kind)} {unsupported}"
        for kind in ("array", "object")
        if kind in item_types
    ]
