"""Finds out whether the kernel takes the proxy's nftables rules, as :mod:`.xtables` does for iptables.

Each kind of expression may be a kernel module of its own, or missing. So rules are added in a throw-away network
namespace.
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
    ("nat", "output", -100): "fib daddr type local numgen random mod 2 == 0 dnat to 192.0.2.1",
    ("nat", "postrouting", 100): "masquerade",
    ("filter", "forward", 0): "ct state invalid reject",
}


@cache
def error() -> str:
    """Return why nftables cannot be used, or an empty string. A process tries it only once."""
    if not system.LINUX:
        return "nftables needs Linux"
    with ThreadPoolExecutor(1) as thread:  # the namespace ends with the thread
        refusal = thread.submit(_try_in_new_namespace).result()
    return f"the kernel takes no nftables rules ({refusal})" if refusal else ""


def _try_in_new_namespace() -> str:
    try:
        syscalls.unshare(syscalls.CLONE_NEWNET)
    except OSError:  # not root, and only a process with one thread can enter a user namespace
        environment = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)}
        result = programs.run([sys.executable, "-P", "-m", __name__], env=environment)
        return (result.last_error or f"exit code {result.code}") if result.code else ""
    return _add_rules()


def _add_rules() -> str:
    table = Table(4, "trial")
    commands = [table.add()]
    for (kind, name, priority), rule in _RULES.items():
        commands += [table.add_chain(name, Hook(kind, name, priority)), *table.add_rules(name, [rule])]
    try:
        with Ruleset() as ruleset:
            ruleset.apply([commands])
    except OSError as failure:
        return failure.strerror or str(failure)
    return ""


def _try_as_plain_user() -> str:
    try:
        syscalls.unshare(syscalls.CLONE_NEWUSER | syscalls.CLONE_NEWNET, action="create a user namespace")
    except OSError as failure:
        return failure.strerror or str(failure)
    return _add_rules()


if __name__ == "__main__":
    sys.exit(_try_as_plain_user() or 0)
