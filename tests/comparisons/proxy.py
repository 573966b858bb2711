"""Compares kube-proxy with our proxy: where TCP connections to a generated Service go, in each mode.

Every proxy has a node of its own (:mod:`tests.proxy.netns`), and all watch one API server. A client outside, a pod and
the node call each of the Service's addresses. The userspace mode is compared with kube-proxy's iptables, but only by
the endpoints that answer: a relay shows its own address, and resets what the kernel would refuse or drop.

No address is in two slices, because before v1.36 kube-proxy chooses between them at random.
"""

import asyncio
import contextlib
import socket
import subprocess
import sys
from collections.abc import AsyncIterator
from dataclasses import dataclass
from pathlib import Path
from random import Random

from minik8s.apimachinery.meta import Object
from minik8s.proxy.endpoint import Endpoint
from minik8s.proxy.userspace.balancer import Balancer
from minik8s.proxy.userspace.relay import TcpRelay
from tests.apiserver.harness import ApiServer, Process
from tests.comparisons.clusters import leave_the_network
from tests.comparisons.comparison import Comparison, Difference, Script, Targets
from tests.comparisons.service_objects import api_server, conditions, created, some
from tests.proxy.netns import CLIENT_IP, NODE_IP, POD_IPS, Network
from tests.waiting import eventually_async

#: Our mode -> kube-proxy's.
_MODES = {"iptables": "iptables", "nftables": "nftables", "userspace": "iptables"}
_EXTERNAL_IP, _BALANCER_IP = "198.51.100.7", "203.0.113.7"
_CALLERS = {"client": CLIENT_IP, "pod-a": POD_IPS["pod-a"], "node": NODE_IP}
#: One of two endpoints is missed once in 500 million times.
_CALLS = 30
_DROP_SECONDS = 1.0
#: For an address that has answered once, so that a busy machine does not look like a drop.
_ANSWER_SECONDS = 10.0
_RANGES = [f"{CLIENT_IP}/32", f"{NODE_IP}/32", "10.244.0.0/16", "192.0.2.0/24", "0.0.0.0/0", "2001:db8::/32"]
#: Created after a script's objects, so that a proxy that serves it serves them too.
_MARKER = [
    {"service": {"ports": [{"port": 80}]}},
    {
        "slice": {
            "addressType": "IPv4",
            "endpoints": [{"addresses": [POD_IPS["pod-b"]]}],
            "ports": [{"name": "", "port": 8080}],
        }
    },
]


def generate(random: Random) -> Script:
    kind = random.choice(["ClusterIP", "NodePort", "LoadBalancer", "LoadBalancer"])
    spec = {
        "type": kind,
        "ports": [{"port": 80}],
        "internalTrafficPolicy": random.choice(["Cluster", "Cluster", "Local"]),
    }
    step = {"service": spec}
    if random.random() < 0.5:
        spec["externalIPs"] = [_EXTERNAL_IP]
    if kind != "ClusterIP" or "externalIPs" in spec:
        spec["externalTrafficPolicy"] = random.choice(["Cluster", "Local"])
    if kind == "LoadBalancer":
        spec["loadBalancerSourceRanges"] = some(random, _RANGES, most=2)
        spec["allocateLoadBalancerNodePorts"] = random.random() < 0.8
        ingress = {"ip": _BALANCER_IP, "ipMode": random.choice(["VIP", "VIP", "VIP", "Proxy"])}
        step["status"] = {"loadBalancer": {"ingress": [ingress]}}
    hints = some(random, ["forZones", "forNodes"])
    endpoints = [_endpoint(random, address, hints) for address in POD_IPS.values() if random.random() < 0.8]
    ports = [{"name": "", "port": 8080}]
    return [step, *({"slice": {"addressType": "IPv4", "endpoints": [each], "ports": ports}} for each in endpoints)]


def _endpoint(random: Random, address: str, hints: list[str]) -> Object:
    names = {"forZones": ["a", "b"], "forNodes": ["node", "other"]}
    # pod-a calls too. Since v1.36, nftables lets a pod reach itself only if its endpoint names the node.
    node = "node" if address == POD_IPS["pod-a"] else random.choice(["node", "other", "other", ""])
    return {
        "addresses": [address],
        "conditions": conditions(random),
        "hints": {kind: [{"name": random.choice(names[kind])}] for kind in hints if random.random() < 0.9},
        **({"nodeName": node} if node else {}),
    }


@dataclass(frozen=True)
class _Calls:
    """What the calls from one place to one address have shown."""

    servers: frozenset[str]
    details: frozenset[str]

    def describe(self, mode: str) -> str:
        return ", ".join(sorted(self.servers if mode == "userspace" else self.details)) or "no answer"


async def _call(network: Network, caller: str, address: str, port: int, seconds: float) -> tuple[str, str]:
    try:
        server, source = await network.ask(caller, address, port, patience=seconds)
    except TimeoutError:
        return "", "dropped"
    except OSError:
        return "", "refused"
    return server, f"{server} sees {'the caller' if source == _CALLERS[caller] else 'the node'}"


async def _calls(network: Network, turn: asyncio.Lock, caller: str, address: str, port: int) -> _Calls:
    results = [await _call(network, caller, address, port, _DROP_SECONDS)]
    if results[0][0]:
        async with turn:  # a relay takes its endpoints in turn, so calls that overlap could miss one
            results += [await _call(network, caller, address, port, _ANSWER_SECONDS) for _ in range(_CALLS)]
    return _Calls(frozenset(server for server, _ in results if server), frozenset(detail for _, detail in results))


async def _observe(network: Network, services: dict[str, Object]) -> dict[str, _Calls]:
    async def is_synced() -> bool:
        server, _ = await network.ask("pod-a", services["marker"]["spec"]["clusterIP"], 80, patience=0.2)
        return bool(server)

    await eventually_async(is_synced, "the proxy serves the objects", ignoring=(OSError,))
    if "web" not in services:
        return {}
    # A call that reuses the source port of an earlier script's unanswered one would share its fate.
    await asyncio.to_thread(
        subprocess.run, [*network.command_prefix, "conntrack", "-F"], check=True, capture_output=True
    )
    spec = services["web"]["spec"]
    places = {"cluster IP": (spec["clusterIP"], 80), "external IP": (_EXTERNAL_IP, 80), "balancer": (_BALANCER_IP, 80)}
    if node_port := spec["ports"][0].get("nodePort"):
        places["node port"] = (NODE_IP, node_port)
    turn = asyncio.Lock()
    calls = {
        f"{caller} to {name}": _calls(network, turn, caller, *places[name]) for name in places for caller in _CALLERS
    }
    return dict(zip(calls, await asyncio.gather(*calls.values()), strict=True))


@contextlib.asynccontextmanager
async def _node(name: str, command: list, mode: str, server: ApiServer, folder: Path) -> AsyncIterator[Network]:
    """Run a proxy on a new node, from which a relay leads to the API server."""
    async with contextlib.AsyncExitStack() as stack:
        network = stack.enter_context(Network(name))
        for pod in POD_IPS:
            await stack.enter_async_context(network.tcp_server(pod, 8080))
        balancer = Balancer(lambda: 0)
        balancer.update([Endpoint("127.0.0.1", server.port, True, True, True, False)], 0)
        relay = TcpRelay(balancer)
        with network.inside("node"):
            listener = socket.create_server(("127.0.0.1", server.port))
            Path("/proc/sys/net/ipv4/icmp_ratemask").write_text("0")  # or a refusal could look like a drop
        with network.inside("client"):  # what no proxy has taken ends there
            Path("/proc/sys/net/ipv4/ip_forward").write_text("0")
        await relay.start_on(listener)
        stack.push_async_callback(relay.stop)
        flags = [f"--kubeconfig={server.kubeconfig}", "--hostname-override=node", "--cluster-cidr=10.244.0.0/16"]
        stack.callback(Process(name, [*network.command_prefix, *command, *flags, f"--proxy-mode={mode}"], folder).stop)
        yield network


class ProxyComparison(Comparison):
    shrink_runs = 4

    def generate(self, random: Random) -> Script:
        return generate(random)

    @contextlib.asynccontextmanager
    async def targets(self, real: Path, folder: Path) -> AsyncIterator[Targets]:
        leave_the_network()
        async with contextlib.AsyncExitStack() as stack:
            server, self._client = await stack.enter_async_context(api_server(folder))
            metadata = {"name": "node", "labels": {"topology.kubernetes.io/zone": "a"}}
            status = {"addresses": [{"type": "InternalIP", "address": NODE_IP}]}
            await self._client.resource("v1", "nodes").create({"metadata": metadata, "status": status})

            async def start(side: str, command: list, modes: set[str]) -> dict[str, Network]:
                nodes = {mode: _node(f"{side}-{mode}", command, mode, server, folder) for mode in modes}
                return {mode: await stack.enter_async_context(node) for mode, node in nodes.items()}

            kube_proxy = [
                real / "kube-proxy",
                "--conntrack-max-per-core=0",
                "--iptables-min-sync-period=0",
                "--oom-score-adj=0",
            ]
            ours = [sys.executable, "-m", "minik8s.proxy", f"--host-address={CLIENT_IP}"]
            yield Targets(await start("real", kube_proxy, set(_MODES.values())), await start("ours", ours, set(_MODES)))

    async def compare(self, targets: Targets, script: Script, name: str) -> Difference | None:
        async def observe(networks: dict[str, Network]) -> dict[str, dict[str, _Calls]]:
            found = await asyncio.gather(*(_observe(network, services) for network in networks.values()))
            return dict(zip(networks, found, strict=True))

        async with created(self._client, name, ("web", script), ("marker", _MARKER)) as services:
            real, ours = await asyncio.gather(*map(observe, targets))
        real_text = [
            f"{mode}: {key}: {calls.describe(mode)}" for mode in _MODES for key, calls in real[_MODES[mode]].items()
        ]
        our_text = [f"{mode}: {key}: {calls.describe(mode)}" for mode in _MODES for key, calls in ours[mode].items()]
        return self.difference(len(script), "\n".join(real_text), "\n".join(our_text))


COMPARISON = ProxyComparison()
