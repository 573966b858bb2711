"""Keeps the nftables table in sync with the tracker. A change to one Service is one small transaction."""

import logging
from collections.abc import Sequence
from functools import partial
from itertools import chain
from typing import Any, override

from prometheus_client import Counter

from minik8s.proxy.endpoint import Endpoint
from minik8s.proxy.nftables import names
from minik8s.proxy.nftables.frame import frame
from minik8s.proxy.nftables.kernel import Kernel, NftablesError
from minik8s.proxy.nftables.part import Part, part
from minik8s.proxy.nftables.table import Claims, Content, read, steps
from minik8s.proxy.rules import Settings
from minik8s.proxy.service import ServicePort
from minik8s.proxy.syncer import BaseProxier
from minik8s.proxy.tracker import ChangeTracker, PortId
from minik8s.util.linux.nftcommands import Table
from minik8s.util.world import current_world

log = logging.getLogger(__name__)

#: How long an obsolete chain stays, emptied, before it is deleted; see :func:`.table.steps`.
_STALE_CHAIN_SECONDS = 1.0
#: Recreating the table ends session affinity, and a split sync serves no Service until it has refilled the table.
#: So the first retry keeps it, and it is recreated only once until a sync succeeds.
_FAILURES_BEFORE_RECREATION = 2

_sync_failures = Counter("kubeproxy_sync_proxy_rules_nftables_sync_failures", "Cumulative proxy nftables sync failures")
_cleanup_failures = Counter(
    "kubeproxy_sync_proxy_rules_nftables_cleanup_failures", "Cumulative proxy nftables cleanup failures"
)


class NftablesProxier(BaseProxier[Part]):
    """The proxier of the nftables mode. Pass ``kernel`` to manage another network namespace."""

    def __init__(
        self, tracker: ChangeTracker, settings: Settings, *, kernel: Kernel | None = None, **more: Any
    ) -> None:
        super().__init__(tracker, settings, **more)
        self._kernel = kernel or Kernel()
        self._table = Table(settings.family, names.TABLE)
        self._written: Claims | None = None  # None: unknown, after a failed write
        self._is_recreated = False
        self._stale: dict[str, float] = {}
        self._service_cidrs: tuple[str, ...] = ()

    def set_service_cidrs(self, networks: tuple[str, ...]) -> None:
        """Set the Service CIDRs, and trigger a full sync if they changed."""
        if networks != self._service_cidrs:
            self._service_cidrs = networks
            self.trigger_full()

    @override
    def _port_rules(self, port: ServicePort, endpoints: Sequence[Endpoint]) -> Part:
        return part(port, endpoints, self._settings)

    @override
    async def _write(self, services: set[str], *, full: bool) -> list[PortId]:
        """Write the rules of the changed Services, or with ``full`` the whole table. Return the affected ports."""
        old = self._parts(services)
        ids = self._regenerate(services)
        claims = self._written
        self._written = None
        self._is_recreated &= self._failed_syncs > 0
        anew = self._failed_syncs >= _FAILURES_BEFORE_RECREATION and not self._is_recreated
        try:
            if full or claims is None:
                claims = Claims(self._rules)
                wanted = Content.from_parts(self._sorted_rules().values())
                before = await self._write_all(wanted, anew=anew)
            else:
                before, wanted = claims.replace(old, self._parts(services))
                if before != wanted:
                    await self._kernel.write(steps(self._table, before, wanted))
        except NftablesError as error:
            self._is_recreated |= anew and error.is_partly_applied
            _sync_failures.inc()
            raise
        self._is_recreated |= anew
        self._written = claims
        await self._remove_stale(before.chains.keys() - wanted.chains.keys(), wanted)
        return ids

    def _parts(self, services: set[str]) -> dict[PortId, Part]:
        return {port_id: self._rules[port_id] for port_id in sorted(self._ids(services))}

    async def _write_all(self, wanted: Content, *, anew: bool) -> Content:
        """Write the whole table, and return what the kernel had. Session affinity survives.

        ``anew`` deletes the table first, in case its existing contents made the previous writes fail.
        """
        table = self._table
        chains, before = (set[str](), Content()) if anew else await self._kernel.call(partial(read, table))
        first = [*(table.delete() if anew else ()), *frame(self._settings, self._service_cidrs, chains)]
        await self._kernel.write(chain([first], steps(table, before, wanted)))
        self._stale.clear()
        return before

    async def _remove_stale(self, obsolete: set[str], wanted: Content) -> None:
        """Note the chains that have just become obsolete, and delete those that have been so for long enough."""
        now = current_world().monotonic()
        self._stale = {name: since for name, since in self._stale.items() if name not in wanted.chains}
        old = sorted(name for name, since in self._stale.items() if now - since > _STALE_CHAIN_SECONDS)
        self._stale |= dict.fromkeys(obsolete, now)
        if not old:
            return
        for name in old:
            del self._stale[name]
        try:
            await self._kernel.write([self._table.delete_chain(name)] for name in old)
        except NftablesError as error:
            log.warning("cannot delete %d empty chains: %s", len(old), error)
            _cleanup_failures.inc()

    @override
    async def _alive(self) -> bool:
        try:
            return await self._kernel.call(
                lambda ruleset: ruleset.has_rule(self._table.family, names.TABLE, "services")
            )
        except NftablesError:
            return False
