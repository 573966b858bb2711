"""Reads, validates and merges kubeconfig files. Upstream: ``client-go/tools/clientcmd/loader.go``."""

import os
from typing import Any

from minik8s.util.formats import reader
from minik8s.util.formats.shapes import mismatch

#: Section of a kubeconfig -> the key under which each of its entries holds its fields.
SECTIONS = {"clusters": "cluster", "contexts": "context", "users": "user"}
PATHS = ("certificate-authority", "client-certificate", "client-key", "tokenFile")


def _strings(names: str) -> dict[str, Any]:
    return dict.fromkeys(names.split(), str)


_CLUSTER = {
    **_strings("server tls-server-name certificate-authority certificate-authority-data proxy-url"),
    "insecure-skip-tls-verify": bool,
    "disable-compression": bool,
    "extensions": [{"name": str}],
}
_USER = {
    **_strings("client-certificate client-certificate-data client-key client-key-data"),
    **_strings("token tokenFile username password as as-uid"),
    "as-groups": [str],
    "as-user-extra": {"*": [str]},
    "auth-provider": {"name": str},
    "exec": {
        **_strings("command apiVersion installHint interactiveMode"),
        "args": [str],
        "env": [_strings("name value")],
        "provideClusterInfo": bool,
    },
}
SHAPE = {
    **_strings("apiVersion kind current-context"),
    "clusters": [{"name": str, "cluster": _CLUSTER}],
    "contexts": [{"name": str, "context": _strings("cluster user namespace")}],
    "users": [{"name": str, "user": _USER}],
}


class ConfigError(Exception):
    """The kubeconfig cannot be used; the message names the file and the cause."""


class InvalidConfig(ConfigError, ValueError):
    """The kubeconfig holds an invalid value, as opposed to lacking one that a flag could supply."""


class MalformedConfig(InvalidConfig):
    """The file as a whole is no kubeconfig, so no command can edit it."""

    def with_remedy(self) -> str:
        remedy = "correct the file or remove it ('mk8s up' writes a local cluster's again)"
        return f"error loading config file: {self}; {remedy}"


def read(path: str) -> dict[str, Any]:
    """Read and validate one kubeconfig file. Every entry of the result has a name and a mapping of fields. Raises
    ConfigError.
    """
    document = _read_document(path)
    for section, key in SECTIONS.items():
        for entry in document.get(section) or []:
            entry.update({"name": entry.get("name") or "", key: entry.get(key) or {}})
    return document


def _read_document(path: str) -> dict[str, Any]:
    try:
        data = reader.read_bytes(path)
    except reader.ReadError as error:
        raise ConfigError(f"cannot read {path}: {error.cause}") from None
    try:
        document = reader.load(data, path)
    except reader.ReadError as error:
        raise MalformedConfig(f"{path} is not YAML: {error.detail}") from None
    document = {} if document is None else document
    if first_problem := problem(document):
        field_path, message = first_problem
        line = reader.Document(document, 1, reader.decode(data, path)).line_of(*field_path)
        raise MalformedConfig(f"{path} is not a kubeconfig: line {line}: {message}")
    return document


def problem(document: Any) -> tuple[tuple[str | int, ...], str] | None:
    """Validate a parsed kubeconfig as kubectl would. Return None if it is valid, or else ``(field path, message)`` for
    the first error.
    """
    if type_error := mismatch(document, SHAPE):
        return type_error.path, str(type_error)
    for field, expected in (("kind", "Config"), ("apiVersion", "v1")):
        if (document.get(field) or expected) != expected:
            return (field,), f"{field} must be {expected}, not {document[field]}"
    for section in SECTIONS:
        names = set()
        for index, entry in enumerate(document.get(section) or []):
            if entry.get("name") in names:
                return (section, index), f'duplicate name "{entry.get("name")}" in {section}'
            names.add(entry.get("name"))
    return None


def merged(paths: list[str]) -> dict[str, Any]:
    """Merge kubeconfig files, with their paths made absolute. The first to set a name or ``current-context`` wins."""
    combined: dict[str, Any] = {section: [] for section in SECTIONS}
    for path in paths:
        document = read(path)
        folder = os.path.dirname(os.path.abspath(path))
        combined["current-context"] = combined.get("current-context") or document.get("current-context")
        for section, key in SECTIONS.items():
            taken = {entry["name"] for entry in combined[section]}
            entries = [entry for entry in document.get(section) or [] if entry["name"] not in taken]
            combined[section] += [{**entry, key: _absolute(entry[key], key, folder)} for entry in entries]
    return combined


def _absolute(fields: dict[str, Any], kind: str, folder: str) -> dict[str, Any]:
    """Return a copy of an entry's fields whose paths are resolved against ``folder``."""
    resolved = dict(fields)
    for name in PATHS:
        if fields.get(name) and isinstance(fields[name], str):
            resolved[name] = os.path.join(folder, fields[name])
    if kind == "user" and fields.get("exec"):
        command = fields["exec"].get("command") or ""
        if "/" in command:  # any other is looked up on the PATH
            resolved["exec"] = {**fields["exec"], "command": os.path.join(folder, command)}
    return resolved
