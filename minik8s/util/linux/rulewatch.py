"""Notices that another program has removed packet filter rules, as a firewall does when it reloads.

Upstream's ``Monitor`` (pkg/util/iptables) runs iptables every 30 s to look for a canary chain. nf_tables, on which
today's iptables builds too, counts its transactions. So a look costs one netlink message until something changes, and
can be frequent. Only iptables-legacy needs a program.
"""

import contextlib
import time
from pathlib import Path

from minik8s.util.host import programs
from minik8s.util.linux.nftables import FAMILIES, Nftables

#: Seconds after which the rules of iptables-legacy count as changed, since nothing tells.
_LEGACY_PERIOD = 10.0
_PROGRAMS = {4: "iptables", 6: "ip6tables"}
_LEGACY_TABLES = {4: "ip_tables_names", 6: "ip6_tables_names"}


class Changes:
    """Follows the packet filter of the caller's network namespace."""

    def __init__(self) -> None:
        self._generation: int | None = None
        self._reported_at = 0.0

    def occurred(self) -> bool:
        """Return whether any rule may have changed since the last call that said so. The first call does."""
        generation = 0
        with contextlib.suppress(OSError), Nftables() as netlink:  # the kernel may have no nf_tables
            generation = netlink.generation()
        is_legacy_due = time.monotonic() - self._reported_at >= _LEGACY_PERIOD and bool(_legacy_tables(4))
        if generation == self._generation and not is_legacy_due:
            return False
        self._generation = generation
        self._reported_at = time.monotonic()
        return True


def has_table(table: str, version: int = 4, chain: str = "") -> bool:
    """Return whether an nftables table exists, and has a rule, in ``chain`` if that is given."""
    with contextlib.suppress(OSError), Nftables() as netlink:
        return netlink.has_rule(FAMILIES[version], table, chain)
    return False


def has_jump(table: str, hook: str, chain: str, version: int = 4) -> bool:
    """Return whether iptables' chain ``hook`` jumps to ``chain``. As upstream, an error of iptables counts as yes."""
    with contextlib.suppress(OSError), Nftables() as netlink:
        if netlink.has_rule(FAMILIES[version], table, hook, naming=chain):
            return True
    if table not in _legacy_tables(version):
        return False
    try:
        listing = programs.run([_PROGRAMS[version], "-w", "1", "-t", table, "-S", hook])
    except OSError:
        return True
    return bool(listing.code) or f"-j {chain}\n" in listing.output


def _legacy_tables(version: int) -> list[str]:
    with contextlib.suppress(OSError):
        return Path("/proc/thread-self/net", _LEGACY_TABLES[version]).read_text().split()
    return []
