"""Copies files to where a kubelet that shares the machine's files resolves its hostPath volumes."""

import sys

from minik8s.cluster import ClusterError
from minik8s.cluster.planning.fullplan import full_plan
from minik8s.cluster.processes import control
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Bridged
from minik8s.util.host import programs


def copy(spec: Spec, home: Home, source: str, node: str, destination: str) -> int:
    """Run the kubelet's own program for that, with the flags that decide its view. Return the exit code."""
    [kubelet] = [process for process in full_plan(spec, home).processes if process.name == f"kubelet-{node}"]
    if kubelet.program:
        raise ClusterError(f"upstream's kubelet on {node} takes a hostPath from this machine: copy the files there")
    flags = [flag for flag in kubelet.flags if flag.startswith(("--root-dir=", "--node-mounts=", "--host-paths="))]
    if isinstance(spec.network, Bridged):
        flags.append("--cni-files")
    if spec.has_own_cni or any(flag.startswith("--cni-conf-dir=") for flag in kubelet.flags):
        flags.append("--runs-plugins")
    command = [sys.executable, "-P", "-m", "minik8s.kubelet.nodecopy", *flags, "--", source, destination]
    return programs.run_attached(command, env=control.environment()).code
