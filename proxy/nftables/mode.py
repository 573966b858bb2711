"""Checks, creates and cleans up the nftables mode."""

from ipaddress import ip_network
from typing import Any

from minik8s.apimachinery.meta import Object
from minik8s.kubeclient import InformerFactory
from minik8s.proxy import tables
from minik8s.proxy.nftables import names
from minik8s.proxy.nftables.kernel import Kernel
from minik8s.proxy.nftables.proxier import NftablesProxier
from minik8s.proxy.options import Options
from minik8s.proxy.rules import Settings
from minik8s.proxy.syncer import BaseProxier
from minik8s.proxy.tracker import ChangeTracker


class NftablesMode:
    """A :class:`proxy.modes.KernelMode`."""

    async def why_unusable(self, family: int) -> str | None:
        return Kernel().why_unusable()

    def proxier(
        self, tracker: ChangeTracker, settings: Settings, factory: InformerFactory, options: Options
    ) -> BaseProxier[Any]:
        proxier = NftablesProxier(tracker, settings)
        cidrs = factory.informer("networking.k8s.io/v1", "servicecidrs")
        cidrs.on_any(lambda _: proxier.set_service_cidrs(_networks(cidrs.list(), settings.family)))
        return proxier

    async def clean_up(self, family: int) -> None:
        if tables.has_table(names.TABLE, family):
            tables.delete_table(names.TABLE, family)


def _networks(service_cidrs: list[Object], family: int) -> tuple[str, ...]:
    networks = [ip_network(text) for cidr in service_cidrs for text in cidr["spec"]["cidrs"]]
    return tuple(str(network) for network in networks if network.version == family)
