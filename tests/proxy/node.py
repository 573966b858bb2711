"""A node in namespaces of its own, with one Service ``web``: what its proxy writes is tried with real packets."""

import asyncio
import collections
import subprocess
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any

from minik8s.proxy import modes
from minik8s.proxy.iptables.commands import Iptables
from minik8s.proxy.iptables.proxier import IptablesProxier
from minik8s.proxy.ipvs.program import Ipvsadm
from minik8s.proxy.ipvs.proxier import IpvsProxier
from minik8s.proxy.nftables.kernel import Kernel
from minik8s.proxy.nftables.proxier import NftablesProxier
from minik8s.proxy.options import Options
from minik8s.proxy.rules import Settings
from minik8s.proxy.syncer import BaseProxier
from minik8s.proxy.tracker import ChangeTracker
from minik8s.util.linux.conntrack import Conntrack
from minik8s.util.linux.nftcommands import Ruleset
from tests.proxy.netns import NODE_IP, Network
from tests.proxy.objects import endpoint_slice, service

IPTABLES, NFTABLES, IPVS = "iptables", "nftables", "ipvs"


def ipvs_proxier(
    network: Network, tracker: ChangeTracker, settings: Settings, conntrack: Any, **options: Any
) -> IpvsProxier:
    ipvs = Ipvsadm(network.command_prefix)
    enter = partial(network.inside, "node")
    return IpvsProxier(tracker, settings, Options(**options), ipvs=ipvs, enter=enter, open_conntrack=conntrack)


def clean_up_all_modes(network: Network, family: int) -> None:
    with network.inside("node"), ThreadPoolExecutor(1) as pool:  # a new thread inherits the namespace
        pool.submit(asyncio.run, modes.clean_up(family)).result()


class Node:
    def __init__(self, network: Network, mode: str = IPTABLES) -> None:
        self.network, self.mode, self.tracker = network, mode, ChangeTracker("node")
        self.iptables, self.nftables = Iptables(network.command_prefix), Kernel(self._ruleset)
        primary = ("primary",) if mode == NFTABLES else ()
        settings = Settings(cluster_cidr="10.244.0.0/16", node_ip=NODE_IP, node_port_addresses=primary)
        self.syncer: BaseProxier[Any]
        if mode == NFTABLES:
            self.syncer = NftablesProxier(self.tracker, settings, kernel=self.nftables, open_conntrack=self._conntrack)
        elif mode == IPVS:
            self.syncer = self.ipvs_proxier(settings)
        else:
            self.syncer = IptablesProxier(self.tracker, settings, tables=self.iptables, open_conntrack=self._conntrack)

    def ipvs_proxier(self, settings: Settings, **options: Any) -> IpvsProxier:
        return ipvs_proxier(self.network, self.tracker, settings, self._conntrack, **options)

    def _conntrack(self) -> Conntrack:
        with self.network.inside("node"):
            return Conntrack()

    def _ruleset(self) -> Ruleset:
        with self.network.inside("node"):
            return Ruleset()

    async def serve(self, *endpoints: Any, ports: Any = None, **spec: Any) -> None:
        self.tracker.service_changed(service(ports=ports, **spec))
        await self.endpoints(*endpoints, protocol=ports[0].get("protocol", "TCP") if ports else "TCP")

    async def endpoints(self, *endpoints: Any, protocol: str = "TCP") -> None:
        self.tracker.slice_changed(endpoint_slice("web", {"": (8080, protocol)}, list(endpoints)))
        await self.syncer.sync()

    def run(self, *command: str) -> str:
        argv = [*self.network.command_prefix, *command]
        return subprocess.run(argv, check=True, capture_output=True, text=True).stdout

    async def spread(self, caller: str, address: str, port: int, calls: int = 24) -> collections.Counter[str]:
        answers = [await self.network.ask(caller, address, port) for _ in range(calls)]
        return collections.Counter(who for who, _ in answers)

    def written(self) -> str:
        if self.mode == IPVS:  # without the real servers that drain
            servers = [line for line in self.run("ipvsadm", "--save", "-n").splitlines() if not line.endswith("-w 0")]
            return "\n".join([*servers, self.run("nft", "list", "ruleset"), self.run("ip", "link")])
        return self.run("nft", "list", "ruleset") if self.mode == NFTABLES else self.run("iptables-save")

    async def clean_up(self) -> None:
        if self.mode == IPTABLES:
            await self.iptables.clean_up()
        else:
            clean_up_all_modes(self.network, 4)
        written = self.written()
        assert not [mark for mark in ("KUBE-", "kube-proxy", "kube-ipvs0", "-A -") if mark in written]
