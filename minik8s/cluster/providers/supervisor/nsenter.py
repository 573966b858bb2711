"""Runs a shell or a command in a node's namespaces, as ``nsenter`` does."""

import os
import shutil
import signal
import socket
import sys

from minik8s.cluster import ClusterError
from minik8s.cluster.host.networking import rootless
from minik8s.cluster.state import pidfile
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import MACHINE_VARIABLES, Spec
from minik8s.util.linux import syscalls

#: In the order of entering: the user namespace gives the right to enter the others.
_NAMESPACES = ("user", "cgroup", "ipc", "uts", "net", "mnt")
_CRI_VARIABLES = ("CONTAINER_RUNTIME_ENDPOINT", "IMAGE_SERVICE_ENDPOINT")
_ROOT_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
#: A node with its own files has no clusters, and names its runtime's socket in /etc/crictl.yaml.
_DROPPED_VARIABLES = (*MACHINE_VARIABLES, "MK8S_HOME", "MK8S_COMMAND", *_CRI_VARIABLES)
_CANNOT_RUN = 126
_NOT_FOUND = 127
_MAX_SOCKET_PATH = 107


def run(spec: Spec, home: Home, node: str, command: list[str], pins: dict[str, str]) -> int:
    """Replace this process with the command, or with a shell. Return only if that fails.

    ``pins`` are the namespaces, by kind, of a node that has its own files.
    """
    endpoint = "" if pins else _cri_endpoint(spec, home, node)
    _enter(pins or _namespaces_of_process(home, node), node, "/root" if pins else os.getcwd())
    if not (command or pins) and sys.stdin.isatty():
        print(f"{node} shares this machine's files: what you change here is changed on the machine.", file=sys.stderr)
    environment = _environment(endpoint, has_own_files=bool(pins))
    return _exec(command or [_shell()], environment, node)


def _namespaces_of_process(home: Home, node: str) -> dict[str, str]:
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


def _enter(namespaces: dict[str, str], node: str, folder: str) -> None:
    """Join those of the namespaces that are not ours, take the node's name and go to ``folder``. Raises ClusterError.

    Python's own files may be out of sight afterwards, so nothing can be imported any more.
    """
    try:
        descriptors = {
            kind: os.open(path, os.O_RDONLY | os.O_CLOEXEC)
            for kind, path in namespaces.items()
            if not os.path.samefile(path, f"/proc/self/ns/{kind}")
        }
        for descriptor in descriptors.values():
            syscalls.setns(descriptor)
        if "user" in descriptors:
            rootless.raise_ambient_capabilities()
        if descriptors and "uts" not in descriptors:  # for hostname, and so for the prompt
            syscalls.unshare(syscalls.CLONE_NEWUTS)
            socket.sethostname(node)
        if "mnt" in descriptors and os.access(folder, os.X_OK):  # it was entered at its root
            os.chdir(folder)
    except OSError as error:
        raise ClusterError(f"cannot enter the namespaces of {node}: {error.strerror}") from None


def _environment(endpoint: str, *, has_own_files: bool) -> dict[str, str]:
    """Return the command's environment. Call in the node's namespaces."""
    if has_own_files:
        environment = {name: value for name, value in os.environ.items() if name not in _DROPPED_VARIABLES}
        environment |= {"HOME": "/root", "PATH": _ROOT_PATH}
    else:
        environment = {**os.environ, "PATH": rootless.search_path()}
    if endpoint:
        environment |= dict.fromkeys(_CRI_VARIABLES, _shortened(endpoint))
    return environment


def _shortened(endpoint: str) -> str:
    """Return an endpoint whose path fits a socket address: if need be, through a descriptor that the command keeps."""
    path = endpoint.removeprefix("unix://")
    folder, name = os.path.split(path)
    if len(os.fsencode(path)) <= _MAX_SOCKET_PATH or not os.path.isdir(folder):
        return endpoint
    descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
    os.set_inheritable(descriptor, True)
    return f"unix:///proc/self/fd/{descriptor}/{name}"


def _shell() -> str:
    return shutil.which(os.environ.get("SHELL") or "bash") or "/bin/sh"


def _exec(command: list[str], environment: dict[str, str], node: str) -> int:
    """Replace this process with the command. If that fails, return the exit code that a shell would."""
    for number in (signal.SIGPIPE, signal.SIGXFSZ):  # Python ignores them, and the command would inherit that
        signal.signal(number, signal.SIG_DFL)
    program = shutil.which(command[0], path=environment["PATH"])
    if program is None:
        print(f"error: {command[0]}: there is no such command on {node}", file=sys.stderr)
        return _NOT_FOUND
    try:
        os.execve(program, command, environment)
    except OSError as error:
        print(f"error: {command[0]}: {error.strerror}", file=sys.stderr)
        return _CANNOT_RUN
