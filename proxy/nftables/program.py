"""Runs ``nft`` in this process's network namespace."""

import json
import os
import re
import shutil
from typing import Any

from minik8s.componentbase.linux import nftables
from minik8s.componentbase.tracing import tracehooks
from minik8s.proxy.nftables import names
from minik8s.proxy.nftables.family import FAMILIES
from minik8s.proxy.program import Program, ProgramError

#: Older versions parse the whole ruleset first, and fail on rules that they do not know.
_MIN_NFT_VERSION = (1, 0, 1)
#: A host with an older kernel may have such an old ``nft``, which our rules would break.
_MIN_KERNEL_VERSION = (5, 13)
_PROTOCOLS = {6: "tcp", 17: "udp", 132: "sctp"}


class NftablesError(ProgramError):
    pass


class Nftables(Program):
    """Runs ``nft`` on the proxy's table for one IP family, 4 or 6."""

    refusal = NftablesError

    def __init__(self, prefix: tuple[str, ...] = (), family: int = 4) -> None:
        super().__init__(prefix)
        self._family = FAMILIES[family].name
        self._netlink_family = nftables.FAMILIES[family]

    async def why_unusable(self) -> str | None:
        """Return the reason why nftables cannot be used here, or None if it can."""
        if shutil.which("nft") is None:
            return "could not find nftables binary: there is no nft (Debian: apt install nftables)"
        try:
            version = (await self._run("nft", "--version")).strip()
            if _parse_version(version) < _MIN_NFT_VERSION:
                return f"nft version must be v1.0.1 or later (got {version})"
            await self._run("nft", "--check", "-f", "-", stdin=f"add table ip {names.TABLE}\n")
        except NftablesError as error:
            return f"could not run nftables command: {error}"
        if _parse_version(os.uname().release) < _MIN_KERNEL_VERSION:
            return "kube-proxy in nftables mode requires kernel 5.13 or later"
        return None

    async def write(self, text: str) -> None:
        """Apply ``nft`` commands as one transaction. Raises :class:`NftablesError`."""
        with tracehooks.span("nft", "", __name__, "client") as span:
            if span is not None:
                commands = text.splitlines()
                span.summary = f"{len(commands)} commands"
                span.attributes["rules"] = commands
            await self._run("nft", "-f", "-", stdin=text)

    async def present(self) -> tuple[set[str], set[str]]:
        """Return the names of the table's chains and sets."""
        if not self._prefix and not self._has_table():  # spares a new node two programs
            return set(), set()
        return await self._list("chain"), await self._list("set")

    def _has_table(self) -> bool:
        with nftables.Nftables() as kernel:
            return kernel.has_table(names.TABLE, self._netlink_family)

    async def keys(self, kind: str, name: str) -> list[str]:
        """Return the keys of the table's ``set`` or ``map`` of that name, such as ``10.96.0.1 . tcp . 443``."""
        output = await self._run("nft", "--json", "--numeric", "list", kind, self._family, names.TABLE, name)
        [listed] = [entry[kind] for entry in json.loads(output)["nftables"] if kind in entry]
        return [_parse_key(element[0] if kind == "map" else element) for element in listed.get("elem", ())]

    async def _list(self, kind: str) -> set[str]:
        output = json.loads(await self._run("nft", "--json", "--terse", "list", f"{kind}s", self._family))
        listed = [entry[kind] for entry in output["nftables"] if kind in entry]
        return {item["name"] for item in listed if item["table"] == names.TABLE}

    async def alive(self) -> bool:
        """Return whether the table still exists; a restarting firewall may flush it."""
        # Checking a write costs a tenth as much as listing the table.
        probe = f"add rule {self._family} {names.TABLE} services return\n"
        try:
            await self._run("nft", "--check", "-f", "-", stdin=probe)
        except NftablesError:
            return False
        return True

    async def clean_up(self) -> None:
        """Delete the table.

        It is added first so that the deletion cannot fail; checking for it would take ``nft`` seconds beside many
        iptables chains.
        """
        table = f"table {self._family} {names.TABLE}"
        await self.write(f"add {table}\ndelete {table}\n")


def _parse_key(key: Any) -> str:
    if isinstance(key, str):
        return key
    if "elem" in key:  # it has a comment
        return _parse_key(key["elem"]["val"])
    *addresses, protocol, port = key["concat"]
    return " . ".join(map(str, [*addresses, _PROTOCOLS.get(protocol, protocol), port]))


def _parse_version(version: str) -> tuple[int, ...]:
    match = re.search(r"\d{1,9}(\.\d{1,9}){1,9}", version)
    return tuple(map(int, match[0].split("."))) if match else ()
