"""Builds a container's root filesystem (overlay, /proc, /sys, /dev, volumes) and pivots into it.

This runs in the container's new mount namespace, so all mounts disappear with the container. That namespace starts as
a peer of the node's, and so is every bind mount made from it. :class:`Sources` therefore ends the propagation before
anything is mounted: only a ``Bidirectional`` volume stays a peer. Targets are resolved inside the new root, whatever
symlinks the image or a volume holds.
"""

import posix
import stat
from posixpath import basename, normpath

from . import anonymous, dev, identity, mounts, paths, processes, programs, syscalls, whiteouts
from .syscalls import MS_BIND, MS_NODEV, MS_NOEXEC, MS_NOSUID, MS_PRIVATE, MS_RDONLY, MS_REC, MS_SHARED, MS_SLAVE, mount

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from .specs import ContainerSpec, OverlaySpec

type Trees = dict[str, int]

_CGROUPS = "/sys/fs/cgroup"
_MAX_OPTIONS = 4095  # bytes: the kernel silently cuts mount options at one page
_ENOENT = 2
_EINVAL = 22
_PROPAGATION = {"BIDIRECTIONAL": MS_SHARED, "HOST_TO_CONTAINER": MS_SLAVE, "PRIVATE": MS_PRIVATE}
_PROC_IS_COVERED = (
    "the container would see the node's processes: the kernel allows no new /proc while a part of the node's is "
    "covered. In Docker, add --security-opt systempaths=unconfined"
)
_SHM_WOULD_PROPAGATE = (
    "the pod's /dev/shm would propagate to the node, because shm is no mount point in the Bidirectional volume at "
    "/dev: use HostToContainer, or mount the volume elsewhere"
)
_MKNOD = 1 << identity.CAPABILITIES.index("MKNOD")


def sandbox_shm(sandbox: int) -> int:
    """Return the pod's ``/dev/shm`` as a detached mount, cloned from the pause process's mount namespace."""
    sandbox_namespace = posix.open(f"/proc/{sandbox}/ns/mnt", posix.O_RDONLY | posix.O_CLOEXEC)
    own_namespace = posix.open("/proc/self/ns/mnt", posix.O_RDONLY | posix.O_CLOEXEC)
    try:
        syscalls.setns(sandbox_namespace, syscalls.CLONE_NEWNS)
        tree = syscalls.open_tree("/dev/shm", recursive=False)
        syscalls.setns(own_namespace, syscalls.CLONE_NEWNS)
        return tree
    finally:
        posix.close(sandbox_namespace)
        posix.close(own_namespace)


def keep_peers(spec: ContainerSpec) -> None:
    """Open a rootless container's ``Bidirectional`` volumes, and add them to the spec as ``peers``.

    Call before joining the pod's user namespace: a mount namespace that is made there has only slaves of the node's.
    """
    spec["peers"] = _clone_volumes(spec, "BIDIRECTIONAL")


class Sources:
    """Opens the host paths that a container mounts as detached mounts (``open_tree`` descriptors), and leaves the
    calling process's mount namespace private. Create it first thing in a new mount namespace.

    ``volumes`` and ``programs`` (host directories such as ``/usr``) are keyed by their path in the container.
    ``private`` has the paths in ``programs`` that must be masked.
    """

    root: int  # the finished overlay; set only for a pod with users of its own

    def __init__(self, spec: ContainerSpec) -> None:
        # A clone propagates as its original does at that moment.
        self.volumes: Trees = spec.get("peers") or _clone_volumes(spec, "BIDIRECTIONAL")
        mount("", "/", "", MS_REC | MS_SLAVE)
        self.volumes |= _clone_volumes(spec, "HOST_TO_CONTAINER")
        mount("", "/", "", MS_REC | MS_PRIVATE)
        self.volumes |= _clone_volumes(spec, "PRIVATE")
        self.cgroups = _clone_own_cgroups(spec)
        # Submounts are excluded, except in a user namespace, where the kernel forbids uncovering them.
        recursive = spec["mode"] == "user"
        self.programs = {path: syscalls.open_tree(path, recursive=recursive) for path in spec["programs"]}
        if recursive:
            for tree in self.programs.values():
                syscalls.make_readonly(tree, recursive=True)
        self.disowned = programs.disown(spec, self.programs)
        self.guarded = programs.guard(spec, self.programs, self.disowned)
        self.closed = self.disowned | self.guarded  # the kernel refuses their private files
        self.private = programs.private_paths(spec, [path for path in self.programs if path not in self.closed])


def _clone_volumes(spec: ContainerSpec, wanted: str) -> Trees:
    """Return the volumes from the node whose propagation is ``wanted``."""
    return {
        each["target"]: _source(each["source"], each["volume"])
        for each in spec["mounts"]
        if each["propagation"] == wanted and each["target"] not in (*spec["images"], *spec["anonymous"])
    }


def build(
    spec: ContainerSpec, shm: int | None, sources: Sources | None, note: Callable[[str], None]
) -> tuple[identity.Ids, int | None]:
    """Build the container's root filesystem and pivot into it. ``shm`` is the pod's ``/dev/shm`` mount, if any.

    Return the ids of the container's user, which come from the image's files and not from a volume over them, and the
    ``console`` for :func:`finish`.

    For a pod with a user namespace, :mod:`.users` has prepared ``sources``, and the root is mounted on the working
    directory.
    """
    if sources is None:
        sources = Sources(spec)
        root = inside(assemble(spec, sources, note), "/")
    else:
        syscalls.move_mount(sources.root, ".")
        root = paths.by_descriptor(sources.root)
    uid, gid, groups, _home = identity.resolve(
        spec["user"], spec["group"], spec["groups"], strict=spec["strict_groups"], root=root
    )
    _mount_proc(root, spec)
    _mount_sys(root, spec, sources.cgroups)
    devices = dev.create(root, spec, shm)
    null = paths.beneath(devices, "null")  # opened now, since a volume may cover it
    dev.reopen_stdin(null)
    targets = [normpath(each["target"]) for each in spec["mounts"]]
    _mask_private(root, sources.private, targets, null)
    for path in spec["hide"]:
        try:
            mounts.mask(root, path, null, "size=4k,mode=000")
        except PermissionError:
            if not any(path.startswith(directory + "/") for directory in sources.closed):  # else nobody gets there
                raise
    for each in sorted(spec["mounts"], key=lambda each: _depth(each["target"])):
        target = each["target"]
        if target in spec["recursive_readonly"]:
            syscalls.make_readonly(sources.volumes[target], recursive=True)
        _mount_volume(root, target, sources.volumes[target], each["readonly"], each["propagation"])
    at_dev = [each["propagation"] for each in spec["mounts"] if normpath(each["target"]) == "/dev"]
    if shm is not None and at_dev and "/dev/shm" not in targets:  # as under containerd
        if "BIDIRECTIONAL" in at_dev:
            _isolate_shm(root)
        _mount_volume(root, "/dev/shm", syscalls.open_tree(f"{devices}/shm"), False, "PRIVATE")
    dev.create_links(devices)
    console = dev.create_console(devices) if spec["tty"] else None
    # After the volumes, one of which may be the node's /proc or /sys.
    for path in spec["readonly_paths"]:
        mounts.make_readonly(root, path)
    for path in spec["masked"]:
        mounts.mask(root, path, null, "size=0")
    enter(root)
    if not posix.access("/dev/null", posix.F_OK):  # runc fails here too
        raise OSError(_ENOENT, "stat /dev/null: no such file or directory: mount the volume at /dev elsewhere")
    return (uid, gid, groups), console


def _isolate_shm(root: str) -> None:
    """Make the ``/dev/shm`` of a ``Bidirectional`` volume private, so that a mount on it does not cover the node's."""
    try:
        mount("", inside(root, "/dev/shm"), "", MS_PRIVATE)
    except OSError as error:
        if error.errno not in (_ENOENT, _EINVAL):
            raise
        raise OSError(error.errno, _SHM_WOULD_PROPAGATE) from None


def _mask_private(root: str, private: list[str], targets: list[str], null: int) -> None:
    """Mask the host's ``private`` paths. A directory with one of the mount ``targets`` in it has to stay writable."""
    for path in private:
        try:
            if any(target.startswith(path + "/") for target in targets):
                mount("tmpfs", inside(root, path), "tmpfs", MS_NODEV, "size=64k,mode=755")
            else:
                mounts.mask(root, path, null, "size=4k,mode=755")
        except FileNotFoundError:  # it has just been removed
            continue


def _depth(path: str) -> int:
    return normpath(path).lstrip("/").count("/")  # normpath keeps two leading slashes


def finish(spec: ContainerSpec, console: int | None) -> None:
    """Mount the terminal on the descriptor ``console``, if there is one, and close that. Make the root read-only, if
    the spec asks for it.

    Call inside the new root, once the terminal and the working directory exist.
    """
    if console is not None:
        mount(paths.by_descriptor(0), paths.by_descriptor(console), "", MS_BIND)
        posix.close(console)
    if spec["readonly"]:
        mounts.remount_readonly("/")


def assemble(spec: ContainerSpec, sources: Sources, note: Callable[[str], None]) -> str:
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
        _mount_volume(inside(root, "/"), path, tree, True, "PRIVATE")
    if sources.programs:
        targets = {target: stat.S_ISDIR(posix.fstat(tree).st_mode) for target, tree in sources.volumes.items()}
        unguarded = programs.merge(spec, root, {spec["cwd"]: True, **targets}, sources.guarded)
        sources.private += programs.private_paths(spec, unguarded)
    return root


def _mount_layers(target: str, flags: int, layers: str, lower: list[str], options: str) -> None:
    """Mount an overlay at ``target`` whose lower directories are ``lower``, relative to the directory ``layers``.

    If their names would exceed the kernel's limit on mount options, they are passed as file descriptor numbers instead.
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


def images(spec: ContainerSpec) -> Trees:
    """Return the image volumes as detached mounts, keyed by target. Call in a private mount namespace."""
    mount_point = spec["directory"] + "/rootfs"
    trees = {}
    options = ",userxattr" if spec["mode"] == "user" else ""
    for number, (target, image) in enumerate(spec["images"].items()):
        layers = image["layers"]
        path = image["path"]
        lower = whiteouts.add_layers(layers, image["lower"], f"{spec['directory']}/whiteouts-{number}")
        # An overlay without an upper layer needs two lower ones, so the empty mount point is added as one.
        _mount_layers(mount_point, MS_RDONLY | MS_NODEV, layers, [*lower, mount_point], options)
        try:
            trees[target] = syscalls.open_tree(inside(mount_point, path) if path else mount_point, recursive=False)
        except FileNotFoundError:
            raise OSError(_ENOENT, f"{path}: the image has no such file or directory") from None
        finally:
            syscalls.umount(mount_point)
    return trees


def overlay(spec: OverlaySpec, root: str, note: Callable[[str], None]) -> None:
    """Mount the image's layers at ``root``, with a writable layer on top.

    The spec's ``lower`` gains the layers that apply the image's recorded deletions (see :mod:`.whiteouts`). For an
    image without layers, the empty directory ``root`` serves as the lower layer.

    If the container's directory cannot hold an upper layer, a tmpfs is used and ``note(text)`` reports that.
    """
    spec["lower"] = whiteouts.add_layers(spec["layers"], spec["lower"], spec["directory"] + "/whiteouts")
    options = ",userxattr" if spec["mode"] == "user" else ""
    # Such a container can create any device in /dev. Tools that build a chroot need that elsewhere too.
    creates_devices = spec["mode"] == "root" and not spec["users"] and spec["capabilities"] & _MKNOD
    flags = 0 if creates_devices else MS_NODEV

    def attempt(directory: str) -> None:
        if spec["users"]:
            posix.chown(directory + "/upper", spec["users"], spec["users"])
        upper = f",upperdir={_escape(directory)}/upper,workdir={_escape(directory)}/work{options}"
        _mount_layers(root, flags, spec["layers"], spec["lower"] or [root], upper)

    try:
        attempt(spec["directory"])
    except OSError as error:
        # EINVAL: a directory that is on an overlay itself (a node in a container) or on NFS cannot be an upper layer.
        if error.errno != _EINVAL:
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
    """Resolve ``path`` as if ``root`` were ``/``. Return a ``/proc/self/fd`` path that pins the result until exec."""
    return paths.by_descriptor(paths.inside(root, path))


def _mount_proc(root: str, spec: ContainerSpec) -> None:
    """Mount a new ``/proc``. A rootless ``hostPID`` container may not, and gets the node's, which shows the same."""
    target = mounts.ordinary_directory(root, "/proc")
    try:
        mount("proc", target, "proc", MS_NOSUID | MS_NODEV | MS_NOEXEC)
    except PermissionError as error:
        if spec["users"]:
            raise
        if _has_own_pids():
            raise OSError(error.errno, _PROC_IS_COVERED) from None
        mount("/proc", target, "", MS_BIND | MS_REC)


def _has_own_pids() -> bool:
    """Return whether this process is in a PID namespace below that of the node's ``/proc``."""
    return any(line.startswith("NSpid:") and len(line.split()) > 2 for line in processes.lines("/proc/self/status"))


def keeps_cgroup_namespace(spec: ContainerSpec) -> bool:
    """Return whether a container with cgroups stays in the node's cgroup namespace, as a privileged one does."""
    return spec["privileged"] and bool(spec["cgroups"])


def _clone_own_cgroups(spec: ContainerSpec) -> Trees:
    """Return a container's v1 cgroups by the name of their hierarchy, if it cannot mount those itself.

    A user namespace may mount only the cgroups of a namespace that it owns.
    """
    if not spec["users"] or not keeps_cgroup_namespace(spec):
        return {}
    own = {posix.stat(directory).st_dev: directory for directory in spec["cgroups"]}
    names = [view["name"] for view in spec["cgroup_view"] if view["type"] == "cgroup"]
    return {name: syscalls.open_tree(own[posix.stat(f"{_CGROUPS}/{name.split(',')[0]}").st_dev]) for name in names}


def _mount_sys(root: str, spec: ContainerSpec, own_cgroups: Trees) -> None:
    """Mount ``/sys`` and ``/sys/fs/cgroup``, read-only unless the container is privileged."""
    flags = MS_NOSUID | MS_NODEV | MS_NOEXEC | (0 if spec["privileged"] else MS_RDONLY)
    target = mounts.ordinary_directory(root, "/sys")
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
        if spec["node_cgroups"] and not views:
            _bind_readonly(_CGROUPS, inside(root, _CGROUPS))
    if not views:
        return
    mount_point = inside(root, _CGROUPS)
    if views[0]["type"] == "cgroup2" and keeps_cgroup_namespace(spec):
        # A new mount in the host's namespace would reset the options of the host's, such as nsdelegate.
        # A user namespace may not make one at all.
        mount(_CGROUPS, mount_point, "", MS_BIND | MS_REC)
        return
    if views[0]["type"] == "cgroup2":
        # Without a cgroup of its own, the container sees the kubelet's, which even a privileged one must not change.
        mount("cgroup", mount_point, "cgroup2", flags if spec["cgroups"] else flags | MS_RDONLY)
        return
    mount("tmpfs", mount_point, "tmpfs", flags & ~MS_RDONLY, "mode=755,size=64k")
    for view in views:
        name = view["name"]
        hierarchy = mounts.create_mount_point(root, f"{_CGROUPS}/{name}", directory=True)
        if own_cgroups:
            syscalls.move_mount(own_cgroups[name], hierarchy)
        else:
            mount("cgroup", hierarchy, view["type"], flags, view["options"])
            if keeps_cgroup_namespace(spec):
                _show_own_cgroup(root, f"{_CGROUPS}/{name}", view["options"])
        if "," in name:  # cpu,cpuacct: programs look for each controller by its own name
            for controller in name.split(","):
                posix.symlink(name, f"{inside(root, _CGROUPS)}/{controller}")
    if flags & MS_RDONLY:
        mounts.remount_readonly(inside(root, _CGROUPS))


def _show_own_cgroup(root: str, path: str, controllers: str) -> None:
    """Replace the v1 hierarchy that is mounted at ``path`` with this process's cgroup in it, as runc shows it."""
    entries = (line.split(":", 2) for line in processes.lines("/proc/self/cgroup"))
    own = next(cgroup for _id, names, cgroup in entries if controllers.split(",")[0] in names.split(","))
    tree = syscalls.open_tree(inside(root, path + own), recursive=False)
    syscalls.umount(inside(root, path))
    syscalls.move_mount(tree, inside(root, path))


def _bind_readonly(source: str, target: str) -> None:
    """Bind-mount a host directory and its submounts, all read-only.

    Otherwise root in a rootless pod could modify the cgroups of the user who runs the cluster.
    """
    tree = syscalls.open_tree(source)
    syscalls.make_readonly(tree, recursive=True)
    syscalls.move_mount(tree, target)


def _mount_volume(root: str, target: str, tree: int, readonly: bool, propagation: str) -> None:
    directory = stat.S_ISDIR(posix.fstat(tree).st_mode)
    mount_point = mounts.create_mount_point(root, target, directory=directory, source=tree)
    try:
        syscalls.move_mount(tree, mount_point)
    except OSError as error:
        is_mismatch = directory != stat.S_ISDIR(posix.stat(mount_point).st_mode)
        reason = "not a directory" if is_mismatch else posix.strerror(error.errno or 0).lower()
        raise OSError(error.errno, f'error mounting a volume at "{target}": {reason}') from error
    mounted = paths.by_descriptor(tree)  # not by name, which a pod may have swapped by now
    if readonly:
        mounts.remount_readonly(mounted)
    # Inside a Bidirectional volume, the kernel has just made it shared.
    mount("", mounted, "", _PROPAGATION[propagation] | MS_REC)


def enter(root: str) -> None:
    """Pivot into ``root`` and unmount the old root."""
    posix.chdir(root)
    syscalls.pivot_root(".", ".")
    # The old root is now stacked on top of the new one.
    syscalls.umount(".")
    posix.chdir("/")
    assert basename(posix.getcwd()) == ""
