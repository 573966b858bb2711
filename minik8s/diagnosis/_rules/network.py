"""Rules about names, Services, NetworkPolicies and sockets."""

import re
from ipaddress import ip_address, ip_network
from typing import Any

from minik8s.apimachinery import meta
from minik8s.apimachinery.selectors import from_label_selector
from minik8s.diagnosis._facts import labels, logs, names, network, podspec, policies, status
from minik8s.diagnosis._facts.containers import Container
from minik8s.diagnosis._facts.network import (
    Alias,
    Backends,
    Call,
    Connection,
    Direct,
    Flow,
    Listener,
    NetworkPolicy,
    Service,
)
from minik8s.diagnosis._facts.policies import ANYBODY, EGRESS, INGRESS
from minik8s.diagnosis._facts.workloads import Budget
from minik8s.diagnosis._rules.table import (
    CONTROLLERS,
    HINT,
    SUSPECT,
    Evidence,
    Seen,
    Weight,
    advises,
    cause,
    firm_if,
    note,
    says,
    seen,
    shows,
    symptom,
)
from minik8s.diagnosis.model import Ref

#: Labels that tell applications apart, where others tell versions of one application apart.
_IDENTITY = ("app", "component", "tier", "app.kubernetes.io/name", "app.kubernetes.io/component")
_TEMPLATES = ("Deployment", "StatefulSet", "DaemonSet", "CronJob")
_shows_source = shows("the address is in {it.address.source}")


# -- names ------------------------------------------------------------------------------------------------------------


@cause("DNSBlocked")
@says("it selects {pod} and does not allow port 53/UDP to the DNS server, so no name resolves")
@shows("{rules:each}", "{is_tcp:if}port 53 is allowed for TCP only, which is the default protocol; queries use UDP")
@advises("Add an egress rule for port 53, UDP and TCP, to the namespace kube-system: {obj:edit}")
def dns_blocked(it: Call | Container) -> Seen:
    """Egress policies drop a pod's DNS queries."""
    if denial := it.dns_denial:
        is_felt = it.is_certain if isinstance(it, Call) else any(map(logs.is_unresolved, it.lines))
        ports = [port for rule in denial.policy["spec"].get(EGRESS) or () for port in rule.get("ports") or ()]
        is_tcp = {port.get("protocol", "TCP") for port in ports if port.get("port") == policies.DNS_PORT} == {"TCP"}
        weight = firm_if(is_felt, SUSPECT if denial.rules or isinstance(it, Call) else HINT)
        yield seen(denial.policy, weight, field="spec.egress", hop="dns", pod=it.ref, rules=denial.rules, is_tcp=is_tcp)


@cause("NoClusterDNS")
@says(
    "{it.spec[hostNetwork]:if}with hostNetwork and dnsPolicy {policy} it does not ask the cluster's DNS for {it.host}"
)
@says("with dnsPolicy {policy} it does not use the cluster's DNS, so {it.host} does not resolve")
@advises("{it.spec[hostNetwork]:if}Set dnsPolicy to ClusterFirstWithHostNet.", "Set dnsPolicy to ClusterFirst.")
def no_cluster_dns(it: Call) -> Seen:
    """A pod calls a Service by name, and does not ask the cluster's DNS server."""
    if it.resolved and not it.uses_cluster_dns:
        policy = it.spec.get("dnsPolicy") or "ClusterFirst"
        yield seen(None, firm_if(it.is_certain), field="spec.dnsPolicy", hop="dns", policy=policy)


@cause("NameNotResolved")
@says("{it.host} does not resolve: there is no Service {wanted:name} in namespace {wanted:namespace}")
@says("{it.host} does not resolve: a Service's name is NAME.NAMESPACE.svc.cluster.local")
@shows("closest: {meant} in namespace {meant:namespace}")
@_shows_source
@advises("{is_elsewhere:if}Use the name {meant:name}.{meant:namespace}. A short name works only in its own namespace.")
@advises("Use the name {meant:name}.", "Create the Service, or correct the name.")
def name_not_resolved(it: Call) -> Seen:
    """No Service has a name that is called. One with a similar name, or in another namespace, is suggested."""
    is_host = (
        it.is_certain or it.address.port or "." in it.host or "HOST" in it.address.variable or not it.address.variable
    )
    if is_host and it.is_dangling:
        wanted = next((each.ref for each in reversed(names.candidates(it.host, it.namespace))), None)
        is_elsewhere = bool(it.suggestion and meta.namespace(it.suggestion) != it.namespace)
        weight = firm_if(it.is_certain, SUSPECT if it.suggestion and not it.is_shipped else HINT)
        yield seen(
            None,
            weight,
            hop="dns",
            edge=(it.ref, wanted),
            wanted=wanted,
            meant=it.suggestion,
            is_elsewhere=is_elsewhere,
        )


@cause("{reason}", proximate=True)
@says("{is_plain:if}{it.host} does not resolve: only a headless Service gives its pods names")
@says("{is_unready:if}{it.host} does not resolve: a pod has a name only while it is ready")
@says("{it.host} does not resolve: no pod of the Service has that hostname and subdomain")
@shows("the hostnames that resolve are {known}")
@advises("{is_plain:if}Create the Service again with clusterIP: None.")
@advises(
    "{is_unready:if}Get the pod ready. If pods must find each other before that, set publishNotReadyAddresses: true."
)
@advises("Set the StatefulSet's serviceName, or the pod's subdomain, to {obj:name}; or correct the name.")
def pod_name_not_resolved(it: Call) -> Seen:
    """A name of the form POD.SERVICE has no record."""
    if not (it.resolved and (hostname := it.resolved[0].hostname)):
        return
    service = it.resolved[1]
    listed = [e for each in Backends.at(it.facts, service).slices or () for e in each.get("endpoints") or ()]
    ready = [each for each in listed if (each.get("conditions") or {}).get("ready") is not False]
    known = sorted(each.get("hostname") or re.sub("[.:]", "-", each["addresses"][0]) for each in ready)
    if not network.is_headless(service):
        yield seen(
            service,
            firm_if(it.is_certain),
            field="spec.clusterIP",
            hop="dns",
            reason="ServiceNotHeadless",
            is_plain=True,
        )
    elif hostname not in known:
        is_unready = any(each.get("hostname") == hostname for each in listed)
        yield seen(
            service, firm_if(it.is_certain), hop="dns", reason="NameNotResolved", is_unready=is_unready, known=known
        )


@cause("CallsLocalhost")
@says("it calls {it.address}, which is the pod itself, and nothing there has that port")
@shows("the pod listens on {listening}")
@_shows_source
@advises(
    "To reach another pod, use its Service's name, such as {meant[0]}.", "Use the right port, or another pod's Service."
)
def calls_localhost(it: Call) -> Seen:
    """A pod calls itself, on a port that none of its containers has."""
    if not (it.is_local and it.is_certain and it.address.port):
        return
    sockets = it.facts.sockets(it.obj)
    # A container that has ended cannot listen, and has a finding of its own.
    has_ended = any("running" not in (each.get("state") or {}) for each in it.status.get("containerStatuses") or ())
    is_declared = has_ended and it.address.port in [each["containerPort"] for each in podspec.ports(it.obj)]
    is_alone = len(it.spec["containers"]) == 1 and not it.spec.get("hostNetwork")
    if not is_declared and (is_alone if isinstance(sockets, str) else not sockets.on_port(it.address.port, "TCP")):
        services = [each for each in it.facts.all("Service", it.namespace) if not network.selects(each, it.obj)]
        ports = [(meta.name(each), port) for each in services for port in network.ports_of(each)]
        meant = [f"{name}:{port.number}" for name, port in ports if it.address.port in (port.number, port.target)]
        yield seen(
            None,
            firm_if(meant),
            hop="socket",
            meant=meant,
            listening=not isinstance(sockets, str) and sockets.describe(),
        )


@cause("UnknownAddress")
@says("it calls {it.host}, an address of the cluster that no Service or pod has")
@_shows_source
@advises("Use a Service's name: the addresses of pods change, and so do those of Services that are made again.")
def stale_address(it: Call) -> Seen:
    """A pod calls an address of the cluster that nothing has."""
    if it.is_certain and not (it.is_name or it.is_local or it.service or it.holders) and it.facts.all("Pod"):
        ranges = [cidr for each in it.facts.all("ServiceCIDR") for cidr in each["spec"]["cidrs"]]
        ranges += [cidr for node in it.facts.all("Node") for cidr in node["spec"].get("podCIDRs") or ()]
        if it.facts.all("Service") and any(ip_address(it.host) in ip_network(each) for each in ranges):
            yield seen(hop="dns")


@cause("InvalidExternalName")
@says("externalName {it.host} is served as a CNAME, to which no search path is applied{whole:if}")
@says("externalName {it.host} is served as a CNAME, which must be a DNS name of another host")
@advises("Write the whole name: {whole}.svc.cluster.local")
@advises("For an IP address, use a Service without a selector, and an EndpointSlice with that address.")
def bad_external_name(it: Alias) -> Seen:
    """An ExternalName is an address, or an incomplete name."""
    if names.is_ip(it.host) or it.host == "localhost":
        yield seen(field="spec.externalName", hop="dns")
    elif "." not in it.host:
        yield seen(field="spec.externalName", hop="dns", whole=f"{it.host}.NAMESPACE")
    elif it.wanted and not it.is_complete and (it.host.endswith(".svc") or it.facts.get(it.wanted.ref)):
        yield seen(field="spec.externalName", hop="dns", whole=f"{it.wanted.name}.{it.wanted.namespace}")


# -- Services ---------------------------------------------------------------------------------------------------------


@cause("ServicePortNotFound")
@says("it has no port {it.port}; its ports are {ports}")
@shows("{client} calls that port")
@advises("Set the port's protocol to {it.port.protocol}{is_other_protocol:if}: {obj:edit}")
@advises("Connect to port {mapped[0]}: {it.port.number} is its targetPort or nodePort.")
@advises("Connect to one of those, or add port {it.port.number} to the Service.")
def no_such_port(it: Connection) -> Seen:
    """A client uses a port that the Service does not have."""
    if not it.is_offered:
        ports = network.ports_of(it.obj)
        mapped = [each.number for each in ports if it.port.number in (each.target, each.node_port)]
        values: dict[str, Any] = {
            "mapped": mapped,
            "is_other_protocol": any(each.number == it.port.number for each in ports),
        }
        edge = (it.client.ref, it.ref)
        yield seen(
            None,
            firm_if(it.is_felt),
            field="spec.ports",
            hop="service",
            edge=edge,
            ports=ports or "none",
            client=it.client.ref,
            **values,
        )


@symptom("NoEndpoints", echo=True)
@says("its EndpointSlices list no ready pod for port {it.port.number}")
@advises("{it.backends.serving:if}Its pods are ready. " + CONTROLLERS, "Look at its pods: {obj:describe}")
def no_endpoints(it: Connection) -> Seen:
    """A Service's port has no ready endpoint. That counts if somebody calls it, or if it has pods."""
    if it.is_offered and it.backends.slices is not None and not it.ready:
        is_felt = it.is_felt or (it.backends.pods and not it.is_shipped)
        yield seen(None, firm_if(is_felt, HINT), hop="endpoints")


@cause("NoMatchingPods")
@says("no pod in namespace {it.namespace} matches the selector {it.spec[selector]:labels}")
@shows("closest: {near:each}", "{labelled} has these labels itself, but only its template's labels count")
@shows("such pods run in namespace {homes}, but a Service selects only in its own")
@advises("{is_meant:if}Make the selector and the pods' labels agree: {obj:edit}")
@advises("{homes:if}Create the Service in the namespace of its pods.")
@advises("Start pods with these labels in this namespace, or compare: mk8s get pods --show-labels{obj:flag}")
def selects_no_pod(it: Backends) -> Seen:
    """A Service selects no pod. That is a fault if pods that nearly match, or its namesake's, have no other Service."""
    if it.pods != [] or it.intended or it.ended:
        return
    pods = list(filter(podspec.is_active, it.facts.all("Pod", it.namespace)))
    near = labels.nearest(it.spec["selector"], pods)
    labelled = [each for each in it.workloads if network.selects(it.obj, each) or meta.name(each) == it.name]
    services = [each for each in it.facts.all("Service", it.namespace) if not network.is_headless(each)]
    unserved = [pod for pod in pods if not any(network.selects(each, pod) for each in services)]
    targets = {port.target for port in network.ports_of(it.obj)}
    fitting = [
        pod for pod in unserved if any({p["containerPort"], p.get("name")} & targets for p in podspec.ports(pod))
    ]
    is_orphan = any(each.pod in unserved for each in near) or bool(fitting)
    elsewhere = [] if near or labelled else it.facts.all("Pod", "", network.selector_text(it.obj))
    is_firm = labelled or (is_orphan and not it.is_shipped) or (elsewhere and not pods)
    yield seen(
        weight=firm_if(is_firm),
        field="spec.selector",
        hop="endpoints",
        near=near or [labels.NearMiss(pod, f"that port, and the labels {meta.labels(pod)}") for pod in fitting[:1]],
        labelled=[each for each in labelled if network.selects(it.obj, each)],
        is_meant=bool(near or labelled or fitting),
        homes=list(map(meta.namespace, elsewhere)),
    )


@cause("PodsEnded", proximate=True)
@says("all pods that it selects have ended: {it.ended}")
@advises("Run a server that stays in the foreground, in a Deployment.")
def pods_ended(it: Backends) -> Seen:
    """All pods of a Service have ended."""
    if it.ended:
        yield seen(None, SUSPECT, hop="endpoints")


@cause("NoSelector")
@says("it has no selector, so nothing creates its endpoints")
@shows("{strays:each} belongs to no Service: an Endpoints object must have its Service's name, and a slice this label")
@advises("Add a selector, or create an EndpointSlice with the label kubernetes.io/service-name={it.name}.")
def no_selector(it: Backends) -> Seen:
    """A Service has neither a selector nor endpoints."""
    if not it.spec.get("selector") and it.slices is not None and not any(each.get("endpoints") for each in it.slices):
        services = {meta.name(each) for each in it.facts.all("Service", it.namespace)}
        listed = [*it.facts.all("Endpoints", it.namespace), *it.facts.all("EndpointSlice", it.namespace)]
        owners = [network.Endpoints.at(it.facts, each) for each in listed if not meta.controller_of(each)]
        strays = [each.ref for each in owners if each.service.name not in services]
        has_namesake = any(
            meta.name(each) == it.name for kind in _TEMPLATES for each in it.facts.all(kind, it.namespace)
        )
        yield seen(None, firm_if(strays or has_namesake), hop="endpoints", strays=strays[:3])


@cause("TargetPortNotFound")
@says(
    'port {it.port.number} targets "{it.port.target}", but no selected pod has a {it.port.protocol} port of that name'
)
@shows("the pods declare {declared}")
@advises("Set targetPort to the name or number of a container's port, or give the container's port that name.")
def unknown_port_name(it: Connection) -> Seen:
    """No pod declares a named targetPort."""
    if isinstance(it.port.target, str) and it.backends.pods:
        ports = podspec.ports(*it.backends.pods)
        if (it.port.target, it.port.protocol) not in {
            (each.get("name"), each.get("protocol", "TCP")) for each in ports
        }:
            declared = [f"{p.get('name', '')} {p['containerPort']}/{p.get('protocol', 'TCP')}".strip() for p in ports]
            yield seen(
                None,
                _port_weight(it),
                field=it.port.field("targetPort"),
                hop="endpoints",
                declared=declared or "no ports",
            )


@cause("EndpointPortMismatch")
@says("its port {it.port.number} is named {wanted}, but its endpoints have only {offered}")
@advises("Give the port the same name and protocol in the Service and in its Endpoints or EndpointSlice.")
def endpoint_port_name(it: Connection) -> Seen:
    """Endpoints that were written by hand name the port differently."""
    if it.port.entry is not None and not it.ready and not it.spec.get("selector"):
        ports = [port for each in it.backends.slices or () if each.get("endpoints") for port in each.get("ports") or ()]
        offered = [f'"{each.get("name") or ""}" ({each.get("protocol", "TCP")})' for each in ports]
        if offered and (wanted := f'"{it.port.name}" ({it.port.protocol})') not in offered:
            yield seen(field=it.port.field("name"), hop="endpoints", wanted=wanted, offered=offered)


@cause("SelectorTooBroad")
@says("its selector {it.spec[selector]:labels} matches pods of different applications: {chosen}")
@advises("Unless all are meant to answer, add {key} to the selector: {obj:edit}")
def mixed_pods(it: Backends) -> Seen:
    """A Service balances over pods of different applications."""
    kinds = podspec.one_of_each(it.serving)
    if not network.is_headless(it.obj) and any(isinstance(each.target, int) for each in network.ports_of(it.obj)):
        for key in _IDENTITY:
            values = {meta.labels(pod).get(key, "(none)"): pod for pod in kinds}
            if len({value.partition("-")[0] for value in values}) > 1:  # web and web-canary are one application
                chosen = [f"{Ref.of(pod)} ({key}={value})" for value, pod in values.items()]
                yield seen(field="spec.selector", hop="endpoints", key=key, chosen=chosen)
                return


@cause("NoLocalEndpoint")
@says("{policy} is Local, so traffic through {bare}, which has no ready pod of it, is dropped")
@shows("its pods are on {hosts}")
@advises("Set {policy} to Cluster, run a pod on every node, or use a node that has one.")
def no_local_endpoint(it: Connection) -> Seen:
    """A Local traffic policy drops what comes through a node without a pod."""
    hosts = sorted({each.node for each in it.ready})
    for policy in ("internalTrafficPolicy",) if it.client.pod else ("internalTrafficPolicy", "externalTrafficPolicy"):
        if hosts and it.spec.get(policy) == "Local":
            nodes = [it.client.pod["spec"].get("nodeName")] if it.client.pod else map(meta.name, it.facts.all("Node"))
            is_avoided = policy == "externalTrafficPolicy" and it.spec.get("type") == "LoadBalancer"
            weight = firm_if(it.is_felt and it.client != ANYBODY and not is_avoided, HINT if is_avoided else SUSPECT)
            if bare := [each for each in nodes if each not in hosts]:
                yield seen(None, weight, field=f"spec.{policy}", hop="endpoints", policy=policy, bare=bare, hosts=hosts)


@cause("HeadlessPortMismatch")
@says("it is headless, so nothing translates port {it.port.number} to the pods' port {target}")
@advises("Connect to port {target} and set port to the same, or create it without clusterIP: None.")
def headless_port(it: Connection) -> Seen:
    """A headless Service has a port that differs from its targetPort."""
    if network.is_headless(it.obj) and it.ready and it.ready[0].port != it.port.number:
        yield seen(None, SUSPECT, field="spec.ports", hop="service", target=it.ready[0].port)


@cause("NoAddress", proximate=True)
@says("no load balancer controller has given it an address")
@advises("Install the controller for loadBalancerClass {it.spec[loadBalancerClass]}, or do without that field.")
@advises("If this lasts, check that the load balancer controller runs: mk8s status")
def no_load_balancer(it: Service) -> Seen:
    """A LoadBalancer Service has no address."""
    if it.spec.get("type") == "LoadBalancer" and not status.addresses(it.obj):
        yield seen()


@note(
    "its load balancer admits only clients from {ranges}",
    "with sessionAffinity ClientIP, each client stays with one pod",
)
def client_settings(it: Service) -> Seen:
    """A Service that was asked about limits its clients, or ties them to pods."""
    if it.is_asked_about and (it.spec.get("loadBalancerSourceRanges") or it.spec.get("sessionAffinity") == "ClientIP"):
        yield seen(ranges=it.spec.get("loadBalancerSourceRanges"))


@cause("NoService")
@says("it has no label kubernetes.io/service-name, so no Service uses it")
@advises("Add the label.")
def slice_without_service(it: network.Endpoints) -> Seen:
    """An EndpointSlice names no Service."""
    if not it.service.name:
        yield seen(field="metadata.labels")


# -- sockets ----------------------------------------------------------------------------------------------------------


def _port_weight(it: Flow) -> Weight:
    """A chart's Service may have ports for parts that are switched off."""
    return firm_if(it.is_felt or not (it.client.pod or (it.is_shipped and len(it.spec.get("ports") or ()) > 1)))


def _refused(it: Flow, listener: Listener, about: Ref | None = None, field: str = "", **values: Any) -> Evidence:
    pod = Ref.of(listener.pod)
    values |= {"pod": pod, "listener": listener, "listening": listener.sockets.describe(), "client": it.client.ref}
    return seen(about, _port_weight(it), field=field, hop="socket", edge=(it.ref, pod), **values)


def _free_ports(it: Connection, listener: Listener) -> list[int]:
    """Return the ports that a refusing pod listens on, and to which no other port of the Service leads."""
    taken = [] if network.is_headless(it.obj) else [each.target for each in network.ports_of(it.obj)]
    return [each for each in listener.sockets.ports(listener.ip, it.port.protocol) if each not in taken]


def _misdirected(it: Flow) -> Listener | None:
    """Return a pod that has no socket on the port, unless the port is a formality of a headless Service."""
    if not (listener := it.refusing) or listener.bound:
        return None
    is_formality = not listener.sockets.listening or len(it.spec.get("ports") or ()) > 1
    return (
        None
        if isinstance(it, Connection) and network.is_headless(it.obj) and it.port.entry is not None and is_formality
        else listener
    )


@cause("{reason}")
@says("it listens only on {where}, {listener.bound[0]}, which its address {listener.ip} does not reach")
@advises("Make the program listen on {wildcard}:{listener.port}.")
def listens_on_loopback(it: Flow) -> Seen:
    """A pod listens on the port, but not at its own address."""
    if (listener := it.refusing) and listener.bound:
        is_loopback = listener.bound[0].is_loopback
        reason, where = (
            ("ListensOnLoopback", "the loopback address")
            if is_loopback
            else ("ListensOnOtherAddress", "another address")
        )
        yield _refused(
            it,
            listener,
            Ref.of(listener.pod),
            reason=reason,
            where=where,
            wildcard="[::]" if ":" in listener.ip else "0.0.0.0",
        )


@cause("{reason}")
@says("its selector also matches {pod}, which does not listen on port {listener.port}{extra:if}")
@says("port {it.port.number} has the protocol {it.port.protocol}, but {pod} listens on {listener.port}/{protocol}")
@says("{is_headless:if}it is headless, so port {listener.port} is not translated; but {pod} listens on {listening}")
@says("targetPort {it.port.target} is not a port that the pods listen on: {pod} listens on {listening}")
@shows("{is_declared:if}the pod declares containerPort {listener.port}, but that does not make a program listen there")
@advises("Add a label that only the right pods have, such as {extra:labels}: {obj:edit}")
@advises("Set the port's protocol to {protocol}: {obj:edit}", "{is_headless:if}Connect to port {free:or}.")
@advises(
    "{is_declared:if}The Service and the pod agree on port {listener.port}, so check the pod's image, command and "
    "settings first. Only if it runs the right program, set targetPort to {free:or}: {obj:edit}"
)
@advises("Set targetPort to {free:or}: {obj:edit}")
def wrong_target(it: Connection) -> Seen:
    """A Service sends to another port or protocol than its pods listen on, or also to pods that do not listen."""
    if not (listener := _misdirected(it)):
        return
    accepting = [each.pod for each in it.listeners if each.accepts]
    own = meta.labels(listener.pod).items()
    extra = {
        k: v for pod in accepting[:1] for k, v in meta.labels(pod).items() if (k, v) not in own and "-hash" not in k
    }
    other = "UDP" if it.port.protocol == "TCP" else "TCP"
    if extra:
        yield _refused(it, listener, field="spec.selector", reason="SelectorTooBroad", extra=extra)
    elif listener.sockets.accepting(listener.ip, listener.port, other):
        yield _refused(it, listener, field=it.port.field("protocol"), reason="ProtocolMismatch", protocol=other)
    elif (free := _free_ports(it, listener)) and not accepting:
        is_declared = listener.port in [each["containerPort"] for each in podspec.ports(listener.pod)]
        values: dict[str, Any] = {"free": free, "is_declared": is_declared, "is_headless": network.is_headless(it.obj)}
        yield _refused(it, listener, None, it.port.field("targetPort"), reason="TargetPortNotListening", **values)


@symptom("NotListening")
@says("nothing listens on port {listener.port}/{it.port.protocol}, although the pod is sent traffic there")
@shows("it listens on {listening}")
@advises("See why the program does not listen: {obj:logs}")
def not_listening(it: Connection | Direct) -> Seen:
    """A pod does not listen on the port, and the Service is not at fault."""
    if (listener := _misdirected(it)) and not (isinstance(it, Connection) and any(wrong_target.function(it))):
        is_spare = len(it.spec.get("ports") or ()) > 1 and listener.sockets.listening and not it.is_felt
        evidence = _refused(it, listener, Ref.of(listener.pod))
        yield evidence._replace(weight=SUSPECT) if is_spare else evidence


@cause("TargetPortNotDeclared")
@says("targetPort {it.port.target} is not a port that the pods declare ({declared})")
@advises("Unless they listen on it all the same, change targetPort: {obj:edit}")
def undeclared_target(it: Connection) -> Seen:
    """The sockets are unknown, and the pods declare none of the Service's target ports."""
    if it.listeners and all(each.why_unknown for each in it.listeners) and not network.is_headless(it.obj):
        declared = {each["containerPort"] for each in podspec.ports(*it.backends.serving)}
        if declared and all(isinstance(p.target, int) and p.target not in declared for p in network.ports_of(it.obj)):
            yield _refused(it, it.listeners[0], None, it.port.field("targetPort"), declared=declared)._replace(
                weight=firm_if(not it.is_shipped)
            )


# -- policies ---------------------------------------------------------------------------------------------------------


@cause("DeniedByNetworkPolicy")
@says("{is_anybody:if}it selects {own.name} and admits nobody to port {port}")
@says("{is_ingress:if}it selects {own.name}, and no ingress rule admits {other.name} to port {port}")
@says("it selects {own.name}, and no egress rule lets it reach {other.name} on port {port}")
@shows("{rules:each}", "{is_closed:if}it has no {direction} rule, so it denies everything")
@advises("{is_port:if}If this traffic is wanted, allow port {port}, the pod's port and not the Service's: {obj:edit}")
@advises(
    "{is_closed:if}If this traffic is wanted, add an {direction} rule for just these pods and port {port}: {obj:edit}"
)
@advises("If this traffic is wanted, make a rule match its labels, namespace or address, and port {port}: {obj:edit}")
def denied_by_policy(it: Flow) -> Seen:
    """NetworkPolicies deny a connection, or admit nobody to a Service's port. The nearest rule is named."""
    for denial in filter(None, (each.denial for each in it.verdicts.values())):
        own, other = denial.connection.ends(denial.direction)
        is_spare = len(it.spec.get("ports") or ()) > 1 and denial.field.endswith(".ports")
        is_loose_end = is_spare or (it.is_shipped and podspec.is_shipped(denial.policy))
        yield seen(
            denial.policy,
            firm_if(it.is_felt or not (it.client.pod or is_loose_end)),
            field=denial.field,
            hop=denial.direction,
            edge=(it.client.ref, it.ref) if it.client.ref else (it.ref, denial.connection.target.ref),
            own=own,
            other=other,
            port=f"{denial.connection.port}/{denial.connection.protocol}",
            direction=denial.direction,
            rules=denial.rules[:8],
            is_anybody=other == ANYBODY,
            is_ingress=denial.direction == INGRESS,
            is_closed=not denial.rules,
            is_port=denial.field.endswith(".ports"),
        )


@note("NetworkPolicies admit only some clients; to check one: mk8s why {obj:args} --from pod/NAME")
def admits_some(it: Connection) -> Seen:
    """Policies limit who may reach a Service that was asked about."""
    verdict = it.verdicts.get(INGRESS) if it.is_asked_about and it.client == ANYBODY else None
    if verdict and verdict.state == "ok" and verdict.ref and verdict.ref.kind == "NetworkPolicy":
        yield seen()


@cause("NoMatchingPods")
@says("no pod in namespace {it.namespace} matches its selector {selector}, so it has no effect")
@shows("closest: {near:each}")
@advises("Make the selector and the pods' labels agree: {obj:edit}")
def selects_nothing(it: NetworkPolicy | Budget) -> Seen:
    """A NetworkPolicy or a budget selects no pod, nor any workload's template."""
    field = "podSelector" if isinstance(it, NetworkPolicy) else "selector"
    selector = from_label_selector(it.spec.get(field))
    if (pods := it.facts.items("Pod", it.namespace)) is None or selector.empty:
        return
    templates = (podspec.from_template(each) for kind in _TEMPLATES for each in it.facts.all(kind, it.namespace))
    if not any(selector.matches(meta.labels(pod)) for group in (pods, templates) for pod in group):
        near = labels.nearest((it.spec.get(field) or {}).get("matchLabels") or {}, pods)
        yield seen(None, SUSPECT, field=f"spec.{field}", selector=str(selector), near=near)


@cause("RulesIgnored")
@says("its {direction} rules have no effect, because policyTypes lacks {title}")
@advises("Add {title} to policyTypes: {obj:edit}")
def rules_ignored(it: NetworkPolicy) -> Seen:
    """A NetworkPolicy has rules for a direction that it does not list."""
    for direction in (INGRESS, EGRESS):
        if it.spec.get(direction) and direction.title() not in it.spec.get("policyTypes", ()):
            yield seen(None, SUSPECT, field="spec.policyTypes", direction=direction, title=direction.title())


@cause("NoMatchingPeers")
@says("a rule allows nobody: no pod in namespace {homes} has the labels {pods}")
@says("a rule allows nobody: no namespace has the labels {spaces}")
@advises("{homes:if}Correct the labels. For pods of another namespace, add a namespaceSelector to the same entry.")
@advises("Label the namespace, or select it by the label kubernetes.io/metadata.name.")
def idle_peer(it: NetworkPolicy) -> Seen:
    """An entry of a NetworkPolicy that was asked about matches no namespace or no pod."""
    if not it.is_asked_about or not (namespaces := it.facts.namespaces()) or not it.facts.all("Pod"):
        return
    everybody = [*it.facts.all("Pod"), policies.dns_server().pod or {}]
    for direction, key in ((INGRESS, "from"), (EGRESS, "to")):
        entries = [
            (i, n, e) for _, i, rule in policies.rules([it.obj], direction) for n, e in enumerate(rule.get(key) or ())
        ]
        for index, number, entry in (each for each in entries if not each[2].get("ipBlock")):
            spaces = from_label_selector(entry.get("namespaceSelector"))
            pods = from_label_selector(entry.get("podSelector") or {})
            homes = (
                [name for name, given in namespaces.items() if spaces.matches(given)]
                if "namespaceSelector" in entry
                else [it.namespace]
            )
            if not (
                homes
                and (pods.empty or any(meta.namespace(p) in homes and pods.matches(meta.labels(p)) for p in everybody))
            ):
                yield seen(
                    None,
                    SUSPECT,
                    field=f"spec.{direction}[{index}].{key}[{number}]",
                    homes=homes,
                    pods=str(pods),
                    spaces=str(spaces),
                )
