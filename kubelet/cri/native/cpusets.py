"""Pins containers to CPUs under cgroup v1.

In v1, every ancestor of a cpuset cgroup must be initialised before a process can join it, so one is created only for
containers that specify CPUs.
"""

import os
from collections.abc import Collection
from pathlib import Path

_MUST_SAY = ("cpuset.mems", "cpuset.cpus")


def limit(hierarchy: str, path: str, cpus: str, processes: Collection[int] = ()) -> str:
    """Create the cpuset cgroup ``path`` with ``cpus``, move ``processes`` into it and return its directory. Raises
    OSError.
    """
    place = Path(hierarchy)
    for part in path.split("/"):
        above = place
        place = place / part
        place.mkdir(exist_ok=True)
        for name in _MUST_SAY:
            if not (place / name).read_text().strip():
                (place / name).write_text((above / name).read_text())
    (place / "cpuset.cpus").write_text(cpus)
    inside = (place / "cgroup.procs").read_text().split()
    for process in processes:
        if str(process) not in inside:
            _move(place, process)
    return str(place)


def _move(place: Path, process: int) -> None:
    try:
        (place / "cgroup.procs").write_text(str(process))
    except ProcessLookupError:
        pass


def mounted(hierarchies: Collection[str]) -> str:
    """Return the mount point of the cpuset hierarchy, or "" if there is none."""
    return next((place for place in hierarchies if os.path.exists(f"{place}/cpuset.cpus")), "")
