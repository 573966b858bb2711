"""Deals with the pods of a rootless cluster that have outlived all of the cluster's own processes.

Containers run on when the supervisor and the components are killed. They keep the cluster's user namespace alive, but
no pid file leads there any more. Kubelets that started in a new namespace could neither signal them nor reach their
network. So the next command looks for them, if it finds pid files that ``down`` would have deleted.

The monitor of a container normally has the cluster's mount namespace, in whose private ``/run`` a mark names the
cluster. The command joins that namespace, and the pods run on. But the monitors may have been killed too, and in
kubeadm's layout they have their node's mount namespace. Then the cluster's namespace has ended, with the network that
it kept. What is left of the pods cannot work any more, and is killed.
"""

import contextlib
import os
import sys

from minik8s.cluster import ClusterError
from minik8s.cluster.state.home import Home
from minik8s.util.host import programs

_MARK = "run/.mk8s-cluster"


def mark(home: Home) -> None:
    """Mark this mount namespace, which has a private ``/run``, as the cluster's."""
    with contextlib.suppress(FileExistsError):
        os.symlink(os.path.realpath(home.path), f"/{_MARK}")


def member(home: Home) -> int:
    """Return a process that has the cluster's mount namespace, or 0."""
    directory = os.path.realpath(home.path)
    for pid in filter(str.isdecimal, os.listdir("/proc") if home.processes_recorded() else ()):
        root = f"/proc/{pid}/root"
        with contextlib.suppress(OSError):  # it has exited, is another user's, or has no mark
            # A container that mounts the node's /run shows the mark too, but has a root of its own.
            if os.readlink(f"{root}/{_MARK}") == directory and os.path.samefile(root, "/"):
                return int(pid)
    return 0


def kill(home: Home) -> None:
    """Have the native runtime kill the processes of its pods. Only from outside a new user namespace may it do so."""
    for state in home.path.glob("nodes/*/native") if home.processes_recorded() else ():
        purge = ("-m", "minik8s.kubelet.cri.native", f"--root-dir={state.parent}", "--purge", "--keep-data")
        result = programs.run([sys.executable, "-P", *purge])
        if result.code:
            raise ClusterError(f"cannot stop what is left of the pods of {state.parent.name}: {result.last_error}")
