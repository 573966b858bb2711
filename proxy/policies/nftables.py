"""The nftables back end, which keeps its rules in a table of its own."""

import contextlib

from minik8s.proxy.nftables.kernel import Kernel
from minik8s.proxy.policies import nftrules
from minik8s.proxy.policies.interface import Decisions
from minik8s.proxy.policies.kernel import NFT_TABLE, nft_rules
from minik8s.util.linux import nftables
from minik8s.util.linux.nftcommands import Table
from minik8s.util.world import current_world


class NftablesBackend:
    """See :class:`.interface.Backend`."""

    def __init__(self, family: int) -> None:
        self._family = family
        self._table = Table(family, NFT_TABLE)
        self._kernel = Kernel()
        self._written: nftrules.Chains | None = None  # None: unknown
        self._generation = ""

    async def why_unusable(self) -> str | None:
        return self._kernel.why_unusable()

    async def write(self, decisions: Decisions) -> None:
        if not await self.is_intact():
            self.forget()
            # A chain in the kernel may be half written, or emptied by somebody, so no name is used again.
            self._generation = current_world().urandom(4).hex()
        wanted = nftrules.chains(decisions, self._family, self._generation)
        if wanted == self._written:
            return
        present = await self._present() if self._written is None else set(self._written)
        self._written = None
        await self._kernel.write(nftrules.steps(self._table, wanted, present))
        self._written = wanted

    async def _present(self) -> set[str]:
        return await self._kernel.call(lambda ruleset: ruleset.chain_names(self._table))

    async def is_intact(self) -> bool:
        jumps = [f"jump {rule.target}" for rule in nft_rules(self._family, NFT_TABLE, "forward")]
        return self._written is not None and jumps == self._written["forward"]

    def forget(self) -> None:
        self._written = None

    async def remove(self) -> None:
        self.forget()
        with nftables.Nftables() as kernel, contextlib.suppress(FileNotFoundError):
            kernel.delete_table(NFT_TABLE, nftables.FAMILIES[self._family])
