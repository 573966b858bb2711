"""A machine that has only the kernel's nftables: neither iptables nor ``nft`` is installed."""

import contextlib
import os
import shutil
import subprocess
from collections.abc import Iterator
from typing import NamedTuple

import pytest

from tests.security.wires import run

MARKS = [pytest.mark.binary("nft", "ip", "unshare", "nsenter")]
PROGRAMS = ("iptables", "ip6tables", "nft", "conntrack")
_SET_UP = """set -e
mount -t tmpfs run /run
ip link set lo up
ip link add uplink type veth peer name router
ip address add 192.0.2.2/24 dev uplink
ip link set uplink up
ip link set router up
ip route add default via 192.0.2.1
echo 0 >/proc/sys/net/ipv4/ip_forward
echo; exec cat
"""


class Machine(NamedTuple):
    """``enter`` is the prefix of the user's commands there, and ``network`` the path of its network namespace."""

    enter: tuple[str, ...]
    network: str


def hide_programs(enter: tuple[str, ...], names: tuple[str, ...] = PROGRAMS) -> None:
    """Hide the programs in the mount namespace into which the command prefix leads."""
    for program in {os.path.realpath(found) for name in names if (found := shutil.which(name))}:
        run(*enter, "mount", "--bind", "/dev/null", program)


@contextlib.contextmanager
def _holder(*command: str) -> Iterator[int]:
    """Yield the pid of a command that prints a line once it is in its namespaces, and stays until its input ends."""
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        assert holder.stdout.readline(), f"{command[0]} failed"
        try:
            yield holder.pid
        finally:
            holder.kill()


@contextlib.contextmanager
def machine(*, as_root: bool = True, hidden: tuple[str, ...] = PROGRAMS) -> Iterator[Machine]:
    """Create the machine: a network and a mount namespace, whose default route leads nowhere."""
    with contextlib.ExitStack() as stack:
        pid = stack.enter_context(_holder("unshare", "--net", "--mount", "sh", "-c", _SET_UP))
        enter = ("nsenter", f"--target={pid}", "--net", "--mount")
        hide_programs(enter, hidden)
        if not as_root:
            user = ("unshare", "--user", "--map-user=1000", "--map-group=1000", "sh", "-c", "echo; exec cat")
            user_pid = stack.enter_context(_holder(*enter, *user))
            enter += ("nsenter", f"--target={user_pid}", "--user", "--preserve-credentials")
        yield Machine(enter, f"/proc/{pid}/ns/net")
