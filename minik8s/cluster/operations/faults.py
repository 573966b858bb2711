"""Breaks a running local cluster on purpose, and repairs it: kills or pauses components, and partitions nodes.

Nothing is recorded: a paused component is a stopped process, and a partitioned node's link to the bridge is down. So
the state cannot go stale, and ``down`` or ``up`` ends every fault. All functions raise ClusterError for a cluster that
is not running, and for a name that it does not have.
"""

import signal
import time
from collections.abc import Callable
from typing import TYPE_CHECKING, TypeVar

from minik8s.cluster import ClusterError
from minik8s.cluster.state import pidfile
from minik8s.cluster.state.home import Home
from minik8s.componentbase.host import system

if TYPE_CHECKING:
    from minik8s.cluster.state.spec import Spec

_T = TypeVar("_T")

#: Seconds that a signal may take to have its effect; a process in a disk wait takes it late.
_SIGNAL_TIMEOUT = 30.0
_COMPOSE = "under Docker Compose, use docker compose kill, pause or unpause, and docker network disconnect"


def components(home: Home) -> list[str]:
    """Return the names of the cluster's components, such as ``apiserver-0``, ``scheduler`` and ``kubelet-node-1``."""
    return [name for name in home.processes_recorded() if name not in ("guard", "supervisor")]


def resolve(name: str, known: list[str]) -> str:
    """Return the component among ``known`` that ``name`` refers to. A prefix such as ``apiserver`` is accepted if it is
    unique.
    """
    matches = [name] if name in known else [component for component in known if component.startswith(f"{name}-")]
    if len(matches) == 1:
        return matches[0]
    if matches:
        raise ClusterError(f"{name!r} could mean {' or '.join(matches)}: name one")
    raise ClusterError(f"there is no component {name!r}; the components are {', '.join(known)}")


def kill(home: Home, component: str) -> int:
    """Kill a component with SIGKILL, wait until it is gone, and return its pid. The supervisor restarts it."""
    record = _running(home, component)
    _signal(component, record, signal.SIGKILL, lambda: not record.alive)
    return record.pid


def pause(home: Home, component: str) -> bool:
    """Stop a component with SIGSTOP; its connections stay open, unanswered. Return False if it was paused already."""
    record = _running(home, component)
    changed = not system.is_stopped(record.pid)
    _signal(component, record, signal.SIGSTOP, lambda: system.is_stopped(record.pid) or not record.alive)
    return changed


def resume(home: Home, component: str) -> bool:
    """Let a paused component run again. Return False if it was not paused."""
    record = _running(home, component)
    return system.is_stopped(record.pid) and record.kill(signal.SIGCONT)


def paused(home: Home) -> list[str]:
    """Return the names of the paused components; none for a cluster that is not running."""
    records = {name: pidfile.running(home, name) for name in components(home)}
    return [name for name, record in records.items() if record and system.is_stopped(record.pid)]


def resume_all(home: Home) -> list[str]:
    """Resume every paused component, and return their names; none for a cluster that is not running."""
    resumed = []
    for name in paused(home):
        record = pidfile.running(home, name)
        if record and record.kill(signal.SIGCONT):
            resumed.append(name)
    return resumed


def partition(home: Home, node: str) -> bool:
    """Cut a node and its pods off from the control plane, the other nodes and the host, in both directions.

    Its processes and containers keep running. Return False if it was partitioned already.
    """
    return _set_link(home, node, up=False)


def heal(home: Home, node: str) -> bool:
    """Reconnect a partitioned node. Return False if it was not partitioned."""
    return _set_link(home, node, up=True)


def partitioned(home: Home) -> list[str]:
    """Return the names of the partitioned nodes; none for a cluster that is not running."""
    from minik8s.cluster.host.networking import network
    from minik8s.cluster.state.spec import Spec

    if not is_running(home):
        return []
    spec = Spec.load(home)
    if not spec.bridged:
        return []
    links = _in_host_network(home, spec, network.all_links)
    down = {name for name, link in links.items() if "UP" not in link["flags"]}
    return [node for node in spec.node_names if spec.link(node) in down]


def is_running(home: Home) -> bool:
    """Return whether any process of the cluster is alive."""
    return any(pidfile.running(home, name) for name in home.processes_recorded())


def require_running(home: Home) -> None:
    """Raise ClusterError, saying what to do, unless the cluster exists on this machine and is running."""
    if not home.exists():
        raise ClusterError(f"there is no cluster {home.name!r} in {home.path.parent}; {_COMPOSE}")
    if not is_running(home):
        raise ClusterError(f"cluster {home.name} is not running; start it with: mk8s up --name {home.name}")


def _running(home: Home, component: str) -> pidfile.Record:
    require_running(home)
    name = resolve(component, components(home))
    record = pidfile.running(home, name)
    if record is None:
        raise ClusterError(f"{name} is down; mk8s status shows when it restarts")
    return record


def _signal(name: str, record: pidfile.Record, number: signal.Signals, has_effect: Callable[[], bool]) -> None:
    record.kill(number)
    deadline = time.monotonic() + _SIGNAL_TIMEOUT
    while not has_effect():
        if time.monotonic() > deadline:
            raise ClusterError(f"{name} (pid {record.pid}) has not reacted to {number.name} in {_SIGNAL_TIMEOUT:g} s")
        time.sleep(0.005)


def _set_link(home: Home, node: str, *, up: bool) -> bool:
    """Take a node's link to the bridge up or down. Return whether that changed it."""
    from minik8s.cluster.host.networking import network
    from minik8s.cluster.state.spec import Spec

    require_running(home)
    spec = Spec.load(home)
    if node not in spec.node_names:
        raise ClusterError(
            f"{node!r} is not one of this machine's nodes with a network of their own "
            f"({', '.join(spec.node_names) or 'it has none'}); to silence a hollow or joined node, pause its kubelet"
        )
    if not spec.bridged:
        raise ClusterError(
            f"{node} shares this machine's network, so it cannot be cut off (mk8s doctor says why); "
            f"to make it fall silent, use: mk8s pause kubelet-{node}"
        )

    def change() -> bool:
        # The link stays on the bridge: a bridge that loses a port may change its MAC address, and disturb other nodes.
        with network.configuring() as netlink:
            if (link := netlink.link(spec.link(node))) is None:
                raise ClusterError(f"the network link of {node} is gone: mk8s up creates it again")
            if up:
                netlink.set_up(link.index)
            else:
                netlink.set_down(link.index)
            return link.up != up

    return _in_host_network(home, spec, change)


def _in_host_network(home: Home, spec: "Spec", work: Callable[[], _T]) -> _T:
    if not spec.rootless:
        return work()
    from minik8s.cluster.host.networking import rootless

    return rootless.inside_host_network(home, work)
