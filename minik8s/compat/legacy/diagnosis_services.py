"""Applies the rules for Services and Ingresses to objects that the caller has read."""

from collections.abc import Iterator
from dataclasses import replace

from minik8s.apimachinery.meta import Object
from minik8s.diagnosis._facts import network, podspec, routing
from minik8s.diagnosis._facts.gateways import Forward, Ingress
from minik8s.diagnosis._facts.network import Backends, Connection, ready_endpoints, selector_text
from minik8s.diagnosis._facts.policies import ANYBODY
from minik8s.diagnosis._facts.status import addresses
from minik8s.diagnosis._facts.store import Facts
from minik8s.diagnosis._ranking import judge
from minik8s.diagnosis.model import Finding, Ref

__all__ = [
    "addresses",
    "backends",
    "no_address",
    "no_endpoints",
    "no_matching_pods",
    "ready_endpoints",
    "selector_text",
]
__all__ += ["undeclared_target_ports", "unknown_backend_port", "unknown_class", "unknown_target_ports"]


def _backends(service: Object, selected: list[Object], others: list[Object]) -> Backends:
    vertex = Backends.at(Facts.given(0, service, Pod=others), service)
    vertex.pods = selected
    vertex.slices = []
    return vertex


def no_matching_pods(service: Object, pods: list[Object]) -> Finding:
    """Return the finding for a selector that matches none of the namespace's ``pods``, naming those that nearly do."""
    return judge(_backends(service, [], [{"spec": {}, **pod} for pod in pods]), "selects_no_pod")[0]


def unknown_target_ports(service: Object, pods: list[Object]) -> Iterator[Finding]:
    """Yield a finding for each named targetPort that none of the selected pods declares."""
    facts = _backends(service, pods, []).facts
    for port in network.ports_of(service):
        yield from judge(Connection(facts, service, port, ANYBODY, True), "unknown_port_name")


def undeclared_target_ports(service: Object, pods: list[Object]) -> Iterator[str]:
    """Yield a note for each numeric targetPort that the pods do not declare. They may listen on it all the same."""
    declared = podspec.port_numbers(*pods)
    for port in network.ports_of(service):
        if declared and isinstance(port.target, int) and port.target not in declared:
            yield f"targetPort is {port.target}, but the pods declare {declared}: check that they listen on it"


def no_endpoints(service: Object, pods: list[Object]) -> Finding:
    """Return the finding for a Service without ready endpoints, when no fault of its ``pods`` explains that."""
    vertex = _backends(service, pods, [])
    port = next(iter(network.ports_of(service)), network.Port(0, "TCP", 0, entry=0))
    return [
        *judge(vertex, "no_selector"),
        *judge(Connection(vertex.facts, service, port, ANYBODY, True), "no_endpoints"),
    ][0]


def no_address(obj: Object, events: list[Object]) -> Finding:
    """Return the finding for a LoadBalancer Service or an Ingress to which no controller has given an address."""
    bare = {**obj, "spec": {**obj["spec"], "type": "LoadBalancer"}, "status": {}}
    vertex = (Ingress if obj["kind"] == "Ingress" else network.Service)(Facts.given(), bare)
    [finding] = judge(vertex, "ingress_not_served", "no_load_balancer")
    return replace(
        finding, details=tuple(event.get("message", "") for event in events if event.get("type") == "Warning")[-1:]
    )


def backends(ingress: Object) -> dict[tuple[str, int | str], str]:
    """Return the Service name and port of each backend of an Ingress, with the first route that leads there."""
    routes: dict[tuple[str, int | str], str] = {}
    for route in routing.routes_of(ingress):
        for backend in route.backends:
            routes.setdefault((backend.service.name, backend.port), str(route))
    return routes


def unknown_backend_port(ingress: Object, route: str, service: Object, port: int | str) -> Finding | None:
    """Return a finding if the Service lacks the port to which the Ingress sends ``route``."""
    facts = Facts.given()
    facts.assume_object(Ref.from_object(service), service)
    rule = routing.Route(ingress, route, "", "Prefix", (), "")
    forward = Forward(facts, ingress, rule, routing.Backend(Ref.from_object(service), port), ANYBODY, "")
    return next(iter(judge(forward, "backend_port")), None)


def unknown_class(ingress: Object, classes: list[Object]) -> Finding | None:
    """Return a finding if an Ingress names no IngressClass, or one that does not exist."""
    [finding] = judge(Ingress(Facts.given(IngressClass=classes), {**ingress, "status": {}}), "ingress_not_served")
    return finding if finding.reason == "IngressClassNotFound" else None
