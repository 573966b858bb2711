"""Finds out whether iptables works, and how much it takes at once.

That the program is installed proves little: each match and target is a kernel module, which may be in another package.
So rules are added in a throw-away network namespace.
"""

import os
import shutil
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from functools import cache

from minik8s.util.host import programs, system
from minik8s.util.linux import syscalls
from minik8s.util.linux.privileges import has_root
from minik8s.util.linux.transactions import line_limit, split

#: Uses each extension without which the host, the kubelet or the proxy can write no rules at all.
_RULES = b"""*filter
-A FORWARD -m conntrack --ctstate INVALID -m comment --comment trial -j REJECT
COMMIT
*nat
-A OUTPUT -m addrtype --dst-type LOCAL -j MARK --or-mark 1
-A OUTPUT -p tcp -m statistic --mode random --probability 0.5 -j DNAT --to-destination :1
-A OUTPUT -p tcp --dport 1 -j REDIRECT --to-ports 2
-A POSTROUTING -m mark --mark 1 -j MASQUERADE
COMMIT
"""
_NAMES = {4: "iptables", 6: "ip6tables"}


def installed(version: int = 4) -> bool:
    return system.LINUX and shutil.which(f"{_NAMES[version]}-restore") is not None


def error(version: int = 4) -> str:
    """Return why iptables cannot be used for this IP version, or an empty string. A process tries it only once."""
    name = _NAMES[version]
    program = shutil.which(f"{name}-restore")
    if program is None or not system.LINUX:
        return f"{name} is missing (Debian package iptables)"
    refusal = _refusal(program)
    return f"{name} cannot add rules ({refusal})" if refusal else ""


def transactions(text: str, staging_prefixes: Mapping[str, str]) -> list[str]:
    """Return the ``iptables-restore --noflush`` inputs with which this process can apply ``text``, in order.

    Only long input is split, and not for the machine's root. ``staging_prefixes`` begins the name of a temporary chain
    in each table, with at most 12 characters. A caller that dies halfway may leave such a chain.
    """
    return split(text, line_limit(), staging_prefixes)


@cache
def _refusal(program: str) -> str:
    refusal = _try_rules([program, "--wait", "5"], _RULES)
    return refusal or (_incompatibility(program.removesuffix("-restore")) if has_root() else "")


def _incompatibility(program: str) -> str:
    """Return the error if a native rule of nft makes iptables refuse the whole filter table of this namespace."""
    try:
        result = programs.run([program, "--wait", "5", "--list-rules"])
    except OSError as failure:
        return f"{program}: {failure.strerror}"
    return result.last_error if result.code and "incompatible" in result.errors else ""  # its exit code does not tell


def _try_rules(command: list[str], rules: bytes) -> str:
    """Run ``command`` with ``rules`` as its input, in a throw-away network namespace. Return its error, or ""."""
    with ThreadPoolExecutor(1) as thread:  # the namespace ends with the thread
        return thread.submit(_run_in_new_namespace, command, rules).result()


def _run_in_new_namespace(command: list[str], rules: bytes) -> str:
    try:
        syscalls.unshare(syscalls.CLONE_NEWNET)
    except OSError:  # not root
        command = ["unshare", "--user", "--map-root-user", "--net", *command]
    try:
        # iptables-legacy has one lock for all namespaces, in a file that only root may open.
        result = programs.run(command, stdin=rules, env={**os.environ, "XTABLES_LOCKFILE": os.devnull})
    except OSError as failure:
        return f"{command[0]}: {failure.strerror}"
    return (result.errors.partition("\n")[0] or f"exit code {result.code}") if result.code else ""
