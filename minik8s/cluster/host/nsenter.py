"""Moves this process onto a node, as ``nsenter`` does, and replaces it with a command."""

import contextlib
import json
import os
import pwd
import shutil
import signal
import socket
import sys
from collections.abc import Mapping

from minik8s.cluster import ClusterError
from minik8s.cluster.host import incluster
from minik8s.cluster.host.incluster import InCluster
from minik8s.cluster.host.networking import rootless
from minik8s.util.linux import syscalls

#: Has the arguments of :func:`main` as JSON. Other users can read a command line.
REQUEST_VARIABLE = "MK8S_SHELL_REQUEST"
_CANNOT_RUN = 126
_NOT_FOUND = 127


def join(namespaces: Mapping[str, str], node: str, folder: str) -> None:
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


def enter(namespaces: Mapping[str, str], node: str, config: InCluster, inherited: Mapping[str, str]) -> dict[str, str]:
    """Join a node with the user's files and the cluster's configuration. Return the environment for a program."""
    homes = [os.path.expanduser("~")]
    with contextlib.suppress(KeyError):  # some clients ignore $HOME; and in a user namespace we may be another user
        homes.append(pwd.getpwuid(os.getuid()).pw_dir)
    join(namespaces, node, os.getcwd())
    return incluster.install(config, inherited, homes)


def execute(command: list[str], environment: Mapping[str, str], node: str) -> int:
    """Replace this process with the command, or with a shell. If that fails, return the exit code of a shell."""
    for number in (signal.SIGPIPE, signal.SIGXFSZ):  # Python ignores them, and the command would inherit that
        signal.signal(number, signal.SIG_DFL)
    command = command or [shutil.which(environment.get("SHELL") or "bash") or "/bin/sh"]
    program = shutil.which(command[0], path=environment["PATH"])
    if program is None:
        print(f"error: {command[0]}: there is no such command on {node}", file=sys.stderr)
        return _NOT_FOUND
    try:
        os.execve(program, command, environment)
    except OSError as error:
        print(f"error: {command[0]}: {error.strerror}", file=sys.stderr)
        return _CANNOT_RUN


def main() -> int:
    """Run the command in ``sys.argv`` inside a node's container, whose variables win over the user's."""
    node, config, variables = json.loads(os.environ.pop(REQUEST_VARIABLE))
    try:
        environment = enter({}, node, InCluster(**config), variables | dict(os.environ))
    except ClusterError as error:
        print(f"error: {error}", file=sys.stderr)
        return 1
    return execute(sys.argv[1:], environment, node)
