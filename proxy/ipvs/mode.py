"""Checks, creates and cleans up the IPVS mode."""

from typing import Any

from minik8s.kubeclient import InformerFactory
from minik8s.proxy import tables
from minik8s.proxy.ipvs import TABLE, link, servers
from minik8s.proxy.ipvs.program import Ipvsadm
from minik8s.proxy.ipvs.proxier import IpvsProxier
from minik8s.proxy.options import Options
from minik8s.proxy.rules import Settings
from minik8s.proxy.syncer import BaseProxier
from minik8s.proxy.tracker import ChangeTracker


class IpvsMode:
    """A :class:`proxy.modes.KernelMode`."""

    async def why_unusable(self, family: int) -> str | None:
        return await Ipvsadm().why_unusable()

    def proxier(
        self, tracker: ChangeTracker, settings: Settings, factory: InformerFactory, options: Options
    ) -> BaseProxier[Any]:
        return IpvsProxier(tracker, settings, options)

    async def clean_up(self, family: int) -> None:
        if not tables.has_table(TABLE, family):
            return
        link.release(family)
        ipvs = Ipvsadm()
        await ipvs.write([servers.removal(place) for place in await ipvs.servers(family)])
        tables.delete_table(TABLE, family)
