"""Notices saved modules and data files, for ``mk8s dev --watch``."""

import contextlib
import importlib.util
import os
import traceback
from collections.abc import Iterable
from pathlib import Path

import minik8s

_SUFFIXES = (".py", ".json", ".json.gz", ".txt")


def packages_of(component: str) -> set[str]:
    """Return the checkout's top directories from which a component, such as ``kubelet-node-1``, may import."""
    kind = component.partition("-")[0]
    own = {"etcd_raft" if kind == "etcd" else kind}.intersection(minik8s.TOP_LEVEL)
    return {"minik8s", "etcd_raft", *(own or minik8s.TOP_LEVEL)}


class SourceFiles:
    """The source files below some directories. It polls, which works on every system and with every editor."""

    def __init__(self, directories: Iterable[Path]) -> None:
        self._directories = list(directories)
        self._stamps = self._scan()
        self.errors: dict[str, str] = {}
        """The syntax error of each saved file that still has one."""

    def saved(self) -> list[str]:
        """Return the files that were written or removed since the last call, and update ``errors``."""
        stamps = self._scan()
        files = sorted({file for file, _ in stamps.items() ^ self._stamps.items()})
        self._stamps = stamps
        for file in files:
            if not file.endswith(".py"):
                continue
            self.errors.pop(file, None)
            # Python would reuse it after two saves of equal size within one second.
            with contextlib.suppress(OSError):
                os.unlink(importlib.util.cache_from_source(file))
            try:
                compile(Path(file).read_bytes(), file, "exec")
            except FileNotFoundError:
                continue
            except (SyntaxError, ValueError, OSError) as error:
                self.errors[file] = "".join(traceback.format_exception_only(error))
        return files

    def _scan(self) -> dict[str, tuple[int, int]]:
        stamps = {}
        for top in self._directories:
            for directory, subdirectories, names in os.walk(top):
                subdirectories[:] = [name for name in subdirectories if name != "__pycache__"]
                for file in (f"{directory}/{name}" for name in names if name.endswith(_SUFFIXES)):
                    with contextlib.suppress(OSError):  # an editor is replacing it
                        status = os.stat(file)
                        stamps[file] = (status.st_mtime_ns, status.st_size)
        return stamps
