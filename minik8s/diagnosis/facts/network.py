"""The facts about traffic: a connection to a Service or an address, and the pods behind that."""

from collections.abc import Iterator
from functools import cached_property
from typing import Literal, NamedTuple, override

from minik8s.api.policies import standins
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.diagnosis import wording
from minik8s.diagnosis.facts import labels, names, podspec, policies, status
from minik8s.diagnosis.facts.graph import FAN_OUT, Edge, Link, Relation, Vertex
from minik8s.diagnosis.facts.policies import ANYBODY, EGRESS, INGRESS, Denial, Peer
from minik8s.diagnosis.facts.store import Facts
from minik8s.diagnosis.model import Hop, Ref
from minik8s.diagnosis.sockets import Sockets

_API_SERVER = Ref("Service", "kubernetes", "default")
SERVICE_LABEL = "kubernetes.io/service-name"


class Endpoint(NamedTuple):
    """One ready address of a Service's port. ``pod`` is the name of the pod that has it, if any."""

    ip: str
    port: int
    pod: str
    node: str


def is_ready(endpoint: Object) -> bool:
    """Return whether an endpoint of an EndpointSlice is ready, which it is unless it says otherwise."""
    return (endpoint.get("conditions") or {}).get("ready") is not False


def is_headless(service: Object) -> bool:
    """Return whether the Service's name resolves to its pods, with no proxy in between."""
    return bool(service["spec"].get("clusterIP") == "None")


def selector_text(service: Object) -> str:
    """Return the Service's selector in query form, such as ``app=web,tier=front``."""
    return wording.labels(service["spec"].get("selector") or {})


def ready_endpoints(service: Object, slices: list[Object]) -> int:
    """Count the ready endpoints in a Service's EndpointSlices that have a port. A pod counts once for all families."""
    distinct = set()
    for endpoint_slice in slices:
        if endpoint_slice.get("ports") or not service["spec"].get("ports"):
            for entry in filter(is_ready, endpoint_slice.get("endpoints") or ()):
                distinct.add((entry.get("targetRef") or {}).get("uid") or entry["addresses"][0])
    return len(distinct)


def is_node_dns(service: Object) -> bool:
    """Return whether a Service is the cluster's DNS, which each node answers itself."""
    return meta.labels(service).get("service.kubernetes.io/service-proxy-name") == "node-dns"


def selects(service: Object, pod: Object) -> bool:
    """Return whether a Service's selector matches the labels of a pod or template."""
    selector = service["spec"].get("selector")
    return bool(selector) and selector.items() <= meta.labels(pod).items()


def services_in_front(vertex: Vertex, pod_labels: dict[str, str]) -> list[Edge]:
    """Return edges to the Services that select pods with these labels, or were evidently meant to."""
    pod = {"metadata": {"labels": pod_labels}}
    chosen = []
    for service in vertex.facts.all("Service", vertex.namespace):
        selector = service["spec"].get("selector") or {}
        is_meant = meta.name(service) == vertex.name or labels.is_misspelt(selector, pod_labels)
        if selects(service, pod) or (is_meant and Backends.at(vertex.facts, service).pods == []):
            chosen.append(service)
    return vertex.to(chosen, Relation.EXPOSED)


class Backends(Vertex):
    """The pods that the Service ``obj`` selects."""

    checked = "the selector, ports and endpoints of Services"

    @cached_property
    def slices(self) -> list[Object] | None:
        """The Service's EndpointSlices, or None if they are unreadable."""
        return self.facts.items("EndpointSlice", self.namespace, f"{SERVICE_LABEL}={self.name}")

    @cached_property
    def pods(self) -> list[Object] | None:
        """The active pods that it selects; None if it has no selector, or they are unreadable."""
        listed = self.facts.items("Pod", self.namespace, selector_text(self.obj)) if self.spec.get("selector") else None
        return None if listed is None else list(filter(podspec.is_active, listed))

    @cached_property
    def serving(self) -> list[Object]:
        """Those of its pods that are ready."""
        return [pod for pod in self.pods or () if meta.condition_is_true(pod, "Ready") and not meta.is_deleting(pod)]

    @cached_property
    def workloads(self) -> list[Object]:
        """The workloads of its namespace, if it selects no pod."""
        kinds = ("Deployment", "StatefulSet", "DaemonSet") if self.pods == [] else ()
        return [each for kind in kinds for each in self.facts.all(kind, self.namespace)]

    @property
    def intended(self) -> list[Object]:
        """The workloads whose pods it would select, if they had any."""
        return [workload for workload in self.workloads if selects(self.obj, workload["spec"]["template"])]

    @property
    def ended(self) -> list[Object]:
        """The pods that it selects, if all have ended and no workload will replace them."""
        is_bare = self.pods == [] and not self.intended
        return self.facts.all("Pod", self.namespace, selector_text(self.obj)) if is_bare else []

    @override
    def edges(self) -> Iterator[Edge]:
        yield from self.to_pods(pod for pod in self.pods or self.ended if not (self.serving and meta.is_deleting(pod)))
        yield from self.to(self.intended)
        yield from self.to_components("proxy", "controllers")


class Port(NamedTuple):
    """What a connection to a Service is sent to. ``entry`` is its index in the Service's ports, or None."""

    number: int
    protocol: str
    target: int | str
    name: str = ""
    node_port: int = 0
    entry: int | None = None

    def field(self, name: str) -> str:
        """Return the path of one of the entry's fields."""
        return "" if self.entry is None else f"spec.ports[{self.entry}].{name}"

    @override
    def __str__(self) -> str:
        return f"{self.number}/{self.protocol}"


def ports_of(service: Object) -> list[Port]:
    """Return the ports of a Service."""
    ports = []
    for index, entry in enumerate(service["spec"].get("ports") or ()):
        target = entry.get("targetPort", entry["port"])
        protocol = entry.get("protocol", "TCP")
        ports.append(Port(entry["port"], protocol, target, entry.get("name", ""), entry.get("nodePort", 0), index))
    return ports


def stand_ins(facts: Facts) -> tuple[standins.StandIn, ...]:
    """Return the pods that policies take the built-in Ingress controller for."""
    classes = facts.items("IngressClass")
    served = [each for each in facts.all("Ingress") if status.addresses(each)]
    return () if classes is None else tuple(standins.active(served, classes))


class Verdict(NamedTuple):
    """What the policies of one direction make of a connection."""

    state: Literal["failed", "unchecked", "ok"]
    message: str = ""
    ref: Ref | None = None
    denial: Denial | None = None


class Flow(Vertex):
    """Packets from ``client`` to ``port``, as NetworkPolicies and sockets see them.

    ``is_felt`` says that somebody is known to send them.
    """

    is_on_path = True
    checked = "NetworkPolicies, and what pods listen on"

    def __init__(self, facts: Facts, obj: Object, port: Port, client: Peer, is_felt: bool) -> None:
        super().__init__(facts, obj)
        self.port = port
        self.client = client
        self.is_felt = is_felt

    def targets(self) -> list[policies.Connection]:
        """Return the connection to each address that the packets may go to."""
        raise NotImplementedError

    @cached_property
    def verdicts(self) -> dict[str, Verdict]:
        """The worst verdict of the policies in each direction."""
        verdicts = {}
        for direction in (EGRESS, INGRESS):
            known = [self._verdict(direction, each) for each in self.targets() if each.ends(direction)[0].pod]
            if known:
                verdicts[direction] = min(known, key=lambda each: ("failed", "unchecked", "ok").index(each.state))
        return verdicts

    def _verdict(self, direction: str, connection: policies.Connection) -> Verdict:
        own, other = connection.ends(direction)
        pod = own.pod or {}
        if (listed := self.facts.items("NetworkPolicy", meta.namespace(pod))) is None:
            return Verdict("unchecked", f"NetworkPolicies for {direction}: they are unreadable")
        if not (applying := policies.isolating(listed, pod, direction)):
            return Verdict("ok", f"no NetworkPolicy limits the {direction} of {own.name}", own.ref)
        if self.facts.ignores_policies:
            return Verdict("ok", "this cluster does not enforce NetworkPolicies", own.ref)
        spec = (other.pod or {}).get("spec") or {}
        is_own_node = (
            direction == INGRESS and spec.get("hostNetwork") and spec.get("nodeName") == pod["spec"].get("nodeName")
        )
        if own.ref == other.ref or is_own_node:
            return Verdict("ok", "policies do not apply within a pod, or between a pod and its node", own.ref)
        namespaces = self.facts.namespaces()
        if other == ANYBODY:
            return self._verdict_for_anybody(applying, connection, namespaces)
        if policy := policies.allowing(applying, direction, connection, namespaces or {}):
            ref = Ref.from_object(policy)
            return Verdict("ok", f"{ref} allows {other.name} on port {connection.port}", ref)
        if namespaces is None and policies.needs_namespaces(applying, direction):
            return Verdict("unchecked", f"the {direction} rules of {own.name}: namespaces are unreadable", own.ref)
        if not other.ip and policies.blocks(applying, direction, connection):
            return Verdict("unchecked", f"whether an ipBlock covers {other.name}: its address is unknown", own.ref)
        return Verdict("failed", denial=policies.denial(applying, direction, connection, namespaces or {}))

    def _verdict_for_anybody(
        self, applying: list[Object], connection: policies.Connection, namespaces: policies.Namespaces | None
    ) -> Verdict:
        fitting = [each for each in policies.rules(applying, INGRESS) if policies.has_port(each[2], connection)]
        is_wide = any("namespaceSelector" in entry for _, _, rule in fitting for entry in rule.get("from") or ())
        scope = "" if is_wide else self.namespace
        pods = self.facts.items("Pod", scope)
        clients = [*(pods or ()), *map(podspec.from_template, self.facts.all("CronJob", scope))]
        is_admitting = policies.admits_somebody(applying, connection, clients, namespaces or {})
        if is_wide and not is_admitting:
            from_ingress = connection._replace(source=Peer("the ingress controller", stand_ins=stand_ins(self.facts)))
            is_admitting = bool(policies.allowing(applying, INGRESS, from_ingress, namespaces or {}))
        if is_admitting:
            allowed = (policies.describe_rule(policy, index, INGRESS) for policy, index, _ in fitting[:3])
            return Verdict("ok", "; ".join(allowed), Ref.from_object(fitting[0][0]))
        if fitting and (pods is None or namespaces is None):
            return Verdict("unchecked", f"whom the policies of {connection.target.name} admit: clients are unreadable")
        return Verdict("failed", denial=policies.denial(applying, INGRESS, connection, namespaces or {}))

    @cached_property
    def listeners(self) -> list[Listener]:
        """What each pod that the packets go to listens on."""
        return [Listener(self.facts, each.target.pod, each) for each in self.targets() if each.target.pod]

    @property
    def refusing(self) -> Listener | None:
        """The first pod that is known not to accept the packets."""
        return next((each for each in self.listeners if not each.why_unknown and not each.accepts), None)

    @override
    def hops(self) -> Iterator[Hop]:
        for direction, verdict in self.verdicts.items():
            yield Hop(direction, verdict.ref, verdict.state, verdict.message)
        accepting = [listener for listener in self.listeners if listener.accepts]
        if refusing := self.refusing:
            wanted = f"{refusing.ip}:{refusing.port}/{self.port.protocol}"
            message = f"{refusing.ref} listens on {refusing.sockets.describe()}, not on {wanted}"
            yield Hop("socket", refusing.ref, "failed", message)
        elif accepting:
            pod = accepting[0].ref
            others = f", as do {len(accepting) - 1} more" if accepting[1:] else ""
            yield Hop("socket", pod, "ok", f"{pod} listens on {accepting[0].accepts}{others}")
        for each in [listener for listener in self.listeners if listener.why_unknown][:1]:
            yield Hop("socket", each.ref, "unchecked", f"what pods listen on: {each.why_unknown}")


class Listener:
    """What a pod listens on, against the address and port that a connection goes to."""

    def __init__(self, facts: Facts, pod: Object, connection: policies.Connection) -> None:
        sockets = "SCTP is not reported" if connection.protocol == "SCTP" else facts.sockets(pod)
        self.pod = pod
        self.ref = Ref.from_object(pod)
        self.ip = connection.target.ip
        self.port = connection.port
        self.why_unknown = sockets if isinstance(sockets, str) else ""
        self.sockets = Sockets() if isinstance(sockets, str) else sockets
        self.accepts = self.sockets.accepting(self.ip, self.port, connection.protocol)
        #: Its sockets on that port, at any address.
        self.bound = self.sockets.on_port(self.port, connection.protocol)


class Direct(Flow):
    """A connection to the address of the pod ``obj``, or from that pod to an address ``outside`` the cluster."""

    def __init__(self, facts: Facts, obj: Object, port: Port, client: Peer, outside: str = "") -> None:
        super().__init__(facts, obj, port, client, True)
        self.outside = outside

    @override
    def targets(self) -> list[policies.Connection]:
        outside = Peer(self.outside, self.outside if names.is_ip(self.outside) else "")
        server = outside if self.outside else Peer.for_pod(self.obj)
        return [policies.Connection(self.client, server, self.port.number, self.port.protocol)]

    @override
    def edges(self) -> list[Edge]:
        return [] if self.outside else self.to([self.obj])


def connections(
    facts: Facts, service: Object, number: int, client: Peer = ANYBODY, *, is_felt: bool = True, protocol: str = ""
) -> list[Edge]:
    """Return edges to a Service's port by its number, or to all its ports for 0."""
    if service["spec"].get("type") == "ExternalName":
        return [Edge(Alias.at(facts, service, number, client, is_felt))]
    chosen = [port for port in ports_of(service) if number in (0, port.number) and protocol in ("", port.protocol)]
    if number and (not chosen or (is_headless(service) and client.pod)):
        # A client of a headless Service connects to the pod, whatever the Service's ports say.
        chosen = [Port(number, chosen[0].protocol if chosen else protocol or "TCP", number)]
    elif is_headless(service) and not number:
        client = ANYBODY
    edges = [Edge(Connection.at(facts, service, port, client, is_felt)) for port in chosen]
    return [] if is_node_dns(service) else edges or [Edge(Backends.at(facts, service))]


class Connection(Flow):
    """A connection to one port of the Service ``obj``."""

    @property
    def backends(self) -> Backends:
        """The Service's pods."""
        return Backends.at(self.facts, self.obj)

    @property
    def is_offered(self) -> bool:
        """Whether the port leads anywhere."""
        return self.port.entry is not None or is_headless(self.obj)

    @cached_property
    def ready(self) -> list[Endpoint]:
        """The port's ready endpoints in the Service's first IP family."""
        family = (self.spec.get("ipFamilies") or ["IPv4"])[0]
        endpoints = []
        for each in self.backends.slices or ():
            if each.get("addressType", family) != family and self.spec.get("selector"):
                continue
            by_name = {(p.get("name") or "", p.get("protocol", "TCP")): p.get("port") for p in each.get("ports") or ()}
            number = self.port.number if self.port.entry is None else by_name.get((self.port.name, self.port.protocol))
            if number and self.is_offered:
                for entry in filter(is_ready, each.get("endpoints") or ()):
                    pod = (entry.get("targetRef") or {}).get("name", "")
                    endpoints.append(Endpoint(entry["addresses"][0], number, pod, entry.get("nodeName", "")))
        return endpoints

    @override
    def targets(self) -> list[policies.Connection]:
        serving = self.backends.serving
        sample = podspec.one_of_each(serving)[:FAN_OUT]
        if not self.facts.is_survey and not self.client.pod:
            sample += [pod for pod in serving[:FAN_OUT] if pod not in sample]
        if len(sample) < len(serving):
            self.facts.skip("the sockets of every replica: some pods of each workload stand for the rest")
        pods = {meta.name(pod): pod for pod in sample}
        peers = [(Peer.for_pod(pods[each.pod])._replace(ip=each.ip), each) for each in self.ready if each.pod in pods]
        peers = peers or [(Peer(f"{each.ip} (behind {self.ref})", each.ip), each) for each in self.ready[:1]]
        return [policies.Connection(self.client, peer, each.port, self.port.protocol) for peer, each in peers]

    @override
    def edges(self) -> list[Edge]:
        return [Edge(self.backends)]

    @override
    def hops(self) -> Iterator[Hop]:
        reach = f"nodePort {self.port.node_port}" if self.port.node_port else "inside the cluster only"
        route = f"goes to targetPort {self.port.target} ({reach})"
        if self.port.entry is None:
            route = "goes to the pod unchanged, because the Service is headless"
        yield Hop("service", self.ref, "ok", f"{self.ref} port {self.port} {route}")
        if self.backends.slices is None:
            yield Hop("endpoints", self.ref, "unchecked", f"the endpoints of {self.ref}: they are unreadable")
        elif self.ready:
            addresses = wording.some((f"{endpoint.ip}:{endpoint.port}" for endpoint in self.ready), 3)
            yield Hop("endpoints", self.ref, "ok", f"{len(self.ready)} ready: {addresses}")
            yield from super().hops()
        elif self.is_offered:
            yield Hop("endpoints", self.ref, "failed", f"no ready endpoint for port {self.port.number}")
        if self.ready and not self.listeners and self.ref != _API_SERVER:  # which has just answered
            yield Hop(
                "socket", self.ref, "unchecked", f"what listens behind {self.ref}: its endpoints are not its pods"
            )


class Alias(Vertex):
    """A connection to the ExternalName Service ``obj``."""

    is_on_path = True

    def __init__(self, facts: Facts, obj: Object, number: int, client: Peer, is_felt: bool) -> None:
        super().__init__(facts, obj)
        self.number = number
        self.client = client
        self.is_felt = is_felt
        self.host: str = self.spec.get("externalName", "").rstrip(".")
        #: The Service that the name stands for, if it is read as one of the cluster's.
        self.wanted = next(reversed(names.candidates(self.host, self.namespace)), None)
        self.is_complete = "svc" in self.host.split(".")[2:-1]

    @override
    def links(self) -> Iterator[Link]:
        if self.wanted and self.is_complete:
            yield Link(self.wanted.ref, "externalName points at", "spec.externalName", "dns")

    @override
    def edges(self) -> Iterator[Edge]:
        for service in filter(None, (self.facts.get(link.ref) for link in self.links())):
            yield from connections(self.facts, service, self.number, self.client, is_felt=self.is_felt)

    @override
    def hops(self) -> Iterator[Hop]:
        if self.is_complete:
            yield Hop("dns", self.ref, "ok", f"{self.ref} is an alias for {self.host}")
        else:
            yield Hop("dns", self.ref, "unchecked", f"whether {self.host} resolves and answers")


class Service(Vertex):
    """A Service."""

    kinds = "Service"
    is_on_path = True

    @override
    def edges(self) -> Iterator[Edge]:
        if self.is_shipped and is_headless(self.obj) and len(ports_of(self.obj)) > 1:
            # No proxy uses these ports, and charts list those of parts that are switched off.
            self.facts.skip("the ports of a chart's headless Service, unless a pod calls them")
            yield Edge(Backends.at(self.facts, self.obj))
        else:
            yield from connections(self.facts, self.obj, 0, is_felt=self.is_asked_about)
        if self.spec.get("type") == "LoadBalancer" and not status.addresses(self.obj):
            yield from self.to_components("cloud")
        if self.is_asked_about:
            question = f"mk8s why {self.ref.arguments} --from pod/NAME --request"
            self.facts.skip(f"the application's answer, and other clients: {question}")
            pods = [pod for pod in self.facts.widest("Pod", self.namespace) if podspec.is_active(pod)]
            callers = [pod for pod in podspec.one_of_each(pods) if self._may_be_called_by(pod)]
            yield from self.to([pod for pod in callers if not selects(self.obj, pod)], Relation.USED_BY)

    def _may_be_called_by(self, pod: Object) -> bool:
        return meta.namespace(pod) == self.namespace or f"{self.name}.{self.namespace}" in str(pod["spec"])

    @override
    def summary(self) -> str:
        if is_node_dns(self.obj):
            return "is answered by the proxy of each node, and needs no endpoints"
        if self.spec.get("type") == "ExternalName":
            return f"is a DNS alias for {self.spec.get('externalName')}"
        if (slices := Backends.at(self.facts, self.obj).slices) is None:
            return "exists"
        ready = ready_endpoints(self.obj, slices)
        return f"has {wording.count(ready, 'ready endpoint')}" if ready else "has no ready endpoints"


class Endpoints(Vertex):
    """An Endpoints object or an EndpointSlice."""

    kinds = "Endpoints EndpointSlice"

    @property
    def service(self) -> Ref:
        """Its Service. The name is empty if it names none."""
        name = self.name if self.ref.kind == "Endpoints" else meta.labels(self.obj).get(SERVICE_LABEL, "")
        return Ref("Service", name, self.namespace)

    @override
    def links(self) -> list[Link]:
        return [Link(self.service, "it belongs to")]

    @override
    def edges(self) -> list[Edge]:
        return self.to([self.facts.get(self.service)])

    @override
    def summary(self) -> str:
        return f"belongs to {self.service}" if self.service.name else "exists"


class NetworkPolicy(Vertex):
    """A NetworkPolicy."""

    kinds = "NetworkPolicy"
    checked = "the selectors of NetworkPolicies"

    @override
    def edges(self) -> Iterator[Edge]:
        if self.is_asked_about:
            yield from self.to_pods(filter(podspec.is_active, self.facts.all("Pod", self.namespace)), Relation.USED_BY)
            for kind in ("Service", "Ingress"):
                yield from self.to(self.facts.all(kind, self.namespace), Relation.USED_BY)

    @override
    def summary(self) -> str:
        pods = [pod for pod in self.facts.all("Pod", self.namespace) if podspec.is_active(pod)]
        count = wording.count(sum(policies.selects(self.obj, pod) for pod in pods), "pod")
        return f"limits the {' and '.join(self.spec.get('policyTypes', ())).lower()} of {count}"
