"""Runs a container as any user and group where the cluster has only one id, as bubblewrap's ``--uid`` does.

Without subordinate ids, a pod's user namespace maps that id to root. A container with another user gets a user
namespace nested in the pod's, which maps the same id to its user and primary group. On disk there is still one owner,
so the container owns every file of its image and volumes. It has no supplementary groups.

Containers of one pod with the same user and group share that namespace, or they could not inspect each other's
processes. Capabilities in it do not apply to the pod's network or mounts, so root keeps group 0 if it needs them.
"""

import fcntl
import posix

from . import identity, syscalls

_NS_GET_USERNS = 0xB701
_NS_GET_PARENT = 0xB702
_MAP_BYTES = 64
#: Capabilities that a container lacks by default, and that are of use only in the pod's own user namespace.
POD_CAPABILITIES = ("NET_ADMIN", "SYS_ADMIN", "SYS_PTRACE")
_POD_CAPABILITY_MASK = sum(1 << identity.CAPABILITIES.index(name) for name in POD_CAPABILITIES)


class Namespace:
    """A container's user namespace, held by descriptors that outlast the pivot into its root."""

    def __init__(self, fd: int, maps: tuple[int, ...] = (), siblings: dict[tuple[int, ...], int] | None = None) -> None:
        self._fd = fd
        self._maps = maps  # its uid_map and gid_map, if they are still to be written
        self._siblings = siblings or {}  # the namespaces of the pod's other containers, by their uid and gid
        self.descriptors = (fd, *maps, *self._siblings.values())

    def enter(self, uid: int, gid: int) -> None:
        """Become ``uid`` and ``gid``, with all capabilities in the namespace. Root stays in the pod's namespace."""
        if (uid, gid) in self._siblings:
            syscalls.setns(self._siblings[uid, gid], syscalls.CLONE_NEWUSER)
        elif uid or gid:
            for fd, number in zip(self._maps, (uid, gid), strict=False):
                posix.write(fd, f"{number} 0 1".encode())
            syscalls.setns(self._fd, syscalls.CLONE_NEWUSER)
        for fd in self.descriptors:
            posix.close(fd)


def group_of(uid: int, gid: int, capabilities: int) -> int:
    """Return the group that a container gets if it asks for ``gid``."""
    return 0 if uid == 0 and capabilities & _POD_CAPABILITY_MASK else gid


def create(siblings: list[int] | None = None) -> Namespace:
    """Create a namespace without id maps, since the user is known only once the container's root is mounted.

    Call in the pod's user namespace, before joining its PID namespace: only the maps of a traceable process can be
    opened, so a helper that the pod cannot see holds the namespace until then. ``siblings`` are the processes of
    the pod's other containers, whose namespaces may take its place.
    """
    wait, release = posix.pipe2(posix.O_CLOEXEC)
    syscalls.prctl(syscalls.PR_SET_DUMPABLE, 1)
    holder = syscalls.clone_sibling(syscalls.CLONE_NEWUSER)
    if not holder:
        posix.close(release)
        posix.read(wait, 1)
        posix._exit(0)
    syscalls.prctl(syscalls.PR_SET_DUMPABLE, 0)
    try:
        maps = [posix.open(f"/proc/{holder}/{name}", posix.O_WRONLY) for name in ("uid_map", "gid_map")]
        return Namespace(
            posix.open(f"/proc/{holder}/ns/user", posix.O_RDONLY), tuple(maps), _namespaces_of(siblings or [])
        )
    finally:
        posix.close(release)
        posix.close(wait)


def _namespaces_of(pids: list[int]) -> dict[tuple[int, ...], int]:
    """Open the processes' user namespaces that are nested in ours, and return them by the uid and gid that they map."""
    namespaces = {}
    for pid in pids:
        opened = []
        try:
            opened.append(posix.open(f"/proc/{pid}/ns/user", posix.O_RDONLY))
            opened.append(fcntl.ioctl(opened[0], _NS_GET_PARENT))
            ids = tuple(_mapped_id(f"/proc/{pid}/{name}") for name in ("uid_map", "gid_map"))
            is_child = posix.fstat(opened[1]).st_ino == posix.stat("/proc/self/ns/user").st_ino
            is_unchanged = posix.fstat(opened[0]).st_ino == posix.stat(f"/proc/{pid}/ns/user").st_ino
            if is_child and is_unchanged and any(ids) and ids not in namespaces:
                namespaces[ids] = opened.pop(0)
        except OSError, ValueError:  # it has exited, or runs as root in the pod's namespace
            pass
        for fd in opened:
            posix.close(fd)
    return namespaces


def _mapped_id(path: str) -> int:
    fd = posix.open(path, posix.O_RDONLY)
    try:
        inner, _outer, _count = posix.read(fd, _MAP_BYTES).split()
    finally:
        posix.close(fd)
    return int(inner)


def join_pod_of(container: int) -> Namespace:
    """Join the pod's user namespace, which owns the others of the process ``container``, and return that one's own."""
    own = posix.open(f"/proc/{container}/ns/user", posix.O_RDONLY)
    join_owner_of(f"/proc/{container}/ns/uts")
    return Namespace(own)


def join_owner_of(path: str) -> None:
    """Join the user namespace that owns the namespace at ``path``."""
    owned = posix.open(path, posix.O_RDONLY)
    owner = fcntl.ioctl(owned, _NS_GET_USERNS)
    syscalls.setns(owner, syscalls.CLONE_NEWUSER)
    posix.close(owner)
    posix.close(owned)
