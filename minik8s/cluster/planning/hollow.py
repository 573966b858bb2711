"""A cluster's hollow nodes: their stored settings, and the processes that run them (:mod:`kubelet.hollow`)."""

import math
from collections.abc import Mapping
from dataclasses import replace

from minik8s.api.hollow import MAX_NODES
from minik8s.cluster import ClusterError
from minik8s.cluster.planning.parts import REST, Identity, Plan, Process, Request
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec

MODULE = "minik8s.kubelet.hollow"
_USER = "minik8s:hollow-kubelet"
#: Upstream's duration of a node Lease, in seconds; and the node controller's grace period.
LEASE_SECONDS = 40
#: Upstream's period would have 5,000 nodes write 500 Leases a second, which is most of what one API server can do.
_MAX_RENEWALS_PER_SECOND = 200
_RENEWALS_PER_LEASE = 4


def merged(stored: Mapping[str, str], given: Mapping[str, str], nodes: int | None) -> dict[str, str]:
    """Return the ``hollow`` setting after an ``up``: flag names and values, of which an empty one is the default.

    ``given`` and ``nodes`` override what was ``stored``. Raises ClusterError for an impossible number of nodes.
    """
    if nodes is not None and not 0 <= nodes <= MAX_NODES:
        raise ClusterError(f"--hollow-nodes {nodes}: use 0 to {MAX_NODES}")
    flags = {**stored, **given}
    if nodes is not None:
        flags["nodes"] = str(nodes)
    if "nodes" not in flags:
        raise ClusterError("the cluster has no hollow nodes to apply that to: add --hollow-nodes N")
    return {name: value for name, value in flags.items() if value}


def is_tainted(spec: Spec) -> bool:
    """Return whether the hollow nodes have their taint. By default they do if the cluster has real nodes too."""
    return spec.config.hollow.get("taint", "true" if spec.node_names else "false") == "true"


def lease_seconds(spec: Spec) -> int:
    """Return the duration of the hollow nodes' Leases. The default is upstream's up to 2,000 nodes, and then grows."""
    default = max(LEASE_SECONDS, _RENEWALS_PER_LEASE * math.ceil(spec.hollow_nodes / _MAX_RENEWALS_PER_SECOND))
    return int(spec.config.hollow.get("node-lease-duration-seconds", default))


def add_processes(plan: Plan, spec: Spec, home: Home) -> None:
    """Add the hollow nodes' processes and credentials to the plan. The node controller waits for their Leases."""
    for index, process in enumerate(plan.processes):
        if process.name == "controllers" and lease_seconds(spec) > LEASE_SECONDS:
            grace = f"--node-monitor-grace-period={lease_seconds(spec)}s"
            plan.processes[index] = replace(process, flags=(*process.flags, grace))
    plan.certificates += [
        # The group gives it the kubelets' priority in flow control. The name is no node's, so RBAC authorizes it.
        Request("hollow-kubelet", _USER, organizations=("system:nodes",), client=True),
        Request("hollow-kubelet-server", "hollow-kubelet", sans=("127.0.0.1",), server=True),
    ]
    for name, numbers in spec.hollow_processes.items():
        plan.identities.append(Identity(name, _USER, "hollow-kubelet", spec.api_url()))
        flags = {
            **spec.config.hollow,
            "nodes": len(numbers),
            "first-node": numbers[0],
            "taint": str(is_tainted(spec)).lower(),
            "node-lease-duration-seconds": lease_seconds(spec),
            "dual-stack": str(spec.dual).lower(),
            "kubeconfig": home.kubeconfigs / name,
            "port": spec.port(name),
            "tls-cert-file": home.pki / "hollow-kubelet-server.crt",
            "tls-private-key-file": home.pki / "hollow-kubelet-server.key",
            "client-ca-file": home.pki / "ca.crt",
        }
        words = tuple(f"--{flag}={value}" for flag, value in flags.items())
        plan.processes.append(Process(name, MODULE, words, REST, f"https://127.0.0.1:{spec.port(name)}/readyz"))
