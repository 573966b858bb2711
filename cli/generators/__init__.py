"""The manifests that ``mk8s create KIND`` and ``mk8s run`` make of their flags: pure functions of the options.

Fields stand in the order, and empty ones are there, in which kubectl prints them: what ``--dry-run=client -o yaml`` says
ends up in people's files.
"""

from typing import Any

from minik8s.apimachinery.meta import Object


def head(api_version: str, kind: str, name: str, **more: Any) -> Object:
    """An object's first fields; ``more`` goes into its metadata."""
    return {"kind": kind, "apiVersion": api_version, "metadata": {"name": name, "creationTimestamp": None, **more}}


def target(text: str) -> int | str:
    """A port by number or by name."""
    return int(text) if text.isdigit() else text


def labels_of(text: str) -> dict[str, str]:
    """``a=b,c=d`` as labels."""
    from minik8s.cli.util.session import CliError

    found = {}
    for part in text.split(","):
        key, equals, value = part.partition("=")
        if not equals:
            raise CliError(f"unexpected label spec: {part}")
        found[key.strip()] = value.strip().removeprefix("=")
    return found
