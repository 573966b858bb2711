"""Reads and validates a cluster configuration file. Each error gives its line, its field and the allowed values."""

import difflib
import sys
from collections.abc import Iterator
from pathlib import Path
from types import UnionType
from typing import Annotated, Any, Union, get_args, get_origin

from pydantic import BaseModel, ValidationError

from minik8s.cluster import ClusterError
from minik8s.cluster.planning.config import k3d, kubeadm
from minik8s.cluster.planning.config.schema import Cluster, Flags
from minik8s.util.formats import reader

_MAX_BYTES = 1 << 20
#: A path element that pydantic adds for errors in mapping keys.
_INTERNAL = "[key]"
#: kind reads with go-yaml v3: keys stay as written, and a boolean field also takes ``yes`` and ``off``.
_KIND = reader.Dialect(reader.KUBECTL.value, str)
#: Pydantic reports every copy of an error that aliases repeat.
_LIMITS = reader.Limits(nodes=50_000, aliased_nodes=20_000)
_MAX_ERRORS = 20


def read(file: Path, kubernetes_version: str = "", kind_version: str = "") -> tuple[Cluster, list[str]]:
    """Read a configuration file (``-`` for standard input) and return it with notes on entries without effect.

    The versions select the patches, as :func:`kubeadm.merge` describes. Raises ClusterError listing all errors.
    """
    data = _read_bytes(file)
    document = _parse(data, file)
    notes: list[str] = []
    if k3d.is_k3d_config(document.value):
        expanded = _parse(k3d.expand_variables(data), file)
        translation, notes = k3d.translated(expanded.value, str(file), kubernetes_version)
        config = _validate(translation, None, file)  # line numbers do not apply to the translation
        config.balance_ports()
    else:
        _restore_strings(document.value, reader.document(data, str(file), reader.VERBATIM).value)
        config = _validate(document.value, document, file)
    kubeadm.merge(config, notes, kubernetes_version, kind_version)
    return config, [*notes, *_node_notes(config)]


def _read_bytes(file: Path) -> bytes:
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
    return data


def _parse(data: bytes, file: Path) -> reader.Document:
    """Parse the first YAML document, which must be a mapping without duplicate keys."""
    try:
        document = reader.document(data, str(file), _KIND, _LIMITS)
    except reader.ReadError as error:
        raise ClusterError(f"{file} is not YAML: {error.detail}") from None
    for line, key, by_merge in document.duplicates:
        if not by_merge:
            raise ClusterError(f"{file}:{line}: duplicate key {key}")
    if not isinstance(document.value, dict):
        raise ClusterError(f"{file} does not hold a cluster: begin with nodes:, see docs/user/configuration.md")
    return document


def _validate(fields: dict[str, Any], document: reader.Document | None, file: Path) -> Cluster:
    """Check ``fields`` against the schema. ``document`` supplies the line numbers of errors."""
    try:
        return Cluster.model_validate(fields)
    except ValidationError as failure:
        errors = sorted(failure.errors()[:_MAX_ERRORS], key=lambda error: _line(document, _error_path(error)))
        messages = dict.fromkeys(_format_error(error, document, file) for error in errors)
        raise ClusterError("\n".join(messages)) from None


def _restore_strings(parsed: Any, verbatim: Any, annotation: Any = Cluster) -> None:
    """Adjust a parsed mapping or list in place to what go-yaml would decode into the type ``annotation``.

    A string field gets its scalar as written (``true``, ``1.10``), taken from ``verbatim``, the same document parsed
    without type conversion. Fields that are null are removed, so that their defaults apply.
    """
    is_model = isinstance(annotation, type) and issubclass(annotation, BaseModel) and isinstance(parsed, dict)
    steps = range(len(parsed)) if isinstance(parsed, list) else list(parsed)
    for step in steps:
        value = parsed[step]
        value_type = _field_type(annotation, step) if is_model else _item_type(annotation)
        # A key that differs between the two readings comes from an alias of a scalar, and keeps its value.
        is_in_both = isinstance(verbatim, list) or step in verbatim
        if isinstance(value, dict | list):
            if is_in_both and type(verbatim[step]) is type(value):
                _restore_strings(value, verbatim[step], value_type)
        elif value is None and is_model and value_type is not Any:
            del parsed[step]
        elif value_type is str and annotation != Flags:
            parsed[step] = (verbatim[step] if is_in_both else value) or ""


def _field_type(model: type[BaseModel], name: Any) -> Any:
    field = model.model_fields.get(name)
    return _bare(field.annotation) if field else Any


def _item_type(annotation: Any) -> Any:
    """Return the type of a list's items or a dict's values."""
    arguments = get_args(annotation)
    return _bare(arguments[-1]) if arguments else Any


def _bare(annotation: Any) -> Any:
    """Strip ``Annotated`` and ``| None`` from a type annotation."""
    while get_origin(annotation) in (Annotated, Union, UnionType):
        annotation = get_args(annotation)[0]
    return annotation


# -- errors --


def _error_path(error: Any) -> list[Any]:
    return [step for step in error["loc"] if step != _INTERNAL]


def _format_error(error: Any, document: reader.Document | None, file: Path) -> str:
    """Format one of pydantic's errors as ``FILE:LINE: FIELD: REASON``."""
    path = _error_path(error)
    line = _line(document, path)
    location = f"{file}:{line}" if line else str(file)
    steps = (f"[{step}]" if isinstance(step, int) else str(step) for step in path)
    field = ".".join(steps).replace(".[", "[")
    return f"{location}: {field}: {_reason(error, path)}"


def _line(document: reader.Document | None, path: list[Any]) -> int:
    return document.line_of(*path) if document else 0


def _reason(error: Any, path: list[Any]) -> str:
    """Reword one of pydantic's errors for the author of the file."""
    if error["type"] == "extra_forbidden":
        known = _fields(path[:-1])
        similar = difflib.get_close_matches(str(path[-1]), known, n=1)
        hint = f"did you mean {similar[0]}? " if similar else ""
        return f"unknown field; {hint}valid fields: {', '.join(known)}"
    text = str(error["msg"]).removeprefix("Value error, ").replace("Input should be", "must be")
    value = error.get("input")
    if error["type"] == "missing":
        return "is required"
    if error["type"] == "string_type" and isinstance(value, bool | int | float):
        return f'must be a string: write "{str(value).lower()}" in quotes'
    is_value_unmentioned = isinstance(value, str | int | float) and repr(value) not in text
    return f"{text}, not {value!r}" if is_value_unmentioned and "must be" in text else text


def _fields(path: list[Any]) -> list[str]:
    """Return the field names that are allowed under ``path``."""
    model: Any = Cluster
    for step in path:
        if isinstance(step, int):
            continue
        field = model.model_fields.get(step)
        model = next(_models(field.annotation), None) if field is not None else None
        if model is None:
            return []
    return [name for name in model.model_fields if name not in ("kind", "apiVersion")]


def _models(annotation: Any) -> Iterator[type[BaseModel]]:
    """Yield the models that a type annotation mentions."""
    if isinstance(annotation, type) and issubclass(annotation, BaseModel):
        yield annotation
    for part in getattr(annotation, "__args__", ()):
        yield from _models(part)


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
