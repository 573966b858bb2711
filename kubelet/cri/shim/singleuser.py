"""Runs a container as any user and group where the cluster has only one id, as bubblewrap's ``--uid`` does.

Without subordinate ids, a pod's user namespace maps that id to root. A container with another user gets a user
namespace nested in the pod's, which maps the same id to its user and primary group. On disk there is still one owner,
so the container owns every file of its image and volumes. It has no supplementary groups.
"""

from __future__ import annotations

import fcntl
import posix

from . import syscalls

_NS_GET_USERNS = 0xB701


class Namespace:
    """A container's user namespace, held by descriptors that outlast the pivot into its root."""

    def __init__(self, fd: int, maps: tuple[int, ...] = ()) -> None:
        self._fd = fd
        self._maps = maps  # its uid_map and gid_map, if they are still to be written
        self.descriptors = (fd, *maps)

    def enter(self, uid: int, gid: int) -> None:
        """Become ``uid`` and ``gid``, with all capabilities in the namespace. Root stays in the pod's namespace."""
        if uid or gid:
            for fd, number in zip(self._maps, (uid, gid), strict=False):
                posix.write(fd, f"{number} 0 1".encode())
            syscalls.setns(self._fd, syscalls.CLONE_NEWUSER)
        for fd in self.descriptors:
            posix.close(fd)


def create() -> Namespace:
    """Create a namespace without id maps, since the user is known only once the container's root is mounted.

    Call in the pod's user namespace, before joining its PID namespace: only the maps of a traceable process can be
    opened, so a helper that the pod cannot see holds the namespace until then.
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
        return Namespace(posix.open(f"/proc/{holder}/ns/user", posix.O_RDONLY), tuple(maps))
    finally:
        posix.close(release)
        posix.close(wait)


def join_pod_of(container: int) -> Namespace:
    """Join the pod's user namespace, which owns the others of the process ``container``, and return that one's own."""
    own = posix.open(f"/proc/{container}/ns/user", posix.O_RDONLY)
    uts = posix.open(f"/proc/{container}/ns/uts", posix.O_RDONLY)
    pod = fcntl.ioctl(uts, _NS_GET_USERNS)
    syscalls.setns(pod, syscalls.CLONE_NEWUSER)
    posix.close(pod)
    posix.close(uts)
    return Namespace(own)
