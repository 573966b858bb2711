"""A node's own file system: a mount namespace, which a file in ``/run`` keeps alive, as for its network.

    /                       nodefs/NODE/root in the cluster's directory; /var, /opt, /root ... start empty
    /usr, /etc              the machine's, under a writable layer in nodefs/NODE/layers
                            (without root, and with a mount below /usr: read-only but for /usr/local)
    /run, /dev/shm          in memory
    /proc, /sys, /dev       the machine's kernel

Nothing is mounted in the machine's own namespace, so deleting or copying the cluster's directory never goes through a
mount. Paths on a node are resolved only inside its namespace, where its symlinks cannot lead to the machine's files.
"""

import contextlib
import errno
import os
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

from minik8s.cluster.host import mountns
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import MOUNT_NAMESPACES
from minik8s.util.host import privatefiles, system
from minik8s.util.linux import mountpoints, syscalls
from minik8s.util.linux.privileges import has_root

_PINS = Path(MOUNT_NAMESPACES)
#: The machine's directories that a node sees. Most are symlinks into /usr, and /usr/local is usually part of it.
_LAYERED = ("usr", "usr/local", "bin", "sbin", "lib", "lib32", "lib64", "libx32", "etc")
_DIRECTORIES = {
    **dict.fromkeys(("home", "media", "mnt", "opt", "srv", "var", "var/cache", "var/lib"), 0o755),
    "root": 0o700,
    "tmp": 0o1777,
    "var/tmp": 0o1777,
}
#: Files in the machine's /etc that describe the machine, or its own kubelet. On a new node they are empty.
_MASKED_IN_ETC = ("hostname", "hosts", "resolv.conf", "crictl.yaml", "default/kubelet", "init.d/kubelet")
#: Directories of which a node sees nothing: the machine may be a kubeadm node itself.
_OWN_IN_ETC = ("kubernetes", "cni")
#: Where the machine's root is while a node's mounts are made.
_MACHINE = "/.machine"


class Bind(NamedTuple):
    """Shows the machine's ``source``, a path without symlinks, at the node's ``target``."""

    source: str
    target: str
    readonly: bool = False


def directory_of(home: Home, node: str) -> Path:
    return home.path / "nodefs" / node


def own_path(home: Home, node: str, path: str) -> Path:
    """Return where the machine keeps what was written to ``path`` among a node's own files."""
    inside = Path(os.path.normpath(f"/{path}").lstrip("/"))
    for name in reversed(_LAYERED):
        upper = directory_of(home, node) / "layers" / name.replace("/", "-") / "upper"
        if inside.is_relative_to(name) and upper.is_dir():
            return upper / inside.relative_to(name)
    return directory_of(home, node) / "root" / inside


def enter(namespace: str) -> None:
    """Move this thread into the mount namespace of the node whose network namespace has this name."""
    with open(_PINS / namespace, "rb") as pin:
        syscalls.unshare(syscalls.CLONE_FS)  # threads share their root directory otherwise
        syscalls.setns(pin.fileno(), syscalls.CLONE_NEWNS)


def inside[T](namespace: str, work: Callable[[], T]) -> T:
    """Run ``work`` among a node's files, and return its result. It cannot import modules there."""

    def enter_and_work() -> T:
        enter(namespace)
        return work()

    return in_thread(enter_and_work)


def is_mounted(namespace: str, directory: Path) -> bool:
    """Return whether the node's namespace exists, and has the files in ``directory``."""
    try:
        return os.path.samestat(inside(namespace, lambda: os.stat("/")), os.stat(directory / "root"))
    except OSError:
        return False


def create(namespace: str, directory: Path, furnish: Callable[[], None]) -> None:
    """Create a node's mount namespace with the files in ``directory``, which is made if it is missing. Raises OSError.

    ``furnish`` runs inside, and may call :func:`bind`, :func:`alias` and :func:`mount_tmpfs`.
    """
    layers = {name: locked_mounts(name) for name in _LAYERED if _needs_layer(name)}
    below_local = locked_mounts("usr/local")
    directory = directory.resolve()
    if not (directory / "root").exists():
        _make_directories(directory)

    def build() -> int:
        _pivot(directory / "root")
        _mount_kernel()
        for name, locked in layers.items():
            layer = f"{_MACHINE}{directory}/layers/{name.replace('/', '-')}"
            if name == "usr" and locked:
                _bind_usr()
                if "usr/local" not in layers:
                    _mount_layer("usr/local", layer, below_local, upper="upper/local")
            else:
                _mount_layer(name, layer, locked)
        furnish()
        syscalls.unmount_lazily(_MACHINE)
        os.rmdir(_MACHINE)
        mount("", "/", flags=syscalls.MS_REC | syscalls.MS_SHARED)  # as systemd does; mountPropagation relies on it
        return os.open("/proc/thread-self/ns/mnt", os.O_RDONLY | os.O_CLOEXEC)

    descriptor = in_thread(build)
    try:
        _pin(descriptor, namespace)
    finally:
        os.close(descriptor)


def mask_private_settings(directory: Path) -> None:
    """Give a node that is not mounted empty files in place of those in the machine's ``/etc`` that are private.

    What the node has of its own stays. So do the registries' client certificates, with which its kubelet pulls.
    """
    if not (directory / "root").exists():
        _make_directories(directory.resolve())
    upper = directory / "layers/etc/upper"
    for path in map(Path, privatefiles.in_etc()):
        mask = upper / path.relative_to("/etc")
        parents = [parent for parent in reversed(mask.parents) if parent.is_relative_to(upper)]
        is_replaced = any(os.path.islink(each) or (each.exists() and not each.is_dir()) for each in parents)
        has_certificates = "certs.d" in path.parts or os.path.isdir(path / "certs.d")
        if is_replaced or os.path.lexists(mask) or path.parts[2] in _OWN_IN_ETC or has_certificates:
            continue
        for parent in parents:
            if not parent.exists():
                _make_directory(parent, 0o755)
        if path.is_dir():
            new = mask.with_name(f".{mask.name}.new")  # without the attribute, it would show the machine's files
            _make_directory(new, 0o700)
            _make_opaque(new)
            new.rename(mask)
        else:
            mask.touch(0o600)


def refurnish(namespace: str, sources: list[str], furnish: Callable[[], None]) -> None:
    """Run ``furnish`` on a running node, as :func:`create` does. It may :func:`bind` the machine's ``sources``."""

    def attach_and_furnish() -> None:
        mount_tmpfs(_MACHINE)
        try:
            mount("", _MACHINE, flags=syscalls.MS_PRIVATE)
            for source, tree in trees.items():
                target = _MACHINE + source
                mountpoints.make(target, is_directory=os.path.isdir(tree))
                syscalls.move_mount(tree, target, action="move_mount")
                mount("", target, flags=syscalls.MS_PRIVATE)
            furnish()
        finally:
            syscalls.unmount_lazily(_MACHINE)
            os.rmdir(_MACHINE)

    with contextlib.ExitStack() as stack:
        trees = {}
        for source in sorted(set(sources)):
            trees[source] = syscalls.open_tree(source, recursive=False, action=f"open_tree {source}")
            stack.callback(os.close, trees[source])
        inside(namespace, attach_and_furnish)


def remove(namespace: str) -> None:
    """Let a node's mount namespace end with its last process. It need not exist, and its files stay."""
    pin = _PINS / namespace
    with contextlib.suppress(OSError):  # if a mount stays, unlink reports it
        while True:
            syscalls.unmount_lazily(str(pin))
    pin.unlink(missing_ok=True)


def bind(mount: Bind) -> None:
    """Mount a file or directory of the machine on the node that :func:`create` is building."""
    _bind(_MACHINE + mount.source, mount.target, readonly=mount.readonly)


def alias(source: str, target: str, *, shared: bool = False) -> None:
    """Show the node's directory ``source`` at ``target`` too. ``shared`` includes what is mounted below it later."""
    if shared:
        mount("", source, flags=syscalls.MS_SHARED)
    _bind(source, target, readonly=False)


def mount_tmpfs(target: str, mode: int = 0o755) -> None:
    os.makedirs(target, exist_ok=True)
    mount("tmpfs", target, "tmpfs", options=f"mode={mode:o}")


def locked_mounts(name: str) -> list[str]:
    """Return the mounts that keep overlayfs from putting a layer on the machine's directory ``/name``.

    A layer would uncover what is under them, which the kernel allows only to root. WSL 2 has some below ``/usr/lib``.
    """
    return [] if has_root() else [path for path in system.mount_points() if path.startswith(f"/{name}/")]


def _needs_layer(name: str) -> bool:
    path = Path("/", name)
    return path.is_mount() if "/" in name else path.is_dir() and not path.is_symlink()


def _make_directories(directory: Path) -> None:
    """Make the files of a new node. Its root appears last, so an interrupted call can be repeated."""
    etc = directory / "layers" / "etc" / "upper"
    for name in (".", "default", "init.d", "kubernetes", "cni"):
        _make_directory(etc / name, 0o755)
    for name in _OWN_IN_ETC:
        _make_opaque(etc / name)
    # Without root, a directory of the machine's root is writable only if the layer has it already.
    local = directory / "layers" / ("usr-local/upper" if _needs_layer("usr/local") else "usr/upper/local")
    for path in (directory / "layers/usr/upper", local, local / "bin"):
        _make_directory(path, 0o755)
    for name in _MASKED_IN_ETC:
        (etc / name).touch()
    (etc / "machine-id").write_text(f"{os.urandom(16).hex()}\n")

    root = directory / "root.new"
    for name, mode in {".": 0o755, **_DIRECTORIES}.items():
        _make_directory(root / name, mode)
    links = {name: os.readlink(f"/{name}") for name in _LAYERED if "/" not in name and os.path.islink(f"/{name}")}
    for name, target in {**links, "var/run": "/run", "var/lock": "/run/lock"}.items():
        with contextlib.suppress(FileExistsError):
            (root / name).symlink_to(target)
    root.rename(directory / "root")


def _make_opaque(path: Path) -> None:
    """Keep a directory of an upper layer from showing the machine's of the same name."""
    os.setxattr(path, "trusted.overlay.opaque" if has_root() else "user.overlay.opaque", b"y")


def _make_directory(path: Path, mode: int) -> None:
    path.mkdir(parents=True, exist_ok=True)
    path.chmod(mode)


def _pivot(root: Path) -> None:
    """Move this thread into a new mount namespace whose root is ``root``, with the machine's below it."""
    mountns.unshare()
    os.umask(0o022)
    mount("", "/", flags=syscalls.MS_REC | syscalls.MS_PRIVATE)
    mount(str(root), str(root), flags=syscalls.MS_BIND)
    os.chdir(root)
    os.makedirs(f".{_MACHINE}", exist_ok=True)
    syscalls.pivot_root(".", f".{_MACHINE}")


def _bind_usr() -> None:
    """Show all of the machine's ``/usr`` but ``/usr/local``, read-only and with what is mounted below it.

    Even under a layer, a plain user could not write in those directories, which are root's.
    """
    mount_tmpfs("/usr")
    for name in os.listdir(f"{_MACHINE}/usr"):
        source = f"{_MACHINE}/usr/{name}"
        target = f"/usr/{name}"
        if name == "local":
            continue
        if os.path.islink(source):
            os.symlink(os.readlink(source), target)
        else:
            _bind(source, target, readonly=True)


def _mount_layer(name: str, layer: str, locked: list[str], *, upper: str = "upper") -> None:
    """Cover the machine's ``/name`` with ``layer``. ``locked`` are its :func:`locked_mounts`."""
    for path in (f"/{name}", f"{layer}/{upper}", f"{layer}/work"):
        os.makedirs(path, exist_ok=True)
    os.chdir(layer)  # its path may hold commas and colons, which separate the options
    try:
        # Without an index, a layer is not tied to the inodes of the machine's files, which its updates replace.
        options = f"lowerdir={_MACHINE}/{name},upperdir={upper},workdir=work,index=off"
        mount("overlay", f"/{name}", "overlay", options=options if has_root() else f"{options},userxattr")
    except OSError as error:
        if error.errno == errno.ENODEV:
            raise OSError(error.errno, "the kernel has no overlayfs (try: modprobe overlay)") from None
        if error.errno in (errno.EINVAL, errno.EPERM) and locked:
            reason = f"without root, overlayfs cannot put a writable layer on /{name}, because {locked[0]} is"
            raise OSError(error.errno, f"{reason} mounted below it: run the same command with sudo") from None
        if error.errno in (errno.EINVAL, errno.EPERM):
            reason = f"overlayfs cannot put a writable layer on /{name} ({os.strerror(error.errno)}); dmesg may"
            reason += " say why. It needs MK8S_HOME on a file system such as ext4, XFS or Btrfs"
            if not has_root():
                reason += "; without root it also needs Linux 5.11"
            raise OSError(error.errno, reason) from None
        raise


def _mount_kernel() -> None:
    for path in ("/proc", "/sys", "/dev"):
        bind(Bind(path, path))
    _remount_readonly("/dev")  # its devices stay writable
    mount_tmpfs("/dev/shm", 0o1777)
    mount_tmpfs("/run")
    _make_directory(Path("/run/lock"), 0o1777)


def _bind(source: str, target: str, *, readonly: bool) -> None:
    mountpoints.make(target, is_directory=os.path.isdir(source))
    if not readonly:
        mount(source, target, flags=syscalls.MS_BIND | syscalls.MS_REC)
        return
    try:
        mount(source, target, flags=syscalls.MS_BIND)  # without submounts, which a remount does not reach
    except OSError as error:
        if error.errno != errno.EINVAL:  # only root may leave them out
            raise
        _bind_tree_readonly(source, target)
    else:
        _remount_readonly(target)


def _bind_tree_readonly(source: str, target: str) -> None:
    tree = syscalls.open_tree(source, action=f"open_tree {target}")
    try:
        syscalls.make_readonly(tree, action=f"make {target} read-only")
        syscalls.move_mount(tree, target, action=f"mount {target}")
    finally:
        os.close(tree)


def _remount_readonly(path: str) -> None:
    kept = os.statvfs(path).f_flag & (os.ST_NOSUID | os.ST_NODEV | os.ST_NOEXEC)  # a user may not drop them
    mount("", path, flags=syscalls.MS_REMOUNT | syscalls.MS_BIND | syscalls.MS_RDONLY | kept)


def _pin(descriptor: int, namespace: str) -> None:
    remove(namespace)
    _PINS.mkdir(mode=0o755, exist_ok=True)
    pin = _PINS / namespace
    pin.touch(0)
    # The kernel refuses to mount a mount namespace where that would propagate.
    mount(str(pin), str(pin), flags=syscalls.MS_BIND)
    mount("", str(pin), flags=syscalls.MS_PRIVATE)
    mount(f"/proc/self/fd/{descriptor}", str(pin), flags=syscalls.MS_BIND)


def in_thread[T](work: Callable[[], T]) -> T:
    with ThreadPoolExecutor(1) as thread:
        return thread.submit(work).result()


def mount(source: str, target: str, kind: str = "", *, flags: int = 0, options: str = "") -> None:
    syscalls.mount(source, target, kind, flags=flags, options=options, action=f"mount {target}")
