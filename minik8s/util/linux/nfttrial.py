"""Finds out whether the kernel takes the proxy's nftables rules, as :mod:`.xtables` does for iptables.

Each kind of expression may be a kernel module of its own, or missing, also for just one IP family. So rules are added
in a throw-away network namespace.
"""

import os
import sys
from concurrent.futures import ThreadPoolExecutor
from functools import cache

from minik8s.util.host import programs, system
from minik8s.util.linux import syscalls
from minik8s.util.linux.nftcommands import Hook, Ruleset, Table

#: By hook: type, name and priority.
_RULES = {
    ("nat", "output", -100): "fib daddr type local numgen random mod 2 == 0 dnat to {address}",
    ("nat", "postrouting", 100): "masquerade",
    ("filter", "forward", 0): "ct state invalid reject",
}
_ADDRESSES = {4: "192.0.2.1", 6: "2001:db8::1"}


@cache
def error(version: int = 4) -> str:
    """Return why nftables cannot be used for an IP version, or an empty string. A process tries it only once."""
    if not system.LINUX:
        return "nftables needs Linux"
    with ThreadPoolExecutor(1) as thread:  # the namespace ends with the thread
        refusal = thread.submit(_try_in_new_namespace, version).result()
    rules = "nftables rules" if version == 4 else "nftables rules for IPv6"
    return f"the kernel takes no {rules} ({refusal})" if refusal else ""


def _try_in_new_namespace(version: int) -> str:
    try:
        syscalls.unshare(syscalls.CLONE_NEWNET)
    except OSError:  # not root, and only a process with one thread can enter a user namespace
        environment = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)}
        result = programs.run([sys.executable, "-P", "-m", __name__, str(version)], env=environment)
        return (result.last_error or f"exit code {result.code}") if result.code else ""
    return _add_rules(version)


def _add_rules(version: int) -> str:
    table = Table(version, "trial")
    commands = [table.add()]
    for (kind, name, priority), rule in _RULES.items():
        commands.append(table.add_chain(name, Hook(kind, name, priority)))
        commands += table.add_rules(name, [rule.format(address=_ADDRESSES[version])])
    try:
        with Ruleset() as ruleset:
            ruleset.apply([commands])
    except OSError as failure:
        return failure.strerror or str(failure)
    return ""


def _try_as_plain_user(version: int) -> str:
    try:
        syscalls.unshare(syscalls.CLONE_NEWUSER | syscalls.CLONE_NEWNET, action="create a user namespace")
    except OSError as failure:
        return failure.strerror or str(failure)
    return _add_rules(version)


if __name__ == "__main__":
    sys.exit(_try_as_plain_user(int(sys.argv[1])) or 0)
