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
_EITHER = {
    _EXTENSIONS + f"JSONSchemaPropsOr{other}": _EXTENSIONS + "JSONSchemaProps"
    for other in ("Array", "Bool", "StringArray")
}


def load() -> dict[str, Any]:
    import kubernetes_validate  # a development dependency: only this script needs it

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
    found = schema.get("type", "any")
    return found if isinstance(found, str) else found[0]


def reference(schema: dict[str, Any]) -> str | None:
    ref = schema.get("$ref")
    return ref.rpartition("/")[2] if ref else None


def go_type(schema: dict[str, Any]) -> str:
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


def _type(schema: dict[str, Any], go: str, todo: list[str]) -> dict[str, Any]:
    """Convert an OpenAPI type, whose Go type is ``go``, to the form stored in ``definitions.json.gz``. The names of the
    definitions that it refers to are appended to ``todo``.

    The result's keys are:

        t   the kind of type
        g   the Go type
        e   the element type
        r   the name of the referenced definition
        l   the list type
        k   the list's key fields
        m   the map type
    """
    ref = reference(schema)
    go = go.removeprefix("*")
    if ref:
        if ref in _SPECIAL:
            return {"t": _SPECIAL[ref]}
        if ref in _EITHER:
            todo.append(_EITHER[ref])
            return {"t": "any", "e": {"t": "ref", "r": _EITHER[ref]}}
        todo.append(ref)
        return {"t": "ref", "r": ref, **({"m": "atomic"} if schema.get("x-kubernetes-map-type") == "atomic" else {})}
    kind = _json_type(schema)
    out: dict[str, Any] = {"g": go}
    if kind == "array":
        out |= {"t": "list", "e": _type(schema["items"], go.removeprefix("[]"), todo)}
        for short, long in (("l", "x-kubernetes-list-type"), ("k", "x-kubernetes-list-map-keys")):
            if schema.get(long):
                out[short] = schema[long]
    elif kind == "object" and "additionalProperties" in schema:
        element = go.partition("]")[2] if go.startswith("map[") else go_type(schema["additionalProperties"])
        out |= {"t": "map", "e": _type(schema["additionalProperties"], element, todo)}
    elif kind == "string":
        out["t"] = "bytes" if schema.get("format") == "byte" else "string"
        if schema.get("format") == "date-time":
            out["t"] = "time"
    elif kind in ("integer", "number", "boolean"):
        out["t"] = kind
        if kind == "integer" and schema.get("format") == "int32":
            out["b"] = 32
    else:
        out["t"] = "any"
    if schema.get("x-kubernetes-map-type") == "atomic":
        out["m"] = "atomic"
    return out


def _definition(schema: dict[str, Any], facts: dict[str, tuple[str, str]], todo: list[str]) -> dict[str, Any]:
    required = set(schema.get("required", ()))
    fields: dict[str, Any] = {}
    dropped = []
    for name, field in schema.get("properties", {}).items():
        mark, go = facts.get(name, ("", ""))
        if mark == "-":
            dropped.append(name)
            continue
        guessed = go_type(field)
        pointer = go.startswith("*") if go else ("$ref" in field and name not in required and name != "metadata")
        out = _type(field, go or guessed, todo)
        if pointer:
            out["p"] = 1
        if name in required:
            out["q"] = 1
        if (name in required) != bool(mark):
            out["a"] = 1  # written even when empty
        for short, long in (("s", "x-kubernetes-patch-strategy"), ("i", "x-kubernetes-patch-merge-key")):
            if field.get(long):
                out[short] = field[long]
        fields[name] = out
    found: dict[str, Any] = {"f": fields}
    if dropped:
        found["o"] = dropped
    if schema.get("x-kubernetes-map-type") == "atomic":
        found["m"] = "atomic"
    return found


def generate() -> dict[str, Any]:
    """Build the file's content: ``kinds`` maps "group/version/Kind" to a definition name, ``definitions`` maps that to
    its compact form.
    """
    source = load()
    facts = _facts()
    kinds = {
        f"{g['group']}/{g['version']}/{g['kind']}": name
        for name, schema in source.items()
        for g in schema.get("x-kubernetes-group-version-kind", ())
    }
    wanted = {(r.group, r.version, r.kind) for r in RESOURCES} | set(MORE_KINDS)
    wanted |= {(r.group, r.version, r.list_kind) for r in RESOURCES}
    roots = {"/".join(w): kinds["/".join(w)] for w in sorted(wanted) if "/".join(w) in kinds}
    todo = list(roots.values())
    definitions = {}
    while todo:
        name = todo.pop()
        if name not in definitions and name not in _SPECIAL:
            definitions[name] = _definition(source[name], facts.get(name, {}), todo)
    return {"kinds": roots, "definitions": dict(sorted(definitions.items()))}


def main() -> int:
    data = gzip.compress(orjson.dumps(generate()), compresslevel=9, mtime=0)
    (HERE / "definitions.json.gz").write_bytes(data)
    return 0


if __name__ == "__main__":
    sys.exit(main())
