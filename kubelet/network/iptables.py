"""Writes iptables rules.

Each of the kubelet's own chains is replaced whole and atomically with ``iptables-restore --noflush``.
"""

import asyncio
import shutil


class IptablesError(Exception):
    """An iptables command failed; the message includes its error output."""


def installed() -> bool:
    return shutil.which("iptables-restore") is not None


async def _run(*arguments: str, stdin: str = "") -> tuple[int, str]:
    process = await asyncio.create_subprocess_exec(
        *arguments,
        # No pipe where nothing is to be written: uvloop raises when the reader has ended before the (empty) write.
        stdin=asyncio.subprocess.PIPE if stdin else asyncio.subprocess.DEVNULL,
        stdout=asyncio.subprocess.DEVNULL,
        stderr=asyncio.subprocess.PIPE,
    )
    _, errors = await process.communicate(stdin.encode() or None)
    return process.returncode or 0, errors.decode(errors="replace").strip()


def _program(version: int) -> str:
    return "iptables" if version == 4 else "ip6tables"


async def replace_chain(table: str, chain: str, rules: list[str], version: int = 4) -> None:
    """Make ``rules`` (without ``-A CHAIN``) the content of the chain, which is made when missing."""
    lines = [f"*{table}", f":{chain} - [0:0]", *(f"-A {chain} {rule}" for rule in rules), "COMMIT", ""]
    code, errors = await _run(f"{_program(version)}-restore", "--noflush", "-w", "5", stdin="\n".join(lines))
    if code:
        raise IptablesError(f"{_program(version)}-restore for {chain}: {errors}")


async def ensure_rule(table: str, chain: str, *rule: str, version: int = 4) -> None:
    """Append ``rule`` to a built-in chain unless it is there."""
    program = _program(version)
    code, _ = await _run(program, "-w", "5", "-t", table, "-C", chain, *rule)
    if code == 0:
        return
    code, errors = await _run(program, "-w", "5", "-t", table, "-A", chain, *rule)
    if code:
        raise IptablesError(f"{program} -t {table} -A {chain} {' '.join(rule)}: {errors}")
