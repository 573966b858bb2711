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
from minik8s.proxy import _nfacct
from minik8s.proxy.iptables import Iptables, forbid_localhost_node_ports
from minik8s.proxy.program import ProgramError
from minik8s.proxy.rules import Settings
from minik8s.proxy.syncer import BaseProxier, IptablesProxier
from minik8s.proxy.tracker import ChangeTracker

log = logging.getLogger(__name__)

_NETLINK_NETFILTER = 12
_NFNL_SUBSYS_NFTABLES = 10
_NFT_MSG_GETTABLE = 1
_NFTA_TABLE_NAME = 1
_NLM_F_REQUEST = 1
_NLMSG_ERROR = 2
_NLMSGHDR = struct.Struct("=IHHII")  # length, type, flags, sequence, port
_NFGENMSG = struct.Struct("=BBH")  # family, version, resource
_NLATTR = struct.Struct("=HH")  # length, type


async def why_unusable(mode: str, family: int) -> str | None:
    """Return the reason why this proxy mode cannot be used here, or None if it can."""
    error = await Iptables(family=family).why_unusable()  # NetworkPolicies use iptables in both modes
    if error is None and mode == "nftables":
        from minik8s.proxy.nftables.program import Nftables

        error = await Nftables().why_unusable()
    return error


def syncer(mode: str, tracker: ChangeTracker, settings: Settings, factory: InformerFactory) -> BaseProxier[Any]:
    """Create the proxier of a kernel mode. It removes the other mode's rules once it has written its own."""
    if mode == "iptables":
        iptables = IptablesProxier(tracker, settings)
        iptables.retire = _best_effort(_remove_nftables, settings.family)
        if settings.localhost_node_ports:
            iptables.set_up_counter = _nfacct.set_up
        return iptables
    from minik8s.proxy.nftables.syncer import NftablesProxier

    nftables = NftablesProxier(tracker, settings)
    nftables.retire = _best_effort(_remove_iptables, settings.family)
    cidrs = factory.informer("networking.k8s.io/v1", "servicecidrs")
    cidrs.on_any(lambda _: nftables.set_service_cidrs(_networks(cidrs.list(), settings.family)))
    return nftables


def _networks(service_cidrs: list[Object], family: int) -> tuple[str, ...]:
    networks = [ip_network(text) for cidr in service_cidrs for text in cidr["spec"]["cidrs"]]
    return tuple(str(network) for network in networks if network.version == family)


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

    Uses netlink, because running ``nft`` would cost every node some milliseconds. See linux/netfilter/nf_tables.h.
    """
    name = b"kube-proxy\0"
    attribute = _NLATTR.pack(_NLATTR.size + len(name), _NFTA_TABLE_NAME) + name + b"\0"  # padded to four bytes
    body = _NFGENMSG.pack(socket.AF_INET if family == 4 else socket.AF_INET6, 0, 0) + attribute
    get_table = _NFNL_SUBSYS_NFTABLES << 8 | _NFT_MSG_GETTABLE
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETLINK_NETFILTER) as kernel:
        kernel.send(_NLMSGHDR.pack(_NLMSGHDR.size + len(body), get_table, _NLM_F_REQUEST, 0, 0) + body)
        _, reply_type, *_ = _NLMSGHDR.unpack_from(kernel.recv(4096))
    return bool(reply_type != _NLMSG_ERROR)


def _best_effort(remove: Callable[[int], Awaitable[None]], family: int) -> Callable[[], Awaitable[None]]:
    """Return a function that removes a mode's rules, and only logs a failure."""

    async def attempt() -> None:
        try:
            await remove(family)
        except (ProgramError, OSError) as error:
            log.warning("cannot remove the other proxy mode's rules: %s", error)

    return attempt
