"""Finds the files that the kubelet and its runtime read, in the node's ``extraMounts`` and then on the machine.

A process runs one node, so its mounts are set once, at the start. Volumes have :mod:`.volumes.nodefiles`.
"""

import os
from collections.abc import Mapping
from pathlib import Path

_ROOT = Path("/var/lib/kubelet")
#: A path on the node -> the machine's, innermost mount first.
_mounts: dict[Path, Path] = {}
_root_dir: Path | None = None


def configure(mounts: Mapping[str, str], root_dir: Path | None) -> None:
    """Set the node's mounts, and the directory of the machine that is its ``/var/lib/kubelet``."""
    global _mounts, _root_dir
    _mounts = {Path(inside): Path(mounts[inside]) for inside in sorted(mounts, key=len, reverse=True)}
    _root_dir = root_dir


def mounted(name: str | Path) -> Path | None:
    """Return the machine's path for the node's path ``name``, if a mount has such a file.

    A path in the kubelet's root directory on the machine counts as the same path in ``/var/lib/kubelet``.
    """
    path = Path(name)
    if _root_dir is not None and path.is_relative_to(_root_dir):
        path = _ROOT / path.relative_to(_root_dir)
    for inside, outside in _mounts.items():
        if path.is_relative_to(inside):
            source = outside / path.relative_to(inside)
            return source if os.path.exists(source) else None
    return None


def find(name: str | Path) -> Path:
    """Return where to read the node's path ``name``."""
    return mounted(name) or Path(name)


def mounted_files(directory: str | Path) -> dict[str, Path]:
    """Return the files that mounts put into a directory of the node, by their names there."""
    source = mounted(directory)
    files = {file.name: file for file in source.iterdir()} if source and source.is_dir() else {}
    return files | {inside.name: outside for inside, outside in _mounts.items() if inside.parent == Path(directory)}


def files(directory: str | Path) -> dict[str, Path]:
    """Return all files of a directory of the node by name, in order. Raises OSError, also if it is missing."""
    source = find(directory)
    entries = mounted_files(directory)
    if source.is_dir() or not entries:  # a missing directory raises, unless mounts put files into it
        entries = {file.name: file for file in source.iterdir()} | entries
    return dict(sorted(entries.items()))


def login_files() -> list[Path]:
    """Return the node's own files that may hold registry logins, in order of precedence."""
    own = [find(_root_dir / name) for name in ("config.json", ".dockercfg")] if _root_dir else []
    return [*own, *filter(None, map(mounted, ("/root/.docker/config.json", "/.docker/config.json")))]
