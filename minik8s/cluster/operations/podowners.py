"""Gives access to the files that the pods of a rootless cluster have written."""

import contextlib
from collections.abc import Callable

from minik8s.cluster.host.networking import rootless
from minik8s.cluster.state.home import Home
from minik8s.util.host import system
from minik8s.util.linux.privileges import has_root


def with_pod_owners[T](home: Home, work: Callable[[], T], *, is_rootless: bool | None = None, member: int = 0) -> T:
    """Run ``work``; for a rootless cluster, in the user namespace in which the files of its pods' users are ours.

    ``is_rootless`` is None if the cluster's spec is not at hand. ``member`` is as for ``rootless.inside``.
    """
    if is_rootless is not False and system.LINUX and (is_rootless or not has_root()):
        with contextlib.suppress(rootless.RootlessUnavailable):
            return rootless.inside(home, work, member=member)
    return work()
