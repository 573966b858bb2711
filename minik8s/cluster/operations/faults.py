"""Breaks a running cluster on purpose, and repairs it: kills or pauses components, and partitions nodes.

Nothing is recorded, so the state cannot go stale, and ``down`` or ``up`` ends every fault. All functions raise
ClusterError for a cluster that is not running, and for a name that it does not have. For faults in API requests, see
:mod:`.apifaults`.
"""

import contextlib
import signal

from minik8s.cluster import ClusterError
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.interface import PAUSED
from minik8s.cluster.providers.registry import provider_of, provider_of_remains
from minik8s.cluster.state.home import Home


def components(home: Home) -> list[str]:
    """Return the names of the cluster's components, such as ``apiserver-0``, ``scheduler`` and ``kubelet-node-1``."""
    return sorted(provider_of_remains(home).components.states())


def resolve(name: str, known: list[str]) -> str:
    """Return the component among ``known`` that ``name`` refers to. A prefix such as ``apiserver`` is accepted if it is
    unique.
    """
    matches = [name] if name in known else [component for component in known if component.startswith(f"{name}-")]
    if len(matches) > 1 and f"{name}-lb" in matches:  # a load balancer is not one of its servers
        matches.remove(f"{name}-lb")
    if len(matches) == 1:
        return matches[0]
    if matches:
        raise ClusterError(f"{name!r} could mean {' or '.join(matches)}: name one")
    raise ClusterError(f"there is no component {name!r}; the components are {', '.join(known)}")


def kill(home: Home, component: str) -> int:
    """Kill a component with SIGKILL, wait until it is gone, and return its pid. It is soon restarted."""
    pid, _ = _signal(home, component, signal.SIGKILL)
    return pid


def pause(home: Home, component: str) -> bool:
    """Freeze a component; its connections stay open, unanswered. Return False if it was paused already."""
    _, previous = _signal(home, component, signal.SIGSTOP)
    return previous != PAUSED


def resume(home: Home, component: str) -> bool:
    """Let a paused component run again. Return False if it was not paused."""
    _, previous = _signal(home, component, signal.SIGCONT)
    return previous == PAUSED


def paused(home: Home) -> list[str]:
    """Return the names of the paused components; none for a cluster that is not running."""
    return [name for name, state in provider_of_remains(home).components.states().items() if state == PAUSED]


def resume_all(home: Home) -> list[str]:
    """Resume every paused component, and return their names; none for a cluster that is not running."""
    resumed = []
    for name in paused(home):
        with contextlib.suppress(ClusterError):  # it was killed meanwhile
            provider_of_remains(home).faults.signal(name, signal.SIGCONT)
            resumed.append(name)
    return resumed


def end_all(home: Home, progress: Progress) -> None:
    """Undo every pause and partition: a cluster with such a fault would never become ready."""
    for name in resume_all(home):
        progress.done(f"resumed {name}, which was paused")
    for node in partitioned(home):
        provider_of_remains(home).faults.set_connected(node, connected=True)
        progress.done(f"reconnected {node}, which was partitioned")


def partition(home: Home, node: str) -> bool:
    """Cut a node and its pods off from the control plane, the other nodes and the host, in both directions.

    Its processes and containers keep running. Return False if it was partitioned already.
    """
    return _set_connected(home, node, connected=False)


def heal(home: Home, node: str) -> bool:
    """Reconnect a partitioned node. Return False if it was not partitioned."""
    return _set_connected(home, node, connected=True)


def partitioned(home: Home) -> list[str]:
    """Return the names of the partitioned nodes; none for a cluster that is not running."""
    return provider_of_remains(home).faults.partitioned()


def is_running(home: Home) -> bool:
    """Return whether any process of the cluster is alive."""
    return provider_of_remains(home).is_running()


def require_running(home: Home) -> None:
    """Raise ClusterError, saying what to do, unless the cluster exists on this machine and is running."""
    provider_of(home).require_running()


def _signal(home: Home, component: str, number: int) -> tuple[int, str]:
    """Signal a component, and return its pid and its previous state."""
    provider = provider_of(home)
    provider.require_running()
    states = provider.components.states()
    name = resolve(component, sorted(states))
    return provider.faults.signal(name, number), states[name]


def _set_connected(home: Home, node: str, *, connected: bool) -> bool:
    provider = provider_of(home)
    provider.require_running()
    nodes = provider.spec.node_names
    if node not in nodes:
        raise ClusterError(
            f"{node!r} is not one of this machine's nodes with a network of their own "
            f"({', '.join(nodes) or 'it has none'}); to silence a hollow or joined node, pause its kubelet"
        )
    return provider.faults.set_connected(node, connected=connected)
