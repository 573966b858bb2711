"""Runs a shell or a command on a node whose processes are this machine's."""

import os
import sys

from minik8s.cluster import ClusterError
from minik8s.cluster.host import incluster, nsenter
from minik8s.cluster.host.incluster import InCluster
from minik8s.cluster.host.networking import rootless
from minik8s.cluster.state import pidfile
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import MACHINE_VARIABLES, Spec
from minik8s.kubeclient.config.environment import isolated

#: In the order of entering: the user namespace gives the right to enter the others.
_NAMESPACES = ("user", "cgroup", "ipc", "uts", "net", "mnt")
_CRI_VARIABLES = ("CONTAINER_RUNTIME_ENDPOINT", "IMAGE_SERVICE_ENDPOINT")
_ROOT_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
#: A node with its own files has no clusters, and names its runtime's socket in /etc/crictl.yaml.
_DROPPED_VARIABLES = (*MACHINE_VARIABLES, "MK8S_HOME", "MK8S_COMMAND", *_CRI_VARIABLES)
_MAX_SOCKET_PATH = 107


def run(spec: Spec, home: Home, node: str, command: list[str], namespaces: dict[str, str], config: InCluster) -> int:
    """Replace this process with the command, or with a shell, among the user's files. Return only if that fails."""
    endpoint = _cri_endpoint(spec, home, node)
    environment = nsenter.enter(namespaces, node, config, {**os.environ, "PATH": rootless.search_path()})
    if endpoint:
        environment |= dict.fromkeys(_CRI_VARIABLES, _shortened(endpoint))
    if not command and sys.stdin.isatty():
        print(f"{node} shares this machine's files: what you change here is changed on the machine.", file=sys.stderr)
    return nsenter.execute(command, environment, node)


def run_among_own_files(node: str, command: list[str], namespaces: dict[str, str], config: InCluster | None) -> int:
    """Like :func:`run`, on a node that has its own files. Without ``config``, it has only those."""
    nsenter.join(namespaces, node, "/root")
    inherited = {name: value for name, value in os.environ.items() if name not in _DROPPED_VARIABLES}
    environment = isolated({"HOME": "/root", "PATH": _ROOT_PATH}, inherited)
    try:
        if config:
            environment = incluster.install_on_node(config, environment)
    except OSError as error:  # a broken node is repaired from its shell
        print(f"Warning: this shell lacks the cluster's DNS and kubeconfig: {error}", file=sys.stderr)
    return nsenter.execute(command, environment, node)


def namespaces_of(home: Home, node: str) -> dict[str, str]:
    """Return the namespaces, by kind, of the node's kubelet or else its proxy. Raises ClusterError."""
    process = pidfile.running(home, f"kubelet-{node}") or pidfile.running(home, f"proxy-{node}")
    if process is None:
        raise ClusterError(f"no process of {node} runs (see: mk8s status --name {home.name})")
    return {kind: f"/proc/{process.pid}/ns/{kind}" for kind in _NAMESPACES if os.path.exists(f"/proc/self/ns/{kind}")}


def _cri_endpoint(spec: Spec, home: Home, node: str) -> str:
    """Return the endpoint at which the node's runtime serves CRI; empty for a Docker engine, which does not."""
    if spec.runtime == "docker":
        return ""
    kubelet = pidfile.load(home.run / f"kubelet-{node}.pid")  # upstream's kubelet has a containerd for each node
    flags = dict(word.split("=", 1) for word in (kubelet.command if kubelet else ()) if "=" in word)
    endpoint = flags.get("--container-runtime-endpoint") or spec.runtime_endpoint(home)
    return f"unix://{home.node(node)}/cri.sock" if endpoint.startswith("native") else endpoint


def _shortened(endpoint: str) -> str:
    """Return an endpoint whose path fits a socket address: if need be, through a descriptor that the command keeps."""
    path = endpoint.removeprefix("unix://")
    folder, name = os.path.split(path)
    if len(os.fsencode(path)) <= _MAX_SOCKET_PATH or not os.path.isdir(folder):
        return endpoint
    descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
    os.set_inheritable(descriptor, True)
    return f"unix:///proc/self/fd/{descriptor}/{name}"
