"""``mk8s node cp``: copies a file or directory of this machine to a node, where hostPath volumes find it."""

import os
import sys

from minik8s.cluster import ClusterError
from minik8s.cluster.operations.nodes import membership
from minik8s.cluster.planning.fullplan import full_plan
from minik8s.cluster.processes import control
from minik8s.cluster.providers.registry import provider_of
from minik8s.cluster.state.home import Home
from minik8s.componentbase.host import programs

#: A directory creates the destination as its copy, and a file goes into one that ends with a slash.
_COPY = """
if [ -d "$1" ]; then parent=$(dirname "$2"); else parent=$(dirname "$2x"); fi
umask 022 && mkdir -p "$parent" && exec cp -RP --remove-destination --preserve=mode,timestamps "$1" "$2"
"""


def copy(home: Home, source: str, node: str, destination: str) -> int:
    """Copy as ``docker cp SOURCE NODE:DESTINATION`` does, and return an exit code. Raises ClusterError."""
    provider = provider_of(home)
    spec = provider.spec
    if node not in spec.node_names:
        known = ", ".join(spec.node_names) or "none at all"
        raise ClusterError(f"cluster {home.name} has no node {node} on this machine, but {known}")
    if not os.path.lexists(source):
        raise ClusterError(f"{source}: there is no such file or directory")
    provider.require_node_files()
    destination = "/" + destination.lstrip("/")
    if os.path.basename(source.rstrip("/")) == "..":
        source = os.path.realpath(source)
    if spec.has_kubeadm_layout:
        return _copy_on_node(home, source, node, destination)
    [kubelet] = [process for process in full_plan(spec, home).processes if process.name == f"kubelet-{node}"]
    if kubelet.program:
        raise ClusterError(f"upstream's kubelet on {node} takes a hostPath from this machine: copy the files there")
    flags = [flag for flag in kubelet.flags if flag.startswith(("--root-dir=", "--node-mounts="))]
    if spec.bridged:
        flags.append("--cni-files")
    if spec.has_own_cni or any(flag.startswith("--cni-conf-dir=") for flag in kubelet.flags):
        flags.append("--runs-plugins")
    command = [sys.executable, "-P", "-m", "minik8s.kubelet.nodecopy", *flags, "--", source, destination]
    return programs.run_attached(command, env=control.environment()).code


def _copy_on_node(home: Home, source: str, node: str, destination: str) -> int:
    """Run ``cp`` among the node's own files. It reaches the source through a descriptor."""
    directory, name = os.path.split(source.rstrip("/"))
    descriptor = os.open(directory or ".", os.O_PATH)
    os.set_inheritable(descriptor, True)
    return membership.enter(home, node, ["sh", "-c", _COPY, "cp", f"/proc/self/fd/{descriptor}/{name}", destination])
