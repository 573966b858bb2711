"""The facts about an address that a pod calls: how its name resolves, and where the connection goes."""

from collections.abc import Iterator
from functools import cached_property
from ipaddress import ip_network
from typing import override

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.diagnosis import wording
from minik8s.diagnosis.facts import machine, names, podspec, policies, status
from minik8s.diagnosis.facts.graph import Edge, Vertex
from minik8s.diagnosis.facts.names import Address, ServiceName
from minik8s.diagnosis.facts.network import Backends, Direct, Port, connections, is_headless, is_node_dns, ports_of
from minik8s.diagnosis.facts.policies import ANYBODY, EGRESS, Denial, Peer
from minik8s.diagnosis.facts.store import Facts
from minik8s.diagnosis.model import Hop, Ref
from minik8s.diagnosis.sockets import Socket
from minik8s.net.hostaddress import HOST_NAMES, is_loopback_balancer

_DNS = Ref("Service", "kube-dns", "kube-system")


def resolve(facts: Facts, host: str, namespace: str) -> tuple[ServiceName, Object] | None:
    """Return the Service that a name means to the pods of a namespace."""
    wanted = [] if names.is_ip(host) else names.candidates(host, namespace)
    return next(((name, service) for name in wanted if (service := facts.get(name.ref))), None)


def dns_denial(facts: Facts, pod: Object) -> Denial | None:
    """Return the denial of a pod's DNS queries by its egress policies, if they deny them."""
    applying = policies.isolating(facts.all("NetworkPolicy", meta.namespace(pod)), pod, EGRESS)
    if not applying or facts.ignores_policies or not names.has_cluster_dns(pod, ""):
        return None
    server = policies.dns_server()
    dns = facts.get(_DNS)
    if dns and not is_node_dns(dns) and (serving := Backends.at(facts, dns).pods):
        server = Peer.for_pod(serving[0])._replace(name=server.name)
    elif networks := [ip_network(cidr) for node in facts.all("Node") if (cidr := node["spec"].get("podCIDR"))]:
        # The nodes' DNS counts as a pod with the first address of the pod network.
        server = server._replace(ip=str(min((each.network_address for each in networks), key=int)))
    if facts.namespaces() is None and policies.needs_namespaces(applying, EGRESS):
        facts.skip("whether egress policies allow DNS: namespaces are unreadable")
        return None
    return policies.dns_denial(applying, pod, server, facts.namespaces() or {})


class Call(Vertex):
    """The use of an address by the pod ``obj``. ``is_certain`` says that the pod is known to call it."""

    is_on_path = True
    checked = "the addresses in variables, commands, mounted ConfigMaps and logs"
    #: The user has asked about this very call, so without a port it goes to each port of its Service.
    is_requested = False

    def __init__(self, facts: Facts, obj: Object, address: Address, is_certain: bool, protocol: str = "") -> None:
        super().__init__(facts, obj)
        self.address = address
        self.is_certain = is_certain
        self.protocol = protocol
        aliases = {name: e["ip"] for e in self.spec.get("hostAliases") or () for name in e.get("hostnames") or ()}
        self.host: str = aliases.get(address.host, address.host)
        services = facts.all("Service") if is_loopback_balancer(self.host) else []
        self._balancer = next((each for each in services if self.host in status.addresses(each)), None)
        is_own_name = self.host in (self.name, self.spec.get("hostname"))
        self.is_local = not self._balancer and (names.is_local(self.host) or is_own_name)
        self.is_name = not self.is_local and not names.is_ip(self.host)
        self.is_to_machine = self.host.rstrip(".") in HOST_NAMES
        self.client = Peer.for_pod(obj) if obj["kind"] == "Pod" else ANYBODY
        self.ref = self.ref if self.client.pod else Ref(obj["kind"], self.name, api_version="")

    @cached_property
    def resolved(self) -> tuple[ServiceName, Object] | None:
        """The name and the Service that its host stands for."""
        return resolve(self.facts, self.host, self.namespace) if self.is_name else None

    @cached_property
    def service(self) -> Object | None:
        """The Service that it calls, by name or by address."""
        if self.is_name or self.is_local or not self.is_certain:
            return self.resolved[1] if self.resolved else None
        services = self.facts.all("Service")
        return next((s for s in services if self.host in (s["spec"].get("clusterIPs") or ())), self._balancer)

    @cached_property
    def holders(self) -> list[Object]:
        """The pods that have the address that it calls."""
        is_asked = self.is_certain and not (self.is_name or self.is_local or self.service)
        pods = self.facts.all("Pod") if is_asked else []
        return [pod for pod in pods if Peer.for_pod(pod).ip == self.host and podspec.is_active(pod)]

    @property
    def machine_listeners(self) -> list[Socket] | None:
        """What listens on the port that it calls on the user's machine; None if that is unknown."""
        is_asked = self.is_to_machine and self.address.port and self.protocol != "UDP"
        return machine.listeners(self.facts, self.address.port) if is_asked else None

    @property
    def reachable_listeners(self) -> list[Socket]:
        return [each for each in self.machine_listeners or () if not each.is_loopback]

    @property
    def firewall_denial(self) -> tuple[str, str] | None:
        """The cause and the remedy, if the machine's firewall keeps it from a server that listens there."""
        if self.uses_cluster_dns and self.reachable_listeners and self.address.port:
            return machine.firewall_denial(self.facts, self.address.port)
        return None

    @cached_property
    def suggestion(self) -> Object | None:
        """The Service that a name which does not resolve was probably meant for."""
        return names.meant(self.host, self.namespace, self.facts.widest("Service", self.namespace))

    @cached_property
    def is_dangling(self) -> bool:
        """Whether its host is a name in the cluster's zone that no Service has."""
        wanted = names.candidates(self.host, self.namespace)
        if not self.is_name or not all(self.facts.is_missing(each.ref) for each in wanted):
            return False
        if "." not in self.host or names.is_qualified(self.host):
            return True
        # NAME.NAMESPACE, or a domain such as example.com.
        known = self.facts.widest("Service", self.namespace) if wanted else []
        last = self.host.rpartition(".")[2]
        own = [meta.name(each) for each in known if meta.namespace(each) == self.namespace]
        home = meta.namespace(self.suggestion) if wanted and self.suggestion else ""
        is_near = len(last) > len("com") and bool(home and (wording.closest(last, [home]) or wanted[-1].name in own))
        return is_near or last in (self.namespace, *map(meta.namespace, known), *own)

    @property
    def uses_cluster_dns(self) -> bool:
        """Whether the pod asks the cluster's DNS server."""
        dns = self.facts.get(_DNS) if self.spec.get("dnsPolicy") == "None" else None
        return names.has_cluster_dns(self.obj, dns["spec"].get("clusterIP", "") if dns else "")

    @override
    def edges(self) -> Iterator[Edge]:
        number = self.address.port
        port = Port(number, self.protocol or "TCP", number)
        if self.is_name:
            yield from self.to_components(f"proxy-{self.spec.get('nodeName')}")
        is_to_each_port = self.is_requested and not number and self.client.pod
        if self.resolved and (hostname := self.resolved[0].hostname) and not is_headless(self.resolved[1]):
            # POD.SERVICE is the pod's own address, to which the Service's ports do not apply.
            backends = Backends.at(self.facts, self.resolved[1])
            pods = backends.serving if number and self.is_certain else []
            named = [pod for pod in pods if pod["spec"].get("hostname") == hostname]
            yield Edge(Direct.at(self.facts, named[0], port, self.client) if named else backends)
        elif self.service and is_to_each_port and is_headless(self.service) and (ports := ports_of(self.service)):
            for each in ports:
                yield from connections(self.facts, self.service, each.number, self.client, protocol=each.protocol)
        elif self.service:
            yield from connections(
                self.facts, self.service, number, self.client, is_felt=self.is_certain, protocol=self.protocol
            )
        elif number and self.holders and not self.holders[0]["spec"].get("hostNetwork"):
            yield Edge(Direct.at(self.facts, self.holders[0], port, self.client))
        elif number and self.is_certain and not (self.is_local or self.is_dangling):
            yield Edge(Direct.at(self.facts, self.obj, port, self.client, self.host))

    @override
    def hops(self) -> Iterator[Hop]:
        if self.resolved:
            name, service = self.resolved
            address = service["spec"].get("clusterIP", "None").replace("None", "its pods' addresses")
            what = f"a pod of {name.ref}" if name.hostname else name.ref
            where = "its own address" if name.hostname else address
            yield Hop("dns", name.ref, "ok", f"{self.host} is {what} in namespace {name.namespace}, at {where}")
        elif self.is_to_machine and self.uses_cluster_dns:
            yield Hop("dns", None, "ok", f"{self.host} is the machine that runs the cluster")
            if self.machine_listeners is None:
                yield Hop("socket", None, "unchecked", "whether a server there listens on all addresses")
            elif self.reachable_listeners and not self.firewall_denial:
                yield Hop("socket", None, "ok", f"this machine listens on {wording.some(self.reachable_listeners, 8)}")
        elif self.is_certain and not (self.is_local or self.service or self.holders or self.is_dangling):
            yield Hop("dns", None, "unchecked", f"whether {self.host}, outside the cluster, resolves and answers")
