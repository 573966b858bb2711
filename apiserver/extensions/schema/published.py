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
    result = _convert(schema, v2=version == 2)
    result["properties"] = {**result.get("properties", {}), **_STANDARD_FIELDS}
    return result


def _convert(schema: Object, *, v2: bool) -> Object:
    result = dict(schema)
    if schema.get("x-kubernetes-int-or-string"):
        _unfold_int_or_string(result)
    if v2:
        _simplify_for_v2(result)
    if "properties" in result:
        result["properties"] = {name: _convert(child, v2=v2) for name, child in result["properties"].items()}
    for name in ("items", "additionalProperties"):
        if isinstance(result.get(name), dict):
            result[name] = _convert(result[name], v2=v2)
    if result.get("x-kubernetes-embedded-resource") and not (v2 and result.get(_PRESERVE)):
        result["properties"] = {**result.get("properties", {}), **_STANDARD_FIELDS}
        required = result.get("required") or []
        result["required"] = [*required, *(name for name in ("kind", "apiVersion") if name not in required)]
    return result


def _unfold_int_or_string(result: Object) -> None:
    """Spell out ``x-kubernetes-int-or-string`` as a plain ``anyOf``, in place."""
    all_of = result.get("allOf") or []
    if result.get("anyOf") == _INT_OR_STRING or (all_of and all_of[0].get("anyOf") == _INT_OR_STRING):
        return
    if "anyOf" not in result:
        result["anyOf"] = _INT_OR_STRING
    else:
        result["allOf"] = [{"anyOf": _INT_OR_STRING}, *all_of]


def _simplify_for_v2(result: Object) -> None:
    """Remove, in place, the keywords that OpenAPI v2 lacks or that kubectl mishandles."""
    for name in ("allOf", "anyOf", "oneOf", "not"):
        result.pop(name, None)
    fields: dict[str, Any] = result.get("properties") or {}
    extra = result.get("additionalProperties")
    required = [name for name in result.get("required") or () if not fields.get(name, {}).get("nullable")]
    if not required or (isinstance(extra, dict) and extra.get("nullable")):
        result.pop("required", None)
    else:
        result["required"] = required
    nullable = result.pop("nullable", False)
    preserve = result.get(_PRESERVE)
    if nullable or preserve:
        result.pop("items", None)
        result.pop("properties", None)
    kind = result.get("type")
    if nullable or (kind == "array" and "items" not in result) or (preserve and kind == "object"):
        result.pop("type", None)
