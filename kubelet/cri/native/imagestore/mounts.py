"""Records which copy of each layer a container runs on. A layer that is pulled again has the same name."""

import contextlib
import os
from collections.abc import Iterable
from pathlib import Path
from typing import NamedTuple

from minik8s.images import layout
from minik8s.util.host import statefile


class Mounted(NamedTuple):
    """A layer under a container. ``identity`` tells its copies apart."""

    name: str
    identity: str = ""  # empty if stored by <= 0.5.0

    def may_be(self, copy: Path) -> bool:
        """Return whether this may be ``copy``, which is a store's layer or a set-aside one."""
        return copy.name.partition(".")[0] == self.name and self.identity in ("", _identity(copy))

    def is_lost(self, layers: Path) -> bool:
        if self.identity and self.may_be(layers / self.name):
            return not os.path.isdir(layers / self.name)
        copies = [layers / name for name in os.listdir(layers) if self.may_be(layers / name)] if layers.exists() else []
        return not copies or not all(map(os.path.isdir, copies))


def _identity(layer: Path) -> str:
    try:
        files = layer.readlink().with_name(layout.FILES) if layer.is_symlink() else layer  # also if marked as lost
        status = files.stat()
    except OSError:
        return "missing"
    return f"{status.st_dev}:{status.st_ino}"


def write_record(path: Path, data: bytes) -> None:
    """Write a container's record, unless it has that content. ext4 flushes a file that replaces another."""
    with contextlib.suppress(FileNotFoundError):
        if path.read_bytes() == data:
            return
    statefile.write(path, data, durable=False)


class Mounts:
    """The records of the store in ``root``: a file for each container, with a line for each layer."""

    def __init__(self, root: Path) -> None:
        self._folder = root / layout.MOUNTS

    def write(self, container: str, layers: Iterable[Path]) -> None:
        self._folder.mkdir(exist_ok=True)
        lines = "".join(f"{layer.name} {_identity(layer)}\n" for layer in layers)
        write_record(self._folder / container, lines.encode())

    def clear(self, container: str) -> None:
        self._folder.mkdir(exist_ok=True)
        (self._folder / container).write_bytes(b"")

    def remove(self, container: str) -> None:
        (self._folder / container).unlink(missing_ok=True)

    def read(self, container: str) -> list[Mounted] | None:
        """Return a container's layers, or None if it has no record."""
        try:
            lines = (self._folder / container).read_text(errors="replace").splitlines()
        except FileNotFoundError:
            return None
        return [Mounted(*line.split(" ", 1)) for line in lines]
