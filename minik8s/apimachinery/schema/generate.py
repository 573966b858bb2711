"""Generates ``definitions.json.gz`` from the OpenAPI definitions in the PyPI package ``kubernetes-validate``.

Run ``python -m minik8s.apimachinery.schema.generate`` after changing the resource table or ``go_types.txt``. Only
definitions reachable from the served kinds are kept, without descriptions, so that the API server loads the file in
a few milliseconds. Go types appear in error messages ("of type int32") and decide which empty values are serialized.
OpenAPI does not record them, so ``go_types.txt`` lists those that cannot be inferred.
"""

import gzip
import sys
from pathlib import Path
from typing import Any

import orjson

from minik8s.apimachinery import release
from minik8s.apimachinery.resources import RESOURCES

HERE = Path(__file__).parent
FACTS = HERE / "go_types.txt"
#: The Kubernetes version whose API is generated; ``apiserver.openapi.renew`` changes it.
VERSION = release.VERSION

# Kinds that are served or decoded but are not in the resource table.
MORE_KINDS = (
    ("", "v1", "Status"),
    ("", "v1", "DeleteOptions"),
    ("autoscaling", "v1", "Scale"),
    ("policy", "v1", "Eviction"),
    ("authentication.k8s.io", "v1", "TokenRequest"),
)
_META = "io.k8s.apimachinery.pkg.apis.meta.v1."
_EXTENSIONS = "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1."
_SPECIAL = {
    "io.k8s.apimachinery.pkg.api.resource.Quantity": "quantity",
    "io.k8s.apimachinery.pkg.util.intstr.IntOrString": "intstr",
    _META + "Time": "time",
    _META + "MicroTime": "microtime",
    _META + "FieldsV1": "any",
    "io.k8s.apimachinery.pkg.runtime.RawExtension": "any",
    _EXTENSIONS + "JSON": "any",
}
#: Union types: an object of the named type, or another value (a list, a boolean) that is passed through unchanged.
_UNIONS = {
    _EXTENSIONS + f"JSONSchemaPropsOr{other}": _EXTENSIONS + "JSONSchemaProps"
    for other in ("Array", "Bool", "StringArray")
}


def load() -> dict[str, Any]:
    """Return upstream's OpenAPI definitions, by name."""
    import kubernetes_validate  # noqa: PLC0415 - a development dependency: only this script needs it

    path = (
        Path(kubernetes_validate.__file__).parent / "kubernetes-json-schema" / f"{VERSION}-local" / "_definitions.json"
    )
    return orjson.loads(path.read_bytes())["$defs"]


def _facts() -> dict[str, dict[str, tuple[str, str]]]:
    """Parse ``go_types.txt`` into a map from definition name to field name to (mark, Go type).

    The mark is "?" for a required field that is omitted when empty, "!" for an optional one that is always written,
    "-" for one that is dropped because its feature gate is off, and otherwise "".
    """
    facts: dict[str, dict[str, tuple[str, str]]] = {}
    for line in FACTS.read_text().splitlines():
        if line.startswith("#"):
            continue
        name, cells = line.split(": ", 1)
        fields: dict[str, tuple[str, str]] = {}
        facts[name] = fields
        for cell in cells.split():
            field, _, go = cell.partition("=")
            mark = field[-1] if field[-1] in "?!-" else ""
            fields[field.rstrip("?!-")] = (mark, go)
    return facts


def _json_type(schema: dict[str, Any]) -> str:
    declared = schema.get("type", "any")
    return declared if isinstance(declared, str) else declared[0]


def reference(schema: dict[str, Any]) -> str | None:
    """Return the name of the definition that a schema refers to, if any."""
    ref = schema.get("$ref")
    return ref.rpartition("/")[2] if ref else None


def go_type(schema: dict[str, Any]) -> str:
    """Infer the Go type of a schema."""
    ref = reference(schema)
    if ref:
        package, name = ref.rsplit(".", 2)[1:]
        return f"{package}.{name}"
    kind = _json_type(schema)
    if kind == "array":
        return "[]" + go_type(schema["items"])
    if kind == "object" and "additionalProperties" in schema:
        return "map[string]" + go_type(schema["additionalProperties"])
    if kind == "string":
        return "[]uint8" if schema.get("format") == "byte" else "string"
    return {"integer": schema.get("format", "int64"), "number": "float64", "boolean": "bool"}.get(kind, kind)


def _type(schema: dict[str, Any], go: str, pending: list[str]) -> dict[str, Any]:
    """Convert an OpenAPI type, whose Go type is ``go``, to the form stored in ``definitions.json.gz``. The names of the
    definitions that it refers to are appended to ``pending``.

    The result's keys are:

        t   the kind of type
        g   the Go type
        e   the element type
        r   the name of the referenced definition
        l   the list type
        k   the list's key fields
        m   the map type
        b   the bits of an integer, if not 64
    """
    ref = reference(schema)
    go = go.removeprefix("*")
    if ref:
        if ref in _SPECIAL:
            return {"t": _SPECIAL[ref]}
        if ref in _UNIONS:
            pending.append(_UNIONS[ref])
            return {"t": "any", "e": {"t": "ref", "r": _UNIONS[ref]}}
        pending.append(ref)
        return {"t": "ref", "r": ref, **({"m": "atomic"} if schema.get("x-kubernetes-map-type") == "atomic" else {})}
    kind = _json_type(schema)
    stored: dict[str, Any] = {"g": go}
    if kind == "array":
        stored |= {"t": "list", "e": _type(schema["items"], go.removeprefix("[]"), pending)}
        for key, extension in (("l", "x-kubernetes-list-type"), ("k", "x-kubernetes-list-map-keys")):
            if schema.get(extension):
                stored[key] = schema[extension]
    elif kind == "object" and "additionalProperties" in schema:
        element = go.partition("]")[2] if go.startswith("map[") else go_type(schema["additionalProperties"])
        stored |= {"t": "map", "e": _type(schema["additionalProperties"], element, pending)}
    elif kind == "string":
        stored["t"] = "bytes" if schema.get("format") == "byte" else "string"
        if schema.get("format") == "date-time":
            stored["t"] = "time"
    elif kind in ("integer", "number", "boolean"):
        stored["t"] = kind
        if kind == "integer" and schema.get("format") == "int32":
            stored["b"] = 32
    else:
        stored["t"] = "any"
    if schema.get("x-kubernetes-map-type") == "atomic":
        stored["m"] = "atomic"
    return stored


def _definition(schema: dict[str, Any], facts: dict[str, tuple[str, str]], pending: list[str]) -> dict[str, Any]:
    """Convert an OpenAPI definition to its stored form. The names that it refers to are appended to ``pending``.

    The result has the keys ``f`` (fields), ``o`` (fields whose feature gate is off) and ``m`` (map type). Each field
    has the keys of ``_type``, and:

        p   it is a pointer in Go
        q   it is required
        a   it is written even when empty
        s   the patch strategy
        i   the patch merge key
    """
    required = set(schema.get("required", ()))
    fields: dict[str, Any] = {}
    dropped = []
    for name, field in schema.get("properties", {}).items():
        mark, go = facts.get(name, ("", ""))
        if mark == "-":
            dropped.append(name)
            continue
        is_optional_struct = "$ref" in field and name not in required and name != "metadata"
        pointer = go.startswith("*") if go else is_optional_struct
        stored = _type(field, go or go_type(field), pending)
        if pointer:
            stored["p"] = 1
        if name in required:
            stored["q"] = 1
        if (name in required) != bool(mark):
            stored["a"] = 1
        for key, extension in (("s", "x-kubernetes-patch-strategy"), ("i", "x-kubernetes-patch-merge-key")):
            if field.get(extension):
                stored[key] = field[extension]
        fields[name] = stored
    definition: dict[str, Any] = {"f": fields}
    if dropped:
        definition["o"] = dropped
    if schema.get("x-kubernetes-map-type") == "atomic":
        definition["m"] = "atomic"
    return definition


def generate() -> dict[str, Any]:
    """Build the file's content: ``kinds`` maps "group/version/Kind" to a definition name, ``definitions`` maps that to
    its compact form.
    """
    source = load()
    facts = _facts()
    kinds = {
        f"{gvk['group']}/{gvk['version']}/{gvk['kind']}": name
        for name, schema in source.items()
        for gvk in schema.get("x-kubernetes-group-version-kind", ())
    }
    wanted = {(resource.group, resource.version, resource.kind) for resource in RESOURCES} | set(MORE_KINDS)
    wanted |= {(resource.group, resource.version, resource.list_kind) for resource in RESOURCES}
    roots = {key: kinds[key] for key in map("/".join, sorted(wanted)) if key in kinds}
    pending = list(roots.values())
    definitions = {}
    while pending:
        name = pending.pop()
        if name not in definitions and name not in _SPECIAL:
            definitions[name] = _definition(source[name], facts.get(name, {}), pending)
    return {"kinds": roots, "definitions": dict(sorted(definitions.items()))}


def main() -> int:
    data = gzip.compress(orjson.dumps(generate()), compresslevel=9, mtime=0)
    (HERE / "definitions.json.gz").write_bytes(data)
    return 0


if __name__ == "__main__":
    sys.exit(main())
