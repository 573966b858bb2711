"""The fields of a kustomization file, checked and defaulted. Upstream: ``api/types``.

As in Go's JSON decoder, field names match in any case, unknown fields are errors and null is the zero value.
"""

import os
import sys
from typing import Any, NamedTuple

from minik8s.cli.kustomize import files
from minik8s.cli.kustomize.errors import BuildError, Unsupported
from minik8s.cli.kustomize.filenames import NAMES
from minik8s.util.formats.reader import Document

#: A checked mapping in which every field of its shape is present.
type Spec = dict[str, Any]
#: The keys and indexes that lead to a value in a document.
type _Path = tuple[str | int, ...]


class _Optional(NamedTuple):
    """Marks a field that decodes to None when it is absent, because that differs from its zero value."""

    shape: Any


class _MapOf(NamedTuple):
    """Marks a mapping with arbitrary keys, whose values have this shape."""

    shape: Any


def _strings(*names: str) -> dict[str, Any]:
    return dict.fromkeys(names, str)


_PAIRS = _MapOf(str)
_GVK = _strings("group", "version", "kind")
_ID = _GVK | _strings("name", "namespace")
_SELECTOR = _ID | _strings("labelSelector", "annotationSelector")
_FIELD_SPECS = [_GVK | {"path": str, "create": bool}]
_PATCH = _strings("path", "patch") | {"target": _Optional(_SELECTOR), "options": _MapOf(bool)}
_IMAGE = _strings("name", "newName", "newTag", "tagSuffix", "digest")
_OPTIONS = {"labels": _PAIRS, "annotations": _PAIRS, "disableNameSuffixHash": bool, "immutable": bool}
_GENERATOR = _strings("name", "namespace", "behavior", "env") | {"literals": [str], "files": [str], "envs": [str]}
_GENERATOR |= {"options": _OPTIONS}
_FIELD_OPTIONS = _strings("delimiter", "encoding") | {"index": int, "create": bool}
_TARGET = {"select": _Optional(_SELECTOR), "reject": [_SELECTOR], "fieldPaths": [str], "options": _FIELD_OPTIONS}

REPLACEMENT = {
    "source": _Optional(_ID | {"fieldPath": str, "options": _FIELD_OPTIONS}),
    "sourceValue": _Optional(str),
    "targets": [_TARGET],
}
#: A file that ``configurations`` names.
CONFIGURATION = {"nameReference": [_GVK | {"fieldSpecs": _FIELD_SPECS}]} | dict.fromkeys(
    (
        "namePrefix", "nameSuffix", "namespace", "commonLabels", "labels", "templateLabels", "commonAnnotations",
        "varReference", "images", "replicas",
    ),
    _FIELD_SPECS,
)  # fmt: skip
KUSTOMIZATION = _strings("apiVersion", "kind", "namePrefix", "nameSuffix", "namespace") | {
    "metadata": _Optional(_strings("name", "namespace") | {"labels": _PAIRS, "annotations": _PAIRS}),
    "resources": [str],
    "bases": [str],
    "components": [str],
    "configurations": [str],
    "configMapGenerator": [_GENERATOR],
    "secretGenerator": [_GENERATOR | {"type": str}],
    "generatorOptions": _OPTIONS,
    "patches": [_PATCH],
    "patchesStrategicMerge": [str],
    "patchesJson6902": [_PATCH],
    "labels": [{"pairs": _PAIRS, "includeSelectors": bool, "includeTemplates": bool, "fields": _FIELD_SPECS}],
    "commonLabels": _PAIRS,
    "commonAnnotations": _PAIRS,
    "images": [_IMAGE],
    "imageTags": [_IMAGE],
    "replicas": [{"name": str, "count": int}],
    "replacements": [REPLACEMENT | {"path": str}],
    "sortOptions": _Optional({"order": str, "legacySortOptions": _Optional({"orderFirst": [str], "orderLast": [str]})}),
}
#: kustomize's other fields. They are refused unless they are empty.
UNSUPPORTED = {
    "buildMetadata", "crds", "generators", "helmCharts", "helmChartInflationGenerator", "helmGlobals", "openapi",
    "transformers", "validators", "vars",
}  # fmt: skip

_API_VERSIONS = {"Kustomization": "kustomize.config.k8s.io/v1beta1", "Component": "kustomize.config.k8s.io/v1alpha1"}
_DEPRECATED = {
    "bases": "resources",
    "commonLabels": "labels",
    "imageTags": "images",
    "patchesJson6902": "patches",
    "patchesStrategicMerge": "patches",
}
_TYPE_NAMES = {
    str: "a string",
    int: "an integer",
    float: "a number",
    bool: "a boolean",
    list: "a list",
    dict: "a mapping",
}


def find(root: files.Root) -> str:
    """Return the name of the directory's kustomization file. Raises BuildError unless there is exactly one."""
    names = [name for name in NAMES if os.path.isfile(root.path / name)]
    if not names:
        raise BuildError(f"unable to find one of '{NAMES[0]}', '{NAMES[1]}' or '{NAMES[2]}' in directory '{root.path}'")
    if len(names) > 1:
        raise BuildError(f"Found multiple kustomization files under: {root.path}")
    return names[0]


def load(root: files.Root, name: str) -> Spec:
    """Read and check a kustomization file. Deprecated fields get kustomize's warning."""
    document = files.single_document(root.read(name), "")
    spec = decode(document, KUSTOMIZATION | dict.fromkeys(UNSUPPORTED, object))
    if used := sorted(field for field in UNSUPPORTED if spec[field]):
        raise Unsupported(" and ".join(f"'{field}'" for field in used))
    written = {key.lower() for key, value in (document.value or {}).items() if value not in (None, "")}
    if not written - {"apiversion", "kind"}:
        raise BuildError("kustomization.yaml is empty")
    kind = spec["kind"] or "Kustomization"
    spec["kind"] = kind
    if kind not in _API_VERSIONS:
        raise BuildError("kind should be Kustomization or Component")
    if spec["apiVersion"] not in ("", _API_VERSIONS[kind]):
        raise BuildError(f"apiVersion for {kind} should be {_API_VERSIONS[kind]}")
    for field, successor in _DEPRECATED.items():
        if field.lower() in written:
            print(
                f"# Warning: '{field}' is deprecated. Please use '{successor}' instead. Run 'kustomize edit fix' to "
                "update your Kustomization automatically.",
                file=sys.stderr,
            )
    return spec


def decode(document: Document, shape: Any) -> Any:
    """Validate the document against ``shape`` and return its value with defaults filled in.

    ``shape`` is a schema such as ``KUSTOMIZATION``: a Python type, a one-item list for a list of that shape, or a
    dict of field names to shapes. Raises BuildError with the line and the field.
    """
    return _decode(document, document.value, shape, ())


def _decode(document: Document, value: Any, shape: Any, path: _Path) -> Any:
    if shape is object:
        return value
    if isinstance(shape, _Optional):
        return None if value is None else _decode(document, value, shape.shape, path)
    expected = _type_of(shape)
    if value is None:
        value = expected()
    if type(value) is not expected:
        hint = "; put it in quotes" if expected is str and not isinstance(value, list) else ""
        raise _error(document, path, f"expected {_TYPE_NAMES[expected]}, found {_TYPE_NAMES[type(value)]}{hint}")

    if isinstance(shape, _MapOf):
        return {key: _decode(document, item, shape.shape, (*path, key)) for key, item in value.items()}
    if isinstance(shape, list):
        return [_decode(document, item, shape[0], (*path, index)) for index, item in enumerate(value)]
    if isinstance(shape, dict):
        return _decode_fields(document, value, shape, path)
    return value


def _decode_fields(document: Document, mapping: Spec, shape: dict[str, Any], path: _Path) -> Spec:
    """Decode a mapping with fixed fields, whose keys may be written in any case."""
    fields = {field.lower(): field for field in shape}
    written_as: dict[str, str] = {}
    for key in mapping:
        if key.lower() not in fields:
            raise _error(document, (*path, key), f'unknown field "{key}"')
        first = written_as.setdefault(fields[key.lower()], key)
        if first != key:
            raise _error(document, (*path, key), f'the same field as "{first}"')
    keys = {field: written_as.get(field, field) for field in fields.values()}
    return {field: _decode(document, mapping.get(key), shape[field], (*path, key)) for field, key in keys.items()}


def _type_of(shape: Any) -> Any:
    if isinstance(shape, type):
        return shape
    return list if isinstance(shape, list) else dict


def _error(document: Document, path: _Path, cause: str) -> BuildError:
    field = "".join(f"[{part}]" if isinstance(part, int) else f".{part}" for part in path).lstrip(".")
    return BuildError(": ".join(filter(None, (f"line {document.line_of(*path)}", field, cause))))
