"""Has the kubelet's rules written again after a firewall's reload, on a node in its machine's own network."""

import asyncio
import weakref
from typing import TYPE_CHECKING, Protocol

from minik8s.util.linux import netns, rulewatch

if TYPE_CHECKING:
    from minik8s.util.linux.rulewatch import Changes

MASQUERADE_TABLE = "mk8s-masquerade"
HOST_PORTS_TABLE = "mk8s-hostports"


class Canary:
    """Looks for one set of rules: an nftables table, or else iptables' jump from ``hook`` to a chain of table nat."""

    def __init__(self, table: str, hook: str, chain: str, version: int = 4) -> None:
        self._table = table
        self._hook = hook
        self._chain = chain
        self._version = version
        self._changes: Changes | None = None
        self._was_lost = False

    async def is_lost(self) -> bool:
        has_own_namespace = netns.machine_network() is not None  # which no firewall touches
        if has_own_namespace:
            return False
        self._changes = self._changes or rulewatch.Changes()
        if self._changes.occurred():
            self._was_lost = not (
                rulewatch.has_table(self._table, self._version)
                or await asyncio.to_thread(rulewatch.has_jump, "nat", self._hook, self._chain, self._version)
            )
        return self._was_lost


class Network(Protocol):
    async def restore_rules(self) -> None:
        """Write the rules again if they are gone. Raises IptablesError."""


#: The pod networks that are set up. They belong to the runtime, and the route syncer has the timer.
networks = weakref.WeakSet[Network]()
