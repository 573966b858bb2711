"""The iptables back end, which writes each change with one iptables-restore."""

from minik8s.proxy.iptables.chains import DNS_POLICIES, POLICIES, POLICIES_JUMP
from minik8s.proxy.iptables.commands import Iptables, Tables
from minik8s.proxy.policies import ruleset
from minik8s.proxy.policies.interface import Decisions
from minik8s.proxy.policies.kernel import has_iptables, nft_rules
from minik8s.util.linux import nftables


class IptablesBackend:
    """See :class:`.interface.Backend`."""

    def __init__(self, family: int) -> None:
        self._family = family
        self._tables = Iptables(family=family)
        self._written: ruleset.Chains | None = None  # None: unknown
        self._intact_at: int | None = None  # a generation of nf_tables

    async def why_unusable(self) -> str | None:
        return await self._tables.why_unusable()

    async def write(self, decisions: Decisions) -> None:
        wanted = ruleset.chains(decisions.isolation, decisions.interface, self._family)
        if decisions.dns is not None:
            wanted[DNS_POLICIES] = ruleset.dns_rules(decisions.dns, decisions.interface)
        if wanted == self._written:
            return
        if self._written is None:
            saved = await self._tables.save()
            hooked = _hooked(saved)
            missing = [chain for chain in ruleset.JUMPS if chain in wanted and chain not in hooked]
            text = ruleset.restore_input(wanted, saved.chains.get("mangle", ()), whole=True, hooks=missing)
        else:
            text = ruleset.restore_input(wanted, present=self._written)
        await self._tables.restore(text)
        self._written = wanted

    async def is_intact(self) -> bool:
        if self._written is None:
            return False
        generation = self._generation()
        if generation is not None and generation == self._intact_at:  # spares an idle node two programs each time
            return True
        marking = f"{POLICIES} {self._written[POLICIES][-1]}"  # it has the hash of the ruleset
        is_intact = await self._tables.has("mangle", POLICIES_JUMP) and await self._tables.has("mangle", marking)
        self._intact_at = generation if is_intact else None
        return is_intact

    def _generation(self) -> int | None:
        """Return a number that changes with any rule, or None if ours are not in nf_tables, as with iptables-legacy."""
        if not nft_rules(self._family, "mangle", POLICIES):
            return None
        with nftables.Nftables() as kernel:
            return kernel.generation()

    def forget(self) -> None:
        self._written = None

    async def remove(self) -> None:
        self.forget()
        if has_iptables(self._family):
            await remove(self._tables)
        else:
            _remove_by_netlink(nftables.FAMILIES[self._family])


def _hooked(saved: Tables) -> list[str]:
    """Return those of our chains that their built-in chain jumps to."""

    def has_jump(chain: str, jump: str) -> bool:
        head = f"-A {jump.split()[0]} "
        return any(rule.startswith(head) and rule.endswith(f"-j {chain}") for rule in saved.rules.get("mangle", ()))

    return [chain for chain, jump in ruleset.JUMPS.items() if has_jump(chain, jump)]


async def remove(tables: Iptables) -> None:
    """Remove all NetworkPolicy chains, and the jumps to them."""
    saved = await tables.save()
    if present := list(filter(ruleset.is_ours, saved.chains.get("mangle", ()))):
        await tables.restore(ruleset.removal_input(present, jump=False, hooks=_hooked(saved)))


def _remove_by_netlink(family: int) -> None:
    """Remove what iptables-nft wrote before it was uninstalled."""
    with nftables.Nftables() as kernel:
        for rule in kernel.rules(family, "mangle"):
            if ruleset.is_ours(rule.target) and not ruleset.is_ours(rule.chain):
                kernel.delete_rules(family, "mangle", [rule])
        mangle = [chain for chain in kernel.chains() if (chain.family, chain.table) == (family, "mangle")]
        kernel.delete_chains([chain for chain in mangle if ruleset.is_ours(chain.name)])
