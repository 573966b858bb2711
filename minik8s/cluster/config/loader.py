"""Reads and validates a cluster configuration file. Each error gives its line, its field path and the allowed values."""

import difflib
import re
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from types import UnionType
from typing import Annotated, Any, Union, get_args, get_origin

from pydantic import BaseModel, ValidationError

from minik8s.cluster import ClusterError
from minik8s.cluster.config import k3d, kubeadm
from minik8s.cluster.config.schema import IGNORED_FIELDS, Cluster, Flags
from minik8s.componentbase.formats import reader

_MAX_BYTES = 1 << 20
#: A path element that pydantic adds for errors in mapping keys.
_INTERNAL = "[key]"
#: kind reads with go-yaml v3: keys stay as written, and a boolean field also takes ``yes`` and ``off``.
_KIND = reader.Dialect(reader.KUBECTL.value, str)
#: Pydantic reports every copy of an error that aliases repeat.
_LIMITS = reader.Limits(nodes=50_000, aliased_nodes=20_000)
_MAX_ERRORS = 20
_FOR_UPSTREAM = ("featureGates", "runtimeConfig")


def read(file: Path) -> tuple[Cluster, list[str]]:
    """Read a configuration file (``-`` for standard input) and return it with a note for each ignored field.

    Raises ClusterError listing all errors.
    """
    try:
        if str(file) == "-":
            data = sys.stdin.buffer.read(_MAX_BYTES + 1)
        else:
            with open(file, "rb") as source:
                data = source.read(_MAX_BYTES + 1)
    except OSError as error:
        raise ClusterError(f"--config {file}: {error.strerror}") from None
    if len(data) > _MAX_BYTES:
        raise ClusterError(f"--config {file}: larger than {_MAX_BYTES} bytes")
    try:
        document = reader.document(data, str(file), _KIND, _LIMITS)
    except reader.ReadError as error:
        raise ClusterError(f"{file} is not YAML: {error.detail}") from None
    for line, key, by_merge in document.duplicates:
        if not by_merge:
            raise ClusterError(f"{file}:{line}: duplicate key {key}")
    found = document.value
    if not isinstance(found, dict):
        raise ClusterError(f"{file} does not hold a cluster: begin with nodes:, see docs/user/configuration.md")
    notes = _later_document_notes(data, file)
    tree: reader.Document | None = document
    if k3d.is_k3d_config(found):
        found, k3d_notes = k3d.translated(found, str(file))
        notes += k3d_notes
        tree = None  # line numbers do not apply to the translation
    else:
        _restore_strings(found, reader.document(data, str(file), reader.VERBATIM).value)
    try:
        config = Cluster.model_validate(found)
    except ValidationError as error:
        errors = sorted(error.errors()[:_MAX_ERRORS], key=lambda one: _line(tree, _error_path(one)))
        raise ClusterError("\n".join(dict.fromkeys(_format_error(one, tree, file) for one in errors))) from None
    kubeadm.merge(config, notes)
    return config, [*notes, *_ignored_field_notes(config), *_node_notes(config)]


def _later_document_notes(data: bytes, file: Path) -> list[str]:
    try:
        later = reader.documents(data, str(file), reader.VERBATIM)[1:]
    except reader.ReadError as error:
        return [f"only the first YAML document is read, and the rest is invalid: {error.detail}"]
    return [f"the YAML document at line {one.line} has no effect: only the first is read" for one in later[:1]]


def _restore_strings(found: Any, verbatim: Any, annotation: Any = Cluster) -> None:
    """Adjust the parsed YAML ``found`` in place to what go-yaml would decode into the type ``annotation``.

    A string field gets its scalar as written (``true``, ``1.10``), taken from ``verbatim``, the same document parsed
    without type conversion. Fields that are null are removed, so that their defaults apply.
    """
    is_model = isinstance(annotation, type) and issubclass(annotation, BaseModel) and isinstance(found, dict)
    for step in range(len(found)) if isinstance(found, list) else list(found):
        if is_model:
            field = annotation.model_fields.get(step)
            inner = _bare(field.annotation) if field else Any
        else:
            inner = _bare((get_args(annotation) or [Any])[-1])
        if isinstance(found[step], dict | list):
            # Keys that differ between the two readings come from aliases of scalars; those keep their values.
            if isinstance(verbatim, list) or type(verbatim.get(step)) is type(found[step]):
                _restore_strings(found[step], verbatim[step], inner)
        elif found[step] is None and is_model and inner is not Any:
            del found[step]
        elif inner is str and annotation != Flags:
            found[step] = (verbatim[step] if isinstance(verbatim, list) else verbatim.get(step, found[step])) or ""


def _bare(annotation: Any) -> Any:
    """Strip ``Annotated`` and ``| None`` from a type annotation."""
    while get_origin(annotation) in (Annotated, Union, UnionType):
        annotation = get_args(annotation)[0]
    return annotation


# -- errors -------------------------------------------------------------------------------------------------------------


def _error_path(error: Any) -> list[Any]:
    return [step for step in error["loc"] if step != _INTERNAL]


def _format_error(error: Any, tree: reader.Document | None, file: Path) -> str:
    place = _error_path(error)
    line = _line(tree, place)
    path = re.sub(r"\.\[", "[", ".".join(f"[{step}]" if isinstance(step, int) else str(step) for step in place))
    return f"{file}{f':{line}' if line else ''}: {path}: {_reason(error, place)}"


def _line(tree: reader.Document | None, place: list[Any]) -> int:
    return tree.line_of(*place) if tree else 0


def _reason(error: Any, place: list[Any]) -> str:
    if error["type"] == "extra_forbidden":
        known = _fields(place[:-1])
        near = difflib.get_close_matches(str(place[-1]), known, 1, 0.6)
        meant = f"did you mean {near[0]}? " if near else ""
        return f"unknown field; {meant}valid fields: {', '.join(known)}"
    text = str(error["msg"]).removeprefix("Value error, ").replace("Input should be", "must be")
    value = error.get("input")
    if error["type"] == "missing":
        return "is required"
    if error["type"] == "string_type" and isinstance(value, bool | int | float):
        return f'must be a string: write "{str(value).lower()}" in quotes'
    shown = isinstance(value, str | int | float) and repr(value) not in text
    return f"{text}, not {value!r}" if shown and "must be" in text else text


def _fields(place: list[Any]) -> list[str]:
    """Return the field names allowed under the path ``place``."""
    model: Any = Cluster
    for step in place:
        if isinstance(step, int):
            continue
        field = model.model_fields.get(step)
        model = next(_models(field.annotation), None) if field is not None else None
        if model is None:
            return []
    return [name for name in model.model_fields if name not in ("kind", "apiVersion")]


def _models(annotation: Any) -> Iterator[type[BaseModel]]:
    if isinstance(annotation, type) and issubclass(annotation, BaseModel):
        yield annotation
    for part in getattr(annotation, "__args__", ()):
        yield from _models(part)


# -- fields that only kind uses --


def _ignored_field_notes(config: Cluster) -> list[str]:
    """Return one note for each kind-only field that is set, however many nodes set it."""
    nodes = config.nodes or []
    holders: dict[str, Sequence[BaseModel]] = {
        "": [config],
        "networking": [config.networking],
        "nodes[]": nodes,
        "nodes[].extraMounts[]": [mount for node in nodes for mount in node.extraMounts],
    }
    lines = []
    for path, instead in IGNORED_FIELDS.items():
        holder, _, field = path.rpartition(".")
        if any(getattr(model, field) for model in holders[holder] if field in model.model_fields_set):
            scope = " on minik8s's own components" if path in _FOR_UPSTREAM else ""
            lines.append(f"{path} has no effect{scope}: {instead}")
    if config.networking.kubeProxyMode in ("ipvs", "none"):
        lines.append("networking.kubeProxyMode has no effect: Services are forwarded by iptables or nftables")
    return lines


def _node_notes(config: Cluster) -> Iterator[str]:
    """Yield a note for each setting of nodes that another one replaces, or that no node gets."""
    for number, node in enumerate(config.nodes or []):
        for field in ("zone", "region"):
            label = f"topology.kubernetes.io/{field}"
            value = getattr(node, field)
            if value and node.labels.get(label, value) != value:
                yield f"nodes[{number}].labels: {label} has no effect: {field} is {value}"
    if config.nodes == []:
        fields = [f"flags.{component}" for component in config.flags if component in ("kubelet", "proxy")]
        fields += ["registries"] if config.registries else []
        yield from (f"{field} has no effect until a node is added" for field in fields)
