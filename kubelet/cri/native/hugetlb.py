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
    for mount in map(Path, hierarchies):
        controllers = mount / "cgroup.controllers"
        unified = controllers.exists()
        has_hugetlb = "hugetlb" in controllers.read_text().split() if unified else any(mount.glob("hugetlb.*"))
        if has_hugetlb:
            return [str(_create_limited(mount, path, limits, unified=unified))]
    return []


def _create_limited(directory: Path, path: str, limits: Mapping[str, int], *, unified: bool) -> Path:
    """Create the cgroup ``path`` in the hierarchy at ``directory``, write its limits and return its directory."""
    suffix = "max" if unified else "limit_in_bytes"
    for part in path.split("/"):
        if unified:
            (directory / "cgroup.subtree_control").write_text("+hugetlb")
        directory /= part
        directory.mkdir(exist_ok=True)
    for size, amount in limits.items():
        (directory / f"hugetlb.{size}.{suffix}").write_text(str(amount))
        # Limit reservations too, so that an excessive mmap fails instead of killing the process on first use.
        with contextlib.suppress(FileNotFoundError):  # kernels before 5.7
            (directory / f"hugetlb.{size}.rsvd.{suffix}").write_text(str(amount))
    return directory
