"""Confines a process and all that it starts to a list of files, with Landlock (Linux 5.13). That needs no privileges.

Landlock governs opening, creating, renaming and removing files. It has no say in their modes, owners and times.
"""

import posix
import stat

from . import paths, syscalls

_EXECUTE = 1 << 0
_WRITE_FILE = 1 << 1
_READ_FILE = 1 << 2
_READ_DIR = 1 << 3
_MAKE_CHAR = 1 << 6
_MAKE_BLOCK = 1 << 11
_REFER = 1 << 13
_TRUNCATE = 1 << 14
_IOCTL_DEV = 1 << 15
_RESOLVE_UNIX = 1 << 16
#: The rights that a rule for a single file may have.
_OF_FILES = _EXECUTE | _WRITE_FILE | _READ_FILE | _TRUNCATE | _IOCTL_DEV | _RESOLVE_UNIX
#: A version of Landlock -> the number of rights that it knows.
_RIGHTS_SINCE = {1: 13, 2: 14, 3: 15, 5: 16, 9: 17}
_SCOPE_SIGNAL = 1 << 1
_SCOPES_SINCE = 6

LIST = _READ_DIR
READ = _EXECUTE | _READ_FILE | _READ_DIR
WRITE = ~(_MAKE_CHAR | _MAKE_BLOCK)  # a new device node would open the machine's disk


def is_available() -> bool:
    """Return whether the kernel has Landlock, and no seccomp filter keeps us from it."""
    try:
        syscalls.landlock_version()
    except OSError:
        return False
    return True


def has_scopes() -> bool:
    """Return whether Landlock can confine signals too (Linux 6.12)."""
    return is_available() and syscalls.landlock_version() >= _SCOPES_SINCE


def confine_signals() -> None:
    """Let this process and all that it starts signal only each other, also after :func:`confine`. Raises OSError."""
    # Every ruleset forbids moving a file to another directory, unless a rule allows it.
    _restrict([("/", _REFER)], _REFER, _SCOPE_SIGNAL)


def confine(rules: list[tuple[str, int]]) -> None:
    """Forbid every access to files but these: a path, and the rights at and below it. Raises OSError."""
    version = syscalls.landlock_version()
    known = (1 << max(count for since, count in _RIGHTS_SINCE.items() if since <= version)) - 1
    _restrict(rules, known)


def _restrict(rules: list[tuple[str, int]], known: int, scopes: int = 0) -> None:
    ruleset = syscalls.landlock_create_ruleset(known, scopes)
    for path, rights in rules:
        try:
            fd = posix.open(path, paths.O_PATH | posix.O_CLOEXEC)
        except FileNotFoundError, NotADirectoryError, PermissionError:  # so the process cannot open it either
            continue
        possible = known if stat.S_ISDIR(posix.fstat(fd).st_mode) else known & _OF_FILES
        syscalls.landlock_add_rule(ruleset, fd, rights & possible)
        posix.close(fd)
    syscalls.prctl(syscalls.PR_SET_NO_NEW_PRIVS, 1)
    syscalls.landlock_restrict_self(ruleset)
    posix.close(ruleset)
