"""Resolves and applies a container process's user, groups and capabilities.

As under containerd, the ids come from the image's ``/etc/passwd`` and ``/etc/group``, once for the container and all
its execs. The home directory comes from the ``/etc/passwd`` that each process finds, which may be a volume.
"""

import posix
import stat

from . import paths, syscalls

#: A uid, a gid and the supplementary groups.
type Ids = tuple[int, int, list[int]]

_ENOENT = 2
_EINVAL = 22
_LAST_ID = (1 << 31) - 1
_MAX_TABLE = 1 << 24  # characters
_LOW_IDS = 1 << 16
# The range of systemd's dynamic users, which images leave alone. Its size is a prime, since high ids are round.
_FIRST_STAND_IN = 61184
_STAND_INS = 4327
_MAX_HIGH_IDS = 64  # an id map must fit in a page

# In the kernel's order: the index is the capability's number.
CAPABILITIES = [
    "CHOWN",
    "DAC_OVERRIDE",
    "DAC_READ_SEARCH",
    "FOWNER",
    "FSETID",
    "KILL",
    "SETGID",
    "SETUID",
    "SETPCAP",
    "LINUX_IMMUTABLE",
    "NET_BIND_SERVICE",
    "NET_BROADCAST",
    "NET_ADMIN",
    "NET_RAW",
    "IPC_LOCK",
    "IPC_OWNER",
    "SYS_MODULE",
    "SYS_RAWIO",
    "SYS_CHROOT",
    "SYS_PTRACE",
    "SYS_PACCT",
    "SYS_ADMIN",
    "SYS_BOOT",
    "SYS_NICE",
    "SYS_RESOURCE",
    "SYS_TIME",
    "SYS_TTY_CONFIG",
    "MKNOD",
    "LEASE",
    "AUDIT_WRITE",
    "AUDIT_CONTROL",
    "SETFCAP",
    "MAC_OVERRIDE",
    "MAC_ADMIN",
    "SYSLOG",
    "WAKE_ALARM",
    "BLOCK_SUSPEND",
    "AUDIT_READ",
    "PERFMON",
    "BPF",
    "CHECKPOINT_RESTORE",
]

# Docker's and containerd's
DEFAULT = [
    "CHOWN",
    "DAC_OVERRIDE",
    "FOWNER",
    "FSETID",
    "KILL",
    "SETGID",
    "SETUID",
    "SETPCAP",
    "NET_BIND_SERVICE",
    "NET_RAW",
    "SYS_CHROOT",
    "MKNOD",
    "AUDIT_WRITE",
    "SETFCAP",
]

ALL = (1 << len(CAPABILITIES)) - 1


def capability_mask(add: list[str], drop: list[str]) -> int:
    """Compute the capability bit mask for ``securityContext.capabilities``, including ``ALL``.

    An unknown name is ignored, as by runc. Only some runtimes know a name with the prefix ``CAP_``, so a container
    gets the least that it could get elsewhere: such a name drops a capability, but adds none.
    """

    def bit(name: str) -> int:
        name = name.upper()
        if name == "ALL":
            return ALL
        return 1 << CAPABILITIES.index(name) if name in CAPABILITIES else 0

    # In containerd's order: add ALL, drop ALL, add single ones, drop single ones.
    added = [bit(name) for name in add]
    dropped = [bit(name.upper().removeprefix("CAP_")) for name in drop]
    if ALL in dropped:
        mask = 0
    elif ALL in added:
        mask = ALL
    else:
        mask = sum(bit(name) for name in DEFAULT)
    for bits in added:
        if bits != ALL:
            mask |= bits
    for bits in dropped:
        if bits != ALL:
            mask &= ~bits
    return mask


def stand_in(number: int) -> int:
    """Return the id that stands for a user or group in a rootless cluster, which has ids up to 65535 only.

    OpenShift's manifests have ids such as 1000660000. A pod's user namespace maps that one to 63491, in place of 63491
    itself. So the pod sees its id, and its files belong to 63491 for the kubelet and for pods without that id.
    """
    return number if number < _LOW_IDS else _FIRST_STAND_IN + number % _STAND_INS


def high_ids(numbers: set[int]) -> list[int]:
    """Return those of a pod's ids that need a :func:`stand_in`, and share it with none of its other ids."""
    used = [stand_in(number) for number in numbers]
    return sorted(n for n in numbers if n >= _LOW_IDS and used.count(stand_in(n)) == 1)[:_MAX_HIGH_IDS]


def id_map(others: int, high: list[int]) -> str:
    """Return the id map of a rootless pod: the cluster's root and its ``others``, with the stand-ins of ``high``."""
    rows = ["0 0 1"]  # apart from the others, as in the cluster's own map
    first = 1
    for number in sorted(high, key=stand_in):
        if count := stand_in(number) - first:
            rows.append(f"{first} {first} {count}")
        rows.append(f"{number} {stand_in(number)} 1")
        first = stand_in(number) + 1
    return "\n".join([*rows, f"{first} {first} {others + 1 - first}"])


def read_table(path: str, root: str = "") -> list[list[str]]:
    """Read a passwd or group file into rows, with ``root`` as ``/`` if that is given.

    The file is untrusted, so a FIFO in its place must not block.
    """
    pinned = -1
    try:
        if root:
            pinned = paths.inside(root, path)
            path = paths.by_descriptor(pinned)
        if not stat.S_ISREG(posix.stat(path).st_mode):
            return []
        fd = posix.open(path, posix.O_RDONLY | posix.O_NONBLOCK | posix.O_CLOEXEC)
    except FileNotFoundError, NotADirectoryError:
        return []
    finally:
        if pinned >= 0:
            posix.close(pinned)
    with open(fd, encoding="utf-8", errors="surrogateescape") as file:
        if not stat.S_ISREG(posix.fstat(fd).st_mode):  # swapped meanwhile
            return []
        return [line.strip().split(":") for line in file.read(_MAX_TABLE).split("\n") if ":" in line]


def _number(text: str) -> int | None:
    """Parse a uid or gid; return ``None`` for a name."""
    return int(text) if text.isascii() and text.isdigit() else None


def resolve(
    user: str, group: int | None, extra: list[int], *, strict: bool, root: str = ""
) -> tuple[int, int, list[int], str]:
    """Resolve ``user`` (a name, a uid or ``USER:GROUP``) to ``(uid, gid, supplementary groups, home)``.

    ``group`` is the pod's ``runAsGroup``, if any. As in runc, digits are always an id, never a name. A user
    listed in ``/etc/passwd`` gets its groups from ``/etc/group`` unless ``strict``; an unlisted one gets group 0 and
    home ``/``. Both files are read below ``root``.
    """
    name, _, group_name = user.partition(":")
    uid, gid, login, home = _find_user(name, root)
    group_table = _groups(root)
    if group_name:
        gid = _find_group(group_name, group_table)
    if group is not None:
        gid = group

    # The primary group is included, or newgrp could shed a group that a file's mode denies access to.
    groups = {gid, *extra}
    if login and not strict:
        groups |= {number for title, number, members in group_table if login in members and title != login}
    for number in (uid, *groups):
        if not 0 <= number <= _LAST_ID:  # the kernel reads -1 as "unchanged"
            raise OSError(_EINVAL, f"{number}: uids and gids must be in range 0-{_LAST_ID}")
    return uid, gid, sorted(groups), home


def home_of(uid: int) -> str:
    """Return the home directory of ``uid``, or ``/`` if it has none."""
    _uid, _gid, _login, home = _find_user(str(uid), "")
    return home


def _find_user(name: str, root: str) -> tuple[int, int, str, str]:
    """Return ``(uid, gid, login, home)`` for a user name or uid. The login is "" for a uid that is not listed."""
    uid = _number(name or "0")
    gid = 0
    login = ""
    home = "/"
    for row in read_table("/etc/passwd", root):
        padded = (*row, "", "", "", "")
        row_login, _password, row_uid, row_gid, _comment, row_home, *_ = padded
        matches = row_login == name if uid is None else _number(row_uid) == uid
        if matches:
            login = row_login
            uid = _number(row_uid)
            gid = _number(row_gid) or 0
            home = row_home or "/"
            break
    if uid is None:
        raise OSError(_ENOENT, f"unable to find user {name}: no matching entries in passwd file")
    return uid, gid, login, home


def _groups(root: str) -> list[tuple[str, int, list[str]]]:
    """Return the name, gid and members of each valid entry in ``/etc/group``."""
    groups = []
    for name, _password, *fields in read_table("/etc/group", root):
        gid = _number(fields[0]) if fields else None
        if gid is not None and not name.startswith("#"):
            groups.append((name, gid, fields[1].split(",") if len(fields) > 1 else []))
    return groups


def _find_group(name: str, groups: list[tuple[str, int, list[str]]]) -> int:
    """Return the gid for a group name or number."""
    gid = _number(name)
    if gid is not None:
        return gid
    for group_name, gid, _members in groups:
        if group_name == name:
            return gid
    raise OSError(_ENOENT, f"unable to find group {name}: no matching entries in group file")


def become(uid: int, gid: int, groups: list[int], mask: int, *, can_set_groups: bool) -> None:
    """Switch identity irreversibly: the bounding set, groups, gid, uid, and then the capabilities.

    As in runc, a non-root user holds ``mask`` until exec clears it: under no_new_privs, a program's file
    capabilities are limited to those that the process had before.
    """
    held = syscalls.capget()
    for number in range(64):
        if mask >> number & 1:
            continue
        try:
            if not syscalls.prctl(syscalls.PR_CAPBSET_READ, number):
                continue
        except OSError:  # past the kernel's last capability
            break
        syscalls.prctl(syscalls.PR_CAPBSET_DROP, number)
    if can_set_groups:
        posix.setgroups(groups)
    if gid != posix.getgid() or gid != posix.getegid():
        posix.setresgid(gid, gid, gid)
    if uid != posix.getuid() or uid != posix.geteuid():
        syscalls.prctl(syscalls.PR_SET_KEEPCAPS, 1)  # exec resets it
        posix.setresuid(uid, uid, uid)
    syscalls.capset(held & mask)
