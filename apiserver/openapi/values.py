"""Generates ``values.json``, the allowed values of enum fields, from Go's API types.

The definitions in ``kubernetes-validate`` lack them, for upstream leaves them out of the file that clients are
generated from; a running server publishes them, and ``kubectl explain`` shows them. Run ``python -m
minik8s.apiserver.openapi.values api apimachinery`` with checkouts of these two repositories, then
``minik8s.apiserver.openapi.generate``.
"""

import re
import sys
from collections.abc import Iterable
from pathlib import Path
from typing import Any

import orjson

from minik8s.apimachinery.schema import gotypes

_FILE = Path(__file__).with_name("values.json")
_ENUM = re.compile(r"^// \+enum\n(?://[^\n]*\n)*type (\w+) string$", re.MULTILINE)
#: ``Always PullPolicy = "Always"``, ``Exact = PathType("Exact")`` and ``IPv4 = AddressType(v1.IPv4Protocol)``.
_CONSTANT = re.compile(
    r"^\t(?P<name>\w+) *(?P<type>\w*) *= *"
    r'(?:(?P<cast>\w+)\()?(?:"(?P<value>[^"]*)"|(?:\w+\.)?(?P<other>\w+))',
    re.MULTILINE,
)
#: The packages searched for a type that is not in its field's own package.
_SHARED = ("io.k8s.api.core.v1", "io.k8s.apimachinery.pkg.apis.meta.v1")
#: The values of one enum type.
type Values = set[str]


def read(folders: Iterable[Path]) -> dict[str, dict[str, dict[str, object]]]:
    """Read the allowed values of enum fields from checkouts of upstream's Go API types. Return them as ``{definition
    name: {field name: {"enum": values}}}``.
    """
    enums: dict[str, Values] = {}
    constants: dict[str, str] = {}
    types: dict[str, list[gotypes.Field]] = {}
    for folder in folders:
        types |= gotypes.read(folder)
        sources = list(gotypes.sources(folder))
        for _, text in sources:
            constants |= {
                match["name"]: match["value"] for match in _CONSTANT.finditer(text) if match["value"] is not None
            }
        for prefix, text in sources:
            enums |= {f"{prefix}.{name}": values for name, values in _enums(text, constants).items()}
    allowed: dict[str, dict[str, dict[str, object]]] = {}
    for definition in types:
        for field in gotypes.all_fields(definition, types):
            name = field.type.rpartition(".")[2]
            package = definition.rpartition(".")[0]
            candidates = (f"{candidate}.{name}" for candidate in (package, *_SHARED))
            values = next((enums[candidate] for candidate in candidates if candidate in enums), None)
            if values and not field.type.startswith("map["):
                allowed.setdefault(definition, {})[field.name] = {"enum": sorted(values)}
    return allowed


def _enums(text: str, constants: dict[str, str]) -> dict[str, Values]:
    """Return the values of each type that a Go file marks with ``+enum``."""
    enums: dict[str, Values] = {name: set() for name in _ENUM.findall(text)}
    for match in _CONSTANT.finditer(text):
        kind = match["type"] or match["cast"]
        value = constants.get(match["other"]) if match["value"] is None else match["value"]
        if kind in enums and value is not None:
            enums[kind].add(value)
    return enums


def fill(definitions: dict[str, dict[str, object]]) -> None:
    """Add the ``enum`` values from ``values.json`` to the definitions, in place."""
    for definition, fields in orjson.loads(_FILE.read_bytes()).items():
        properties: Any = definitions.get(definition, {}).get("properties", {})
        for name, field in fields.items():
            schema = properties.get(name)
            if schema is not None:
                schema.get("items", schema)["enum"] = field["enum"]


def main(folders: Iterable[str]) -> int:
    """Write ``values.json`` from the ``api`` and ``apimachinery`` checkouts among ``folders``; others are ignored."""
    allowed = read(path for path in map(Path, folders) if path.name in ("api", "apimachinery"))
    _FILE.write_bytes(orjson.dumps(allowed, option=orjson.OPT_INDENT_2) + b"\n")
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
