"""Checks, creates and cleans up the proxy modes that forward in the kernel.

A proxy removes the other modes' rules only after writing its own, so that switching modes causes no outage.
A mode's modules are imported only when it is used, or has left rules.
"""

import logging
import shutil
from functools import partial
from ipaddress import ip_network
from typing import Any, Protocol

from minik8s.api import proxymodes
from minik8s.apimachinery.meta import Object
from minik8s.kubeclient import InformerFactory
from minik8s.proxy.iptables import nfacct
from minik8s.proxy.iptables.commands import Iptables, allow_localhost_node_ports, forbid_localhost_node_ports
from minik8s.proxy.ipvs import TABLE, link, servers
from minik8s.proxy.ipvs.program import Ipvsadm
from minik8s.proxy.ipvs.proxier import IpvsProxier
from minik8s.proxy.nftables.kernel import Kernel
from minik8s.proxy.nftables.syncer import NftablesProxier
from minik8s.proxy.options import Options
from minik8s.proxy.program import ProgramError
from minik8s.proxy.rules import Settings
from minik8s.proxy.syncer import BaseProxier, IptablesProxier
from minik8s.proxy.tracker import ChangeTracker
from minik8s.util.linux import nftables

log = logging.getLogger(__name__)

_NFTABLES_TABLE = "kube-proxy"
_TABLE_FAMILIES = {4: nftables.IP, 6: nftables.IP6}


class _KernelMode(Protocol):
    """One way to forward Services in the kernel. ``family`` is 4 or 6."""

    async def why_unusable(self, family: int) -> str | None:
        """Return the reason why the mode cannot be used here, or None if it can. Changes nothing."""

    def proxier(
        self, tracker: ChangeTracker, settings: Settings, factory: InformerFactory, options: Options
    ) -> BaseProxier[Any]:
        """Create the proxier. ``factory`` has not started yet, so the mode may add informers."""

    async def clean_up(self, family: int) -> None:
        """Remove what the mode has written. Raises ProgramError or OSError.

        Every proxy calls this for the other modes as it starts, also where their programs are not installed.
        """


class _Iptables:
    async def why_unusable(self, family: int) -> str | None:
        return await Iptables(family=family).why_unusable()

    def proxier(
        self, tracker: ChangeTracker, settings: Settings, factory: InformerFactory, options: Options
    ) -> BaseProxier[Any]:
        proxier = IptablesProxier(tracker, settings)
        if settings.localhost_node_ports:
            proxier.set_up_counter = nfacct.set_up
        return proxier

    async def clean_up(self, family: int) -> None:
        if shutil.which("iptables") and await Iptables(family=family).clean_up() and family == 4:
            forbid_localhost_node_ports()


class _Nftables:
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
        if _has_table(_NFTABLES_TABLE, family):
            _delete_table(_NFTABLES_TABLE, family)


class _Ipvs:
    async def why_unusable(self, family: int) -> str | None:
        return await Ipvsadm().why_unusable()

    def proxier(
        self, tracker: ChangeTracker, settings: Settings, factory: InformerFactory, options: Options
    ) -> BaseProxier[Any]:
        return IpvsProxier(tracker, settings, options)

    async def clean_up(self, family: int) -> None:
        if not _has_table(TABLE, family):
            return
        link.release(family)
        ipvs = Ipvsadm()
        await ipvs.write([servers.removal(place) for place in await ipvs.servers(family)])
        _delete_table(TABLE, family)


_KERNEL_MODES: dict[str, _KernelMode] = {
    proxymodes.IPTABLES.name: _Iptables(),
    proxymodes.NFTABLES.name: _Nftables(),
    proxymodes.IPVS.name: _Ipvs(),
}


async def why_unusable(mode: str, family: int) -> str | None:
    """Return the reason why this proxy mode cannot be used here, or None if it can."""
    return await _KERNEL_MODES[mode].why_unusable(family)


def syncer(
    mode: str, tracker: ChangeTracker, settings: Settings, factory: InformerFactory, options: Options | None = None
) -> BaseProxier[Any]:
    """Create the proxier of a kernel mode. It removes the other modes' rules once it has written its own."""
    proxier = _KERNEL_MODES[mode].proxier(tracker, settings, factory, options or Options())
    proxier.retire = partial(_retire_others, mode, settings)
    return proxier


async def clean_up(family: int) -> None:
    """Remove the Service rules of every mode. Raises ProgramError or OSError."""
    for mode in _KERNEL_MODES.values():
        await mode.clean_up(family)


async def _retire_others(own: str, settings: Settings) -> None:
    for name, mode in _KERNEL_MODES.items():
        if name == own:
            continue
        try:
            await mode.clean_up(settings.family)
        except (ProgramError, OSError) as error:
            log.warning("cannot remove the rules of the proxy mode %s: %s", name, error)
    if settings.localhost_node_ports:  # the clean-up of iptables has forbidden them
        allow_localhost_node_ports()


def _networks(service_cidrs: list[Object], family: int) -> tuple[str, ...]:
    networks = [ip_network(text) for cidr in service_cidrs for text in cidr["spec"]["cidrs"]]
    return tuple(str(network) for network in networks if network.version == family)


def _has_table(name: str, family: int) -> bool:
    with nftables.Nftables() as kernel:
        return kernel.has_table(name, _TABLE_FAMILIES[family])


def _delete_table(name: str, family: int) -> None:
    with nftables.Nftables() as kernel:
        kernel.delete_table(name, _TABLE_FAMILIES[family])
