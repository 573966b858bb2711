"""The system calls that Python's ``posix`` module lacks, or whose errors there do not name the call, by ctypes.

conda's and uv's builds target old kernel headers and C libraries, so pidfds, memfds and close_range are here too.

Every function raises ``OSError`` with the call's name and argument in the text: the message becomes the event that a
user reads.
"""

import ctypes
import posix

CLONE_NEWNS = 0x00020000
CLONE_NEWCGROUP = 0x02000000
CLONE_NEWUTS = 0x04000000
CLONE_NEWIPC = 0x08000000
CLONE_NEWUSER = 0x10000000
CLONE_NEWPID = 0x20000000
CLONE_NEWNET = 0x40000000
CLONE_VFORK = 0x00004000
CLONE_PARENT = 0x00008000
SIGCHLD = 17

MS_RDONLY = 1
MS_NOSUID = 2
MS_NODEV = 4
MS_NOEXEC = 8
MS_REMOUNT = 32
MS_BIND = 4096
MS_REC = 16384
MS_UNBINDABLE = 1 << 17
MS_PRIVATE = 1 << 18
MS_SLAVE = 1 << 19
MS_SHARED = 1 << 20
MS_RELATIME = 1 << 21
MNT_DETACH = 2
_ATTR_RDONLY = 0x1
_ATTR_IDMAP = 0x100000

PR_SET_PDEATHSIG = 1
PR_SET_DUMPABLE = 4
PR_SET_KEEPCAPS = 8
PR_SET_NAME = 15
PR_SET_SECCOMP = 22
PR_CAPBSET_READ = 23
PR_CAPBSET_DROP = 24
PR_SET_CHILD_SUBREAPER = 36
PR_SET_NO_NEW_PRIVS = 38
SECCOMP_MODE_FILTER = 2

_AT_FDCWD = -100
_OPEN_TREE_CLONE = 1
_OPEN_TREE_CLOEXEC = posix.O_CLOEXEC
_AT_RECURSIVE = 0x8000
_AT_EMPTY_PATH = 0x1000
_MOVE_MOUNT_F_EMPTY_PATH = 0x04
_MOVE_MOUNT_T_SYMLINKS = 0x10  # follow the target: ours are /proc/self/fd/N

MFD_CLOEXEC = 1
MFD_ALLOW_SEALING = 2
_KEYCTL_JOIN_SESSION_KEYRING = 1
_RLIMIT_NOFILE = 7

# clone, pivot_root, memfd_create, keyctl, rt_sigaction. Newer calls have the same number on every architecture.
_BY_MACHINE = {
    "x86_64": (56, 155, 319, 250, 13),
    "aarch64": (220, 41, 279, 219, 134),
    "riscv64": (220, 41, 279, 219, 134),
    "ppc64le": (120, 203, 360, 271, 173),
}
_CLONE, _PIVOT_ROOT, _MEMFD_CREATE, _KEYCTL, _RT_SIGACTION = range(5)  # indexes into those rows
_ENOSYS = 38
_SYS_PIDFD_SEND_SIGNAL = 424
_SYS_PIDFD_OPEN = 434
_SYS_CLOSE_RANGE = 436
_SYS_OPEN_TREE = 428
_SYS_MOVE_MOUNT = 429
_SYS_MOUNT_SETATTR = 442
_SYS_LANDLOCK_CREATE_RULESET = 444
_SYS_LANDLOCK_ADD_RULE = 445
_SYS_LANDLOCK_RESTRICT_SELF = 446
_LANDLOCK_CREATE_RULESET_VERSION = 1
_LANDLOCK_RULE_PATH_BENEATH = 1

_libc = ctypes.CDLL(None, use_errno=True)
_syscall = _libc.syscall
_syscall.restype = ctypes.c_long


def _machine_number(index: int) -> int:
    machine = posix.uname().machine
    try:
        return _BY_MACHINE[machine][index]
    except KeyError:
        raise OSError(_ENOSYS, f"the native runtime does not know the system call numbers of {machine}") from None


def _check(result: int, call: str) -> int:
    """Return a call's result, or raise OSError from ``errno`` if it is negative."""
    if result < 0:
        number = ctypes.get_errno()
        raise OSError(number, f"{call}: {posix.strerror(number)}")
    return result


def _call(number: int, *arguments: int) -> int:
    return int(_syscall(ctypes.c_long(number), *map(ctypes.c_long, arguments)))


def pidfd_open(pid: int) -> int:
    return _check(_call(_SYS_PIDFD_OPEN, pid, 0), f"pidfd_open({pid})")


def pidfd_send_signal(pidfd: int, number: int) -> None:
    _check(_call(_SYS_PIDFD_SEND_SIGNAL, pidfd, number, 0, 0), "pidfd_send_signal")


def memfd_create(name: str, flags: int = MFD_CLOEXEC) -> int:
    result = _syscall(
        ctypes.c_long(_machine_number(_MEMFD_CREATE)), name.encode(errors="surrogateescape"), ctypes.c_long(flags)
    )
    return _check(result, "memfd_create")


def close_range(low: int, high: int) -> None:
    """Close the descriptors from ``low`` up to, not including, ``high``: in one call from Linux 5.9 on."""
    if low < high and _call(_SYS_CLOSE_RANGE, low, high - 1, 0) < 0:
        posix.closerange(low, high)


def join_new_session_keyring() -> None:
    _check(_call(_machine_number(_KEYCTL), _KEYCTL_JOIN_SESSION_KEYRING, 0), "keyctl")


def default_signal_action(number: int) -> None:
    """Reset a signal to its default action.

    Works also for glibc's two reserved signals, which ``posix_spawn`` leaves ignored.
    """
    action = (ctypes.c_uint64 * 4)()  # struct sigaction, all zero: SIG_DFL
    _check(_call(_machine_number(_RT_SIGACTION), number, ctypes.addressof(action), 0, 8), f"rt_sigaction({number})")


def raise_open_file_limit(wanted: int) -> None:
    """Set the soft limit to ``wanted``, or to the hard limit if that is lower and may not be raised."""
    limits = (ctypes.c_uint64 * 2)()
    _check(_libc.getrlimit(_RLIMIT_NOFILE, limits), "getrlimit")
    hard = limits[1]
    if _libc.setrlimit(_RLIMIT_NOFILE, (ctypes.c_uint64 * 2)(wanted, max(wanted, hard))) < 0:
        _check(_libc.setrlimit(_RLIMIT_NOFILE, (ctypes.c_uint64 * 2)(min(wanted, hard), hard)), "setrlimit")


def unshare(flags: int) -> None:
    _check(_libc.unshare(flags), f"unshare({flags:#x})")


def setns(fd: int, kind: int) -> None:
    _check(_libc.setns(fd, kind), f"setns({kind:#x})")


def clone_sibling(flags: int) -> int:
    """Fork a sibling process (``CLONE_PARENT``) in the new namespaces of ``flags``; return 0 in the child.

    This is a raw clone that skips Python's after-fork hooks: use it only in single-threaded processes that exec
    soon.
    """
    return clone(flags | CLONE_PARENT | SIGCHLD)


def clone(flags: int) -> int:
    """As :func:`clone_sibling`, with only these flags. Without ``SIGCHLD``, the child's exit sends no signal."""
    none = ctypes.c_long(0)
    number = ctypes.c_long(_machine_number(_CLONE))
    result = _syscall(number, ctypes.c_long(flags), none, none, none, none)
    return _check(result, f"clone({flags:#x})")


def mount(source: str, target: str, fstype: str = "", flags: int = 0, data: str = "") -> None:
    result = _libc.mount(
        source.encode(errors="surrogateescape") or None,
        target.encode(errors="surrogateescape"),
        fstype.encode() or None,
        ctypes.c_ulong(flags),
        data.encode(errors="surrogateescape") or None,
    )
    _check(result, f"mount {fstype or source or 'flags ' + hex(flags)} on {target}")


def umount(target: str, flags: int = MNT_DETACH) -> None:
    _check(_libc.umount2(target.encode(errors="surrogateescape"), flags), f"umount {target}")


def filesystem_type(fd: int) -> int:
    """Return the magic number of the file system that ``fd`` is on."""
    statfs = (ctypes.c_long * 32)()  # struct statfs, with room to spare: f_type comes first
    _check(_libc.fstatfs(fd, statfs), "fstatfs")
    return int(statfs[0])


def pivot_root(new: str, old: str) -> None:
    number = ctypes.c_long(_machine_number(_PIVOT_ROOT))
    _check(_syscall(number, new.encode(errors="surrogateescape"), old.encode()), f"pivot_root to {new}")


def open_tree(path: str, *, recursive: bool = True) -> int:
    """Clone the mount at ``path`` as a detached mount, and return its descriptor for :func:`move_mount`."""
    flags = _OPEN_TREE_CLONE | _OPEN_TREE_CLOEXEC | (_AT_RECURSIVE if recursive else 0)
    result = _syscall(
        ctypes.c_long(_SYS_OPEN_TREE),
        ctypes.c_long(_AT_FDCWD),
        path.encode(errors="surrogateescape"),
        ctypes.c_ulong(flags),
    )
    return _check(result, f"bind {path}")


def move_mount(fd: int, target: str) -> None:
    result = _syscall(
        ctypes.c_long(_SYS_MOVE_MOUNT),
        ctypes.c_long(fd),
        b"",
        ctypes.c_long(_AT_FDCWD),
        target.encode(errors="surrogateescape"),
        ctypes.c_ulong(_MOVE_MOUNT_F_EMPTY_PATH | _MOVE_MOUNT_T_SYMLINKS),
    )
    _check(result, f"mount on {target}")


def make_readonly(tree: int, *, recursive: bool = False) -> None:
    """Make a mount from :func:`open_tree` read-only, with ``recursive`` its submounts too; Linux 5.12."""
    _mount_setattr(tree, _AT_EMPTY_PATH | (_AT_RECURSIVE if recursive else 0), _ATTR_RDONLY)


def map_users(tree: int, users: int) -> None:
    """Turn the detached mount ``tree`` and its submounts into idmapped mounts for the user namespace whose descriptor
    is ``users``. Needs Linux 5.12, or 6.3 for tmpfs.

    They also become slave mounts, so later mounts inside them do not propagate out.
    """
    _mount_setattr(tree, _AT_EMPTY_PATH | _AT_RECURSIVE, _ATTR_IDMAP, MS_SLAVE, users)


def _mount_setattr(tree: int, flags: int, attributes: int, propagation: int = 0, users: int = 0) -> None:
    mount_attr = (ctypes.c_uint64 * 4)(attributes, 0, propagation, users)  # struct mount_attr: set, clear, ...
    size = ctypes.c_size_t(ctypes.sizeof(mount_attr))
    result = _syscall(
        ctypes.c_long(_SYS_MOUNT_SETATTR), ctypes.c_long(tree), b"", ctypes.c_ulong(flags), mount_attr, size
    )
    _check(result, "mount_setattr")


def prctl(option: int, argument: int = 0, second: int = 0) -> int:
    zero = ctypes.c_ulong(0)
    result = _libc.prctl(option, ctypes.c_ulong(argument), ctypes.c_ulong(second), zero, zero)
    return _check(result, f"prctl({option}, {argument})")


class _Program(ctypes.Structure):
    _fields_ = [("length", ctypes.c_uint16), ("filter", ctypes.c_char_p)]


def seccomp(program: bytes) -> None:
    """Filter the system calls of this process and all that it starts; needs CAP_SYS_ADMIN here or no_new_privs.

    ``program`` is an array of ``struct sock_filter``, 8 bytes each.
    """
    block = _Program(len(program) // 8, program)
    prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, ctypes.addressof(block))


def landlock_version() -> int:
    result = _call(_SYS_LANDLOCK_CREATE_RULESET, 0, 0, _LANDLOCK_CREATE_RULESET_VERSION)
    return _check(result, "landlock_create_ruleset")


def landlock_create_ruleset(rights: int, scopes: int = 0) -> int:
    """Return the descriptor of a new ruleset, which denies these rights to files unless a rule grants them."""
    handled = (ctypes.c_uint64 * 3)(rights, 0, scopes)  # struct landlock_ruleset_attr; older kernels accept zeros
    result = _call(_SYS_LANDLOCK_CREATE_RULESET, ctypes.addressof(handled), ctypes.sizeof(handled), 0)
    return _check(result, "landlock_create_ruleset")


class _PathBeneath(ctypes.Structure):
    _fields_ = [("allowed_access", ctypes.c_uint64), ("parent_fd", ctypes.c_int32)]


def landlock_add_rule(ruleset: int, fd: int, rights: int) -> None:
    rule = _PathBeneath(rights, fd)
    result = _call(_SYS_LANDLOCK_ADD_RULE, ruleset, _LANDLOCK_RULE_PATH_BENEATH, ctypes.addressof(rule), 0)
    _check(result, "landlock_add_rule")


def landlock_restrict_self(ruleset: int) -> None:
    _check(_call(_SYS_LANDLOCK_RESTRICT_SELF, ruleset, 0), "landlock_restrict_self")


def name_argument(name: str) -> int:
    """Return the address of a C string holding ``name``, for ``prctl(PR_SET_NAME)``. The string is never freed."""
    buffer = ctypes.create_string_buffer(name.encode())
    _names.append(buffer)
    return ctypes.addressof(buffer)


_names: list[ctypes.Array[ctypes.c_char]] = []


def sethostname(name: str) -> None:
    raw = name.encode()
    _check(_libc.sethostname(raw, ctypes.c_size_t(len(raw))), f"sethostname({name})")


class _CapHeader(ctypes.Structure):
    _fields_ = [("version", ctypes.c_uint32), ("pid", ctypes.c_int)]


class _CapData(ctypes.Structure):
    _fields_ = [("effective", ctypes.c_uint32), ("permitted", ctypes.c_uint32), ("inheritable", ctypes.c_uint32)]


_CAPABILITY_VERSION_3 = 0x20080522


def set_file_ids(uid: int, gid: int) -> None:
    """Set the ids by which files are checked. With a uid other than 0, root's capabilities over files are suspended."""
    for function, number in ((_libc.setfsgid, gid), (_libc.setfsuid, uid)):
        function(ctypes.c_uint32(number))
        if function(ctypes.c_uint32(number)) & 0xFFFFFFFF != number:  # it returns the previous id, and no error
            raise OSError(1, f"cannot take the id {number} for files")


def capget() -> int:
    """Return the permitted capabilities of this process as a bit mask."""
    header = _CapHeader(_CAPABILITY_VERSION_3, 0)
    data = (_CapData * 2)()
    _check(_libc.capget(ctypes.byref(header), data), "capget")
    return data[0].permitted | data[1].permitted << 32


def capset(mask: int) -> None:
    """Make ``mask`` the permitted and effective capabilities; none are inheritable (CVE-2022-24769)."""
    header = _CapHeader(_CAPABILITY_VERSION_3, 0)
    data = (_CapData * 2)()
    for half in (0, 1):
        bits = mask >> 32 * half & 0xFFFFFFFF
        data[half] = _CapData(bits, bits, 0)
    _check(_libc.capset(ctypes.byref(header), data), f"capset({mask:#x})")
