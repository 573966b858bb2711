"""Keeps the virtual servers, their addresses and their table in sync with the tracker."""

import asyncio
import contextlib
from collections.abc import Callable, Sequence
from ipaddress import ip_address
from typing import Any, override

from minik8s.proxy.endpoint import Endpoint
from minik8s.proxy.ipvs import TABLE, link, servers, table
from minik8s.proxy.ipvs.program import Ipvsadm
from minik8s.proxy.ipvs.servers import Place, Programmed, Server
from minik8s.proxy.options import Options
from minik8s.proxy.rules import Settings
from minik8s.proxy.service import ServicePort
from minik8s.proxy.syncer import BaseProxier
from minik8s.proxy.tracker import ChangeTracker, PortId
from minik8s.util.linux import nftables, nftsets

#: Upstream's default. Only a full sync deletes drained real servers, and notices new addresses of the node.
_FULL_SYNC_SECONDS = 30.0


class IpvsProxier(BaseProxier[dict[Place, Server]]):
    """The proxier of the IPVS mode. To manage another network namespace, pass ``ipvs``, and ``enter`` to go there."""

    def __init__(
        self,
        tracker: ChangeTracker,
        settings: Settings,
        options: Options,
        *,
        ipvs: Ipvsadm | None = None,
        enter: Callable[[], contextlib.AbstractContextManager[None]] = contextlib.nullcontext,
        **more: Any,
    ) -> None:
        super().__init__(tracker, settings, **more)
        self._options = options
        self._ipvs = ipvs or Ipvsadm()
        self._enter = enter
        self._own_ips: set[str] = set()
        self._node_port_ips: list[str] = []
        self._wanted: dict[Place, Server] = {}
        self._programmed: dict[Place, Programmed] = {}
        self._content: table.Content | None = None

    @override
    def _full_sync_period(self) -> float:
        return _FULL_SYNC_SECONDS

    @override
    def _port_rules(self, port: ServicePort, endpoints: Sequence[Endpoint]) -> dict[Place, Server]:
        return servers.port_servers(port, endpoints, self._settings, self._node_port_ips)

    @override
    async def _write(self, services: set[str], *, full: bool) -> list[PortId]:
        if full:
            await self._read_kernel()
        ids = self._regenerate(services)
        wanted = servers.merged(self._sorted_rules().values())
        bound = {place.ip for place in wanted} - self._own_ips
        content = table.Content.of(wanted, bound, self._settings)
        has_new_addresses = self._content is None or bound != self._content.bound
        # The table comes first, so that no address is ever served without its source ranges.
        if content != self._content:
            await self._in_thread(table.write, content)
        await self._write_servers(wanted)
        if has_new_addresses:
            await self._in_thread(link.bind, bound, self._settings.family)
        self._content = content
        return ids

    async def _read_kernel(self) -> None:
        """Forget what was written, and set the kernel up."""
        options = self._options
        self._wanted = {}
        self._content = None
        self._programmed = await self._ipvs.servers(self._settings.family)
        with self._enter():
            link.set_sysctls(strict_arp=options.ipvs_strict_arp)
            self._own_ips, self._node_port_ips = link.node_addresses(self._settings)
        timeouts = (options.ipvs_tcp_timeout, options.ipvs_tcpfin_timeout, options.ipvs_udp_timeout)
        if any(timeouts) and not self.synced:
            await self._ipvs.set_timeouts(*timeouts)

    async def _write_servers(self, wanted: dict[Place, Server]) -> None:
        scheduler = self._options.ipvs_scheduler or "rr"
        commands = []
        for place, server in wanted.items():
            if server is not self._wanted.get(place):
                self._programmed[place], needed = servers.transition(
                    place, self._programmed.get(place), server, scheduler
                )
                commands += needed
        for place in sorted(self._programmed.keys() - wanted.keys()):
            del self._programmed[place]
            is_excluded = any(ip_address(place.ip) in network for network in self._options.ipvs_exclude_cidrs)
            if place in self._wanted or not is_excluded:
                commands.append(servers.removal(place))
        self._wanted = wanted
        await self._ipvs.write(commands)

    async def _in_thread(self, write: Callable[..., None], *arguments: object) -> None:
        """Run a netlink write, which may take long enough to delay the DNS server of this process."""

        def entered() -> None:
            with self._enter():
                write(*arguments)

        await asyncio.to_thread(entered)

    @override
    async def _alive(self) -> bool:
        with self._enter(), nftables.Nftables() as kernel:
            return kernel.has_table(TABLE, nftsets.FAMILIES[self._settings.family].table)
