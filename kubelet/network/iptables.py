"""Writes iptables rules.

Each of the kubelet's own chains is replaced whole and atomically with ``iptables-restore --noflush``.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable

from minik8s.util.host import programs
from minik8s.util.linux import xtables

log = logging.getLogger(__name__)

_is_unusable = False


class IptablesError(Exception):
    """An iptables command failed; the message includes its error output."""


def installed() -> bool:
    return xtables.installed()


async def attempt(write: Callable[[], Awaitable[None]]) -> bool:
    """Run ``write``, which uses iptables. Return False if iptables is missing, or works in no namespace here."""
    global _is_unusable
    if _is_unusable or not installed():
        return False
    try:
        await write()
    except IptablesError:
        if not (error := await asyncio.to_thread(xtables.error)):
            raise
        log.warning("%s: using nftables", error)
        _is_unusable = True
    return not _is_unusable


def _program(version: int) -> str:
    return "iptables" if version == 4 else "ip6tables"


async def replace_chain(table: str, chain: str, rules: list[str], version: int = 4) -> None:
    """Make ``rules`` (without ``-A CHAIN``) the content of the chain, which is made when missing."""
    lines = [f"*{table}", f":{chain} - [0:0]", *(f"-A {chain} {rule}" for rule in rules), "COMMIT", ""]
    command = [f"{_program(version)}-restore", "--noflush", "-w", "5"]
    for transaction in xtables.transactions("\n".join(lines), {table: "MK8S-STAGE-"}):
        result = await programs.run_async(command, stdin=transaction.encode())
        if result.code:
            raise IptablesError(f"{command[0]} for {chain}: {result.errors}")


async def ensure_rule(table: str, chain: str, *rule: str, version: int = 4) -> None:
    """Append ``rule`` to a built-in chain unless it is there."""
    program = _program(version)
    result = await programs.run_async([program, "-w", "5", "-t", table, "-C", chain, *rule])
    if result.code:
        result = await programs.run_async([program, "-w", "5", "-t", table, "-A", chain, *rule])
    if result.code:
        raise IptablesError(f"{program} -t {table} -A {chain} {' '.join(rule)}: {result.errors}")
