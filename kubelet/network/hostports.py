"""Implements ``hostPort`` with DNAT rules in a dedicated chain, like CNI's ``portmap`` plugin."""

import asyncio
import logging
from collections.abc import Callable, Mapping
from ipaddress import ip_address
from pathlib import Path

import orjson

from minik8s.apimachinery.addresses import address as parsed
from minik8s.kubelet.criapi import PortMapping
from minik8s.kubelet.network import iptables, nftables, restoration, sysctl
from minik8s.util.host import statefile
from minik8s.util.linux.conntrack import Conntrack
from minik8s.util.linux.rtnetlink import Rtnetlink

logger = logging.getLogger(__name__)

CHAIN = "MK8S-HOSTPORTS"


def check(ports: list[PortMapping]) -> None:
    """Raise ValueError for an invalid ``hostIP``; as upstream, the API accepts any text there."""
    for port in ports:
        if port.host_ip:
            ip_address(port.host_ip)


def rules(mappings: Mapping[str, tuple[str, list[PortMapping]]]) -> list[str]:
    """Return the DNAT rules for ``{sandbox: (pod IP, ports)}``, skipping ports without a hostPort or with a ``hostIP``
    of the other family.
    """
    dnat_rules = []
    for sandbox, (ip, ports) in sorted(mappings.items()):
        version = 6 if ":" in ip else 4
        target = f"[{ip}]" if version == 6 else ip
        for port in ports:
            anywhere = port.host_ip in ("", "0.0.0.0", "::")
            host_ip = None if anywhere else parsed(port.host_ip, version)
            if not port.host_port or not (anywhere or host_ip):
                continue
            protocol = port.protocol.lower()
            address = f"-d {host_ip} " if host_ip else ""
            dnat_rules.append(
                f"{address}-p {protocol} -m {protocol} --dport {port.host_port} -m comment --comment {sandbox[:12]} "
                f"-j DNAT --to-destination {target}:{port.container_port}"
            )
    return dnat_rules


def _decode(data: bytes) -> tuple[str, list[PortMapping]]:
    ip, ports = orjson.loads(data)
    return ip, [PortMapping(**port) for port in ports]


async def _delete_flows(ports: set[int], version: int) -> None:
    """Delete the conntrack entries of UDP flows to these ports of the node's own addresses. Raises OSError."""
    with Rtnetlink() as netlink:
        node_ips = {address.ip for _, address in netlink.addresses(version)}
    with Conntrack(version) as conntrack:

        def delete() -> None:
            for flow in conntrack.udp_flows():
                if flow.port not in ports:
                    continue
                destination = ip_address(flow.destination)
                if destination in node_ips or destination.is_loopback:
                    conntrack.forget(flow)

        await asyncio.to_thread(delete)  # the table may be large


class HostPorts:
    """Manages hostPort rules. Each sandbox's mappings are saved, so that a restarted kubelet can rewrite them."""

    def __init__(self, directory: Path, bridge: str) -> None:
        self._directory = directory
        self._bridge = bridge
        self._mappings: dict[str, tuple[str, list[PortMapping]]] = {}
        self._hooked = False
        self._canary = restoration.Canary(restoration.HOST_PORTS_TABLE, "PREROUTING", CHAIN)
        #: Maps a pod's IPv4 address to its IPv6 one. None unless the node is dual-stack.
        self.second: Callable[[str], str] | None = None

    def load(self) -> None:
        self._directory.mkdir(parents=True, exist_ok=True)
        saved = {file.stem: statefile.load(file, _decode) for file in self._directory.glob("*.json")}
        self._mappings = {sandbox: mapping for sandbox, mapping in saved.items() if mapping is not None}

    @property
    def sandboxes(self) -> list[str]:
        return list(self._mappings)

    async def add(self, sandbox: str, ip: str, ports: list[PortMapping]) -> None:
        if any(port.host_port for port in ports):
            statefile.save(self._file(sandbox), orjson.dumps((ip, ports)), durable=False)
            self._mappings[sandbox] = (ip, ports)
            await self.write()
            await self._clear_udp_flows(ports)

    async def remove(self, sandbox: str) -> None:
        if (mapping := self._mappings.pop(sandbox, None)) is not None:
            statefile.remove(self._file(sandbox))
            await self.write()
            await self._clear_udp_flows(mapping[1])

    async def _clear_udp_flows(self, ports: list[PortMapping]) -> None:
        """Delete the conntrack entries of UDP flows to these hostPorts, whose rules have just changed.

        The kernel keeps a flow's NAT decision while packets keep coming, so a client with one socket would go on
        sending to the old pod, or to no pod. As in ``portmap``, a failure does not fail the sandbox.
        """
        numbers = {port.host_port for port in ports if port.host_port and port.protocol.lower() == "udp"}
        if not numbers:
            return
        try:
            for version in (4,) if self.second is None else (4, 6):
                await _delete_flows(numbers, version)
        except OSError as error:
            logger.warning("cannot clear the UDP flows to hostPorts %s: %s", sorted(numbers), error)

    def _file(self, sandbox: str) -> Path:
        return self._directory / f"{sandbox}.json"

    async def write(self) -> None:
        """Replace the node's hostPort rules with those of all mappings, using nftables if iptables does not work."""
        is_first = not self._hooked
        if not await iptables.attempt(self._write_with_iptables):
            for version, mappings in self._by_version().items():
                nftables.host_ports(self._bridge, [mapping for _, mapping in sorted(mappings.items())], version)
            sysctl.put({f"net/ipv4/conf/{self._bridge}/route_localnet": "1"})
        elif is_first:
            nftables.remove_host_ports()

    async def restore_rules(self) -> None:
        """Write the rules again if they are gone."""
        if (self._mappings or self._hooked) and await self._canary.is_lost():
            self._hooked = False
            await self.write()

    def _by_version(self) -> dict[int, dict[str, tuple[str, list[PortMapping]]]]:
        """Return the mappings for each of the node's IP versions."""
        if self.second is None:
            return {4: self._mappings}
        ipv6_mappings = {sandbox: (self.second(ip), ports) for sandbox, (ip, ports) in self._mappings.items()}
        return {4: self._mappings, 6: ipv6_mappings}

    async def _write_with_iptables(self) -> None:
        for version, mappings in self._by_version().items():
            await iptables.replace_chain("nat", CHAIN, rules(mappings), version)
        if not self._hooked:
            # route_localnet makes hostPorts work on 127.0.0.1, but must not open the node's loopback to pods
            # (CVE-2020-8558).
            await iptables.ensure_rule("mangle", "PREROUTING", "-i", self._bridge, "-d", "127.0.0.0/8", "-j", "DROP")
            sysctl.put({f"net/ipv4/conf/{self._bridge}/route_localnet": "1"})
            jump = ("-m", "addrtype", "--dst-type", "LOCAL", "-j", CHAIN)
            for version in (4,) if self.second is None else (4, 6):
                await iptables.ensure_rule("nat", "PREROUTING", *jump, version=version)
                await iptables.ensure_rule("nat", "OUTPUT", *jump, version=version)
            self._hooked = True
