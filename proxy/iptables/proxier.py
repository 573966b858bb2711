"""Keeps the iptables chains in sync with the tracker. A partial sync restores only those of the changed ports."""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace
from typing import Any, override

from minik8s.proxy import metrics
from minik8s.proxy.endpoint import Endpoint
from minik8s.proxy.iptables.commands import Iptables, with_jumps
from minik8s.proxy.rules import PortRules, Settings, port_rules, restore_input
from minik8s.proxy.service import ServicePort
from minik8s.proxy.syncer import BaseProxier
from minik8s.proxy.tracker import ChangeTracker, PortId


class IptablesProxier(BaseProxier[PortRules]):
    """The proxier of the iptables mode. Pass ``tables`` to manage another network namespace."""

    def __init__(
        self, tracker: ChangeTracker, settings: Settings, *, tables: Iptables | None = None, **options: Any
    ) -> None:
        super().__init__(tracker, settings, **options)
        self._iptables = tables or Iptables(family=settings.family)
        #: Awaited before the first NodePort is written. Returns whether its connections on 127.0.0.1 can be counted.
        self.set_up_counter: Callable[[Iptables], Awaitable[bool]] | None = None
        self._has_counter = False
        self._has_random_fully = False

    @override
    def _port_rules(self, port: ServicePort, endpoints: Sequence[Endpoint]) -> PortRules:
        is_counted = self._has_counter and port.node_port
        settings = replace(self._settings, count_localhost=True) if is_counted else self._settings
        return port_rules(port, endpoints, settings)

    @override
    async def _write(self, services: set[str], *, full: bool) -> list[PortId]:
        if self.set_up_counter and any(port.node_port for key in services for port in self._tracker.ports(key)):
            self._has_counter = await self.set_up_counter(self._iptables)
            self.set_up_counter = None
        old_chains = {name for port_id in self._ids(services) for name in self._rules[port_id].nat_chains}
        ids = self._regenerate(services)
        written = self._rules if full else ids
        new_chains = {name for i in written if i in self._rules for name in self._rules[i].nat_chains}
        if full:
            tables = await self._iptables.save()
            self._has_random_fully = tables.has_random_fully
            stale_chains = sorted(tables.port_chains() - new_chains)
            # A full sync also restores the jumps from the built-in chains, and the canaries.
            text = with_jumps(self._restore_input(None, stale_chains), tables)
        else:
            text = self._restore_input(ids, sorted(old_chains - new_chains))
        await self._iptables.restore(text)
        metrics.rules_last.set(text.count("\n-A "))
        return ids

    def _restore_input(self, changed: list[PortId] | None, stale_chains: list[str]) -> str:
        settings = replace(self._settings, random_fully=self._has_random_fully)
        return restore_input(self._sorted_rules(), settings, changed=changed, stale_chains=stale_chains)

    @override
    async def _alive(self) -> bool:
        return await self._iptables.canary_alive()
