"""Checks, creates and cleans up the kernel proxy modes, iptables and nftables.

A proxy removes the other mode's rules only after writing its own, so that switching modes causes no outage.
"""

import logging
import socket
import struct
from collections.abc import Awaitable, Callable
from ipaddress import ip_network
from typing import Any

from minik8s.apimachinery.meta import Object
from minik8s.kubeclient import InformerFactory
from minik8s.proxy.iptables import Iptables, forbid_localhost_node_ports
from minik8s.proxy.program import ProgramError
from minik8s.proxy.rules import Settings
from minik8s.proxy.syncer import BaseProxier, IptablesProxier
from minik8s.proxy.tracker import ChangeTracker

log = logging.getLogger(__name__)

_NETLINK_NETFILTER = 12
_GET_TABLE = 10 << 8 | 1
_REQUEST = 1
_ERROR = 2
_TABLE_NAME = 1


async def why_unusable(mode: str, family: int) -> str | None:
    """Return the reason why this proxy mode cannot be used here, or None if it can."""
    wrong = await Iptables(family=family).why_unusable()  # NetworkPolicies use iptables in both modes
    if wrong is None and mode == "nftables":
        from minik8s.proxy.nftables.program import Nftables

        wrong = await Nftables().why_unusable()
    return wrong


def syncer(mode: str, tracker: ChangeTracker, settings: Settings, factory: InformerFactory) -> BaseProxier[Any]:
    if mode == "iptables":
        made = IptablesProxier(tracker, settings)
        made.retire = _if_possible(_remove_nftables, settings.family)
        return made
    from minik8s.proxy.nftables.syncer import NftablesProxier

    table = NftablesProxier(tracker, settings)
    table.retire = _if_possible(_remove_iptables, settings.family)
    cidrs = factory.informer("networking.k8s.io/v1", "servicecidrs")
    cidrs.on_any(lambda _: table.set_service_cidrs(_networks(cidrs.list(), settings.family)))
    return table


def _networks(service_cidrs: list[Object], family: int) -> tuple[str, ...]:
    found = [ip_network(text) for cidr in service_cidrs for text in cidr["spec"]["cidrs"]]
    return tuple(str(network) for network in found if network.version == family)


async def clean_up(family: int) -> None:
    """Remove the Service rules of both modes. Raises ProgramError."""
    await _remove_iptables(family)
    await _remove_nftables(family)


async def _remove_iptables(family: int) -> None:
    if await Iptables(family=family).clean_up() and family == 4:
        forbid_localhost_node_ports()


async def _remove_nftables(family: int) -> None:
    if _has_table(family):
        from minik8s.proxy.nftables.program import Nftables

        await Nftables(family=family).clean_up()


def _has_table(family: int) -> bool:
    """Return whether the nftables mode's table exists.

    Uses netlink, because running ``nft`` would cost every node some milliseconds. Layouts:
    linux/netfilter/nf_tables.h.
    """
    name = b"kube-proxy\0\0"  # padded to a multiple of four bytes
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETLINK_NETFILTER) as kernel:
        of = socket.AF_INET if family == 4 else socket.AF_INET6
        body = struct.pack("=BBHHH", of, 0, 0, 4 + len(name) - 1, _TABLE_NAME) + name
        kernel.send(struct.pack("=IHHII", 16 + len(body), _GET_TABLE, _REQUEST, 0, 0) + body)
        return bool(struct.unpack_from("=IH", kernel.recv(4096))[1] != _ERROR)


def _if_possible(remove: Callable[[int], Awaitable[None]], family: int) -> Callable[[], Awaitable[None]]:
    async def tried() -> None:
        try:
            await remove(family)
        except (ProgramError, OSError) as error:
            log.warning("cannot remove the other proxy mode's rules: %s", error)

    return tried
