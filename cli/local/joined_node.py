"""Implements ``mk8s up`` and ``down`` on a machine that joined a remote cluster with ``mk8s join``.

There, ``up`` restarts the machine's node, and ``down --leave`` removes it from the cluster and sets its data aside.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
import shlex
import sys

from minik8s.cli.local import up_config
from minik8s.cli.local.clusterflags import ClusterFlags
from minik8s.cli.root import run
from minik8s.cluster import ClusterError
from minik8s.cluster.host.networking import overlaps
from minik8s.cluster.machines import joinedhost
from minik8s.cluster.processes import boot as systemd
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.registry import store_members
from minik8s.cluster.state import failure, origin
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Joined

#: The default wait for the node, in seconds. It is long because the control plane's machine may be booting too.
_JOINED_TIMEOUT = 300.0
#: Seconds that the drain of a leaving machine may take, beyond ``--grace-period``.
_DRAIN_TIMEOUT = 60


def has_joined(home: Home) -> bool:
    return home.exists() and isinstance(Spec.load(home).role, Joined)


def resume(home: Home, progress: Progress, timeout: float, *, boot: bool, dry_run: bool = False) -> int:
    """Start the joined node's processes that are not running. With ``boot``, also start them at every system boot."""
    from minik8s.cluster.operations.lifecycle import up as starting

    starting.up(starting.UpOptions(home.name, timeout=timeout, dry_run=dry_run), progress)
    overlaps.report(Spec.load(home), progress)
    if boot and not dry_run:
        enabled = systemd.enable(home)
        systemd.start(home)
        progress.done(enabled)
    return 0


def up(options: ClusterFlags, progress: Progress) -> int:
    """Resume the joined node. Flags that add nodes or processes are rejected."""
    values = (options.nodes, options.etcd, options.apiservers, options.runtime, options.api_port, options.config)
    switches = (options.filename, options.listen, options.merge_kubeconfig, up_config.upstream(options))
    nodes = (options.hollow_nodes, options.container_runtime_endpoint, options.layout, options.kubernetes_version)
    shapes_cluster = any(value is not None for value in (*values, *nodes, options.subnet, options.service_cidr))
    wants_compose = options.provider == "compose"
    if options.hollow_behavior() or any(switches) or shapes_cluster or wants_compose:
        raise ClusterError(
            "this machine is a node of a cluster on another one: up resumes it, and takes only --boot, "
            "or on a control plane --config and --listen"
        )
    timeout = options.timeout or _JOINED_TIMEOUT
    return resume(Home(options.name), progress, timeout, boot=options.boot, dry_run=options.dry_run)


def leave(home: Home, *, purge: bool = False, grace_period: float | None = None) -> bool:
    """Drain this machine's nodes and take it out of its cluster. Return False if it stays, or is the whole cluster.

    The machine that created the cluster leaves only with ``purge``.
    """
    from minik8s.cluster.operations.lifecycle.down import is_set_aside

    # The nodes of those names are the original's, or those of a machine which joined later.
    if not home.exists() or origin.original(home.path) or is_set_aside(home):
        return False
    spec = Spec.load(home)
    may_have_peers = spec.role.store_address or (spec.role.admits_machines and spec.store.external_urls)
    is_joined = isinstance(spec.role, Joined)
    if not is_joined and not (purge and may_have_peers):
        return False
    from minik8s.cluster.operations.lifecycle import joining
    from minik8s.cluster.operations.nodes import membership

    try:
        with joinedhost.api_reachable(spec, home) if is_joined else contextlib.nullcontext():
            if not spec.role.runs_control_plane:
                asyncio.run(joining.check_reachable(home))
                _drain(home, spec, grace_period)
                asyncio.run(joining.request_node_deletion(home))
            elif asyncio.run(membership.other_control_planes(home)):
                _drain(home, spec, grace_period)
                asyncio.run(membership.withdraw(home))
            else:
                return False
    except ClusterError as error:  # leave even if the cluster is unreachable
        print(error, file=sys.stderr)
    return True


def _drain(home: Home, spec: Spec, grace_period: float | None) -> None:
    # At least a second: with 0 the API would forget a pod, and its controller replace it, while it still runs.
    grace_seconds = -1 if grace_period is None else max(1, math.ceil(grace_period))
    flags = ["--ignore-daemonsets", "--delete-emptydir-data", "--force"]
    flags += [f"--grace-period={grace_seconds}", f"--timeout={_DRAIN_TIMEOUT + max(0, grace_seconds)}s"]
    if spec.node_names:
        run("drain", [*spec.node_names, *flags, f"--kubeconfig={home.own_kubeconfig}"], uses_kuberc=False)


def set_aside(home: Home) -> None:
    """Free the cluster's name on a stopped machine that has left, and say where its data is."""
    from minik8s.cluster.operations.lifecycle import down

    with failure.exclusively(home, Progress().note):
        has_member = bool(store_members(home))
        aside = down.set_aside(home)
    steps = [shlex.join(["mv", "-T", str(aside), str(home.path)]), f"mk8s up --name {home.name}"]
    if has_member:
        steps.insert(1, f"mk8s store repair --name {home.name}")
    print(f"this machine is out of cluster {home.name}; its data is kept in {aside}")
    print(f"to get it back: {' && '.join(steps)}")
    print(f"to delete it: {down.purge_command(aside)}")
