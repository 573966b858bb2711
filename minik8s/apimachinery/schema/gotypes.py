"""Generate ``go_types.txt``, the facts about upstream's Go API types that the OpenAPI schemas omit.

    python -m minik8s.apimachinery.schema.gotypes gates.yaml api apimachinery apiextensions-apiserver kube-aggregator

The first argument is Kubernetes' feature gate list (``versioned_feature_list.yaml``). The others are checkouts of
``github.com/kubernetes/...``, all at ``generate.VERSION``.
"""

import re
import sys
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from minik8s.apimachinery.schema import generate
from minik8s.apimachinery.schema.generate import FACTS, go_type, load, reference

#: Maps a checkout's directory name to the prefix of its definition names.
_PREFIXES = {
    "api": "io.k8s.api.{group}.{version}",
    "apimachinery": "io.k8s.apimachinery.pkg.apis.{group}.{version}",
    "apiextensions-apiserver": "io.k8s.apiextensions-apiserver.pkg.apis.{group}.{version}",
    "kube-aggregator": "io.k8s.kube-aggregator.pkg.apis.{group}.{version}",
}
_STRUCT = re.compile(r"^type (\w+) struct \{\n(.*?)^\}", re.DOTALL | re.MULTILINE)
_FIELD = re.compile(r'^((?:\t//.*\n)*)\t(?:(\w+) +)?(\S+)\s+`[^`]*json:"([^"]*)"', re.MULTILINE)
_GATES = re.compile(r"^\t// \+featureGate=(\S+)", re.MULTILINE)
_IMPORT = re.compile(r'^(?:\t|import )(\w*) ?"k8s\.io/([^"\n]*)"$', re.MULTILINE)
_BUILTIN_TYPES = frozenset(("map", "string", "bool", "int", "int32", "int64", "float64", "byte", "uint8"))
#: Feature gate overrides, for fields whose comment names no gate or where upstream drops more than the field.
_GATE_OVERRIDES = {
    ("io.k8s.api.authentication.v1.TokenRequestSpec", "attestations"): ("APIServerWebhookAuthenticationToken",),
    ("io.k8s.api.core.v1.Lifecycle", "stopSignal"): ("ContainerStopSignals",),
    ("io.k8s.api.core.v1.TypedObjectReference", "namespace"): (),
}
DEFAULT_GATES = FACTS.with_name("default_gates.txt")
_GATES_HEADER = """\
# The feature gates that are on by default in v1.{minor}. componentbase/upstream/gates.txt says what each does here.
"""
_HEADER = """\
# How the Go types behind the schemas differ from what the schemas let one guess; read by generate.py.
# One line a definition, one cell a field: NAME[?|!|-][=GO TYPE]. "?": left out when empty although required;
# "!": always written although optional; "-": dropped, for its feature gate is off by default. A type with * keeps its
# zero value. From the v0.{minor} API types.
"""


@dataclass(frozen=True)
class Field:
    """A Go struct field. ``type`` is package-qualified; an empty ``name`` marks an inlined struct."""

    name: str
    type: str
    omitted: bool
    gates: tuple[str, ...] = ()


def sources(folder: Path) -> Iterator[tuple[str, str]]:
    """Yield the definition name prefix and the source text of each Go types file in a checkout."""
    for path in sorted(folder.glob("**/v[0-9]*/*types*.go")):
        yield _PREFIXES[folder.name].format(group=path.parent.parent.name, version=path.parent.name), path.read_text()


def read(folder: Path) -> dict[str, list[Field]]:
    """Parse a checkout's Go types into a map from definition name to fields."""
    types: dict[str, list[Field]] = {}
    for prefix, text in sources(folder):
        packages = _imported_packages(text)
        for name, body in _STRUCT.findall(text):
            types[f"{prefix}.{name}"] = list(_fields(body, prefix.rpartition(".")[2], packages))
    return types


def _imported_packages(source: str) -> dict[str, str]:
    """Map the names by which a Go file refers to Kubernetes packages to the packages' own names."""
    packages = {}
    for alias, path in _IMPORT.findall(source):
        package = path.rpartition("/")[2]
        packages[alias or package] = package
    return packages


def _fields(body: str, package: str, packages: dict[str, str]) -> Iterator[Field]:
    for comment, _, kind, tag in _FIELD.findall(body):
        name, *options = tag.split(",")
        gates = tuple(gate for listed in _GATES.findall(comment) for gate in listed.split(","))
        if name != "-":
            omitted = "omitempty" in options or "omitzero" in options
            yield Field(name, _qualified(kind, package, packages), omitted, gates)


def _qualified(kind: str, package: str, packages: dict[str, str]) -> str:
    """Qualify a Go type as Go prints it: ``[]Container`` becomes ``[]v1.Container``, ``metav1.Time`` becomes
    ``v1.Time``.
    """

    def qualify(match: re.Match[str]) -> str:
        outer, dot, name = match[0].rpartition(".")
        if dot:
            return f"{packages.get(outer, outer)}.{name}"
        if name == "byte":
            return "uint8"
        return name if name in _BUILTIN_TYPES else f"{package}.{name}"

    return re.sub(r"[\w.]+", qualify, kind)


def gates_off(file: Path) -> frozenset[str]:
    """Return the feature gates that are disabled by default in ``generate.VERSION``."""
    return frozenset(name for name, is_on in _gate_defaults(file) if not is_on)


def write_default_gates(file: Path) -> list[str]:
    """Rewrite ``default_gates.txt`` from upstream's list, and return the gates that are new in it."""
    before = DEFAULT_GATES.read_text().splitlines()
    gates = sorted(name for name, is_on in _gate_defaults(file) if is_on)
    DEFAULT_GATES.write_text(_GATES_HEADER.format(minor=_minor(generate.VERSION)) + "\n".join(gates) + "\n")
    return [name for name in gates if name not in before]


def _gate_defaults(file: Path) -> Iterator[tuple[str, bool]]:
    import yaml  # noqa: PLC0415 - a development dependency: only this script needs it

    minor = _minor(generate.VERSION)
    for gate in yaml.safe_load(file.read_text()):
        defaults = [spec["default"] for spec in gate["versionedSpecs"] if _minor(spec["version"]) <= minor]
        if defaults:
            yield gate["name"], defaults[-1]


def _minor(version: str) -> int:
    return int(version.split(".")[1])


def facts(schemas: dict[str, Any], types: dict[str, list[Field]], off: frozenset[str] = frozenset()) -> Iterator[str]:
    """Yield the lines of ``go_types.txt``, one per definition in both the OpenAPI ``schemas`` and the Go ``types`` that
    has something to record.

    A line lists the fields whose Go type or ``omitempty`` cannot be inferred from the schema, and those behind a
    feature gate in ``off``, the set of disabled gates.
    """
    for definition in sorted(schemas.keys() & types.keys()):
        schema = schemas[definition]
        properties = schema.get("properties", {})
        required = set(schema.get("required", ()))
        cells = []
        for field in sorted(all_fields(definition, types), key=lambda f: f.name):
            if field.name in properties:
                dropped = not off.isdisjoint(_GATE_OVERRIDES.get((definition, field.name), field.gates))
                cell = f"{field.name}-" if dropped else _cell(field, properties[field.name], field.name in required)
                if cell != field.name:
                    cells.append(cell)
        if cells:
            yield f"{definition}: {' '.join(cells)}"


def unknown(schemas: dict[str, Any], types: dict[str, list[Field]]) -> Iterator[str]:
    """Yield the schema fields that have no matching Go field, so that their encoding and feature gate are unknown."""
    for definition in sorted(schemas.keys() & types.keys()):
        go_fields = {"apiVersion", "kind", *(field.name for field in all_fields(definition, types))}
        yield from (
            f"{definition.rpartition('.')[2]}.{name}"
            for name in schemas[definition].get("properties", ())
            if name not in go_fields
        )


def all_fields(definition: str, types: dict[str, list[Field]]) -> Iterator[Field]:
    """Yield a definition's fields, including those of inlined structs."""
    for field in types.get(definition, ()):
        if field.name:
            yield field
        else:
            yield from all_fields(f"{definition.rpartition('.')[0]}.{field.type.rpartition('.')[2]}", types)


def _cell(field: Field, schema: dict[str, Any], required: bool) -> str:
    """Return a field's entry in ``go_types.txt``, which is only its name if the schema implies the rest."""
    cell = field.name
    if required and field.omitted:
        cell += "?"
    elif not required and not field.omitted:
        cell += "!"

    implies_pointer = reference(schema) and not required and field.name != "metadata"
    implied_type = f"*{go_type(schema)}" if implies_pointer else go_type(schema)
    return cell if field.type == implied_type else f"{cell}={field.type}"


def main(gates: str, folders: Iterable[str]) -> int:
    types = {name: fields for folder in folders for name, fields in read(Path(folder)).items()}
    schemas = load()
    off = gates_off(Path(gates))
    _write(facts(schemas, types, off))
    # Only now can the definitions reachable from the served kinds be computed.
    served = generate.generate()["definitions"]
    schemas = {name: schema for name, schema in schemas.items() if name in served}
    _write(facts(schemas, types, off))
    if unmatched := list(unknown(schemas, types)):
        print(f"Published, but not in these Go types, which may be of another version: {' '.join(unmatched)}")
    return 0


def _write(lines: Iterable[str]) -> None:
    FACTS.write_text(_HEADER.format(minor=_minor(generate.VERSION)) + "".join(line + "\n" for line in lines))


if __name__ == "__main__":
    sys.exit(main(sys.argv[1], sys.argv[2:]))
