"""User namespaces for pods with ``hostUsers: false`` (KEP-127): each pod gets 65,536 host ids of its own.

Ranges in use are read from the uid maps of running processes. So no allocation file is needed, and ranges never
collide with those of other nodes, clusters or engines on the host.

Files keep their owners on disk: volumes and image layers are idmapped mounts. Only the host's root can create those,
so they are prepared here before the container's process joins the pod. The writable layer is simply owned by the
pod's root.
"""

import posix
from posixpath import dirname, islink

from . import identity, processes, rootfs, syscalls

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from .specs import ContainerSpec

COUNT = 1 << 16
# The number of ranges. It excludes the host's own, the first, and ends at 2^31, as many programs treat ids as signed.
_RANGES = (1 << 15) - 1
_ATTEMPTS = 100
_EAGAIN = 11


def enter_new() -> int:
    """Become root of a new user namespace with a free id range, and return the range's first host id."""
    for _attempt in range(_ATTEMPTS):
        first = COUNT * (1 + int.from_bytes(posix.urandom(4), "little") % _RANGES)
        # Check after writing our map, so that of two processes that pick the same range the later one notices.
        if _enter(f"0 {first} {COUNT}", lambda holder, first=first: not _is_taken(first, holder)):  # type: ignore[misc]
            return first
    raise OSError(_EAGAIN, "no range of user ids is free on this machine")


def enter_with_all(others: int, high_ids: list[int]) -> None:
    """Become root of a new user namespace that maps all of a rootless cluster's ids, and the pod's ``high_ids``."""
    _enter(identity.id_map(others, high_ids), lambda _: True)


def _enter(ids: str, is_acceptable: Callable[[int], bool]) -> bool:
    """Join a new user namespace with the id map ``ids``, unless ``is_acceptable(helper's pid)`` rejects it."""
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
        if not is_acceptable(holder):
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
    """Return whether any process but ``holder`` is in a user namespace that overlaps the range from ``first``."""
    own_map = processes.lines("/proc/self/uid_map")
    for name in posix.listdir("/proc"):
        if not name.isdigit() or int(name) == holder:
            continue
        mapped = processes.lines(f"/proc/{name}/uid_map")
        if mapped == own_map:
            continue
        for line in mapped:
            _inside, start, count = map(int, line.split())
            if start < first + COUNT and first < start + count:
                return True
    return False


def sources(spec: ContainerSpec, note: Callable[[str], None]) -> rootfs.Sources:
    """Prepare a container's idmapped mounts in a new mount namespace, and chdir to the mount point of its root."""
    syscalls.unshare(syscalls.CLONE_NEWNS)
    users = posix.open(f"/proc/{spec['sandbox']}/ns/user", posix.O_RDONLY | posix.O_CLOEXEC)
    prepared = rootfs.Sources(spec)
    names = {each["target"]: each["source"] for each in spec["mounts"]}
    owned = {path: tree for path, tree in prepared.programs.items() if path not in prepared.disowned}
    for mount_point, tree in (*prepared.volumes.items(), *owned.items()):
        _map(tree, users, names.get(mount_point, mount_point))
    layer_directories = set()
    for image in (spec, *spec["images"].values()):
        directory = image["layers"]
        layer_directories.add(directory)
        # A layer in the user's cache is a symlink to a directory within its entry there.
        links = filter(islink, (f"{directory}/{name}" for name in image["lower"]))
        layer_directories.update(dirname(posix.readlink(link)) for link in links)
    for path in layer_directories:
        layers = syscalls.open_tree(path, recursive=False)
        _map(layers, users, path)
        syscalls.move_mount(layers, path)
    root = rootfs.assemble(spec, prepared, note)
    posix.chdir(root)
    prepared.root = syscalls.open_tree(root)
    posix.close(users)
    return prepared


def _map(tree: int, users: int, path: str) -> None:
    try:
        syscalls.map_users(tree, users)
    except OSError as error:
        reason = "its file system, or one that is mounted in it, cannot map user ids, which hostUsers: false needs"
        raise OSError(error.errno, f"{path}: {reason} ({posix.strerror(error.errno or 0)})") from error
