"""Reads static pod manifests from a file or a directory."""

import logging
import os
import stat
from collections.abc import Iterable
from pathlib import Path

from minik8s.kubelet import nodeview

log = logging.getLogger(__name__)

MAX_BYTES = 10 << 20  # upstream's limit for one manifest
TOO_LONG = f"longer than {MAX_BYTES} bytes"


class Unreadable(Exception):
    """A manifest cannot be read; the message gives the reason."""


def from_path(path: Path) -> dict[str, bytes]:
    """Return manifest contents by file name. A missing path gives none; unreadable files are logged and skipped."""
    files = sorted(p for p in path.iterdir() if not p.name.startswith(".")) if path.is_dir() else [path]
    return _read_all(files)


def from_mounts(path: str) -> dict[str, bytes]:
    """Return the manifests that the node's ``extraMounts`` put into ``path``, or into kubeadm's directory."""
    files = nodeview.mounted_files("/etc/kubernetes/manifests") | nodeview.mounted_files(path)
    return _read_all(files[name] for name in sorted(files) if not name.startswith("."))


def _read_all(files: Iterable[Path]) -> dict[str, bytes]:
    manifests = {}
    for file in files:
        if file.is_dir() or not file.exists():
            continue
        try:
            manifests[str(file)] = _read(file)
        except (OSError, Unreadable) as error:
            log.error("manifest %s: %s", file, error)
    return manifests


def _read(path: Path) -> bytes:
    descriptor = os.open(path, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)  # a FIFO would block
    with os.fdopen(descriptor, "rb") as file:
        if not stat.S_ISREG(os.fstat(descriptor).st_mode):
            raise Unreadable("not a regular file")
        return _bounded(file.read(MAX_BYTES + 1))


def _bounded(text: bytes) -> bytes:
    if len(text) > MAX_BYTES:
        raise Unreadable(TOO_LONG)
    return text
