"""Whether this process is root of the machine, with what it takes to make namespaces and networks."""

import os
from pathlib import Path

_NEEDED = {12: "CAP_NET_ADMIN", 19: "CAP_SYS_PTRACE", 21: "CAP_SYS_ADMIN"}


def _user_map() -> list[list[int]]:
    """``[first id here, first id outside, count]`` of each range."""
    return [list(map(int, line.split())) for line in Path("/proc/self/uid_map").read_text().splitlines()]


def outer_user() -> int:
    """Who we are outside of our user namespace."""
    user = os.geteuid()
    return next((outside + user - here for here, outside, count in _user_map() if here <= user < here + count), user)


def other_users() -> int:
    """How many other ids a user namespace has that a user has made with those of ``/etc/subuid``: 1 and on. He is 0 there."""
    found = _user_map()
    return found[1][2] if len(found) == 2 and found[0][::2] == [0, 1] and found[1][0] == 1 else 0


def has_root() -> bool:
    """Root of a user namespace, or in a container without ``--privileged``, only looks like it."""
    if os.geteuid() != 0 or _user_map() != [[0, 0, 4294967295]]:
        return False
    for line in Path("/proc/self/status").read_text().splitlines():
        if line.startswith("CapEff:"):
            held = int(line.split()[1], 16)
            return all(held >> number & 1 for number in _NEEDED)
    return False
