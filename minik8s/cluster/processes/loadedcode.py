"""Notices that minik8s's files have changed under a running supervisor, as after ``git pull`` or ``pip install``.

The same goes for its Python and its dependencies, whose other modules a running process may yet have to import.

A component then starts in a fresh interpreter (:mod:`.zygote`). It still gets its flags from the supervisor's old
code, and talks to components that run the old code.
"""

import os
import sys
import time
from typing import Any

_PACKAGE_FOLDERS = ("/site-packages/", "/dist-packages/")


class LoadedCode:
    """The size and modification time of the file of each module of ``package`` that this process has loaded.

    One module stands for the standard library, and one for each dependency.
    """

    def __init__(self, package: str = "minik8s") -> None:
        self._prefix = f"{package}."
        self._created = time.time_ns()
        self._stamps: dict[str, tuple[int, int] | None] = {}

    def record(self) -> None:
        """Remember the files of the modules that were loaded since the last call."""
        for name, module in list(sys.modules.items()):
            file = getattr(module, "__file__", None) if self._is_ours(name) or "." not in name else None
            if not file or file in self._stamps:
                continue
            if self._is_ours(name) or module is os or any(folder in file for folder in _PACKAGE_FOLDERS):
                stamp = _stamp(file)
                may_postdate_import = stamp is not None and self._created < stamp[1] <= time.time_ns()
                self._stamps[file] = None if may_postdate_import else stamp

    def _is_ours(self, name: str) -> bool:
        return f"{name}.".startswith(self._prefix)

    def has_changed(self) -> bool:
        """Return whether a recorded file has been changed or removed."""
        return any(_stamp(file) != stamp for file, stamp in self._stamps.items())


def is_outdated(status: dict[str, Any]) -> bool:
    """Return whether a supervisor's reply to ``status`` shows other code than ours. One of 0.1.0 lacks the field."""
    return bool(status.get("code_changed", True))


def advice(cluster: str) -> str:
    """Return the message for a cluster whose supervisor runs outdated code."""
    return (
        "minik8s's code or its Python has changed since this cluster started, so requests and restarts may fail; "
        f"run: mk8s upgrade --name {cluster}"
    )


def _stamp(file: str) -> tuple[int, int] | None:
    try:
        status = os.stat(file)
    except OSError:
        return None
    return status.st_size, status.st_mtime_ns
