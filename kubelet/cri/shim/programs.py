"""Prepares the host's program directories (such as ``/usr``), which containers based on ``mk8s.local/host`` get as
read-only bind mounts: withholds their private files, and adds an image's files and mount points.

Such a bind mount hides what the image's own layers have there, and nothing can be created in it. So each directory
that needs an addition is covered by a read-only overlay of the layers on the host's directory. The deepest such
directory is chosen: an overlay does not show submounts, and in a user namespace the kernel refuses a lower directory
that has any.
"""

import _socket
import posix
import stat
from posixpath import isfile, join, normpath, split

from . import paths, private, syscalls

TYPE_CHECKING = False
if TYPE_CHECKING:
    from .specs import ContainerSpec

_WALL = 0x40000000  # for waitpid: also a child that sends no SIGCHLD
_NO_OWNER = 4294967294  # an id that no file has
_SUBORDINATE_STRANGER = 65533  # in a rootless cluster's namespace, which maps no higher ids than 65535
_ownerless: list[int] = []


def add_ownerless_namespace(spec: ContainerSpec) -> None:
    """Give a container's spec the path of the user namespace that :func:`disown` needs, if it can use one.

    Call in the spawner, which makes it once and keeps it open.
    """
    if spec["mode"] != "root" or not spec["programs"] or not _can_overlay_mapped_mounts():
        return
    try:
        if not _ownerless:
            _ownerless.append(_namespace_without_owners())
    except OSError:  # this machine has turned user namespaces off
        return
    spec["ownerless"] = f"/proc/{posix.readlink('/proc/self')}/fd/{_ownerless[0]}"


def disown(spec: ContainerSpec, trees: dict[str, int]) -> set[str]:
    """Give the files of these detached mounts no owner, and return the paths of the mounts for which that works.

    Nobody has a capability over a file without an owner, so even root gets only what its mode gives to others. That
    also holds for files that appear later. It takes root, and a file system that can map ids, unlike overlayfs.
    """
    disowned: set[str] = set()
    try:
        users = posix.open(spec["ownerless"], posix.O_RDONLY | posix.O_CLOEXEC)
    except KeyError, OSError:  # there is none, or the spawner has just ended
        return disowned
    for path, tree in trees.items():
        try:
            syscalls.map_users(tree, users)
            disowned.add(path)
        except OSError:  # guard or private_paths covers it
            continue
    posix.close(users)
    return disowned


def _can_overlay_mapped_mounts() -> bool:
    major, minor = posix.uname().release.replace("-", ".").split(".")[:2]
    return (int(major), int(minor)) >= (5, 19)


def _namespace_without_owners() -> int:
    """Return a descriptor of a new user namespace that maps only an id which no file has."""
    ours, theirs = _socket.socketpair()
    holder = syscalls.clone(syscalls.CLONE_NEWUSER)
    if not holder:
        try:
            ours.close()
            theirs.send(posix.readlink(b"/proc/self"))  # /proc may be of another PID namespace than ``holder``
            theirs.recv(1)
        finally:
            posix._exit(0)
    theirs.close()
    try:
        directory = f"/proc/{ours.recv(32).decode()}"
        for name in ("uid_map", "gid_map"):
            with open(f"{directory}/{name}", "wb", buffering=0) as file:
                file.write(f"{_NO_OWNER} {_NO_OWNER} 1".encode())
        return posix.open(f"{directory}/ns/user", posix.O_RDONLY | posix.O_CLOEXEC)
    finally:
        ours.close()
        posix.waitpid(holder, _WALL)


def guard(spec: ContainerSpec, trees: dict[str, int], disowned: set[str]) -> set[str]:
    """Replace the mounts that are not ``disowned`` by overlays of a stranger's, and return the paths where that works.

    An overlay opens a file only if whoever mounted it may do so too, so even root gets what the mode gives to others.
    It takes root or subordinate ids, and cannot be mapped for a pod with users of its own. Call in a private mount
    namespace.
    """
    wanted = [path for path in trees if path not in disowned]
    if not wanted or spec["surveyed"] is not None or spec["users"]:
        return set()
    mount = _mount_as_stranger if spec["mode"] == "root" else _mount_as_subordinate
    guarded = set()
    empty = spec["directory"] + "/empty"  # an overlay without an upper layer needs two lower ones
    posix.mkdir(empty, 0o755)
    below = paths.by_descriptor(posix.open(empty, paths.O_PATH | posix.O_CLOEXEC))
    for path in wanted:
        try:
            mount(below, f"lowerdir={path}:{below}")
        except OSError:  # such as on two overlays already; private_paths covers it
            continue
        posix.close(trees[path])
        trees[path] = syscalls.open_tree(empty, recursive=False)
        syscalls.umount(empty)
        guarded.add(path)
    return guarded


def _mount_as_stranger(target: str, options: str) -> None:
    groups = posix.getgroups()
    posix.setgroups([])
    try:
        syscalls.set_file_ids(_NO_OWNER, _NO_OWNER)
        syscalls.mount("overlay", target, "overlay", syscalls.MS_RDONLY | syscalls.MS_NODEV, options)
    finally:
        syscalls.set_file_ids(posix.geteuid(), posix.getegid())
        posix.setgroups(groups)
        syscalls.prctl(syscalls.PR_SET_DUMPABLE, 0)  # a new identity may have allowed it


def _mount_as_subordinate(target: str, options: str) -> None:
    """Mount in a child, since the user's supplementary groups have no ids here, and so could not be taken again."""
    child = syscalls.clone(0)
    if not child:
        try:
            posix.setgroups([])
            syscalls.set_file_ids(_SUBORDINATE_STRANGER, _SUBORDINATE_STRANGER)
            syscalls.mount("overlay", target, "overlay", syscalls.MS_RDONLY | syscalls.MS_NODEV, f"{options},userxattr")
            posix._exit(0)
        finally:
            posix._exit(1)
    if posix.waitpid(child, _WALL)[1]:
        raise OSError("a subordinate user cannot mount an overlay")


def private_paths(spec: ContainerSpec, roots: list[str]) -> list[str]:
    """Return the paths to mask: the private ones below ``roots``, which are in the program directories.

    Where the image has a file of its own, that covers the host's.
    """
    if not roots or spec["mode"] == "root":
        found = private.find_afresh(roots)
    elif (surveyed := spec["surveyed"]) is None:
        found = private.find_for_user(roots, spec["listings"])
    else:
        found = private.find_for_user(private.users_own(roots), spec["listings"]) + surveyed
    layers = [join(spec["layers"], name) for name in spec["lower"]]
    return [path for path in found if not any(isfile(layer + path) for layer in layers)]


def merge(spec: ContainerSpec, root: str, targets: dict[str, bool], guarded: set[str]) -> list[str]:
    """Make the image's own files, and any missing mount points, appear inside the host's program directories below the
    container's ``root``.

    ``targets`` maps each mount point to whether it is a directory. Call after the program directories are
    bind-mounted. Return the directories that have lost their :func:`guard`: the kernel stacks only two overlays, and
    the host's own may be one.
    """
    layers = [join(spec["layers"], name) for name in spec["lower"]]
    if placeholders := _make_placeholders(spec, root, targets):
        layers.append(placeholders)
    unguarded = []
    for path in spec["programs"]:
        for directory, holders in _to_merge(spec, root, path, [each for each in layers if _has_directory(each, path)]):
            _mount_overlay(spec, root, directory, [*holders, "/" if path in guarded else root])
            if path in guarded:
                unguarded.append(directory)
    return unguarded


def _make_placeholders(spec: ContainerSpec, root: str, targets: dict[str, bool]) -> str:
    """Create an overlay layer with an empty file or directory for each mount point in ``targets`` that is missing from
    a read-only directory. Return the layer's path, or "" if none is needed.
    """
    layer = spec["directory"] + "/placeholders"
    needed = False
    for target, is_directory in sorted(targets.items()):
        if path := _missing_below_programs(root, normpath("/" + target.lstrip("/"))):
            if not needed:
                posix.mkdir(layer, 0o755)
                needed = True
            posix.close(paths.inside(layer, path, make="directory" if is_directory else "file"))
            while spec["users"] and path != "/":
                posix.chown(layer + path, spec["users"], spec["users"])
                path = split(path)[0]
    return layer if needed else ""


def _missing_below_programs(root: str, target: str) -> str:
    """If the mount point ``target`` is missing below ``root`` and its nearest existing parent is read-only, return its
    path with symlinks resolved. Otherwise return "".
    """
    existing = target
    missing = ""
    while True:
        try:
            fd = paths.inside(root, existing)
            break
        except FileNotFoundError:
            existing, name = split(existing)
            missing = f"/{name}{missing}"
        except NotADirectoryError:  # reported when it is mounted
            return ""
    try:
        if not missing or not posix.fstatvfs(fd).f_flag & posix.ST_RDONLY:
            return ""
        return posix.readlink(paths.by_descriptor(fd)).removeprefix(root) + missing
    finally:
        posix.close(fd)


def _has_directory(base: str, path: str) -> bool:
    """Whether ``path`` is a directory below ``base``, reached without a symlink."""
    try:
        fd = paths.beneath(base, path)
    except OSError:
        return False
    try:
        return stat.S_ISDIR(posix.fstat(fd).st_mode)
    finally:
        posix.close(fd)


def _to_merge(spec: ContainerSpec, root: str, path: str, layers: list[str]) -> list[tuple[str, list[str]]]:
    """Return the directories that need an overlay to show what ``layers`` have at ``path``, each with its layers.

    If the layers have only subdirectories there that the container's ``root`` has too, recurse into those.
    """
    children: dict[str, list[str]] = {}
    for layer in layers:
        for name in posix.listdir(layer + path):
            child = f"{path}/{name}"
            if not (_has_directory(layer, child) and _has_directory(root, child)):
                return [(path, layers)]
            children.setdefault(child, []).append(layer)
    found = []
    for child, holders in children.items():
        if child not in spec["programs"]:  # those get their own turn
            found += _to_merge(spec, root, child, holders)
    return found


def _mount_overlay(spec: ContainerSpec, root: str, path: str, layers: list[str]) -> None:
    """Cover ``path`` with a read-only overlay, then restore the program directories that were mounted below it."""
    below = [other for other in spec["programs"] if other.startswith(path + "/")]
    nested = {other: syscalls.open_tree(paths.by_descriptor(paths.inside(root, other))) for other in below}
    lower = [paths.beneath(base, path) for base in layers]
    target = paths.by_descriptor(paths.beneath(root, path))
    options = "lowerdir=" + ":".join(map(paths.by_descriptor, lower))
    if spec["mode"] == "user":
        options += ",userxattr"
    try:
        syscalls.mount("overlay", target, "overlay", syscalls.MS_RDONLY | syscalls.MS_NODEV, options)
    except OSError as error:
        reason = "the host's directory is read-only, and an overlay on it failed; without root it may have no submounts"
        raise OSError(
            error.errno, f"cannot add files or mount points to {path}: {reason} ({posix.strerror(error.errno or 0)})"
        ) from error
    for other, tree in nested.items():
        syscalls.move_mount(tree, paths.by_descriptor(paths.inside(root, other)))
