"""Decides when a supervisor has :mod:`operations.scheduledsnapshot` save the store, and describes that schedule.

Snapshots are ordered by the number in their names, so a wrong clock never gets the newest one deleted.
"""

import contextlib
import re
import subprocess
import sys
import time
from pathlib import Path

from minik8s.cluster import ClusterError
from minik8s.cluster.processes import boot
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Compose, OwnStore

_INTERVAL = 12 * 3600.0
_KEEP = 5
#: Seconds between checks, and from the start to the first one.
_CHECK_PERIOD = 300.0
_NAME = re.compile(r"scheduled-(\d+)-\d{8}T\d{4}Z")


def interval(spec: Spec) -> float:
    return spec.config.snapshots.get("interval", _INTERVAL)


def retention(spec: Spec, home: Home) -> int:
    """Return how many scheduled snapshots this machine keeps; 0 if it takes none."""
    configured = spec.config.snapshots
    has_store = spec.role.runs_control_plane and isinstance(spec.store, OwnStore)
    if not has_store or isinstance(spec.layout, Compose):
        return 0
    is_wanted = configured or spec.config.hosts or spec.role.admits_machines or boot.unit(home).exists()
    return int(configured.get("keep", _KEEP)) if is_wanted else 0


def is_scheduled(name: str) -> bool:
    return bool(_NAME.fullmatch(name))


def taken(home: Home) -> dict[int, Path]:
    """Return the files of the scheduled snapshots by number, oldest first."""
    files = home.path.glob("snapshots/*.json")
    return dict(sorted((int(match[1]), file) for file in files if (match := _NAME.fullmatch(file.stem))))


def next_name(home: Home) -> str:
    return f"scheduled-{max(taken(home), default=0) + 1:05}-{time.strftime('%Y%m%dT%H%MZ', time.gmtime())}"


def _is_due(home: Home, seconds: float) -> bool:
    files = taken(home)
    return not files or not 0 <= time.time() - files[max(files)].stat().st_mtime < seconds


def _error_file(home: Home) -> Path:
    return home.run / "snapshot-error"


def describe(spec: Spec, home: Home, problems: list[str]) -> str:
    """Return the line for ``mk8s status``, if any. Attempts that have failed for a whole interval are a problem."""
    if not (keep := retention(spec, home)):
        return ""
    files = taken(home)
    newest = f"the newest is {files[max(files)].stem}" if files else "none yet"
    line = f"snapshots: every {interval(spec) / 3600:.3g} h, keeping {keep}; {newest}"
    errors = _error_file(home).read_text().splitlines() if _error_file(home).exists() else []
    if errors and files and _is_due(home, 2 * interval(spec)):
        problems.append(f"the scheduled snapshots fail: {errors[-1]}")
    return f"{line}; the last attempt failed: {errors[-1]}" if errors else line


class Task:
    """A chore of the supervisor, which must not wait for the snapshot. A call returns the seconds until the next."""

    def __init__(self, home: Home) -> None:
        self._home = home
        self._child: subprocess.Popen[bytes] | None = None
        self._is_first_call = True

    def __call__(self) -> float:
        if self._child and self._child.poll() is None:
            return 1.0
        is_paused = self._is_first_call or self._child is not None
        self._child = None
        with contextlib.suppress(ClusterError, OSError):  # `status` reports a damaged spec and a full disk
            spec = Spec.load(self._home)
            self._is_first_call = False
            if is_paused or not (retention(spec, self._home) and _is_due(self._home, interval(spec))):
                return min(interval(spec), _CHECK_PERIOD)
            command = [
                sys.executable,
                "-P",
                "-m",
                "minik8s.cluster.operations.scheduledsnapshot",
                str(self._home.path),
            ]
            with _error_file(self._home).open("wb") as errors:
                self._child = subprocess.Popen(command, stdin=subprocess.DEVNULL, stderr=errors)
        return 1.0
