"""The table of the packet filters that can enforce NetworkPolicies.

To add one, implement :class:`.interface.Backend` and add a row to :data:`BACKENDS`.
"""

import logging
from collections.abc import Awaitable, Callable
from typing import NamedTuple

from minik8s.proxy.iptables import chains
from minik8s.proxy.iptables.commands import Iptables
from minik8s.proxy.policies.interface import Backend
from minik8s.proxy.policies.iptables import IptablesBackend
from minik8s.proxy.policies.kernel import NFT_TABLE, has_iptables, nft_rules
from minik8s.proxy.policies.nftables import NftablesBackend

log = logging.getLogger(__name__)


class Entry(NamedTuple):
    """A row of the table. Both functions take the IP family, 4 or 6.

    ``has_rules`` says whether the back end's rules are in force. Every proxy calls it, so it imports nothing.
    """

    has_rules: Callable[[int], Awaitable[bool]]
    create: Callable[[int], Backend]


async def _has_iptables_rules(family: int) -> bool:
    if has_iptables(family):
        return await Iptables(family=family).has("mangle", chains.POLICIES_JUMP)
    return bool(nft_rules(family, "mangle", chains.POLICIES))


async def _has_nftables_rules(family: int) -> bool:
    return bool(nft_rules(family, NFT_TABLE, "forward"))


def _create_iptables(family: int) -> Backend:
    return IptablesBackend(family)


def _create_nftables(family: int) -> Backend:
    return NftablesBackend(family)


#: By name, in the order of preference.
BACKENDS = {
    "iptables": Entry(_has_iptables_rules, _create_iptables),
    "nftables": Entry(_has_nftables_rules, _create_nftables),
}


async def first_usable(family: int) -> str:
    """Return the name of the first back end that works here. If none does, log why and return the first."""
    reasons = []
    for name, entry in BACKENDS.items():
        if (reason := await entry.create(family).why_unusable()) is None:
            return name
        reasons.append(reason)
    log.error("NetworkPolicies are not enforced: %s", "; ".join(reasons))
    return next(iter(BACKENDS))


async def in_force(family: int) -> list[str]:
    """Return the names of the back ends whose rules are in the kernel."""
    return [name for name, entry in BACKENDS.items() if await entry.has_rules(family)]


async def remove_rules(family: int, *, keep: str = "") -> None:
    """Remove the rules of every back end but ``keep``."""
    for name, entry in BACKENDS.items():
        if name != keep and await entry.has_rules(family):
            await entry.create(family).remove()
