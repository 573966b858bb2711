"""Turns a fork of the monitor into the container's process, as ``runc init`` does: cgroup, namespaces, root, exec.

Two processes take part, as in runc. The first joins the cgroups and the sandbox's namespaces, and clones the second
as its sibling (a child of the monitor) into the PID namespace. For a container, the second builds the root
filesystem, because only it can mount the right ``/proc``. For an exec it only execs, because the container's
processes can see it and could hijack it.

From the start, neither holds any of the monitor's descriptors, and neither can be traced (CVE-2016-9962,
CVE-2024-21626). They report over :mod:`.handshake`.
"""

import _signal  # type: ignore[import-not-found]
import fcntl
import posix
import stat
import sys
from posixpath import isabs, isfile, join

from . import apparmor, dev, handshake, identity, landlock, paths, rootfs, singleuser, syscalls, users

TYPE_CHECKING = False
if TYPE_CHECKING:
    import _socket
    from typing import NoReturn

    from .specs import ContainerSpec

EXIT_LAUNCH_FAILED = 128  # what containerd reports for a container that could not start
_EXIT_EXEC_FAILED = 1  # as runc 1.1; later versions use 255
KINDS = {
    "user": syscalls.CLONE_NEWUSER,
    "net": syscalls.CLONE_NEWNET,
    "ipc": syscalls.CLONE_NEWIPC,
    "uts": syscalls.CLONE_NEWUTS,
    "pid": syscalls.CLONE_NEWPID,
    "cgroup": syscalls.CLONE_NEWCGROUP,
    "mnt": syscalls.CLONE_NEWNS,
}
_ENOENT = 2
_EINVAL = 22
_PTMX = 5 << 8 | 2  # the device number of /dev/ptmx
_MAX_DESCRIPTORS = 1 << 20
_TIOCSCTTY = 0x540E
_TIOCGPTPEER = 0x5441
_TIOCSPTLCK = 0x40045431


class _ExecRefused(Exception):
    """The program was found, but the kernel cannot run it: it is for another CPU, say, or lacks its interpreter.

    As under runc, the process counts as started. It prints this, and exits with an error.
    """

    def exit(self) -> NoReturn:
        try:
            posix.write(2, f"{self}\n".encode(errors="replace"))
        finally:
            posix._exit(_EXIT_EXEC_FAILED)


def container(spec: ContainerSpec, sync: _socket.socket, stdio: tuple[int, int, int]) -> NoReturn:
    """Set up the container and exec its command. Call in a fork of the monitor. A TTY replaces ``stdio``."""
    try:
        _enter_cgroups(spec["cgroups"])
        _set_oom_score(spec["oom_score_adj"], sync)
        if spec["mode"] != "plain":
            apparmor.leave_host_policy()
        _isolate_from_monitor(sync, stdio)
        flags = 0
        shm = None
        sources = None
        nested = None
        if spec["mode"] != "plain":
            sandbox = spec["sandbox"]
            if spec["mode"] == "user":
                rootfs.keep_peers(spec)
                _join_namespaces(sandbox, ["user"])
                syscalls.unshare(syscalls.CLONE_NEWNS)  # we could not re-enter the host's
            if is_single_user(spec):
                nested = singleuser.create(spec["siblings"])
            if spec["shm"]:
                shm = rootfs.sandbox_shm(sandbox)
            if spec["users"]:
                sources = users.sources(spec, lambda text: handshake.note(sync, text))
                _chown_stdio(spec["users"], spec["users"])
            if spec["target"]:
                _join_namespaces(spec["target"], ["pid"])
            _join_namespaces(sandbox, spec["join"])
            if spec["users"]:
                users.become_root()
            flags = syscalls.CLONE_NEWNS | (syscalls.CLONE_NEWPID if spec["new_pid"] else 0)
            if spec["cgroup_view"] and not rootfs.keeps_cgroup_namespace(spec):
                syscalls.unshare(syscalls.CLONE_NEWCGROUP)
        if syscalls.clone_sibling(flags):  # like fork, it returns 0 in the second process
            posix._exit(0)
        handshake.born(sync)  # from this message the monitor learns our pid
        posix.setsid()
        console = None
        if spec["mode"] != "plain":
            spec["ids"], console = rootfs.build(spec, shm, sources, lambda text: handshake.note(sync, text))
            # The mounts and mount points that building has opened
            close_all_but(sync, *(nested.descriptors if nested else ()), *([] if console is None else [console]))
            _new_keyring(spec)
        if spec["tty"]:
            _open_terminal(spec, sync)
        _create_working_directory(spec["cwd"] or "/")
        if spec["mode"] != "plain":
            rootfs.finish(spec, console)
        _restrict_and_exec(spec, _assume_identity(spec, nested, sync))
    except _ExecRefused as refusal:
        try:
            handshake.exec_error(sync, str(refusal))
        finally:
            refusal.exit()
    except BaseException as error:
        _fail(sync, error)


def process(spec: ContainerSpec, target: int, sync: _socket.socket, stdio: tuple[int, int, int]) -> NoReturn:
    """Exec a command in the container whose main process is ``target``; never returns."""
    try:
        _enter_cgroups(spec["cgroups"])
        _set_oom_score(spec["oom_score_adj"], sync)
        if spec["mode"] != "plain":
            apparmor.leave_host_policy()
        _isolate_from_monitor(sync, stdio)
        nested = singleuser.join_pod_of(target) if is_single_user(spec) else None
        if spec["mode"] != "plain":
            kinds = ["user"] if "user" in spec["join"] and not nested else []
            if spec["users"]:
                _chown_stdio(spec["users"], spec["users"])
            _join_namespaces(
                target, [*kinds, "net", "ipc", "uts", "pid", *(["cgroup"] if spec["cgroup_view"] else []), "mnt"]
            )
            if spec["users"]:
                users.become_root()
            _new_keyring(spec)
        if spec["tty"]:
            _open_terminal(spec, sync)
        elif spec.get("null_stdin"):
            dev.use_null_as_stdin()
        environment = _assume_identity(spec, nested)
        # The second process closes the socket at once: a copy held by the pod would delay the response.
        error_read, error_write = posix.pipe2(posix.O_CLOEXEC | posix.O_NONBLOCK)
        if syscalls.clone_sibling(syscalls.CLONE_VFORK):  # returns when the clone has exec'd or exited
            try:
                handshake.error(sync, posix.read(error_read, handshake.MAX_TEXT).decode(errors="replace"))
            except BlockingIOError:
                pass
            posix._exit(0)
        handshake.born(sync)
        sync.close()
    except BaseException as error:
        _fail(sync, error)
    try:
        posix.setsid()
        _restrict_and_exec(spec, environment)
    except _ExecRefused as refusal:
        refusal.exit()
    except BaseException as error:
        posix.write(error_write, format_error(error).encode(errors="replace"))
        posix._exit(EXIT_LAUNCH_FAILED)


def is_single_user(spec: ContainerSpec) -> bool:
    """Return whether the container is rootless and has no subordinate ids."""
    return spec["mode"] == "user" and not spec["set_groups"]


def format_error(error: BaseException) -> str:
    """Format an exception as a one-line message for the user."""
    text = error.strerror if isinstance(error, OSError) and error.strerror else f"{type(error).__name__}: {error}"
    return f"{error.filename}: {text}" if isinstance(error, OSError) and error.filename else text


def _fail(sync: _socket.socket, error: BaseException) -> NoReturn:
    try:
        handshake.error(sync, format_error(error))
    finally:
        posix._exit(EXIT_LAUNCH_FAILED)


def _isolate_from_monitor(sync: _socket.socket, stdio: tuple[int, int, int]) -> None:
    """Install the container's stdio, close all other descriptors but ``sync``, and disable ptrace and imports."""
    sys.path.clear()
    syscalls.prctl(syscalls.PR_SET_DUMPABLE, 0)
    set_stdio(stdio)
    close_all_but(sync)


def close_all_but(sync: _socket.socket, *others: int) -> None:
    """Close every file descriptor except stdin, stdout, stderr, the socket ``sync`` and ``others``."""
    first = 3
    for kept in sorted((sync.fileno(), *others, _MAX_DESCRIPTORS)):
        syscalls.close_range(first, kept)
        first = kept + 1


def write(path: str, text: str) -> None:
    """Write to a procfs or cgroup file; an error names the path and the text."""
    fd = posix.open(path, posix.O_WRONLY | posix.O_CLOEXEC)
    try:
        posix.write(fd, text.encode())
    except OSError as error:
        raise OSError(error.errno, f"write {text!r}: {error.strerror}", path) from None
    finally:
        posix.close(fd)


def _enter_cgroups(directories: list[str]) -> None:
    for directory in directories:
        write(directory + "/cgroup.procs", "0")


def _set_oom_score(value: int, sync: _socket.socket) -> None:
    """Set this process's ``oom_score_adj``, or warn over ``sync`` if that needs CAP_SYS_RESOURCE."""
    if value == 0:
        return
    try:
        write("/proc/self/oom_score_adj", str(value))
    except PermissionError:
        with open("/proc/self/oom_score_adj", encoding="utf-8") as file:
            current = file.read().strip()
        handshake.note(sync, f"oom_score_adj {value} is not allowed here: it stays {current}")


def _new_keyring(spec: ContainerSpec) -> None:
    """Leave the session keyring of whoever started the cluster, as runc does.

    A plain user may have only 200 keys, so a container that cannot call ``keyctl`` starts without a new keyring too.
    """
    try:
        syscalls.join_new_session_keyring()
    except OSError as error:
        is_unavailable = error.errno in (1, 38)  # EPERM, ENOSYS: filtered or not built, for the container too
        if not is_unavailable and not spec.get("denies_keyrings"):
            remedy = "raise the sysctl kernel.keys.maxkeys, or give the container the seccomp profile RuntimeDefault"
            raise OSError(error.errno, f"unable to join session keyring: {error.strerror}: {remedy}") from None


def _join_namespaces(pid: int, kinds: list[str]) -> None:
    """Join these namespaces of process ``pid``. All are opened first, because joining ``mnt`` changes ``/proc``."""
    fds = [(kind, posix.open(f"/proc/{pid}/ns/{kind}", posix.O_RDONLY | posix.O_CLOEXEC)) for kind in kinds]
    for kind, fd in fds:
        if not _same_namespace(fd, kind):  # entering the one we are in is an error for "user", and for users any
            syscalls.setns(fd, KINDS[kind])
        posix.close(fd)


def _same_namespace(fd: int, kind: str) -> bool:
    target = posix.fstat(fd)
    current = posix.stat(f"/proc/self/ns/{kind}")
    return (target.st_dev, target.st_ino) == (current.st_dev, current.st_ino)


def _open_terminal(spec: ContainerSpec, sync: _socket.socket) -> None:
    """Open a PTY in the container's devpts as stdio, and send its master to the monitor.

    The container may have replaced these paths, so the master is verified and the slave is opened through it.
    """
    if spec["mode"] == "plain":
        master, slave = posix.openpty()
    else:
        flags = posix.O_RDWR | posix.O_NOCTTY | posix.O_CLOEXEC
        master = posix.open("/dev/pts/ptmx", flags)
        if posix.fstat(master).st_rdev != _PTMX:
            raise OSError(25, "/dev/pts/ptmx is not a terminal multiplexer")
        fcntl.ioctl(master, _TIOCSPTLCK, b"\0\0\0\0")
        slave = fcntl.ioctl(master, _TIOCGPTPEER, flags)
    handshake.terminal(sync, master)
    posix.close(master)
    set_stdio((slave, slave, slave))
    posix.close(slave)


def set_stdio(stdio: tuple[int, int, int]) -> None:
    """Duplicate the three descriptors onto 0, 1 and 2."""
    # Above 2 first, so that no target overwrites a source that is still needed.
    copies = [fcntl.fcntl(fd, fcntl.F_DUPFD_CLOEXEC, 10) for fd in stdio]
    for target, fd in enumerate(copies):
        posix.dup2(fd, target)


def reset_signals() -> None:
    """Reset all signals to their default actions and unblock them, so that the container inherits no ignored one.

    Python ignores SIGPIPE and SIGXFSZ, ``nohup`` ignores SIGHUP, and a shell's background job ignores SIGQUIT.
    """
    for number in {*range(1, _signal.NSIG)} - {_signal.SIGKILL, _signal.SIGSTOP}:
        syscalls.default_signal_action(number)
    _signal.pthread_sigmask(_signal.SIG_SETMASK, [])


def _assume_identity(
    spec: ContainerSpec, nested: singleuser.Namespace | None, sync: _socket.socket | None = None
) -> dict[str, str]:
    """Switch to the container's user, capabilities and working directory, and return its environment. The user is
    reported over the handshake socket ``sync``, if given.
    """
    environment = dict(entry.partition("=")[::2] for entry in spec["env"])
    if spec["tty"]:
        environment.setdefault("TERM", "xterm")
    posix.umask(0o022)
    cwd = spec["cwd"] or "/"
    entered = True
    try:
        posix.chdir(cwd)  # as in runc: first as root, then as the user, who may be the only one allowed to
    except PermissionError:
        entered = False
    home = spec["folder"] if spec["mode"] == "plain" else _switch_user(spec, nested, sync)
    if not environment.get("HOME"):
        environment["HOME"] = home
    if spec["mode"] == "plain":
        environment.setdefault("TMPDIR", home)
    if not entered:
        posix.chdir(cwd)
    try:
        posix.getcwd()
    except FileNotFoundError:
        raise OSError(_ENOENT, f"working directory {spec['cwd']} is outside of the container's root") from None
    return environment


def _switch_user(spec: ContainerSpec, nested: singleuser.Namespace | None, sync: _socket.socket | None) -> str:
    """Take on the container's user, groups and capabilities; returns the user's home directory."""
    if "ids" in spec:
        uid, gid, groups = spec["ids"]
    else:  # an exec, in a container with more groups than its report to the monitor holds
        uid, gid, groups, _ = identity.resolve(
            spec["user"], spec["group"], spec["groups"], strict=spec["strict_groups"]
        )
    home = identity.home_of(uid)
    if nested:
        gid = singleuser.group_of(uid, gid, spec["capabilities"])
        nested.enter(uid, gid)
    if unmapped := [
        number for number in (uid, gid, *groups) if number >= users.COUNT and number not in spec["high_ids"]
    ]:
        if spec["users"]:
            raise OSError(
                _EINVAL, f"user or group {unmapped[0]}: with hostUsers: false a pod has ids up to {users.COUNT - 1}"
            )
        if spec["mode"] == "user" and spec["set_groups"]:
            limit = (
                f"a rootless cluster has ids up to {users.COUNT - 1}, and higher ones only from the securityContext "
                "with which a pod without hostNetwork was created"
            )
            remedy = "name it there, lower it, or run the cluster as root"
            raise OSError(_EINVAL, f"user or group {unmapped[0]}: {limit}: {remedy}")
    _chown_stdio(uid)
    if sync is not None:  # before seccomp, whose profile need not allow sending
        handshake.user(sync, uid, gid, groups if spec["set_groups"] else [])
    if spec["seccomp"] and not spec["no_new_privs"]:
        syscalls.seccomp(spec["seccomp"])  # while we still have the right to
    identity.become(uid, gid, groups, spec["capabilities"], can_set_groups=spec["set_groups"])
    return home


def _restrict_and_exec(spec: ContainerSpec, environment: dict[str, str]) -> NoReturn:
    """Apply the final restrictions (parent-death signal, Landlock, no_new_privs, seccomp) and exec the command."""
    if spec["tty"]:
        fcntl.ioctl(0, _TIOCSCTTY, 0)
    # Set after the identity change, which clears it. Without its monitor, the container's exit would go unrecorded.
    syscalls.prctl(syscalls.PR_SET_PDEATHSIG, _signal.SIGKILL)
    reset_signals()
    if spec["landlock"]:
        terminal = [(paths.by_descriptor(0), landlock.WRITE)] if spec["tty"] else []  # for /dev/stdout
        landlock.confine([*spec["landlock"], *terminal])
        syscalls.capset(syscalls.capget() & spec["capabilities"])  # with some, root could read other processes' memory
    if spec["no_new_privs"]:
        syscalls.prctl(syscalls.PR_SET_NO_NEW_PRIVS, 1)
        if spec["seccomp"]:  # as late as can be: a profile of the user's own needs to allow only what the program does
            syscalls.seccomp(spec["seccomp"])
    _execute(spec["args"], environment)


def _chown_stdio(uid: int, gid: int = -1) -> None:
    """Give the stdio pipes or terminal to the user, so that it can reopen ``/dev/stdout``, as nginx does."""
    for fd in (0, 1, 2):
        info = posix.fstat(fd)
        is_pipe_or_terminal = stat.S_ISFIFO(info.st_mode) or posix.isatty(fd)
        if is_pipe_or_terminal and info.st_uid != uid:
            posix.chown(fd, uid, gid)


def _create_working_directory(path: str) -> None:
    """Create ``path`` inside the root. The kernel's own lookup would follow ``/proc/PID/root`` out of it.

    As under runc, a link's missing target is not created.
    """
    try:
        posix.close(paths.inside("/", path, make="directory", make_link_targets=False))
    except FileNotFoundError as error:
        remedy = "the working directory leads through a dangling link: create its target, or set another workingDir"
        raise OSError(error.errno, f"{error.strerror}: {remedy}", path) from None
    except OSError as error:
        raise OSError(error.errno, error.strerror, path) from None


def _execute(arguments: list[str], environment: dict[str, str]) -> NoReturn:
    """Exec the program. Raises OSError if there is none that the user may execute, and else _ExecRefused."""
    program = arguments[0]
    for name, value in environment.items():
        if "\0" in name + value:
            raise OSError(_EINVAL, f"invalid environment variable {name!r}: it contains a nul byte")
    if any("\0" in argument for argument in arguments):
        raise _ExecRefused(f"exec {program}: invalid argument")
    failure: OSError | None = None
    for candidate in _candidates(program, environment):
        if "/" not in program and not isabs(candidate) and _is_executable(candidate):  # as Go's LookPath, in runc
            raise OSError(_EINVAL, f'exec: "{program}": cannot run executable found relative to current directory')
        try:
            posix.execve(candidate, arguments, environment)
        except OSError as error:
            if _is_executable(candidate):
                raise _ExecRefused(f"exec {candidate}: {_refusal(candidate, error)}") from None
            if "/" in program or isinstance(error, PermissionError):
                failure = error
    if failure is None:
        raise OSError(_ENOENT, f'exec: "{program}": executable file not found in $PATH')
    raise OSError(failure.errno, f'exec: "{program}": {posix.strerror(failure.errno or 0).lower()}')


def _refusal(path: str, error: OSError) -> str:
    """Return why the kernel refuses a program. A carriage return cannot be seen, and looks like a missing file."""
    reason = posix.strerror(error.errno or 0).lower()
    if error.errno == _ENOENT and posix.access(path, posix.R_OK):
        first_line = posix.read(posix.open(path, posix.O_RDONLY), 256).partition(b"\n")[0]
        if first_line.startswith(b"#!") and first_line.endswith(b"\r"):
            return f"{reason} (its #! line ends in a carriage return)"
    return reason


def _is_executable(path: str) -> bool:
    return posix.access(path, posix.X_OK) and isfile(path)


def _candidates(program: str, environment: dict[str, str]) -> list[str]:
    """Return the paths at which to look for ``program``."""
    if not program:
        return []
    if "/" in program:
        return [program]
    search = environment.get("PATH", "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin")
    return [join(directory or ".", program) for directory in search.split(":")] if search else []
