"""The fields of a kustomization file, checked and defaulted. Upstream: ``api/types``.

As in Go's JSON decoder, field names match in any case, unknown fields are errors and null is the zero value.
"""

import os
import sys
from typing import Any, NamedTuple, TypeAlias

from minik8s.cli.kustomize import files
from minik8s.cli.kustomize.errors import BuildError, Unsupported
from minik8s.cli.kustomize.filenames import NAMES
from minik8s.componentbase.formats.reader import Document

#: A checked mapping in which every field of its shape is present.
Spec: TypeAlias = dict[str, Any]


class _Optional(NamedTuple):
    """Marks a field that decodes to None when it is absent, because that differs from its zero value."""

    shape: Any


class _MapOf(NamedTuple):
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
    found = [name for name in NAMES if os.path.isfile(root.path / name)]
    if not found:
        raise BuildError(f"unable to find one of '{NAMES[0]}', '{NAMES[1]}' or '{NAMES[2]}' in directory '{root.path}'")
    if len(found) > 1:
        raise BuildError(f"Found multiple kustomization files under: {root.path}")
    return found[0]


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

    def fail(path: tuple[str | int, ...], cause: str) -> BuildError:
        field = "".join(f"[{part}]" if isinstance(part, int) else f".{part}" for part in path).lstrip(".")
        return BuildError(": ".join(filter(None, (f"line {document.line_of(*path)}", field, cause))))

    def visit(value: Any, shape: Any, path: tuple[str | int, ...]) -> Any:
        if shape is object:
            return value
        if isinstance(shape, _Optional):
            return None if value is None else visit(value, shape.shape, path)
        kind: Any = shape if isinstance(shape, type) else list if isinstance(shape, list) else dict
        value = kind() if value is None else value
        if type(value) is not kind:
            hint = "; put it in quotes" if kind is str and not isinstance(value, list) else ""
            raise fail(path, f"expected {_TYPE_NAMES[kind]}, found {_TYPE_NAMES[type(value)]}{hint}")
        if isinstance(shape, _MapOf):
            return {key: visit(item, shape.shape, (*path, key)) for key, item in value.items()}
        if isinstance(shape, list):
            return [visit(item, shape[0], (*path, index)) for index, item in enumerate(value)]
        if not isinstance(shape, dict):
            return value
        fields = {field.lower(): field for field in shape}
        written: dict[str, str] = {}
        for key in value:
            if key.lower() not in fields:
                raise fail((*path, key), f'unknown field "{key}"')
            if (first := written.setdefault(fields[key.lower()], key)) != key:
                raise fail((*path, key), f'the same field as "{first}"')
        keys = {field: written.get(field, field) for field in fields.values()}
        return {field: visit(value.get(key), shape[field], (*path, key)) for field, key in keys.items()}

    return visit(document.value, shape, ())
