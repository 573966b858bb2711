"""Builds a container's root filesystem (overlay, /proc, /sys, /dev, volumes) and pivots into it.

This runs in the container's new mount namespace, so all mounts disappear with the container. Bind sources are opened
as detached mounts (``open_tree``) before the namespace leaves the host's propagation groups, which makes
``mountPropagation`` work. Targets are resolved inside the new root, whatever symlinks the image holds.
"""

from __future__ import annotations

import posix
import stat
from posixpath import basename, normpath

from . import anonymous, paths, programs, syscalls
from .syscalls import MS_BIND, MS_NODEV, MS_NOEXEC, MS_NOSUID, MS_PRIVATE, MS_RDONLY, MS_REC, MS_REMOUNT, mount

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

Trees = dict[str, int]

_DEVICES = ("null", "zero", "full", "random", "urandom", "tty")
_CGROUPS = "/sys/fs/cgroup"
_MAX_OPTIONS = 4095  # bytes: the kernel silently cuts mount options at one page
_OWN_DEVICES = (*_DEVICES, "ptmx", "console", "pts", "shm", "mqueue", "fd")


def sandbox_shm(sandbox: int) -> int:
    """Return the pod's ``/dev/shm`` as a detached mount, cloned from the pause process's mount namespace."""
    theirs = posix.open(f"/proc/{sandbox}/ns/mnt", posix.O_RDONLY | posix.O_CLOEXEC)
    ours = posix.open("/proc/self/ns/mnt", posix.O_RDONLY | posix.O_CLOEXEC)
    try:
        syscalls.setns(theirs, syscalls.CLONE_NEWNS)
        tree = syscalls.open_tree("/dev/shm", recursive=False)
        syscalls.setns(ours, syscalls.CLONE_NEWNS)
        return tree
    finally:
        posix.close(theirs)
        posix.close(ours)


class Sources:
    """Opens the host paths that a container mounts as detached mounts (``open_tree`` descriptors).

    ``volumes`` and ``programs`` (host directories such as ``/usr``) are keyed by their path in the container,
    ``devices`` by their name in ``/dev``.
    """

    root = -1  # the finished overlay, for a pod with users of its own

    def __init__(self, spec: dict[str, Any]) -> None:
        self.volumes = {
            target: _source(source, volume)
            for source, target, _, _, volume in spec["mounts"]
            if target not in spec["images"] and target not in spec["anonymous"]
        }
        # Submounts are excluded, except in a user namespace, where the kernel forbids uncovering them.
        recursive = spec["mode"] == "user"
        self.programs = {path: syscalls.open_tree(path, recursive=recursive) for path in spec["programs"]}
        if recursive:
            for tree in self.programs.values():
                syscalls.make_readonly(tree, recursive=True)
        self.devices = {name: syscalls.open_tree("/dev/" + name, recursive=False) for name in _DEVICES}


def build(spec: dict[str, Any], shm: int, sources: Sources | None, note: Callable[[str], None]) -> None:
    """Build the container's root filesystem and pivot into it. ``shm`` is the pod's ``/dev/shm`` mount, or -1.

    For a pod with a user namespace, :mod:`.users` has prepared ``sources``, and the root is mounted on the working
    directory.
    """
    sources = sources or Sources(spec)
    mount("", "/", "", MS_REC | MS_PRIVATE)
    if sources.root >= 0:
        syscalls.move_mount(sources.root, ".")
        root = paths.by_descriptor(sources.root)
    else:
        root = assemble(spec, sources, note)
    for path in spec["hide"]:
        _hide(root, path)
    _proc(root, spec, note)
    _sys(root, spec)
    _dev(root, spec, shm, sources.devices, note)
    for path in spec["masked"]:  # before any volume: what a pod brings must not stand in their way
        _hide(root, path, "size=0")
    for path in spec["readonly_paths"]:
        _make_readonly(root, path)
    for _, target, readonly, propagation, _ in sorted(spec["mounts"], key=lambda m: normpath(m[1]).count("/")):
        if target in spec["recursive_readonly"]:
            syscalls.make_readonly(sources.volumes[target], recursive=True)
        _volume(root, target, sources.volumes[target], readonly, propagation)
    enter(root)


def finish(spec: dict[str, Any]) -> None:
    """Mount the terminal at ``/dev/console`` and make the root read-only, if the spec asks for these. Call inside the
    new root, once the terminal and the working directory exist.
    """
    # With a volume at /dev the file may be the host's, and a mount on it could propagate there.
    if spec["tty"] and not any(normpath(m[1]).strip("/") in ("dev", "dev/console") for m in spec["mounts"]):
        console = syscalls.open_tree("/proc/self/fd/0", recursive=False)
        target = paths.inside("/", "/dev/console", make="file")
        syscalls.move_mount(console, paths.by_descriptor(target))
        posix.close(console)
        posix.close(target)
    if spec["readonly"]:
        _remount_readonly("/")


def assemble(spec: dict[str, Any], sources: Sources, note: Callable[[str], None]) -> str:
    """Mount the image as the container's root, add image volumes and anonymous volumes to ``sources``, and return the
    root's path. ``note(text)`` reports a warning.

    These steps need access to the node's directories, so for a pod with a user namespace they run as the host's
    root, before the process joins that namespace.
    """
    directory = spec["directory"]
    root = directory + "/rootfs"
    sources.volumes |= images(spec)
    overlay(spec, root, note)
    for number, path in enumerate(spec["anonymous"]):
        sources.volumes[path] = anonymous.create(root, path, f"{directory}/volume-{number}", spec["users"])
    for path, tree in sources.programs.items():
        _volume(root, path, tree, True, "PRIVATE")
    if sources.programs:
        targets = {target: stat.S_ISDIR(posix.fstat(tree).st_mode) for target, tree in sources.volumes.items()}
        programs.merge(spec, root, {spec["cwd"]: True, **targets})
    return root


def _mount_layers(target: str, flags: int, layers: str, lower: list[str], options: str) -> None:
    """Mount an overlay at ``target`` whose lower directories are ``lower``, relative to the directory ``layers``. If
    their names would exceed the kernel's limit on mount options, they are passed as file descriptor numbers instead.
    """
    posix.chdir(layers or "/")
    names = ":".join(map(_escape, lower))
    opened = []
    if len(f"lowerdir={names}{options}".encode(errors="surrogateescape")) > _MAX_OPTIONS:
        opened = [posix.open(name, paths.O_PATH | posix.O_CLOEXEC) for name in lower]
        names = ":".join(map(str, opened))
        posix.chdir("/proc/self/fd")
    try:
        mount("overlay", target, "overlay", flags, f"lowerdir={names}{options}")
    finally:
        for fd in opened:
            posix.close(fd)


def _escape(path: str) -> str:
    return path.replace("\\", "\\\\").replace(":", "\\:").replace(",", "\\,")


def images(spec: dict[str, Any]) -> Trees:
    """Return the image volumes as detached mounts, keyed by target. Call in a private mount namespace."""
    place = spec["directory"] + "/rootfs"
    found = {}
    options = ",userxattr" if spec["mode"] == "user" else ""
    for target, (layers, lower, path) in spec["images"].items():
        # An overlay without an upper layer has two lower ones at least: what it is mounted over is empty.
        _mount_layers(place, MS_RDONLY | MS_NODEV, layers, [*lower, place], options)
        try:
            found[target] = syscalls.open_tree(inside(place, path) if path else place, recursive=False)
        except FileNotFoundError:
            raise OSError(2, f"{path}: the image has no such file or directory") from None
        finally:
            syscalls.umount(place)
    return found


def overlay(spec: dict[str, Any], root: str, note: Callable[[str], None]) -> None:
    """Mount the image's layers at ``root``, with a writable layer on top. For an image without layers, the empty
    directory ``root`` serves as the lower layer.

    If the container's directory cannot hold an upper layer, a tmpfs is used and ``note(text)`` reports that.
    """
    options = ",userxattr" if spec["mode"] == "user" else ""

    def attempt(place: str) -> None:
        if spec["users"]:
            posix.chown(place + "/upper", spec["users"], spec["users"])
        upper = f",upperdir={_escape(place)}/upper,workdir={_escape(place)}/work{options}"
        _mount_layers(root, MS_NODEV, spec["layers"], spec["lower"] or [root], upper)

    try:
        attempt(spec["directory"])
    except OSError as e:
        # EINVAL: a directory that is on an overlay itself (a node in a container) or on NFS cannot be an upper layer.
        if e.errno != 22:
            raise
        scratch = spec["directory"] + "/scratch"
        posix.mkdir(scratch)
        mount("tmpfs", scratch, "tmpfs", MS_NODEV, "mode=755")
        posix.mkdir(scratch + "/upper")
        posix.mkdir(scratch + "/work")
        attempt(scratch)
        note("the state directory cannot hold an overlay's upper layer: the container's writes are kept in memory")


def _source(path: str, volume: str) -> int:
    """Return a detached mount of ``path``, guaranteed to be inside ``volume`` despite concurrent writers."""
    if not volume:
        return syscalls.open_tree(path)
    assert path == volume or path.startswith(volume.rstrip("/") + "/"), f"{path} is not in {volume}"
    fd = paths.beneath(volume, path[len(volume) :])
    try:
        return syscalls.open_tree(paths.by_descriptor(fd))
    finally:
        posix.close(fd)


def inside(root: str, path: str) -> str:
    """Resolve ``path`` as if ``root`` were ``/``, and return a ``/proc/self/fd`` path that pins the result until exec."""
    return paths.by_descriptor(paths.inside(root, path))


def _target(root: str, path: str, *, directory: bool) -> str:
    """Create the mount point ``path`` if it is missing, and return it pinned so that it cannot be swapped for a
    symlink.
    """
    return paths.by_descriptor(paths.inside(root, path, make="directory" if directory else "file"))


def _hide(root: str, path: str, options: str = "size=4k,mode=000") -> None:
    try:
        place = inside(root, path)
    except (FileNotFoundError, NotADirectoryError):
        return
    mode = posix.stat(place).st_mode
    if stat.S_ISDIR(mode):
        mount("tmpfs", place, "tmpfs", MS_RDONLY | MS_NOSUID | MS_NODEV | MS_NOEXEC, options)
    else:
        mount("/dev/null", place, "", MS_BIND)


def _proc(root: str, spec: dict[str, Any], note: Callable[[str], None]) -> None:
    target = _target(root, "/proc", directory=True)
    try:
        mount("proc", target, "proc", MS_NOSUID | MS_NODEV | MS_NOEXEC)
    except PermissionError:
        # The kernel refuses a new /proc where the one we have is partly covered: a user's cluster inside a container.
        if spec["users"]:
            raise
        mount("/proc", target, "", MS_BIND | MS_REC)
        note("a new /proc is not allowed here: the container sees the processes of the host")


def _sys(root: str, spec: dict[str, Any]) -> None:
    """Mount ``/sys`` and ``/sys/fs/cgroup``, read-only unless the container is privileged."""
    flags = MS_NOSUID | MS_NODEV | MS_NOEXEC | (0 if spec["privileged"] else MS_RDONLY)
    target = _target(root, "/sys", directory=True)
    views = spec["cgroup_view"]
    try:
        mount("sysfs", target, "sysfs", flags)
    except PermissionError:
        # A user namespace gets a new sysfs only with a network of its own, and only if the host's is not partly masked.
        if spec["mode"] != "user":
            raise
        _bind_readonly("/sys", target)
        if views:  # the kernel refuses to mount cgroup2 directly on top of cgroup2
            mount("tmpfs", inside(root, _CGROUPS), "tmpfs", MS_RDONLY, "size=4k")
    else:
        if spec["mode"] == "user" and not views:
            _bind_readonly(_CGROUPS, inside(root, _CGROUPS))
    if not views:
        return
    place = inside(root, _CGROUPS)
    if views[0][1] == "cgroup2":
        mount("cgroup", place, "cgroup2", flags)
        return
    mount("tmpfs", place, "tmpfs", flags & ~MS_RDONLY, "mode=755,size=64k")
    for name, fstype, controllers in views:
        mount("cgroup", _target(root, f"{_CGROUPS}/{name}", directory=True), fstype, flags, controllers)
        if "," in name:  # cpu,cpuacct: programs look for each controller by its own name
            for controller in name.split(","):
                posix.symlink(name, f"{inside(root, _CGROUPS)}/{controller}")
    if flags & MS_RDONLY:
        _remount_readonly(inside(root, _CGROUPS))


def _bind_readonly(source: str, target: str) -> None:
    """Bind-mount a host directory and its submounts, all read-only. Otherwise root in a rootless pod could modify the
    cgroups of the user who runs the cluster.
    """
    tree = syscalls.open_tree(source)
    syscalls.make_readonly(tree, recursive=True)
    syscalls.move_mount(tree, target)


def _dev(root: str, spec: dict[str, Any], shm: int, devices: Trees, note: Callable[[str], None]) -> None:
    mount("tmpfs", _target(root, "/dev", directory=True), "tmpfs", MS_NOSUID, "mode=755,size=65536k")
    dev = inside(root, "/dev")
    for name, tree in devices.items():
        syscalls.move_mount(tree, _target(root, f"/dev/{name}", directory=False))
    if spec["privileged"] and spec["mode"] == "root" and not spec["users"]:  # whose root makes no devices
        _host_devices("/dev", dev, _OWN_DEVICES)
    for link, to in (("fd", "/proc/self/fd"), ("stdin", "/proc/self/fd/0"), ("stdout", "/proc/self/fd/1")):
        posix.symlink(to, f"{dev}/{link}")
    posix.symlink("/proc/self/fd/2", f"{dev}/stderr")
    if posix.access("/proc/kcore", posix.F_OK):
        posix.symlink("/proc/kcore", f"{dev}/core")
    posix.symlink("pts/ptmx", f"{dev}/ptmx")
    for name in ("pts", "shm", "mqueue"):
        posix.mkdir(f"{dev}/{name}", 0o755)
    group = ",gid=5" if spec["set_groups"] else ""
    mount("devpts", f"{dev}/pts", "devpts", MS_NOSUID | MS_NOEXEC, f"newinstance,ptmxmode=0666,mode=0620{group}")
    if shm >= 0:
        syscalls.move_mount(shm, f"{dev}/shm")
    else:
        mount("/dev/shm", f"{dev}/shm", "", MS_BIND)
    try:
        mount("mqueue", f"{dev}/mqueue", "mqueue", MS_NOSUID | MS_NODEV | MS_NOEXEC)
    except OSError as e:
        if e.errno not in (1, 19):  # EPERM: hostIPC of a user; ENODEV: a kernel without message queues
            raise
        note(f"no /dev/mqueue: {e.strerror}")


def _host_devices(source: str, target: str, skipped: tuple[str, ...] = ()) -> None:
    """Give a privileged container every device below the host's ``source``, ``/dev/net/tun`` and the like included."""
    for name in {*posix.listdir(source)}.difference(skipped):
        theirs = f"{source}/{name}"
        ours = f"{target}/{name}"
        try:
            info = posix.lstat(theirs)
            if stat.S_ISDIR(info.st_mode) and info.st_dev == posix.stat(source).st_dev:  # not what is mounted there
                posix.mkdir(ours, 0o755)
                _host_devices(theirs, ours)
                if not posix.listdir(ours):
                    posix.rmdir(ours)
            elif stat.S_ISCHR(info.st_mode) or stat.S_ISBLK(info.st_mode):
                posix.mknod(ours, info.st_mode, info.st_rdev)
                posix.chown(ours, info.st_uid, info.st_gid)
                posix.chmod(ours, stat.S_IMODE(info.st_mode))
        except FileNotFoundError:  # unplugged meanwhile
            continue


def _volume(root: str, target: str, tree: int, readonly: bool, propagation: str) -> None:
    directory = stat.S_ISDIR(posix.fstat(tree).st_mode)
    try:
        place = _target(root, target, directory=directory)
    except OSError as e:
        raise OSError(e.errno, f"create the mount point {target}: {e.strerror}") from e
    syscalls.move_mount(tree, place)
    mounted = paths.by_descriptor(tree)  # not by its name, which may be another's by now
    if readonly:
        _remount_readonly(mounted)
    kind = {"HOST_TO_CONTAINER": syscalls.MS_SLAVE, "BIDIRECTIONAL": syscalls.MS_SHARED}.get(propagation, MS_PRIVATE)
    mount("", mounted, "", kind | MS_REC)


def _remount_readonly(path: str) -> None:
    """Remount a mount read-only, keeping its other flags, which a user namespace may not drop."""
    kept = posix.statvfs(path).f_flag & (MS_NOSUID | MS_NODEV | MS_NOEXEC | 1024 | 2048)  # noatime, nodiratime
    mount("", path, "", MS_REMOUNT | MS_BIND | MS_RDONLY | kept)


def _make_readonly(root: str, path: str) -> None:
    try:
        place = inside(root, path)
    except (FileNotFoundError, NotADirectoryError):  # this kernel does not have it
        return
    tree = syscalls.open_tree(place)
    syscalls.move_mount(tree, place)
    _remount_readonly(paths.by_descriptor(tree))


def enter(root: str) -> None:
    """Pivot into ``root`` and unmount the old root."""
    posix.chdir(root)
    syscalls.pivot_root(".", ".")
    # The old root lies over the new one now; take it off.
    syscalls.umount(".")
    posix.chdir("/")
    assert basename(posix.getcwd()) == ""
