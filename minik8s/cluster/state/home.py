"""A cluster's state directory, ``$MK8S_HOME/NAME/``, and the locks that guard it.

cluster.json     the cluster's spec (cluster.spec); cluster.json.spare stands in for it
location         the path at which it last ran (cluster.origin)
kubeconfig       the administrator's kubeconfig, which the user may change
kubeconfigs/     one for each component, and one for mk8s itself
pki/             keys and certificates, in kubeadm's layout
etcd/<member>/   the store's data
nodes/<node>/    the kubelet's root directory
nodefs/<node>/   with --layout kubeadm, the node's own files
replaced/        the store's data before each repair
logs/            one file for each process
run/             pid files, the supervisor's socket and lock, the journals of unfinished operations

The cluster that ``docker compose up`` runs in a clone has a :class:`Home` too, for its name, lock and journals. Its
spec is in its containers and its data in volumes, so it needs no directory.
"""

import contextlib
import errno
import fcntl
import hashlib
import os
import re
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from minik8s.cluster import ClusterError
from minik8s.cluster.state.clone import CLONE_VARIABLE, COMPOSE, clone
from minik8s.util.host import roots, statefile, system
from minik8s.util.linux.privileges import has_root, outer_user

#: How much of a port reservation file is read; enough for about a thousand clusters.
_MAX_FILE_BYTES = 1 << 16
OWN_KUBECONFIG = "mk8s"
INVENTORY = ".inventory.json"
#: A directory without an inventory is a cluster's if it has at least half of these.
MARKS = (*roots.SPEC_FILES, "location", "kubeconfigs", "pki", "run")
#: A volume of Compose's service ``admin``, which outlives a container of ``docker compose run --rm``.
_SHARED_IN_ADMIN = Path("/pods")
_NAME = re.compile(r"[a-z0-9]([-a-z0-9]{0,18}[a-z0-9])?")
#: The threads of this process that hold a cluster's lock, each with the cluster's directory.
_lock_holders: set[tuple[int, Path]] = set()


def root() -> Path:
    """Return the directory that holds all clusters: ``$MK8S_HOME``, by default ``~/.mk8s``."""
    return Path(roots.current())


class Home:
    """The paths in one cluster's state directory. Constructing it touches nothing on disk."""

    def __init__(self, name: str, parent: Path | None = None, *, may_be_a_clone: bool = True) -> None:
        if not _NAME.fullmatch(name):
            raise ClusterError(
                f"{name!r} cannot name a cluster: use up to 20 lower-case letters, digits and '-', "
                "beginning and ending with a letter or digit"
            )
        self.name = name
        self.path = (parent or root()) / name
        self.spec_file = self.path / "cluster.json"
        self.kubeconfig = self.path / "kubeconfig"
        self.kubeconfigs = self.path / "kubeconfigs"
        self.pki = self.path / "pki"
        self.logs = self.path / "logs"
        self.run = self.path / "run"
        #: Exists while the stored objects must be updated. Holds the former path, if that is known.
        self.relocating = self.path / "relocating"
        #: Where ``backup restore`` unpacks the cluster that is to take this one's place.
        self.restoring = self.path.parent / f".restoring-{name}"
        self.clock = self.run / "clock"
        self._may_be_a_clone = may_be_a_clone and name == COMPOSE

    @classmethod
    def at(cls, path: str | Path) -> Home:
        """Return the Home for a cluster directory given by its full path."""
        folder = Path(path)
        return cls(folder.name, folder.parent)

    @property
    def temporary(self) -> bool:
        """Whether this is a temporary cluster, which is removed when its owner exits (:mod:`operations.temporary`)."""
        return roots.is_temporary(str(self.path.parent))

    @property
    def own_kubeconfig(self) -> Path:
        """The kubeconfig with which mk8s manages this cluster, whatever context the user selects in ``kubeconfig``.

        A cluster that an older release started has none until its next ``up``, and gets the user's.
        """
        own = self.kubeconfigs / OWN_KUBECONFIG
        return own if own.exists() else self.kubeconfig  # stored by <= 0.1.0

    @property
    def unverified_restore(self) -> Path:
        """The workloads that a restore into the stopped cluster brought back, until ``up`` has waited for them."""
        return self.run / "restored.json"

    @property
    def unverified_workloads(self) -> Path:
        """The same file, which also has those that an operation could not verify. A clone's is beside its journals."""
        if not self.clone:
            return self.unverified_restore
        folder, prefix = self._journal_place()
        return folder / f"{prefix}workloads.unverified"

    @property
    def containerd(self) -> Path:
        """The directory of the cluster's own containerd, with its images and containers."""
        return self.path / "containerd"

    def node(self, name: str) -> Path:
        return self.path / "nodes" / name

    def manifests(self, node: str) -> Path:
        """Return a node's static pod directory."""
        return self.node(node) / "manifests"

    def ready_containers(self, node: str) -> Path:
        """The IDs of the containers of a node's ready pods, which its kubelet records before it stops them."""
        return self.node(node) / "ready_containers"

    def shutdown_socket(self, node: str) -> Path:
        """Return the socket on which a node's kubelet is asked to stop its pods."""
        return self.node(node) / "shutdown.sock"

    def etcd(self, member: str) -> Path:
        return self.path / "etcd" / member

    def log(self, process: str) -> Path:
        return self.logs / f"{process}.log"

    def exists(self) -> bool:
        """Return whether the cluster has its spec, if only the spare copy."""
        return roots.has_spec(self.path)

    def is_marked(self) -> bool:
        """Return whether a cluster has lived in the directory, even if its ``cluster.json`` is lost."""
        marks = sum(os.path.exists(self.path / name) for name in MARKS)
        is_certain = any(map(os.path.exists, (self.path / INVENTORY, statefile.backup_path(self.spec_file))))
        return is_certain or 2 * marks >= len(MARKS)

    @property
    def clone(self) -> str:
        """The clone whose cluster this is; empty for any other. A cluster in the directory has precedence."""
        may_be_a_clone = self._may_be_a_clone and not self.exists() and not self.is_marked()
        return clone() if may_be_a_clone else ""

    def has_cluster(self) -> bool:
        """Return whether the name leads to a cluster, or to what is left of one."""
        return self.is_marked() or bool(self.clone)

    def has_directory(self) -> bool:
        """Return whether the cluster has a directory. A clone's has none, whatever else is at ``path``."""
        return self.path.exists() and not self.clone

    def directory_only(self) -> Home:
        """Return a Home that stands for what is in the directory, even if that is nothing, and never for a clone."""
        return Home(self.name, self.path.parent, may_be_a_clone=False)

    def journal(self, operation: str) -> Path:
        """Return the file that records an operation until it has finished."""
        folder, prefix = self._journal_place()
        return folder / f"{prefix}{operation}.json"

    def journals(self) -> dict[str, Path]:
        """Return those files that exist, by operation."""
        folder, prefix = self._journal_place()
        return {file.stem.removeprefix(prefix): file for file in sorted(folder.glob(f"{prefix}*.json"))}

    def _journal_place(self) -> tuple[Path, str]:
        if not self.clone:
            return self.run, "operation-"
        folder = _SHARED_IN_ADMIN if CLONE_VARIABLE in os.environ else self.path.parent
        return folder, f".operation-{hashlib.sha256(os.fsencode(self.clone)).hexdigest()[:8]}-"

    def create(self) -> None:
        """Create the cluster's directories with mode 0700, since they hold keys."""
        try:
            for folder in (self.path, self.kubeconfigs, self.pki, self.logs, self.run):
                folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        except OSError as error:
            raise _unusable(error) from None

    def processes_recorded(self) -> list[str]:
        """List the names of the processes that have a pid file, running or not."""
        return sorted(file.stem for file in self.run.glob("*.pid")) if self.run.is_dir() else []

    @contextmanager
    def locked(self, on_wait: Callable[[], None]) -> Iterator[None]:
        """Hold the cluster's lock, which serializes ``up`` and ``down``. Calls ``on_wait`` if another holds it.

        The thread that holds it may take it again, so that one operation can be a phase of another. The lock's file
        stays only as long as the cluster does.
        """
        holder = (threading.get_ident(), self.path)
        if holder in _lock_holders:
            yield
            return
        try:
            self.path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        except OSError as error:
            raise _unusable(error) from None
        if not self.temporary:
            roots.record(str(self.path.parent))
        with transient_flock(self._lock_file, on_wait, is_kept=self.is_marked):
            _lock_holders.add(holder)
            try:
                yield
            finally:
                _lock_holders.remove(holder)

    def remove_lock(self) -> None:
        """Delete the lock's file, if the cluster has moved away and left it."""
        if self._lock_file.exists() and not self.is_marked():
            with self.locked(lambda: None):
                pass

    @property
    def _lock_file(self) -> Path:
        """It is beside the folder, because ``down --purge`` removes the folder while others wait for the lock."""
        return self.path.parent / f".{self.name}.lock"


def _unusable(error: OSError) -> Exception:
    if error.errno in (errno.ENOSPC, errno.EDQUOT):
        return error  # cluster.failure has the advice for that
    return ClusterError(f"cannot make {error.filename}: {error.strerror} (set MK8S_HOME to a folder of yours)")


def clusters(folder: Path | None = None) -> list[Home]:
    """List all clusters in ``folder``, by default ``$MK8S_HOME``, running or not."""
    folder = folder or root()
    return [Home(name, folder) for name in roots.names(str(folder)) if _NAME.fullmatch(name)]


def _network_namespace() -> int:
    """Return the inode number that identifies our network namespace.

    Port reservations record it, because several namespaces may share a reservation file but ports conflict only
    within one.
    """
    return os.stat("/proc/self/ns/net").st_ino if system.LINUX else 0


def _reserved(descriptor: int) -> list[tuple[int, int, list[int]]]:
    """Parse a reservation file into ``(pid, network namespace, ports)`` of live supervisors.

    Another user's file counts only for that user's own processes.
    """
    entries = []
    owner = os.fstat(descriptor).st_uid
    for line in os.pread(descriptor, _MAX_FILE_BYTES, 0).decode(errors="replace").splitlines():
        with contextlib.suppress(ValueError, OSError):
            pid, network, *ports = map(int, line.split())
            if system.start_time(pid) and owner in (os.geteuid(), system.owner(pid)):
                entries.append((pid, network, ports))
    return entries


def _reserved_by_others() -> Iterator[tuple[int, int, list[int]]]:
    """Yield the entries of every reservation file on this machine that we may read."""
    # A plain user's cluster has a /run of its own, with links to the machine's (cluster.rootless).
    for folder in ("/run", "/run/.host", "/tmp"):
        for path in Path(folder).glob("mk8s-*.lock"):
            with contextlib.suppress(OSError):
                descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC | os.O_NOFOLLOW | os.O_NONBLOCK)
                try:
                    yield from _reserved(descriptor)
                finally:
                    os.close(descriptor)


class Reservations:
    """A host-wide file that lists the ports of each running cluster, so that no other cluster picks them.

    A port stays reserved while its process restarts and nothing listens on it. A cluster's reservations lapse when
    its supervisor exits.
    """

    def __init__(self, descriptor: int) -> None:
        self._descriptor = descriptor
        os.fchmod(descriptor, 0o644)  # other users read it
        self._entries = _reserved(descriptor)

    def ports(self, supervisor: int) -> set[int]:
        """Return the ports reserved in our network namespace by all supervisors except the one with the pid
        ``supervisor``.

        Other users' reservations are included if their files are readable.
        """
        our_namespace = _network_namespace()
        reserved: set[int] = set()
        for pid, namespace, ports in [*self._entries, *_reserved_by_others()]:
            if pid != supervisor and namespace == our_namespace:
                reserved.update(ports)
        return reserved

    def add(self, supervisor: int, ports: set[int]) -> None:
        """Replace the reservations of the supervisor with this pid."""
        entries = [(pid, namespace, reserved) for pid, namespace, reserved in self._entries if pid != supervisor]
        entries.append((supervisor, _network_namespace(), sorted(ports)))
        text = "".join(f"{pid} {namespace} {' '.join(map(str, reserved))}\n" for pid, namespace, reserved in entries)
        os.ftruncate(self._descriptor, 0)
        os.pwrite(self._descriptor, text.encode(), 0)


@contextmanager
def machine_lock() -> Iterator[Reservations]:
    """Hold the host-wide lock under which ports and subnets are allocated, and yield the port reservations."""
    # A folder of our own where possible: in /tmp another user could own the name and keep us waiting.
    folder = "/run" if has_root() else os.environ.get("XDG_RUNTIME_DIR") or "/tmp"
    with flock(Path(folder) / f"mk8s-{outer_user()}.lock", lambda: None) as descriptor:
        yield Reservations(descriptor)


@contextmanager
def flock(path: Path, on_wait: Callable[[], None]) -> Iterator[int]:
    """Hold an exclusive lock on a file, and yield its descriptor. Calls ``on_wait`` first if another holds it."""
    descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC | os.O_NOFOLLOW, 0o600)
    try:
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            on_wait()
            fcntl.flock(descriptor, fcntl.LOCK_EX)
        yield descriptor
    finally:
        os.close(descriptor)


@contextmanager
def transient_flock(
    path: Path, on_wait: Callable[[], None], *, is_kept: Callable[[], bool] = lambda: False
) -> Iterator[None]:
    """Hold a lock like :func:`flock`, and delete its file at the end unless ``is_kept`` says otherwise.

    Whoever has waited for the deleted file gets a lock that excludes nobody, since a third process may have created
    the file anew. So the file is deleted while it is still locked, and each holder checks that it has the current one.
    """
    while True:
        with flock(path, on_wait) as descriptor:
            if not _is_open_as(path, descriptor):
                continue
            try:
                yield
            finally:
                if not is_kept() and _is_open_as(path, descriptor):
                    path.unlink(missing_ok=True)
            return


def _is_open_as(path: Path, descriptor: int) -> bool:
    try:
        return os.path.samestat(path.lstat(), os.fstat(descriptor))
    except FileNotFoundError:
        return False


def write(path: Path, content: bytes, mode: int = 0o600) -> None:
    """Replace a file atomically without fsync; for files that ``up`` can regenerate."""
    statefile.write(path, content, mode=mode, durable=False)
