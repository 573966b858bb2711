"""Detects container failures caused by a rootless user's lack of subordinate ids, and gives advice.

Such a container has one user (:mod:`.singleuser`). An entrypoint that changes owners or drops privileges fails with a
bare EINVAL or EPERM, which only its output explains. Most skip that step if they start as the user whom they want.
"""

import posix

from . import identity, paths

TYPE_CHECKING = False
if TYPE_CHECKING:
    from .specs import ContainerSpec

ADVICE = "get subordinate ids with mk8s doctor --fix, then run mk8s down and mk8s up"
_ERRORS = (b"invalid argument", b"operation not permitted", b"einval")
# As coreutils, busybox, tar, nginx, gosu, su-exec, setpriv, su and apt name the call.
_ACTIONS = (b"chown", b"chgrp", b"owner", b"uid", b"gid", b"group", b"switching to", b"set user")
#: Accounts that base images and their package managers add after ``nobody``.
_SYSTEM_ACCOUNTS = ("_", "systemd-", "messagebus", "dbus", "tss")
_MOST_LISTED = 4
_MAX_LINE = 512  # bytes


def failure(output: bytes) -> bytes:
    """Return the first line of a container's output that reports a failed change of owner, user or group, if any."""
    text = output.lower()
    if any(error in text for error in _ERRORS):
        for line in text.splitlines():
            if any(error in line for error in _ERRORS) and any(action in line for action in _ACTIONS):
                return line[-_MAX_LINE:]
    return b""


def message(spec: ContainerSpec, line: bytes, *, is_root: bool) -> str:
    """Return the status message, with the cures, of a container that exited after the :func:`failure` ``line``."""
    cause = "it failed to change an owner, user or group: without subordinate ids, a container has only one user."
    if not is_root:
        return f"{cause} To fix that, {ADVICE}"
    users = wanted_users(_passwd(spec), line.decode(errors="replace"), " ".join(spec["args"]))
    choices = " or ".join(f"{uid} (the image's user {name})" for name, uid in users)
    is_known = 0 < len(users) <= _MOST_LISTED
    value = f"runAsUser: {choices}" if is_known else "runAsUser and runAsGroup to the ids that it changes to"
    return f"{cause} Either set its securityContext.{value}, or {ADVICE}"


def wanted_users(passwd: list[list[str]], line: str, command: str) -> list[tuple[str, int]]:
    """Return the name and uid of the accounts to which a container may have tried to change.

    The result is the first of these that has any account other than root:

    1. those that the error ``line`` names, as in ``switching to "postgres"`` or ``chown("/var/cache", 101)``;
    2. those that the image added after ``nobody``, if the line or the ``command`` mentions them;
    3. all that it added.
    """
    accounts = [(row[0], int(row[2])) for row in passwd if len(row) > 2 and row[2].isdecimal() and int(row[2])]
    call = line.partition("(os error")[0]  # what follows is an errno, not a uid
    quoted = [(name, uid) for name, uid in accounts if f'switching to "{name}"' in line]
    numbered = [(name, uid) for name, uid in accounts if f"({uid})" in call or f", {uid})" in call]
    names = [name for name, _ in accounts]
    base = names.index("nobody") + 1 if "nobody" in names else 0
    added = [(name, uid) for name, uid in accounts[base:] if not name.startswith(_SYSTEM_ACCOUNTS)]
    words = "".join(letter if letter.isalnum() else " " for letter in f"{line} {command}").split()
    mentioned = [(name, uid) for name, uid in added if name in words]
    return quoted or numbered or mentioned or added


def _passwd(spec: ContainerSpec) -> list[list[str]]:
    """Return the rows of ``/etc/passwd`` in the image's topmost layer that has one."""
    for layer in spec["lower"]:
        try:
            fd = paths.inside(f"{spec['layers']}/{layer}", "/etc/passwd")
        except OSError:
            continue
        try:
            return identity.read_table(paths.by_descriptor(fd))
        except OSError:  # a whiteout
            break
        finally:
            posix.close(fd)
    return []
