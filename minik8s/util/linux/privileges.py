"""Detects whether this process is real root, with the capabilities to create namespaces and networks."""

import os
from pathlib import Path

from minik8s.util.host import system

#: The uid map of the initial user namespace.
_IDENTITY_MAP = [[0, 0, 2**32 - 1]]
_NEEDED_CAPABILITIES = {12: "CAP_NET_ADMIN", 19: "CAP_SYS_PTRACE", 21: "CAP_SYS_ADMIN"}


def _user_map() -> list[list[int]]:
    """Return the uid map: ``[first id inside, first id outside, count]`` for each range."""
    if not system.LINUX:
        return []
    return [list(map(int, line.split())) for line in Path("/proc/self/uid_map").read_text().splitlines()]


def outer_user() -> int:
    """Return this process's uid in the parent user namespace."""
    user = os.geteuid()
    for inside, outside, count in _user_map():
        if inside <= user < inside + count:
            return outside + user - inside
    return user


def other_users() -> int:
    """Return how many subordinate uids (from ``/etc/subuid``) this process's user namespace maps.

    Return 0 unless the uid map has the rootless layout: one entry for uid 0, and one range that starts at uid 1.
    """
    match _user_map():
        case [[0, _, 1], [1, _, count]]:
            return count
    return 0


def has_root() -> bool:
    """Return whether this process is real root. Uid 0 in a user namespace or an unprivileged container is not."""
    if os.geteuid() != 0 or _user_map() != _IDENTITY_MAP:
        return False
    for line in Path("/proc/self/status").read_text().splitlines():
        if line.startswith("CapEff:"):
            effective = int(line.split()[1], 16)
            return all(effective >> number & 1 for number in _NEEDED_CAPABILITIES)
    return False
