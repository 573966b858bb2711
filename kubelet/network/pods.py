"""The built-in pod network: attaches sandboxes to the node's bridge and detaches them, like CNI's ``bridge`` plugin.

It works for any runtime's sandbox whose network namespace has a path (``--network none`` for Docker).

``Rtnetlink`` does what the ``ip`` command does, over a netlink socket. ``Ipam`` hands out the addresses of the node's
podCIDR, and records their owners on disk.
"""

import asyncio
import hashlib
import logging
import os
import re
from ipaddress import IPv4Address, IPv4Interface, IPv4Network
from pathlib import Path

from minik8s.apimachinery.addresses import by_family
from minik8s.componentbase.tracing import tracehooks
from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.criapi import PodSandboxConfig, PortMapping
from minik8s.kubelet.network import hostports, restoration, sysctl
from minik8s.kubelet.network.ipam import AddressesExhausted, Ipam
from minik8s.kubelet.network.ipv6 import IPv6Addresses
from minik8s.kubelet.network.namespaces import entered
from minik8s.kubelet.network.routes import PROTOCOL
from minik8s.util.linux.rtnetlink import BOOT, Link, Route, Rtnetlink

logger = logging.getLogger(__name__)

BRIDGE = "cbr0"
_DEFAULT_ROUTE = IPv4Network("0.0.0.0/0")
_LINK = re.compile(r"pod[0-9a-f]{12}")


def link_name(sandbox: str) -> str:
    """Return the name of the node's end of a sandbox's veth pair, at most 15 bytes."""
    return "pod" + hashlib.sha256(sandbox.encode()).hexdigest()[:12]


def _is_pod_link(link: Link, bridge: Link) -> bool:
    return link.master in (0, bridge.index) and _LINK.fullmatch(link.name) is not None


async def _delete_link(name: str) -> None:
    """Delete a link in a thread. The kernel waits some 25 ms for each, but can do so for several at once."""
    netlink = Rtnetlink()  # the thread may be in another network namespace

    def delete() -> None:
        with netlink:
            netlink.delete_link(name)

    await asyncio.shield(asyncio.get_running_loop().run_in_executor(None, delete))


class PodNetwork:
    """Attaches sandboxes to the built-in pod network and detaches them.

    Call ``set_up`` first. Calls for different sandboxes may run concurrently.
    """

    def __init__(self, state_dir: Path) -> None:
        self._state_dir = state_dir
        self._ports = hostports.HostPorts(state_dir / "hostports", BRIDGE)
        self._lock = asyncio.Lock()  # iptables and the bridge are shared
        self._netlink: Rtnetlink | None = None
        self._ipam: Ipam | None = None
        self._bridge: Link | None = None
        self._ipv6: IPv6Addresses | None = None  # where pods have IPv6, too
        self._pod_cidr = ""
        self._mtu = 1500

    @property
    def ready(self) -> tuple[bool, str]:
        if self._ipam is None:
            return False, "the node has no podCIDR yet"
        return True, ""

    async def set_up(self, pod_cidr: str) -> None:
        """Create the bridge, give it the gateway address of ``pod_cidr``, and enable IP forwarding.

        A later call with a different podCIDR replaces the gateway address.
        """
        if self._ipam is not None and self._pod_cidr == pod_cidr:
            return
        cidrs = by_family(pod_cidr)
        async with self._lock:
            try:
                ipam = Ipam(self._state_dir / "addresses", cidrs.get(4, ""))
                self._netlink = self._netlink or Rtnetlink()
                self._set_up_bridge(self._netlink, ipam)
                self._enable_forwarding()
                if 6 in cidrs:
                    await self._set_up_ipv6(self._netlink, ipam.network, cidrs[6])
            except OSError as error:
                raise RuntimeServiceError(f"pod network: {error.strerror}") from error
            self._ports.load()
            if self._ports.sandboxes:
                await self._ports.write()
            self._ipam = ipam
            self._pod_cidr = pod_cidr
        logger.info("pod network on %s: %s, mtu %d", BRIDGE, pod_cidr, self._mtu)
        restoration.networks.add(self)

    async def restore_rules(self) -> None:
        """Write the rules of hostPorts again if they are gone."""
        async with self._lock:
            await self._ports.restore_rules()

    async def _set_up_ipv6(self, netlink: Rtnetlink, ipv4_network: IPv4Network, cidr: str) -> None:
        assert self._bridge is not None
        self._ipv6 = IPv6Addresses(ipv4_network, cidr)
        self._ports.second = self._ipv6.for_ipv4  # hostPorts are forwarded to the pod's IPv6 address too
        await self._ipv6.set_up(netlink, self._bridge)

    def _set_up_bridge(self, netlink: Rtnetlink, ipam: Ipam) -> None:
        uplink = next((route.index for route in netlink.routes() if route.network == _DEFAULT_ROUTE), 0)
        self._mtu = next((link.mtu for link in netlink.links() if link.index == uplink), 1500)
        bridge = netlink.add_bridge(BRIDGE)
        # A fixed address: a bridge otherwise takes the lowest of its ports' and changes it as pods come and go.
        mac = b"\x0a\x58" + ipam.gateway.ip.packed
        netlink.set_up(bridge.index, mtu=self._mtu, address=mac)
        for index, address in netlink.addresses():
            if index == bridge.index and address != ipam.gateway:
                netlink.delete_address(index, address)
        netlink.add_address(bridge.index, ipam.gateway)
        self._bridge = bridge

    @staticmethod
    def _enable_forwarding() -> None:
        sysctl.put(
            {
                "net/ipv4/ip_forward": "1",
                f"net/ipv4/conf/{BRIDGE}/rp_filter": "2",
                # No ICMP redirects: pod-to-pod traffic must pass the node's Service rules.
                f"net/ipv4/conf/{BRIDGE}/send_redirects": "0",
                "net/ipv4/conf/all/send_redirects": "0",
                # Pods are IPv4-only. With IPv6 on, the node would accept their router advertisements (CVE-2020-10749).
                f"net/ipv6/conf/{BRIDGE}/disable_ipv6": "1",
            }
        )

    async def join(self, sandbox: str, namespace: str, config: PodSandboxConfig) -> list[str]:
        with tracehooks.span("Set up network", "", __name__) as span:
            ip = await self.attach(sandbox, namespace, config.port_mappings)
            if span is not None:
                span.summary = ip
        return self._with_ipv6(ip)

    async def attach(self, sandbox: str, namespace: str, ports: list[PortMapping]) -> str:
        """Create a sandbox's veth pair, address and routes, and return its IPv4 address.

        ``namespace`` is a path such as ``/proc/PID/ns/net``.
        """
        ipam = self._ipam
        netlink = self._netlink
        bridge = self._bridge
        if ipam is None or netlink is None or bridge is None:
            raise RuntimeServiceError(f"the pod network is not ready: {self.ready[1]}")
        try:
            hostports.check(ports)
            ip = ipam.allocate(sandbox)
            self._create_veth(netlink, bridge, link_name(sandbox), namespace, ip, ipam.gateway.ip)
        except (OSError, ValueError, AddressesExhausted) as error:
            ipam.release(sandbox)
            text = error.strerror if isinstance(error, OSError) else str(error)
            raise RuntimeServiceError(f"pod network of sandbox {sandbox[:12]}: {text}") from error
        async with self._lock:
            await self._ports.add(sandbox, str(ip), ports)
        return str(ip)

    def _create_veth(
        self, netlink: Rtnetlink, bridge: Link, name: str, namespace: str, ip: IPv4Address, gateway: IPv4Address
    ) -> None:
        netlink.delete_link(name)  # left by an interrupted attempt
        fd = os.open(namespace, os.O_RDONLY | os.O_CLOEXEC)
        try:
            netlink.add_veth(name, "eth0", fd, mtu=self._mtu, master=0 if self._ipv6 else bridge.index)
        finally:
            os.close(fd)
        if self._ipv6:
            self._ipv6.plug_in(netlink, name, ip, gateway)
        else:
            port = netlink.link(name)
            assert port is not None
            # Hairpin mode: with br_netfilter, which Docker loads, the bridge itself returns a pod's traffic to its own
            # Service.
            netlink.send_back(port.index)
        with entered(namespace):  # in the pod's network namespace, to which the netlink socket stays bound
            pod_netlink = Rtnetlink()
            # Otherwise pods could bypass the node's rules with IPv6 link-local addresses.
            sysctl.put(self._ipv6.pod_settings if self._ipv6 else {"net/ipv6/conf/eth0/disable_ipv6": "1"})
        with pod_netlink:
            loopback = pod_netlink.link("lo")
            link = pod_netlink.link("eth0")
            assert loopback is not None
            assert link is not None
            pod_netlink.set_up(loopback.index)
            pod_netlink.set_up(link.index, address=b"\x0a\x58" + ip.packed)
            pod_netlink.add_address(link.index, IPv4Interface((ip, 32)))
            pod_netlink.put_route(Route(IPv4Network((gateway, 32)), None, link.index, BOOT))
            pod_netlink.put_route(Route(_DEFAULT_ROUTE, gateway, link.index, BOOT))
            if self._ipv6:
                self._ipv6.plug_in_pod(pod_netlink, link, ip)

    def addresses_of(self, sandbox: str) -> list[str]:
        """Return the IPs allocated to a sandbox, IPv4 first."""
        ip = self._ipam.owners().get(sandbox) if self._ipam is not None else None
        return [] if ip is None else self._with_ipv6(ip)

    def _with_ipv6(self, ip: str) -> list[str]:
        return [ip, self._ipv6.for_ipv4(ip)] if self._ipv6 else [ip]

    async def detach(self, sandbox: str) -> None:
        """Remove a sandbox's link, address and hostPorts, if it is attached."""
        ipam = self._ipam
        if self._netlink is None or ipam is None:
            return
        if self._netlink.link(link_name(sandbox)) is not None:
            await _delete_link(link_name(sandbox))
        ipam.release(sandbox)
        async with self._lock:
            await self._ports.remove(sandbox)

    async def reconcile(self, living: set[str]) -> None:
        """Release the addresses and links of sandboxes that are not in ``living``, such as those left by a crash."""
        if self._netlink is None or self._ipam is None or self._bridge is None:
            return
        names = {link_name(sandbox) for sandbox in living}
        for link in self._netlink.links():  # before anything is awaited, since a new sandbox is not in ``living``
            if _is_pod_link(link, self._bridge) and link.name not in names:
                self._netlink.delete_link(link.name)
        for owner in set(self._ipam.owners()) | set(self._ports.sandboxes):
            if owner not in living:
                await self.detach(owner)

    def close(self) -> None:
        restoration.networks.discard(self)
        if self._netlink is not None:
            self._netlink.close()
            self._netlink = None
            self._ipam = None


def purge() -> None:
    """Remove this namespace's bridge, pod links and routes (for a node without a namespace of its own)."""
    with Rtnetlink() as netlink:
        bridge = netlink.link(BRIDGE)
        if bridge is not None:
            for link in netlink.links():
                if _is_pod_link(link, bridge):
                    netlink.delete_link(link.name)
            netlink.delete_link(BRIDGE)
        for route in netlink.routes():
            if route.protocol == PROTOCOL:
                netlink.delete_route(route)
