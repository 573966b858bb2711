"""Keeps the files of network plugins apart for the nodes that share a machine.

A plugin's DaemonSet writes them through hostPath volumes, and the plugin's programs read them at the same fixed paths.
Each node stores them below one directory. :func:`find` leads volumes there, and :func:`enter` shows them to programs:

    /etc, /opt, /run, /var/lib      the node's, with a symlink to each of the machine's entries that is not a plugin's
    /run/.machine                   the machine's root, where those symlinks lead

So whatever a plugin creates in these directories is the node's too, whether or not we know its name.
"""

import contextlib
import glob
import os
from collections.abc import Mapping
from pathlib import Path

from minik8s.util.linux import mountpoints, syscalls

CONFIGURATIONS = "/etc/cni/net.d"
PROGRAMS = "/opt/cni/bin"
STANDARD_DIRECTORIES = ("/etc/cni", "/opt/cni", "/var/lib/cni")
#: These are a node's own even if the machine has them, as it does if it runs Podman or another Kubernetes.
_DIRECTORIES = (
    *STANDARD_DIRECTORIES,
    *(f"/var/lib/{name}" for name in ("calico", "kube-router", "weave")),
    *(f"/run/{name}" for name in ("antrea", "calico", "cilium", "flannel", "istio-cni", "multus", "nodeagent")),
)
#: Where plugins keep their state.
_STATE_PARENTS = ("/run", "/var/lib")
_PARENTS = ("/etc", "/opt", *_STATE_PARENTS)
_MACHINE = "/run/.machine"
_NODE_NETWORKS = "/run/netns/mk8s*"


def shares_machine(root_dir: Path) -> bool:
    """Return whether this process is on a node of a local cluster that has no file system of its own."""
    if _is_same(root_dir, "/var/lib/kubelet"):
        return False
    return any(_is_same("/proc/self/ns/net", pin) for pin in glob.glob(_NODE_NETWORKS))


def _is_same(first: str | Path, second: str) -> bool:
    try:
        return os.path.samefile(first, second)
    except OSError:
        return False


def find(directory: Path, name: str, *, any_state: bool = False) -> Path | None:
    """Return where the node that has ``directory`` keeps the normalized path ``name``; None if it is the machine's.

    With ``any_state``, every directory in ``/run`` and ``/var/lib`` that the machine lacks is the node's too.
    """
    path = Path("/run", name.removeprefix("/var/run/")) if name.startswith("/var/run/") else Path(name)
    if is_known(path):
        return _below(directory, path)
    entry = next((entry for entry in (path, *path.parents) if str(entry.parent) in _STATE_PARENTS), None)
    if entry is None or not any_state:
        return None
    own = _below(directory, entry)
    if own.is_symlink() and not os.path.lexists(entry):
        _unlink_stale(own, entry)
    is_own = (own.exists() and not own.is_symlink()) or not os.path.lexists(entry)
    return _below(directory, path) if is_own else None


def is_known(path: str | Path) -> bool:
    """Return whether a path lies in one of the directories that are known to belong to network plugins."""
    return any(Path(path).is_relative_to(known) for known in _DIRECTORIES)


def _below(directory: str | Path, path: str | Path) -> Path:
    return Path(directory, Path(path).relative_to("/"))


def reachable(path: str) -> str:
    """Return a name for the machine's ``path`` that is valid after :func:`enter`."""
    return _MACHINE + path if is_known(path) else path


def enter(directory: Path, mounts: Mapping[str, str], shared: Path | None = None) -> None:
    """Move this thread into a new mount namespace with the node's files in ``directory``. Raises OSError.

    ``mounts`` maps further paths of the node to the machine's. Mounts reach the machine only below ``shared``, which
    must be a shared mount.
    """
    for name in (*_DIRECTORIES, _MACHINE):
        _below(directory, name).mkdir(mode=0o755, parents=True, exist_ok=True)
    for parent in _PARENTS:
        _link_machine_entries(_below(directory, parent), parent)
    syscalls.unshare(syscalls.CLONE_NEWNS)
    with contextlib.ExitStack() as stack:

        def clone(source: str | Path) -> int:
            tree = syscalls.open_tree(os.path.realpath(source))
            stack.callback(os.close, tree)
            return tree

        shared_trees = {os.path.realpath(shared): clone(shared)} if shared else {}
        syscalls.make_rslave("/")
        trees = {parent: clone(_below(directory, parent)) for parent in _PARENTS if os.path.isdir(parent)}
        trees[_MACHINE] = clone("/")
        trees |= {target: clone(source) for target, source in sorted(mounts.items()) if os.path.exists(source)}
        for target, tree in (trees | shared_trees).items():
            mountpoints.make(target, is_directory=os.path.isdir(tree))
            syscalls.move_mount(tree, target)


def _link_machine_entries(own: Path, parent: str) -> None:
    """Make ``own`` list what the machine has in ``parent`` now. Other threads and processes may do so meanwhile."""
    present = set(os.listdir(own))
    wanted = set(os.listdir(parent)) if os.path.isdir(parent) else set()
    for name in wanted - present:
        with contextlib.suppress(FileExistsError):
            (own / name).symlink_to(_link_target(Path(parent, name)))
    for name in present - wanted:
        _unlink_stale(own / name, Path(parent, name))


def _link_target(entry: Path) -> str:
    return os.path.relpath(_below(_MACHINE, entry), entry.parent)  # relative, for a pod that mounts the node's root


def _unlink_stale(link: Path, entry: Path) -> None:
    """Remove ``link`` if it is ours, to the machine's ``entry``."""
    with contextlib.suppress(OSError):  # it is no link, or is gone
        if os.readlink(link) == _link_target(entry):
            link.unlink()
