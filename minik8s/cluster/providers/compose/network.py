"""Configures what an engine's network lacks for a cluster, as a cloud's route controller does. Runs in ``admin``.

Services declare themselves in their environment. One with an ``ADDRESS`` gets a route to the pods of each node, and
answers on all addresses of its ``ADDRESS_POOL``. One with a ``NODE`` as well is that node. A container loses its
routes, its fixed address and its service's name when it leaves the network, so they are restored when it returns.
"""

import asyncio
import contextlib
import errno
import logging
import os
import socket
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network
from typing import Any, NoReturn

from minik8s.api import podnetworks
from minik8s.cluster.host.networking import edge, halfclosed
from minik8s.cluster.providers.compose import containers
from minik8s.kubeclient import Informer
from minik8s.util.linux import netns
from minik8s.util.linux.nftables import Nftables
from minik8s.util.linux.rtnetlink import BOOT, LOCAL, Route, Rtnetlink
from minik8s.util.retrylog import RetryLog

log = logging.getLogger(__name__)

#: The kubelet's routing protocol number, so that it goes on managing the routes that we restore on a node.
_PROTOCOL = 98
_LOOPBACK_INDEX = 1
_RETRY_SECONDS = 1.0
#: Containers start in bursts, for which one sync is enough.
_BATCH_SECONDS = 0.5


@dataclass(frozen=True)
class _Member:
    """A service's container. ``endpoint`` is its attachment to the cluster's network, or empty while it has none."""

    id: str
    service: str
    pid: int
    environment: dict[str, str]
    endpoint: dict[str, Any]

    @property
    def address(self) -> str:
        return self.environment.get("ADDRESS", "")

    @property
    def has_lost_identity(self) -> bool:
        """Whether it was reconnected without its service's name or its fixed address."""
        has_name = self.service in (self.endpoint.get("Aliases") or ())
        return not has_name or self.address not in ("", self.endpoint["IPAddress"])


class RouteController:
    """Keeps the services' addresses and routes right. ``is_synced`` says that no change is waiting to be applied."""

    def __init__(self, nodes: Informer, cluster_cidr: IPv4Network) -> None:
        self._nodes = nodes
        self._cluster_cidr = cluster_cidr
        self._pod_cidrs: dict[str, IPv4Network] = {}
        self._changed = asyncio.Event()
        self.is_synced = False
        nodes.on_any(lambda _: self._nodes_changed())

    async def run(self) -> None:
        loop = asyncio.get_running_loop()
        retries = RetryLog(log)

        def notify() -> None:
            with contextlib.suppress(RuntimeError):  # the loop has closed
                loop.call_soon_threadsafe(self._invalidate)

        threading.Thread(target=_follow_events, args=(notify,), daemon=True).start()
        while True:
            await self._changed.wait()
            self._changed.clear()
            try:
                await asyncio.to_thread(self._sync, self._pod_cidrs)
            except OSError as error:
                retries.failed("configuring the cluster's network", error, logging.DEBUG)
                self._changed.set()
            self.is_synced = not self._changed.is_set()
            await asyncio.sleep(_BATCH_SECONDS)

    def _invalidate(self) -> None:
        self.is_synced = False
        self._changed.set()

    def _nodes_changed(self) -> None:
        pod_cidrs = podnetworks.granted(self._nodes.list(), self._cluster_cidr)
        if pod_cidrs != self._pod_cidrs:
            self._pod_cidrs = pod_cidrs
            self._invalidate()

    def _sync(self, pod_cidrs: dict[str, IPv4Network]) -> None:
        """Configure every attached container. Raises the last OSError, after trying all."""
        failure = None
        with containers.engine(containers.EXIT_TIMEOUT) as api:
            own = api.inspect_container(socket.gethostname())
            network = own["HostConfig"]["NetworkMode"]
            services = containers.inspect_services(api, own["Config"]["Labels"][containers.PROJECT])
            members = [_member(container, network) for container in services.values()]
            next_hops = {
                pod_cidrs[node]: IPv4Address(member.address)
                for member in members
                if member.address and (node := member.environment.get("NODE", "")) in pod_cidrs
            }
            for member in members:
                try:
                    if member.endpoint and member.has_lost_identity:
                        _reconnect(api, member, network)
                    if member.endpoint and member.address:
                        self._sync_routes(member, next_hops)
                except OSError as error:
                    failure = OSError(f"{member.service}: {error}")
        if failure:
            raise failure

    def _sync_routes(self, member: _Member, next_hops: dict[IPv4Network, IPv4Address]) -> None:
        with netns.entered(f"/proc/{member.pid}/ns/net"), Rtnetlink() as netlink:
            edge.reject_unassigned(netlink, str(self._cluster_cidr))
            if pool := member.environment.get("ADDRESS_POOL"):
                netlink.put_route(Route(IPv4Network(pool), None, _LOOPBACK_INDEX, BOOT, LOCAL))
            for pod_cidr, next_hop in next_hops.items():
                if str(next_hop) != member.address:
                    netlink.put_route(Route(pod_cidr, next_hop, 0, _PROTOCOL))
            # Until the Nodes are known, the routes from before our restart stay.
            if next_hops and "NODE" not in member.environment:
                for route in netlink.routes():
                    if route.protocol == _PROTOCOL and route.network not in next_hops:
                        netlink.delete_route(route)


def keep_half_closed(stack: contextlib.ExitStack, subnet: str) -> str:
    """Until ``stack`` closes, lengthen the timeout of the connections that the engine masquerades for ``subnet``.

    Returns a note if that fails. Our parent is the engine's shim, and so in the network namespace of its bridges.
    """
    try:
        with netns.entered(f"/proc/{os.getppid()}/ns/net"), Rtnetlink() as netlink:
            indexes = {index for index, address in netlink.addresses() if str(address.network) == subnet}
            bridge = next((link.name for link in netlink.links() if link.index in indexes), None)
            if bridge is None:
                raise OSError(errno.ENODEV, "the engine's bridge was not found")
            halfclosed.keep_while_open(stack.enter_context(Nftables()), bridge)
    except OSError as error:
        return f"Note: {halfclosed.describe_failure(error)}.\n"
    return ""


def _member(container: dict[str, Any], network: str) -> _Member:
    config = container["Config"]
    pid = container["State"]["Pid"]
    endpoint = container["NetworkSettings"]["Networks"].get(network) or {}
    is_attached = pid and endpoint.get("IPAddress")
    environment = dict(variable.split("=", 1) for variable in config["Env"] if "=" in variable)
    service = config["Labels"][containers.SERVICE]
    return _Member(container["Id"], service, pid, environment, endpoint if is_attached else {})


def _reconnect(api: Any, member: _Member, network: str) -> None:
    print(f"{member.service} is back on the network: restoring its name and address", flush=True)
    api.disconnect_container_from_network(member.id, network)
    api.connect_container_to_network(member.id, network, aliases=[member.service], ipv4_address=member.address or None)


def _follow_events(notify: Callable[[], None]) -> NoReturn:
    """Call ``notify`` when a service starts, a container joins our network, or such an event may have been missed."""
    while True:
        try:
            with containers.engine() as api:
                own = api.inspect_container(socket.gethostname())
                events = api.events(decode=True, filters={"event": ["start", "connect"]})
                notify()
                for event in events:
                    attributes = event["Actor"]["Attributes"]
                    if containers.ONE_OFF in attributes or attributes.get("name") == own["HostConfig"]["NetworkMode"]:
                        notify()
        except OSError:
            notify()  # the sync reports an engine that does not answer
        time.sleep(_RETRY_SECONDS)
