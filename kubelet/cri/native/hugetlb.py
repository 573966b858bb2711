"""Applies huge page limits to cgroups, on nodes that have huge pages.

The controller is either in the v2 hierarchy, which may coexist with v1, or in a v1 hierarchy of its own.
"""

import contextlib
from collections.abc import Iterable, Mapping
from pathlib import Path


def limit(hierarchies: Iterable[str], path: str, limits: Mapping[str, int]) -> list[str]:
    """Set the huge page ``limits`` (page size -> bytes) of the cgroup ``path``, in the first of ``hierarchies`` that
    has the hugetlb controller. Return ``[the cgroup's directory]``, or ``[]`` if none has it. Raises OSError.
    """
    for place in map(Path, hierarchies):
        controllers = place / "cgroup.controllers"
        unified = controllers.exists()
        if "hugetlb" in controllers.read_text().split() if unified else any(place.glob("hugetlb.*")):
            return [str(_limited(place, path, limits, "max" if unified else "limit_in_bytes"))]
    return []


def _limited(place: Path, path: str, limits: Mapping[str, int], name: str) -> Path:
    for part in path.split("/"):
        if name == "max":
            (place / "cgroup.subtree_control").write_text("+hugetlb")
        place /= part
        place.mkdir(exist_ok=True)
    for size, amount in limits.items():
        (place / f"hugetlb.{size}.{name}").write_text(str(amount))
        # Limit reservations too, so that an excessive mmap fails instead of killing the process on first use.
        with contextlib.suppress(FileNotFoundError):  # kernels before 5.7
            (place / f"hugetlb.{size}.rsvd.{name}").write_text(str(amount))
    return place
