"""Builds the manifests of ``mk8s create KIND`` and ``mk8s run`` from their flags.

Field order and empty fields match kubectl's, because users save the output of ``--dry-run=client -o yaml``.
"""

from typing import Any

from minik8s.apimachinery.meta import Object
from minik8s.cli.util.errors import CliError


def new_object(api_version: str, kind: str, name: str, **more: Any) -> Object:
    """Return the ``kind``, ``apiVersion`` and ``metadata`` of a new object. ``more`` is added to the metadata."""
    return {"kind": kind, "apiVersion": api_version, "metadata": {"name": name, **more}}


def int_or_string(text: str) -> int | str:
    """Parse an IntOrString, such as a port number or name: digits become an int, anything else stays a string."""
    return int(text) if text.isdigit() else text


def labels_of(text: str) -> dict[str, str]:
    """Parse ``a=b,c=d`` into a label map."""
    labels = {}
    for part in text.split(","):
        key, equals, value = part.partition("=")
        if not equals:
            raise CliError(f"unexpected label spec: {part}")
        labels[key.strip()] = value.strip().removeprefix("=")
    return labels
