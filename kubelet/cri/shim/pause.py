"""The pause process, which holds the namespaces that a pod's containers join.

With a shared PID namespace the pod sees it as PID 1, so it is locked down: its root holds only its own program and
the pod's ``/dev/shm``, it has no capabilities, it runs as nobody, seccomp lets it only sleep, and its unreadable
executable prevents ptrace.
"""

import posix

from . import identity, launch, rootfs, singleuser, syscalls, users, wire
from .syscalls import MS_BIND, MS_NODEV, MS_NOEXEC, MS_NOSUID, MS_PRIVATE, MS_RDONLY, MS_REC, MS_REMOUNT, mount

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any, NoReturn

    from .specs import PauseSpec

_NOBODY = 65535  # as in upstream's pause image


def main(spec: PauseSpec, sync: Any) -> NoReturn:
    """Turn this fork of the spawner into the pause process; never returns.

    Sends ``{"pid": pid, "users": first host uid of the pod's user namespace}`` or ``{"error": text}`` on the socket
    ``sync``. Then it sends ``{"prepared": True}``, and ends unless the kubelet replies that it has recorded the
    sandbox. So no pause process outlives a kubelet without a record by which the next one finds it.
    """
    try:
        launch.close_all_but(sync)
        new = spec["new"]
        root_only = "user" in new and not spec["other_users"]  # the user namespace maps no other id
        if spec["other_users"]:
            if not spec["node_users"]:
                users.enter_with_all(spec["other_users"], spec["high_ids"])
            new = [kind for kind in new if kind != "user"]
        elif spec["network_users"]:
            singleuser.join_owner_of("/proc/self/ns/net")
            new = [kind for kind in new if kind != "user"]
        _create_namespaces(new, users.enter_new() if spec["users"] else 0, sync)
        if "uts" in spec["new"] and spec["hostname"]:
            syscalls.sethostname(spec["hostname"])
        _write_sysctls(spec, sync)

        # Not the node's /dev/null, which the pod could reach through /proc/1/fd.
        empty, _ = posix.pipe2(posix.O_CLOEXEC)
        launch.set_stdio((empty, empty, empty))
        if "mnt" in spec["new"]:
            program: str | int = _enter_minimal_root(spec)
            uid = posix.getuid() if root_only else _NOBODY
            identity.become(uid, uid, [], 0, can_set_groups=not root_only)
        else:
            program = syscalls.memfd_create("pause")
            _write_program(program, spec["program"])
        wire.send(sync, {"prepared": True})
        if wire.receive(sync) is None:
            posix._exit(launch.EXIT_LAUNCH_FAILED)
        launch.reset_signals()
        syscalls.prctl(syscalls.PR_SET_NO_NEW_PRIVS, 1)
        syscalls.seccomp(spec["seccomp"])
        posix.execve(program, ["/pause"], {"MK8S_SANDBOX": spec["mark"]})
    except BaseException as error:
        try:
            wire.send(sync, {"error": launch.format_error(error)})
        finally:
            posix._exit(launch.EXIT_LAUNCH_FAILED)


def _write_sysctls(spec: PauseSpec, sync: Any) -> None:
    for path, value in spec["default_sysctls"].items():
        try:
            launch.write("/proc/sys/" + path, value)
        except OSError as error:  # /proc/sys is read-only in some containers; the pod did not ask for these
            wire.send(sync, {"note": launch.format_error(error)})
    for path, value in spec["sysctls"].items():
        launch.write("/proc/sys/" + path, value)


def _create_namespaces(new: list[str], first_user: int, sync: Any) -> None:
    """Unshare the namespaces ``new`` and report the pid. With a PID namespace, a new process continues as its PID 1."""
    flags = 0
    for kind in new:
        flags |= launch.KINDS[kind]
    uid = posix.geteuid()
    gid = posix.getegid()
    if flags:
        syscalls.unshare(flags & ~syscalls.CLONE_NEWPID)
    if "user" in new:
        launch.write("/proc/self/setgroups", "deny")
        launch.write("/proc/self/uid_map", f"0 {uid} 1")
        launch.write("/proc/self/gid_map", f"0 {gid} 1")
    if "pid" not in new:
        wire.send(sync, {"pid": posix.getpid(), "users": first_user})
    elif pid := syscalls.clone_sibling(syscalls.CLONE_NEWPID):
        wire.send(sync, {"pid": pid, "users": first_user})
        posix._exit(0)
    posix.setsid()


def _enter_minimal_root(spec: PauseSpec) -> str:
    """Pivot into a minimal read-only root for the pause process, and return its program's path."""
    mount("", "/", "", MS_REC | MS_PRIVATE)
    mount("pause", "/proc", "tmpfs", MS_NOSUID | MS_NODEV, "mode=755,size=64k")  # any directory that is always there
    rootfs.enter("/proc")
    program = posix.open("/pause", posix.O_WRONLY | posix.O_CREAT | posix.O_EXCL, 0o111)
    _write_program(program, spec["program"])
    posix.close(program)
    if spec["shm_size"]:
        posix.mkdir("/dev", 0o755)
        posix.mkdir("/dev/shm", 0o755)
        mount("shm", "/dev/shm", "tmpfs", MS_NOSUID | MS_NODEV | MS_NOEXEC, f"mode=1777,size={spec['shm_size']}")
    mount("", "/", "", MS_REMOUNT | MS_BIND | MS_RDONLY | MS_NOSUID | MS_NODEV)
    return "/pause"


def _write_program(fd: int, program: bytes) -> None:
    assert posix.write(fd, program) == len(program)
    posix.fchmod(fd, 0o111)  # an unreadable executable cannot be traced
