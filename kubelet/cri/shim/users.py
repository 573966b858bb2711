"""User namespaces for pods with ``hostUsers: false`` (KEP-127): each pod gets 65,536 host ids of its own.

Ranges in use are read from the uid maps of running processes. So no allocation file is needed, and ranges never
collide with those of other nodes, clusters or engines on the host.

Files keep their owners on disk: volumes and image layers are idmapped mounts. Only the host's root can create those,
so they are prepared here before the container's process joins the pod. The writable layer is simply owned by the
pod's root.
"""

from __future__ import annotations

import posix

from . import processes, rootfs, syscalls
from .syscalls import MS_PRIVATE, MS_REC, mount

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

COUNT = 1 << 16
# Without the first, which is the host's own, and up to 2^31: many a program takes ids for signed.
_RANGES = (1 << 15) - 1
_ATTEMPTS = 100


def enter_new() -> int:
    """Become root of a new user namespace with a free id range, and return the range's first host id."""
    for _attempt in range(_ATTEMPTS):
        first = COUNT * (1 + int.from_bytes(posix.urandom(4), "little") % _RANGES)
        # Check after writing our map, so that of two processes that pick the same range the later one notices.
        if _enter(f"0 {first} {COUNT}", lambda holder, first=first: not _is_taken(first, holder)):  # type: ignore[misc]
            return first
    raise OSError(11, "no range of user ids is free on this machine")


def enter_with_all(others: int) -> None:
    """Become root of a new user namespace that maps all of a rootless cluster's ids."""
    _enter(f"0 0 1\n1 1 {others}", lambda _: True)  # two ranges, for they are two there


def _enter(ids: str, may: Callable[[int], bool]) -> bool:
    wait, release = posix.pipe2(posix.O_CLOEXEC)
    # A process cannot write such a map for itself, so a helper creates the namespace.
    holder = syscalls.clone_sibling(syscalls.CLONE_NEWUSER)
    if not holder:
        posix.close(release)
        posix.read(wait, 1)
        posix._exit(0)
    try:
        for name in ("uid_map", "gid_map"):
            _write(f"/proc/{holder}/{name}", ids)
        if not may(holder):
            return False
        namespace = posix.open(f"/proc/{holder}/ns/user", posix.O_RDONLY | posix.O_CLOEXEC)
        syscalls.setns(namespace, syscalls.CLONE_NEWUSER)
        posix.close(namespace)
    finally:
        posix.close(release)
        posix.close(wait)
    become_root()
    return True


def become_root() -> None:
    """Switch to uid and gid 0 of the user namespace just joined."""
    posix.setgroups([])
    posix.setresgid(0, 0, 0)
    posix.setresuid(0, 0, 0)
    syscalls.prctl(syscalls.PR_SET_DUMPABLE, 0)  # a new identity may have allowed it


def _write(path: str, text: str) -> None:
    fd = posix.open(path, posix.O_WRONLY | posix.O_CLOEXEC)
    try:
        posix.write(fd, text.encode())
    finally:
        posix.close(fd)


def _is_taken(first: int, holder: int) -> bool:
    ours = processes.lines("/proc/self/uid_map")
    for name in posix.listdir("/proc"):
        if not name.isdigit() or int(name) == holder:
            continue
        mapped = processes.lines(f"/proc/{name}/uid_map")
        if mapped == ours:
            continue
        for line in mapped:
            _inside, start, count = map(int, line.split())
            if start < first + COUNT and first < start + count:
                return True
    return False


def sources(spec: dict[str, Any], note: Callable[[str], None]) -> rootfs.Sources:
    """Prepare a container's idmapped mounts in a new mount namespace, and chdir to the mount point of its root."""
    syscalls.unshare(syscalls.CLONE_NEWNS)
    users = posix.open(f"/proc/{spec['sandbox']}/ns/user", posix.O_RDONLY | posix.O_CLOEXEC)
    found = rootfs.Sources(spec)
    names = {target: source for source, target, *_ in spec["mounts"]}
    for place, tree in (*found.volumes.items(), *found.programs.items()):
        _map(tree, users, names.get(place, place))
    mount("", "/", "", MS_REC | MS_PRIVATE)
    for path in {spec["layers"], *(layers for layers, _, _ in spec["images"].values())}:
        layers = syscalls.open_tree(path, recursive=False)
        _map(layers, users, path)
        syscalls.move_mount(layers, path)
    root = rootfs.assemble(spec, found, note)
    posix.chdir(root)
    found.root = syscalls.open_tree(root)
    posix.close(users)
    return found


def _map(tree: int, users: int, path: str) -> None:
    try:
        syscalls.map_users(tree, users)
    except OSError as e:
        why = "its file system, or one that is mounted in it, cannot map user ids, which hostUsers: false needs"
        raise OSError(e.errno, f"{path}: {why} ({posix.strerror(e.errno or 0)})") from e
