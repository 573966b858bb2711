"""Compares CoreDNS with our DNS server: the answers to every name of a generated Service, in six record types.

Both watch one API server, and forward to one resolver, which knows ``known.example`` only. CoreDNS has the plugins of
kubeadm's Corefile, without the cache.
"""

import asyncio
import contextlib
import re
from collections.abc import AsyncIterator, Iterator
from ipaddress import ip_address
from pathlib import Path
from random import Random

import dnslib

from minik8s.kubeclient import InformerFactory
from minik8s.proxy.dns.forwarder import Forwarder, exchange
from minik8s.proxy.dns.server import DnsServer
from minik8s.proxy.dns.zone import Zone
from tests.apiserver.harness import Process
from tests.cloud.serving import running
from tests.comparisons.clusters import leave_the_network
from tests.comparisons.comparison import Comparison, Difference, Listed, Script, Targets
from tests.comparisons.service_objects import api_server, conditions, created, some
from tests.proxy.dns.resolver import Resolver
from tests.waiting import eventually_async

_REAL, _OURS, _RESOLVER = "127.0.0.2", "127.0.0.3", "127.0.0.4"
_COREFILE = """.:53 {{
    bind {address}
    kubernetes cluster.local in-addr.arpa ip6.arpa {{
        kubeconfig {kubeconfig} test
        pods insecure
        fallthrough in-addr.arpa ip6.arpa
        ttl 30
    }}
    forward . {resolver}
}}
"""
_ADDRESSES = {
    "IPv4": ["10.244.0.2", "10.244.0.3", "10.244.1.2"],
    "IPv6": ["fd00::2", "fd00::3"],
    "FQDN": ["known.example", "unknown.example"],
}
_PORTS = [{"name": "http", "port": 80}, {"name": "stats", "port": 9, "protocol": "UDP"}, {"name": "alt", "port": 8080}]
_TARGETS = [
    "known.example", "known.example.", "unknown.example", "192.0.2.1", "kubernetes.default.svc.cluster.local",
    "none.default.svc.cluster.local", "kubernetes.default.svc",
]  # fmt: skip
_PREFIXES = [
    "", "web-0.", "web-1.", "10-244-0-2.", "10-244-0-3.", "fd00--2.", "known-example.", "_http._tcp.", "_http._udp.",
    "_stats._udp.", "http.tcp.", "_none._tcp.", "_tcp.", "a._http._tcp.",
]  # fmt: skip
_TYPES = ("A", "AAAA", "SRV", "CNAME", "MX", "PTR")
#: Created after a script's objects, so that a server that knows it knows them too.
_MARKER = [
    {"service": {"clusterIP": "None"}},
    {"slice": {"addressType": "IPv4", "endpoints": [{"addresses": ["10.244.9.9"]}]}},
]


def generate(random: Random) -> Script:
    kind = random.choice(["ClusterIP", "dual", "headless", "headless", "headless", "ExternalName"])
    spec = {"ports": some(random, _PORTS, least=int(kind in ("ClusterIP", "dual")))}
    spec |= {
        "dual": {"ipFamilyPolicy": "RequireDualStack"},
        "headless": {"clusterIP": "None"},
        "ExternalName": {"type": "ExternalName", "externalName": random.choice(_TARGETS)},
    }.get(kind, {})
    if random.random() < 0.1:  # one slice and one port: CoreDNS takes slices in any order, and repeats an alias
        endpoints = [{"addresses": [name]} for name in some(random, _ADDRESSES["FQDN"], 1, 2)]
        return [{"service": spec}, {"slice": {"addressType": "FQDN", "endpoints": endpoints, "ports": _PORTS[:1]}}]
    return [{"service": spec}, *({"slice": _slice(random)} for _ in range(random.randint(0, 3)))]


def _slice(random: Random) -> dict:
    family = random.choice(["IPv4", "IPv4", "IPv6"])
    endpoints = [
        {"addresses": some(random, _ADDRESSES[family], 1, 2), "conditions": conditions(random)}
        | random.choice([{}, {"hostname": "web-0"}, {"hostname": "web-1"}])
        for _ in range(random.randint(0, 3))
    ]
    return {"addressType": family, "endpoints": endpoints, "ports": some(random, _PORTS)}


def _resolve(query: dnslib.DNSRecord) -> list[bytes]:
    answer = query.reply(aa=0)
    if query.q.qname != "known.example.":
        answer.header.rcode = dnslib.RCODE.NXDOMAIN
    elif query.q.qtype == dnslib.QTYPE.A:
        answer.add_answer(dnslib.RR(query.q.qname, rdata=dnslib.A("192.0.2.7"), ttl=30))
    return [bytes(answer.pack())]


async def _ask(server: str, name: str, kind: str) -> str:
    query = dnslib.DNSRecord.question(name, kind)
    query.add_ar(dnslib.EDNS0(udp_len=4096))
    async with asyncio.timeout(30):
        answer = dnslib.DNSRecord.parse(await exchange(server, bytes(query.pack())))
    records = sorted(_describe(record) for record in answer.rr)
    extra = sorted(_describe(record) for record in answer.ar if record.rtype != dnslib.QTYPE.OPT)
    return f"{dnslib.RCODE[answer.header.rcode]} {records} {extra}"


def _describe(record: dnslib.RR) -> str:
    return f"{record.rname} {dnslib.QTYPE[record.rtype]} {record.rdata}"


def _questions(namespace: str, spec: dict) -> Iterator[tuple[str, str]]:
    """Leave out what has changed since CoreDNS 1.8.4: TXT of missing names, and names below an ExternalName."""
    prefixes = [""] if spec.get("type") == "ExternalName" else _PREFIXES
    cluster_ips = [ip for ip in spec.get("clusterIPs", ()) if ip != "None"]
    names = [f"{prefix}web.{namespace}.svc" for prefix in prefixes]
    names += [f"{label}.{namespace}.pod" for label in ("10-244-0-2", "fd00--2", "10-244-0-256")]
    names += ["10-244-0-2.none.pod", "none.pod", "none.svc"]
    yield from ((f"{name}.cluster.local", kind) for name in names for kind in _TYPES)
    for address in (*_ADDRESSES["IPv4"], *_ADDRESSES["IPv6"], *cluster_ips):
        yield ip_address(address).reverse_pointer, "PTR"


class DnsComparison(Comparison):
    listed = (
        Listed(
            "CoreDNS gives a pod's name an SRV record with port 0", r"(\.pod\.cluster\.local SRV: NOERROR).*", r"\1"
        ),
    )

    def generate(self, random: Random) -> Script:
        return generate(random)

    @contextlib.asynccontextmanager
    async def targets(self, real: Path, folder: Path) -> AsyncIterator[Targets]:
        leave_the_network()
        async with contextlib.AsyncExitStack() as stack:
            server, self._client = await stack.enter_async_context(api_server(folder))
            resolver = Resolver(_resolve)
            await resolver.start(_RESOLVER, 53)
            stack.callback(resolver.stop)
            (folder / "Corefile").write_text(
                _COREFILE.format(address=_REAL, kubeconfig=server.kubeconfig, resolver=_RESOLVER)
            )
            stack.callback(Process("coredns", [real / "coredns"], folder).stop)

            (folder / "resolv.conf").write_text(f"nameserver {_RESOLVER}\n")
            factory = InformerFactory(self._client)
            informers = (
                factory.informer("v1", "services"),
                factory.informer("discovery.k8s.io/v1", "endpointslices"),
                factory.informer("v1", "namespaces"),
            )
            zone = Zone("cluster.local", _OURS, *informers)
            ours = DnsServer(_OURS, "127.0.0.0/8", zone, Forwarder(folder / "resolv.conf", _OURS))
            for informer in informers:
                informer.on_any(lambda _: ours.changed())
            await stack.enter_async_context(running(factory.run()))
            await ours.start()
            stack.push_async_callback(ours.stop)
            ours.ready = True
            yield Targets(_REAL, _OURS)

    async def compare(self, targets: Targets, script: Script, name: str) -> Difference | None:
        async with created(self._client, name, ("web", script), ("marker", _MARKER)) as services:
            spec = services["web"]["spec"] if "web" in services else {}
            real, ours = [await self._answers(server, name, spec) for server in targets]
        return self.difference(len(script), real, ours)

    async def _answers(self, server: str, namespace: str, spec: dict) -> str:
        async def is_synced() -> bool:
            return "10.244.9.9" in await _ask(server, f"marker.{namespace}.svc.cluster.local", "A")

        await eventually_async(is_synced, f"{server} knows the objects", ignoring=(OSError,))
        lines = [f"{name} {kind}: {await _ask(server, name, kind)}" for name, kind in _questions(namespace, spec)]
        return re.sub(namespace, "NS", "\n".join(lines))


COMPARISON = DnsComparison()
