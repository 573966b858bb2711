"""Converts a CRD's schema to the form published in ``/openapi/v2`` and ``/openapi/v3``, adding the standard fields.

References are bare names, as in ``apiserver.openapi``. The v2 form is looser: v2 has no ``anyOf`` or ``nullable``,
and kubectl rejects fields that are missing from ``properties``.
"""

from typing import Any, Final

from minik8s.apimachinery.meta import Object

#: The fields of every resource, embedded or not. Clients match on the opening words of these descriptions.
_STANDARD_FIELDS: Final = {
    "apiVersion": {"description": "APIVersion defines the group and version of this object.", "type": "string"},
    "kind": {"description": "The kind of this object, in CamelCase.", "type": "string"},
    "metadata": {
        "$ref": "io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta",
        "description": "Standard object's metadata: its name, labels and more.",
    },
}
_INT_OR_STRING: Final = [{"type": "integer"}, {"type": "string"}]
_PRESERVE: Final = "x-kubernetes-preserve-unknown-fields"


def published(schema: Object, version: int) -> Object:
    """Return a kind's OpenAPI definition from its schema; ``version`` is 2 or 3. An empty schema allows everything."""
    if not schema or (version == 2 and schema.get(_PRESERVE)):
        return {"type": "object"}
    out = _published(schema, v2=version == 2)
    out["properties"] = {**out.get("properties", {}), **_STANDARD_FIELDS}
    return out


def _published(schema: Object, *, v2: bool) -> Object:
    out = {name: value for name, value in schema.items() if name not in ("example", "externalDocs")}
    if schema.get("x-kubernetes-int-or-string"):
        _unfold(out)
    if v2:
        _simplify(out)
    if "properties" in out:
        out["properties"] = {name: _published(below, v2=v2) for name, below in out["properties"].items()}
    for name in ("items", "additionalProperties"):
        if isinstance(out.get(name), dict):
            out[name] = _published(out[name], v2=v2)
    if out.get("x-kubernetes-embedded-resource") and not (v2 and out.get(_PRESERVE)):
        out["properties"] = {**out.get("properties", {}), **_STANDARD_FIELDS}
        needed = out.get("required") or []
        out["required"] = [*needed, *(name for name in ("kind", "apiVersion") if name not in needed)]
    return out


def _unfold(out: Object) -> None:
    """Spell out ``x-kubernetes-int-or-string`` as a plain ``anyOf``, in place."""
    all_of = out.get("allOf") or []
    if out.get("anyOf") == _INT_OR_STRING or (all_of and all_of[0].get("anyOf") == _INT_OR_STRING):
        return
    if "anyOf" not in out:
        out["anyOf"] = _INT_OR_STRING
    else:
        out["allOf"] = [{"anyOf": _INT_OR_STRING}, *all_of]


def _simplify(out: Object) -> None:
    """Remove, in place, the keywords that OpenAPI v2 lacks or that kubectl mishandles."""
    for name in ("allOf", "anyOf", "oneOf", "not"):
        out.pop(name, None)
    fields: dict[str, Any] = out.get("properties") or {}
    extra = out.get("additionalProperties")
    needed = [name for name in out.get("required") or () if not fields.get(name, {}).get("nullable")]
    if not needed or (isinstance(extra, dict) and extra.get("nullable")):
        out.pop("required", None)
    else:
        out["required"] = needed
    nullable = out.pop("nullable", False)
    preserve = out.get(_PRESERVE)
    if nullable or preserve:
        out.pop("items", None)
        out.pop("properties", None)
    kind = out.get("type")
    if nullable or (kind == "array" and "items" not in out) or (preserve and kind == "object"):
        out.pop("type", None)
