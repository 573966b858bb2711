"""Compares kube-proxy with our proxy: where the calls to a generated Service go, in each mode.

Every proxy has a node of its own (:mod:`tests.proxy.netns`), and all watch one API server. A client outside, a pod and
the node call each of the Service's addresses, by TCP or UDP, over IPv4 and IPv6. The userspace mode is compared with
kube-proxy's iptables, but only over IPv4, and by the endpoints that answer: a relay shows its own address, and resets
what the kernel would refuse or drop.

Session affinity leaves the endpoint to chance. So such a Service gets a twin on another port that has the affinity,
while the Service itself shows the endpoints to choose from.

``MK8S_PROXY_MODES`` names the modes, with commas. By default all run, but IPVS only where the kernel has it.

No address is in two slices, because before v1.36 kube-proxy chooses between them at random.
"""

import asyncio
import contextlib
import os
import socket
import subprocess
import sys
from collections.abc import AsyncIterator, Iterator, Mapping
from dataclasses import dataclass
from ipaddress import ip_address, ip_network
from pathlib import Path
from random import Random
from typing import NamedTuple

from minik8s.apimachinery.meta import Object
from minik8s.proxy.endpoint import Endpoint
from minik8s.proxy.ipvs.program import Ipvsadm
from minik8s.proxy.userspace.balancer import Balancer
from minik8s.proxy.userspace.relay import TcpRelay
from tests.apiserver.harness import ApiServer, Process
from tests.comparisons.clusters import leave_the_network
from tests.comparisons.comparison import Comparison, Difference, Script, Targets
from tests.comparisons.service_objects import api_server, conditions, created, some
from tests.proxy.netns import CLIENT_IP, CLIENT_IPV6, NODE_IP, NODE_IPV6, POD_IPS, POD_IPV6S, Network
from tests.waiting import eventually_async, stretched


@dataclass(frozen=True)
class _Family:
    """The addresses of one IP family."""

    node: str
    client: str
    pods: Mapping[str, str]
    pod_range: str
    external: str
    balancer: str
    other_ranges: tuple[str, ...]

    @property
    def callers(self) -> dict[str, str]:
        return {"client": self.client, "pod-a": self.pods["pod-a"], "node": self.node}

    @property
    def source_ranges(self) -> list[str]:
        hosts = [f"{ip}/{128 if ':' in ip else 32}" for ip in (self.client, self.node, self.balancer)]
        return [*hosts, self.pod_range, *self.other_ranges]


_FAMILIES = {
    "IPv4": _Family(
        NODE_IP, CLIENT_IP, POD_IPS, "10.244.0.0/16", "198.51.100.7", "203.0.113.7", ("192.0.2.0/24", "0.0.0.0/0")
    ),
    "IPv6": _Family(
        NODE_IPV6, CLIENT_IPV6, POD_IPV6S, "fd00:244::/32", "2001:db8:1::7", "2001:db8:2::7", ("fd00:9::/64", "::/0")
    ),
}
#: Our mode -> kube-proxy's.
_MODES = {"iptables": "iptables", "nftables": "nftables", "userspace": "iptables", "ipvs": "ipvs"}
#: One of two endpoints is missed once in 8 million times.
_CALLS = 24
_DROP_SECONDS = 1.0
#: For an address that has answered once, so that a busy machine does not look like a drop.
_ANSWER_SECONDS = 10.0
#: Created after a script's objects, so that a proxy that serves it serves them too.
_MARKER = [
    {"service": {"ports": [{"port": 80}], "ipFamilyPolicy": "RequireDualStack"}},
    *(
        {
            "slice": {
                "addressType": name,
                "endpoints": [{"addresses": [family.pods["pod-b"]]}],
                "ports": [{"name": "", "port": 8080}],
            }
        }
        for name, family in _FAMILIES.items()
    ),
]


def generate(random: Random) -> Script:
    protocol = random.choice(["TCP", "UDP"])
    families = some(random, list(_FAMILIES), least=1)
    script = [_service(random, protocol, families)]
    ports = [{"name": "", "port": 8080, "protocol": protocol}]
    for family in families:
        hints = some(random, ["forZones", "forNodes"])
        endpoints = [_endpoint(random, *pod, hints) for pod in _FAMILIES[family].pods.items() if random.random() < 0.8]
        script += [{"slice": {"addressType": family, "endpoints": [each], "ports": ports}} for each in endpoints]
    return script


def _service(random: Random, protocol: str, families: list[str]) -> Object:
    """Return a Service's step. Its external addresses and source ranges may be of a family that it does not have."""
    kind = random.choice(["ClusterIP", "NodePort", "LoadBalancer", "LoadBalancer"])
    spec = {
        "type": kind,
        "ports": [{"port": 80, "protocol": protocol}],
        "ipFamilies": families,
        "ipFamilyPolicy": "SingleStack" if len(families) == 1 else "RequireDualStack",
        "internalTrafficPolicy": random.choice(["Cluster", "Cluster", "Local"]),
        "sessionAffinity": random.choice(["None", "None", "ClientIP"]),
    }
    step = {"service": spec}
    if random.random() < 0.5:
        spec["externalIPs"] = [family.external for family in some(random, list(_FAMILIES.values()), least=1)]
    if kind != "ClusterIP" or "externalIPs" in spec:
        spec["externalTrafficPolicy"] = random.choice(["Cluster", "Local"])
    if kind == "LoadBalancer":
        ranges = (some(random, family.source_ranges, most=2) for family in _FAMILIES.values())
        spec["loadBalancerSourceRanges"] = [each for of_family in ranges for each in of_family]
        spec["allocateLoadBalancerNodePorts"] = random.random() < 0.8
        modes = ["VIP", "VIP", "VIP", "Proxy"]
        ingress = [{"ip": family.balancer, "ipMode": random.choice(modes)} for family in _FAMILIES.values()]
        step["status"] = {"loadBalancer": {"ingress": ingress}}
    return step


def _endpoint(random: Random, pod: str, address: str, hints: list[str]) -> Object:
    names = {"forZones": ["a", "b"], "forNodes": ["node", "other"]}
    # pod-a calls too. Since v1.36, nftables lets a pod reach itself only if its endpoint names the node.
    node = "node" if pod == "pod-a" else random.choice(["node", "other", "other", ""])
    return {
        "addresses": [address],
        "conditions": conditions(random),
        "hints": {kind: [{"name": random.choice(names[kind])}] for kind in hints if random.random() < 0.9},
        **({"nodeName": node} if node else {}),
    }


def _named_scripts(script: Script) -> list[tuple[str, Script]]:
    """Return the script as the Service ``web`` without affinity. If it has affinity, so does the twin ``sticky``."""

    def changed(**fields: object) -> Script:
        return [{**step, "service": step["service"] | fields} if "service" in step else step for step in script]

    spec = next((step["service"] for step in script if "service" in step), {})
    if spec.get("sessionAffinity") != "ClientIP":
        return [("web", script)]
    return [("web", changed(sessionAffinity="None")), ("sticky", changed(ports=[spec["ports"][0] | {"port": 81}]))]


# --- calling ----------------------------------------------------------------------------------------------------------


class _Route(NamedTuple):
    """Who calls which address of which Service."""

    service: str
    family: str
    caller: str
    place: str


class _Target(NamedTuple):
    address: str
    port: int
    protocol: str


class _Result(NamedTuple):
    """The pod that has answered, and whose address it saw. Without a pod, ``detail`` is what happened instead."""

    server: str
    detail: str


_Observed = dict[_Route, set[_Result]]
_DROPPED = _Result("", "dropped")
_REFUSED = _Result("", "refused")
_SEES_CALLER = "sees the caller"


def _cluster_ips(service: Object) -> dict[str, str]:
    return dict(zip(service["spec"]["ipFamilies"], service["spec"]["clusterIPs"], strict=True))


def _routes(name: str, service: Object, families: list[str]) -> Iterator[tuple[_Route, _Target]]:
    port = service["spec"]["ports"][0]
    for family in families:
        addresses = _FAMILIES[family]
        places = {"external IP": (addresses.external, port["port"]), "balancer": (addresses.balancer, port["port"])}
        if cluster_ip := _cluster_ips(service).get(family):
            places["cluster IP"] = (cluster_ip, port["port"])
        if node_port := port.get("nodePort"):
            places["node port"] = (addresses.node, node_port)
        for place, address in places.items():
            for caller in addresses.callers:
                yield _Route(name, family, caller, place), _Target(*address, port["protocol"])


async def _call(network: Network, route: _Route, target: _Target, seconds: float) -> _Result:
    address, port, protocol = target
    try:
        server, source = await network.ask(route.caller, address, port, protocol=protocol, patience=seconds)
    except TimeoutError, PermissionError:  # the sender of a datagram learns that its own node has filtered it
        return _DROPPED
    except OSError:
        return _REFUSED
    is_caller = source == _FAMILIES[route.family].callers[route.caller]
    return _Result(server, _SEES_CALLER if is_caller else "sees the node")


async def _repeat(network: Network, route: _Route, target: _Target) -> set[_Result]:
    results = set()
    for _ in range(_CALLS):
        results.add(await _call(network, route, target, _ANSWER_SECONDS))
        if len(results) == len(POD_IPS):
            break
    return results


def _families(mode: str) -> list[str]:
    return ["IPv4"] if mode == "userspace" else list(_FAMILIES)


async def _wait_for(marker: Object, network: Network, mode: str) -> None:
    async def is_served() -> bool:
        addresses = [_cluster_ips(marker)[family] for family in _families(mode)]
        return all([(await network.ask("pod-a", address, 80, patience=0.2))[0] for address in addresses])

    await eventually_async(is_served, f"the proxy in mode {mode} serves the objects", ignoring=(OSError,))


async def _observe(network: Network, mode: str, services: dict[str, Object]) -> _Observed:
    # A call that reuses the source port of an earlier script's unanswered one would share its fate.
    await asyncio.to_thread(
        subprocess.run, [*network.command_prefix, "conntrack", "-F"], check=True, capture_output=True
    )
    routes = dict(route for name, service in services.items() for route in _routes(name, service, _families(mode)))
    first = await asyncio.gather(*(_call(network, *route, stretched(_DROP_SECONDS)) for route in routes.items()))
    # One route at a time: a relay takes its endpoints in turn, so calls that overlap could miss one.
    return {
        route: await _repeat(network, route, routes[route]) if result.server else {result}
        for route, result in zip(routes, first, strict=True)
    }


# --- describing -------------------------------------------------------------------------------------------------------


def _servers(results: set[_Result]) -> frozenset[str]:
    return frozenset(result.server for result in results if result.server)


def _describe(observed: _Observed, mode: str) -> Iterator[str]:
    for route, results in observed.items():
        if route.family not in _families(mode):
            continue
        choices = observed[route._replace(service="web")]
        if route.service == "sticky" and len(results) == 1 and _servers(results) and results <= choices:
            text = "always one of its endpoints"
        elif mode == "userspace":
            text = ", ".join(sorted(_servers(results))) or "no answer"
        else:
            text = ", ".join(" ".join(result).strip() for result in sorted(results))
        yield f"{mode}: {route.service}: {route.family}: {route.caller} to {route.place}: {text}"
    if mode != "ipvs":  # there, each address has an affinity of its own
        yield from _describe_shared_affinity(observed, mode)


def _describe_shared_affinity(observed: _Observed, mode: str) -> Iterator[str]:
    """Say how many endpoints a caller gets at all addresses together, if these offer it the same ones."""
    answered = [route for route, results in observed.items() if route.service == "sticky" and _servers(results)]
    for family in _families(mode):
        for caller in _FAMILIES[family].callers:
            routes = [route for route in answered if (route.family, route.caller) == (family, caller)]
            if len({_servers(observed[route._replace(service="web")]) for route in routes}) == 1:
                servers = {server for route in routes for server in _servers(observed[route])}
                yield f"{mode}: sticky: {family}: {caller} to all addresses: {len(servers)} of its endpoints"


def _with_listed_differences(observed: _Observed, script: Script) -> _Observed:
    """Return what our IPVS mode must show, given what kube-proxy's has shown. ``differences.txt`` lists each case."""
    service = next((step for step in script if "service" in step), {})
    endpoints = [endpoint for step in script if "slice" in step for endpoint in step["slice"]["endpoints"]]
    local = {endpoint["addresses"][0] for endpoint in endpoints if endpoint.get("nodeName") == "node"}

    def expected(route: _Route, result: _Result) -> _Result:
        is_remote = bool(result.server) and _FAMILIES[route.family].pods[result.server] not in local
        if is_remote and route.place == "cluster IP" and service["service"].get("internalTrafficPolicy") == "Local":
            return _REFUSED
        if is_remote and route.caller == "client" and result.detail == _SEES_CALLER:
            return _DROPPED  # kube-proxy relies on the loss of a reply that does not pass the node, but here all do
        is_nodes_call_refused = (route.caller, route.place, result) == ("node", "balancer", _REFUSED)
        return _DROPPED if is_nodes_call_refused and _excludes_node(service, route.family) else result

    return {route: {expected(route, result) for result in results} for route, results in observed.items()}


def _excludes_node(service: Object, family: str) -> bool:
    """Return whether a Service's step gives the proxy a load balancer whose source ranges do not admit the node."""
    addresses = _FAMILIES[family]
    spec = service["service"]
    ingress = service.get("status", {}).get("loadBalancer", {}).get("ingress", ())
    if family not in spec["ipFamilies"] or {"ip": addresses.balancer, "ipMode": "VIP"} not in ingress:
        return False
    node = ip_address(addresses.node)
    networks = map(ip_network, spec.get("loadBalancerSourceRanges", ()))
    ranges = [network for network in networks if network.version == node.version]
    return bool(ranges) and not any(node in network for network in ranges)


# --- the nodes --------------------------------------------------------------------------------------------------------


async def _chosen_modes() -> list[str]:
    if named := os.environ.get("MK8S_PROXY_MODES"):
        modes = named.split(",")
        if not set(modes) <= set(_MODES):
            raise SystemExit(f"MK8S_PROXY_MODES={named}: the modes are {', '.join(_MODES)}")
    else:
        modes = list(_MODES)
    if "ipvs" in modes and (reason := await Ipvsadm().why_unusable()):
        if named:
            raise SystemExit(f"cannot compare the mode ipvs: {reason}")
        print(f"not comparing the mode ipvs: {reason}")
        modes.remove("ipvs")
    print(f"modes: {', '.join(modes)}", flush=True)
    return modes


@contextlib.asynccontextmanager
async def _node(name: str, command: list, mode: str, server: ApiServer, folder: Path) -> AsyncIterator[Network]:
    """Run a proxy on a new node, from which a relay leads to the API server."""
    async with contextlib.AsyncExitStack() as stack:
        network = stack.enter_context(Network(name))
        network.add_ipv6()
        for family in _FAMILIES.values():
            for pod in family.pods:
                await stack.enter_async_context(network.tcp_server(pod, 8080, family.pods))
                await stack.enter_async_context(network.udp_server(pod, 8080, family.pods))
        balancer = Balancer(lambda: 0)
        balancer.update([Endpoint("127.0.0.1", server.port, True, True, True, False)], 0)
        relay = TcpRelay(balancer)
        with network.inside("node"):
            listener = socket.create_server(("127.0.0.1", server.port))
            # Or a refusal could look like a drop.
            Path("/proc/sys/net/ipv4/icmp_ratemask").write_text("0")
            Path("/proc/sys/net/ipv6/icmp/ratemask").write_text("\n")
        with network.inside("client"):  # what no proxy has taken ends there
            Path("/proc/sys/net/ipv4/ip_forward").write_text("0")
            Path("/proc/sys/net/ipv6/conf/all/forwarding").write_text("0")
        await relay.start_on(listener)
        stack.push_async_callback(relay.stop)
        pod_ranges = ",".join(_FAMILIES[family].pod_range for family in _families(mode))
        flags = [f"--kubeconfig={server.kubeconfig}", "--hostname-override=node", f"--cluster-cidr={pod_ranges}"]
        stack.callback(Process(name, [*network.command_prefix, *command, *flags, f"--proxy-mode={mode}"], folder).stop)
        yield network


class ProxyComparison(Comparison):
    shrink_runs = 4

    def generate(self, random: Random) -> Script:
        return generate(random)

    @contextlib.asynccontextmanager
    async def targets(self, real: Path, folder: Path) -> AsyncIterator[Targets]:
        leave_the_network()
        modes = await _chosen_modes()
        async with contextlib.AsyncExitStack() as stack:
            server, self._client = await stack.enter_async_context(api_server(folder))
            metadata = {"name": "node", "labels": {"topology.kubernetes.io/zone": "a"}}
            status = {"addresses": [{"type": "InternalIP", "address": family.node} for family in _FAMILIES.values()]}
            await self._client.resource("v1", "nodes").create({"metadata": metadata, "status": status})

            async def start(side: str, command: list, modes: list[str]) -> dict[str, Network]:
                nodes = {mode: _node(f"{side}-{mode}", command, mode, server, folder) for mode in modes}
                return {mode: await stack.enter_async_context(node) for mode, node in nodes.items()}

            kube_proxy = [
                real / "kube-proxy",
                "--conntrack-max-per-core=0",
                "--iptables-min-sync-period=0",
                "--oom-score-adj=0",
            ]
            ours = [sys.executable, "-m", "minik8s.proxy", f"--host-address={CLIENT_IP}"]
            real_modes = [_MODES[mode] for mode in modes]
            yield Targets(await start("real", kube_proxy, real_modes), await start("ours", ours, modes))

    async def compare(self, targets: Targets, script: Script, name: str) -> Difference | None:
        async def observe(networks: dict[str, Network]) -> dict[str, _Observed]:
            found = await asyncio.gather(*(_observe(network, mode, services) for mode, network in networks.items()))
            return dict(zip(networks, found, strict=True))

        async with contextlib.AsyncExitStack() as stack:

            async def create(namespace: str, *scripts: tuple[str, Script]) -> dict[str, Object]:
                made = await stack.enter_async_context(created(self._client, namespace, *scripts, ("marker", _MARKER)))
                marker = made.pop("marker")
                for networks in targets:
                    for mode, network in networks.items():
                        await _wait_for(marker, network, mode)
                return made

            services = await create(name, *_named_scripts(script))
            if "ipvs" in targets.ours:  # its syncs are not atomic: only the next one shows that one has ended
                await create(f"{name}-next")
            real, ours = await asyncio.gather(*map(observe, targets))
        if "ipvs" in real:
            real["ipvs"] = _with_listed_differences(real["ipvs"], script)
        real_text = [line for mode in ours for line in _describe(real[_MODES[mode]], mode)]
        our_text = [line for mode in ours for line in _describe(ours[mode], mode)]
        return self.difference(len(script), "\n".join(real_text), "\n".join(our_text))


COMPARISON = ProxyComparison()
