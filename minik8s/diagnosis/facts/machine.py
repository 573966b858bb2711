"""The facts about the machine on which the question is asked."""

import asyncio
import contextlib
import os
from ipaddress import ip_address
from pathlib import Path
from urllib.parse import urlsplit

from minik8s.diagnosis.facts import names
from minik8s.diagnosis.facts.store import Facts
from minik8s.diagnosis.model import FirewallState
from minik8s.diagnosis.reader import Reader
from minik8s.diagnosis.sockets import Socket, Sockets
from minik8s.util.host import system
from minik8s.util.linux import sockettable
from minik8s.util.linux.rtnetlink import Rtnetlink


def is_in_admin() -> bool:
    """Return whether this is Compose's admin container, which has neither the machine's network nor its resolver."""
    return "MK8S_CLONE" in os.environ


def listeners(facts: Facts, port: int) -> list[Socket] | None:
    """Return the machine's TCP listeners on a port, or None if the cluster's machine cannot be seen from here."""
    sockets = facts.read("machine's sockets", _sockets, None)
    return None if sockets is None else sockets.on_port(port, "TCP")


def firewall_denial(facts: Facts, port: int) -> tuple[str, str] | None:
    """Return the cause and the remedy, if the machine's firewall is known to keep pods from a TCP port."""
    firewall = facts.states.get("firewall")
    if not isinstance(firewall, FirewallState):
        return None
    return facts.read(("firewall", port), lambda _: asyncio.to_thread(firewall.denial, port), None)


def runs_cluster(facts: Facts) -> bool:
    """Return whether the cluster is known to run on this machine."""
    return facts.read("machine's sockets", _sockets, None) is not None


def lacks_route(facts: Facts, ip: str) -> bool:
    """Return whether the machine is known to have no route to an address, other than its default route."""
    return facts.read(("no route", ip), lambda _: _lacks_route(ip), False)


def lacks_path(facts: Facts, path: str) -> bool:
    """Return whether the cluster is known to run on this machine, and the machine has no such path."""
    return runs_cluster(facts) and facts.read(("no path", path), lambda _: _lacks_path(path), False)


async def _lacks_path(path: str) -> bool:
    return not os.path.lexists(path)


async def _sockets(reader: Reader) -> Sockets | None:
    is_own_cluster = names.is_local(urlsplit(reader.client.config.server).hostname or "")
    if not system.LINUX or is_in_admin() or not is_own_cluster:
        return None
    listening: list[Socket] = []
    for name in ("tcp", "tcp6"):
        with contextlib.suppress(FileNotFoundError):  # a kernel without IPv6
            table = Path("/proc/net", name).read_text()
            listening += [Socket("TCP", *each) for each in sockettable.endpoints(table, sockettable.LISTEN)]
    return Sockets(tuple(sorted(set(listening))))


async def _lacks_route(ip: str) -> bool:
    if not system.LINUX:
        return False
    address = ip_address(ip)
    with Rtnetlink() as netlink:
        routes = netlink.routes(address.version)
    return not any(address in route.network for route in routes if route.network.prefixlen)
