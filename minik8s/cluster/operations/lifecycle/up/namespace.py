"""Gives an operation the rights to change a cluster's network: root's, or those of the cluster's user namespace."""

from collections.abc import Callable
from functools import partial

from minik8s.cluster.host.networking import network, rootless
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Rootless
from minik8s.util.host import system
from minik8s.util.linux.privileges import has_root


def with_network_rights[T](home: Home, stored: Spec | None, runtime: str | None, work: Callable[[str], T]) -> T:
    """Call ``work``, without root in a fork. It gets the reason, if any, why nodes have no networks of their own."""
    # The Docker engine runs as root, and its containers cannot join a user's network namespace.
    would_be_rootless = system.LINUX and runtime != "docker" and not has_root()
    needs_namespace = isinstance(stored.network, Rootless) if stored else would_be_rootless
    if not needs_namespace:
        return work(network.netns_error())
    try:
        return rootless.inside(home, partial(work, ""))
    except rootless.RootlessUnavailable as error:
        if stored:
            raise
        netns_error = f"{network.netns_error()}, and {error}"
    return work(netns_error)
