"""Takes a machine out of its cluster, for ``mk8s down --leave`` and ``--purge``."""

import asyncio
import contextlib
import math
import sys

from minik8s.cli.root import run
from minik8s.cluster import ClusterError
from minik8s.cluster.machines import joinedhost
from minik8s.cluster.operations.lifecycle import joining
from minik8s.cluster.operations.nodes import membership
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Joined

#: Seconds that the drain of a leaving machine may take, beyond ``--grace-period``.
_DRAIN_TIMEOUT = 60


def leave(home: Home, spec: Spec, grace_period: float | None) -> bool:
    """Drain this machine's nodes and take it out of its cluster. Return False if it is the only control plane."""
    try:
        with joinedhost.api_reachable(spec, home) if isinstance(spec.role, Joined) else contextlib.nullcontext():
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
