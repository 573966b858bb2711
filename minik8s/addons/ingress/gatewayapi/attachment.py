"""Attaches HTTPRoutes to Gateway listeners, and computes the routing tables and status conditions. Pure."""

import contextlib
import logging
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from minik8s.addons.ingress.backends import Backend
from minik8s.addons.ingress.gatewayapi import GROUP
from minik8s.addons.ingress.gatewayapi.matching import Entry, Listener, Match, Port, Unsupported
from minik8s.addons.ingress.gatewayapi.rules import Rule, WeightedBackend, read_filters, read_timeout
from minik8s.addons.ingress.routes import Target, age
from minik8s.apimachinery import meta, selectors
from minik8s.apimachinery.meta import Object

log = logging.getLogger(__name__)

_SCHEMES = {"HTTP": "http", "HTTPS": "https"}
_ROUTE = "HTTPRoute"
_H2C = "kubernetes.io/h2c"


class Condition(NamedTuple):
    """A status condition, whose status is True if it ``holds``."""

    type: str
    holds: bool
    reason: str
    message: str = ""


_ACCEPTED = Condition("Accepted", True, "Accepted")
_RESOLVED = Condition("ResolvedRefs", True, "ResolvedRefs")
#: A rule that is not yet bound to a listener's scheme and port, with its matches.
type _ParsedRule = tuple[Rule, list[Match]]


def _not_accepted(reason: str, message: str) -> Condition:
    return Condition("Accepted", False, reason, message)


def _unresolved(reason: str, message: str) -> Condition:
    return Condition("ResolvedRefs", False, reason, message)


@dataclass
class ClusterState:
    """The cluster state that attaching routes to Gateways depends on.

    - ``grants``: all ReferenceGrants.
    - ``labels_of``: returns a namespace's labels.
    - ``service_of``: returns the Service for a ``namespace/name``, or None.
    - ``certificate_of``: returns why a TLS Secret is unusable, or an empty string if it is valid.
    - ``backend_of``: returns the endpoints of a Service port.
    """

    grants: Sequence[Object]
    labels_of: Callable[[str], Mapping[str, str]]
    service_of: Callable[[str], Object | None]
    certificate_of: Callable[[str], str]
    backend_of: Callable[[Target], Backend]
    #: (Gateway, port) -> why the port cannot be bound.
    unavailable: Mapping[tuple[str, int], str] = field(default_factory=dict)


@dataclass
class ListenerState:
    """One Gateway listener with its status conditions and its count of attached routes."""

    spec: Object
    conditions: list[Condition]
    kinds: list[Object]
    attached: int = 0

    @property
    def open(self) -> bool:
        """Whether the listener can serve: it has no conflict, and all its other conditions hold."""
        return all(c.holds != (c.type == "Conflicted") for c in self.conditions)


@dataclass
class AttachedRoute:
    """What one route has added: the listeners that count it, its entries by table and host, and its Service ports."""

    listeners: list[ListenerState] = field(default_factory=list)
    entries: list[tuple[Listener, str, Entry]] = field(default_factory=list)
    targets: set[Target] = field(default_factory=set)


@dataclass
class Attached:
    """The result of attaching HTTPRoutes to Gateways. Gateways and routes are keyed by ``namespace/name``.

    - ``ports``: the routing table of each (Gateway, port).
    - ``secrets``: the TLS Secret for each hostname, by (Gateway, port).
    - ``listeners``: the state of each Gateway's listeners.
    - ``route_conditions``: each route's status conditions, as (parentRef, conditions) pairs.
    - ``routes``: what each route has added, so that it can be detached.
    """

    ports: dict[tuple[str, int], Port] = field(default_factory=dict)
    secrets: dict[tuple[str, int], dict[str, str]] = field(default_factory=dict)
    listeners: dict[str, list[ListenerState]] = field(default_factory=dict)
    route_conditions: dict[str, list[tuple[Object, list[Condition]]]] = field(default_factory=dict)
    routes: dict[str, AttachedRoute] = field(default_factory=dict)

    def attach(self, route: Object, cluster: ClusterState) -> set[Target]:
        """Add a route that is not attached yet, and return the Service ports that it refers to."""
        self.routes[meta.key(route)] = AttachedRoute()
        with _skip_if_malformed(route):
            _attach_route(route, cluster, self)
        return self.routes[meta.key(route)].targets

    def detach(self, key: str) -> set[Target]:
        """Remove a route if it is attached, and return the Service ports that it referred to."""
        self.route_conditions.pop(key, None)
        route = self.routes.pop(key, AttachedRoute())
        for state in route.listeners:
            state.attached -= 1
        for table, host, entry in route.entries:
            table.remove(host, entry)
        return route.targets


def attach(gateways: Iterable[Object], routes: Iterable[Object], world: ClusterState) -> Attached:
    """Attach the HTTPRoutes to the listeners of ``gateways``, and return the routing tables and status conditions.

    All the Gateways must belong to this controller. ``world`` looks up the other objects that they refer to.
    """
    result = Attached()
    for gateway in gateways:
        result.listeners[meta.key(gateway)] = []
        with _skip_if_malformed(gateway):
            _add_listeners(gateway, world, result)
    for route in routes:
        result.attach(route, world)
    return result


@contextlib.contextmanager
def _skip_if_malformed(obj: Object) -> Iterator[None]:
    """Log and suppress the errors that a malformed object causes, so that other objects are still served. Such objects
    can exist if the installed CRDs are of another Gateway API version.
    """
    try:
        yield
    except (AttributeError, KeyError, TypeError, ValueError) as error:
        log.warning("ignoring malformed object %s: %r", meta.key(obj), error)


# --- listeners ------------------------------------------------------------------------------------------------------


def _add_listeners(gateway: Object, cluster: ClusterState, result: Attached) -> None:
    """Record the state of a Gateway's listeners, and give each valid one an empty table and its certificate."""
    key = meta.key(gateway)
    listeners = gateway["spec"].get("listeners") or ()
    result.listeners[key] = [_listener_state(gateway, listener, cluster) for listener in listeners]
    for listener in (state.spec for state in result.listeners[key] if state.open):
        gateway_port = (key, listener["port"])
        host = (listener.get("hostname") or "").lower()
        result.ports.setdefault(gateway_port, Port()).listeners[host.encode()] = Listener()
        if listener["protocol"] == "HTTPS":
            secret = _secrets(gateway, listener)[0]
            result.secrets.setdefault(gateway_port, {})[host] = f"{secret['namespace']}/{secret['name']}"


def _listener_state(gateway: Object, listener: Object, cluster: ClusterState) -> ListenerState:
    """Compute a listener's conditions, and the route kinds that it supports."""
    protocol = listener["protocol"]
    bind_error = cluster.unavailable.get((meta.key(gateway), listener["port"]))
    accepted = _ACCEPTED
    if protocol not in _SCHEMES:
        accepted = _not_accepted("UnsupportedProtocol", f"{protocol} is not served, HTTP and HTTPS are")
    elif bind_error:
        accepted = _not_accepted("PortUnavailable", bind_error)

    allowed_kinds = (listener.get("allowedRoutes") or {}).get("kinds") or [{"kind": _ROUTE}]
    is_supported = [_refers_to(kind, GROUP, _ROUTE) for kind in allowed_kinds]
    kinds = [{"group": GROUP, "kind": _ROUTE}] if any(is_supported) and protocol in _SCHEMES else []
    resolved = _certificates_resolved(gateway, listener, cluster)
    if not all(is_supported):
        resolved = _unresolved("InvalidRouteKinds", "only HTTPRoute is supported")

    state = ListenerState(listener, [accepted, resolved, _conflicted(gateway, listener)], kinds)
    state.conditions.append(Condition("Programmed", state.open, "Programmed" if state.open else "Invalid"))
    return state


def _conflicted(gateway: Object, listener: Object) -> Condition:
    """Return a listener's Conflicted condition, from the Gateway's other listeners on the same port."""
    conflict = Condition("Conflicted", False, "NoConflicts")
    for other in gateway["spec"]["listeners"]:
        if other is listener or other["port"] != listener["port"]:
            continue
        if other["protocol"] != listener["protocol"]:
            conflict = Condition("Conflicted", True, "ProtocolConflict", f"listener {other['name']} has this port")
        elif (other.get("hostname") or "") == (listener.get("hostname") or ""):
            conflict = Condition("Conflicted", True, "HostnameConflict", f"listener {other['name']} has this host")
    return conflict


def _secrets(gateway: Object, listener: Object) -> list[Object]:
    """Return a listener's certificateRefs, each with its namespace filled in."""
    namespace = gateway["metadata"]["namespace"]
    return [{"namespace": namespace, **ref} for ref in (listener.get("tls") or {}).get("certificateRefs") or ()]


def _certificates_resolved(gateway: Object, listener: Object, cluster: ClusterState) -> Condition:
    """Return a listener's ResolvedRefs condition, from its TLS mode and certificates."""
    if listener["protocol"] != "HTTPS":
        return _RESOLVED

    if (listener.get("tls") or {}).get("mode", "Terminate") != "Terminate":
        return _unresolved("InvalidCertificateRef", "only the TLS mode Terminate is supported")
    secrets = _secrets(gateway, listener)
    if not secrets:
        return _unresolved("InvalidCertificateRef", "HTTPS needs a certificate")
    for secret in secrets:
        name = f"{secret['namespace']}/{secret['name']}"
        if not _refers_to(secret, "", "Secret"):
            return _unresolved("InvalidCertificateRef", "certificateRefs must refer to Secrets")
        if not _is_permitted("Gateway", gateway, secret, cluster.grants):
            return _unresolved("RefNotPermitted", f"no ReferenceGrant lets this Gateway use Secret {name}")
        if problem := cluster.certificate_of(name):
            return _unresolved("InvalidCertificateRef", f"Secret {name}: {problem}")
    return _RESOLVED


def _refers_to(reference: Object, group: str, kind: str) -> bool:
    """Return whether the reference has this group and kind; omitted fields default to them."""
    return reference.get("group", group) == group and reference.get("kind", kind) == kind


def _is_permitted(kind: str, referrer: Object, reference: Object, grants: Iterable[Object]) -> bool:
    """Return whether ``referrer``, a Gateway or HTTPRoute as given by ``kind``, may use what ``reference`` names.

    It may if both are in the same namespace, or if one of the ReferenceGrants allows it.
    """
    namespace = referrer["metadata"]["namespace"]
    if reference["namespace"] == namespace:
        return True

    source = {"group": GROUP, "kind": kind, "namespace": namespace}
    target_kind = reference.get("kind") or ("Secret" if kind == "Gateway" else "Service")
    for grant in grants:
        if grant["metadata"]["namespace"] != reference["namespace"] or source not in (grant["spec"].get("from") or ()):
            continue
        for target in grant["spec"].get("to") or ():
            is_same_kind = (target.get("group") or "", target["kind"]) == ("", target_kind)
            if is_same_kind and target.get("name") in (None, "", reference["name"]):
                return True
    return False


# --- routes ---------------------------------------------------------------------------------------------------------


def _attach_route(route: Object, cluster: ClusterState, result: Attached) -> None:
    """Attach a route to each of its parents that is ours, and record its conditions for that parent."""
    namespace = route["metadata"]["namespace"]
    for parent in route["spec"].get("parentRefs") or ():
        gateway = f"{parent.get('namespace') or namespace}/{parent['name']}"
        if not _refers_to(parent, GROUP, "Gateway") or gateway not in result.listeners:
            continue
        accepted = _attach_to(gateway, parent, route, cluster, result)
        resolved = _backends_resolved(route, cluster)
        result.route_conditions.setdefault(meta.key(route), []).append((parent, [accepted, resolved]))


def _attach_to(gateway: str, parent: Object, route: Object, cluster: ClusterState, result: Attached) -> Condition:
    """Add a route to the listeners that one parentRef selects, and return its Accepted condition."""
    selected = [state for state in result.listeners[gateway] if _selects(parent, state.spec)]
    if not selected:
        return _not_accepted("NoMatchingParent", "the Gateway has no such listener")
    allowed = [state for state in selected if state.kinds and _allows(gateway, state.spec, route, cluster)]
    if not allowed:
        return _not_accepted("NotAllowedByListeners", "no listener takes routes from this namespace")
    hostnames = route["spec"].get("hostnames") or ()
    host_lists = [common_hosts(state.spec.get("hostname") or "", hostnames) for state in allowed]
    if not any(host_lists):
        return _not_accepted("NoMatchingListenerHostname", "no listener matches a hostname of this route")
    added = result.routes[meta.key(route)]
    try:
        rules = [_parse_rule(route, rule, cluster, added) for rule in route["spec"].get("rules") or ()]
    except Unsupported as error:
        return _not_accepted("UnsupportedValue", f"not served here: {error}")

    for state, hosts in zip(allowed, host_lists, strict=True):
        if hosts:
            state.attached += 1
            added.listeners.append(state)
            if state.open:
                _add_entries(result.ports[gateway, state.spec["port"]], state.spec, hosts, rules, route, added)
    return _ACCEPTED


def _selects(parent: Object, listener: Object) -> bool:
    """Return whether a parentRef's section name and port, where it has them, are the listener's."""
    return parent.get("sectionName") in (None, "", listener["name"]) and parent.get("port") in (None, listener["port"])


def _add_entries(
    port: Port, listener: Object, hosts: list[str], rules: list[_ParsedRule], route: Object, added: AttachedRoute
) -> None:
    """Add a route's rules to a listener's table, and note them in ``added``. The route's age breaks ties."""
    table = port.listeners[(listener.get("hostname") or "").lower().encode()]
    for number, (rule, matches) in enumerate(rules):
        on_listener = replace(rule, scheme=_SCHEMES[listener["protocol"]], port=listener["port"])
        for match in matches:
            entry = Entry(match, (age(route), number), on_listener.action)
            for host in hosts:
                table.add(host, entry)
                added.entries.append((table, host, entry))


def _allows(gateway: str, listener: Object, route: Object, cluster: ClusterState) -> bool:
    """Return whether a listener's ``allowedRoutes`` admits the route's namespace."""
    namespaces = (listener.get("allowedRoutes") or {}).get("namespaces") or {}
    namespace = route["metadata"]["namespace"]
    policy = namespaces.get("from") or "Same"
    if policy == "Selector":
        return selectors.from_label_selector(namespaces.get("selector")).matches(cluster.labels_of(namespace))
    return policy == "All" or (policy == "Same" and gateway.startswith(f"{namespace}/"))


def common_hosts(listener: str, hosts: Sequence[str]) -> list[str]:
    """Return the intersection of a listener's hostname and a route's. A wildcard matches any number of labels."""
    if not listener:
        return list(hosts) or [""]
    if not hosts:
        return [listener]
    common = []
    for host in hosts:
        if host == listener or _covers(listener, host):
            common.append(host)
        elif _covers(host, listener):
            common.append(listener)
    return common


def _covers(wildcard: str, host: str) -> bool:
    return wildcard.startswith("*.") and host.removeprefix("*").endswith(wildcard[1:]) and host != wildcard


def _parse_rule(route: Object, spec: Object, cluster: ClusterState, added: AttachedRoute) -> _ParsedRule:
    """Parse one rule of a route, and add its backends to ``added.targets``. Raises :class:`Unsupported`."""
    choices = [_parse_backend(route, reference, cluster) for reference in spec.get("backendRefs") or ()]
    added.targets.update(choice.target for choice in choices if choice.target is not None)
    rule = Rule("", 0, cluster.backend_of, choices)
    rule.timeout = read_timeout(spec.get("timeouts") or {})
    read_filters(spec.get("filters") or (), rule)
    return rule, [Match.read(match) for match in spec.get("matches") or [{}]]


def _parse_backend(route: Object, reference: Object, cluster: ClusterState) -> WeightedBackend:
    """Parse a backendRef. One that cannot be resolved keeps its weight, and gets no target."""
    changes = Rule("", 0, cluster.backend_of)
    read_filters(reference.get("filters") or (), changes)
    if changes.redirect is not None or changes.rewrite:
        raise Unsupported("a redirect or rewrite filter on a backendRef")
    target = _target(route, reference) if _backend_problem(route, reference, cluster) is None else None
    return WeightedBackend(reference.get("weight", 1), target, changes.request, changes.response)


def _target(route: Object, reference: Object) -> Target:
    namespace = reference.get("namespace") or route["metadata"]["namespace"]
    return Target(namespace, reference["name"], reference.get("port") or 0)


def services_of(route: Object) -> Iterator[str]:
    """Yield the keys of the Services that a route names."""
    with _skip_if_malformed(route):
        for rule in route["spec"].get("rules") or ():
            for reference in rule.get("backendRefs") or ():
                target = _target(route, reference)
                yield f"{target.namespace}/{target.service}"


def _backends_resolved(route: Object, cluster: ClusterState) -> Condition:
    """Return a route's ResolvedRefs condition, which names the first backendRef that has a problem."""
    for rule in route["spec"].get("rules") or ():
        for reference in rule.get("backendRefs") or ():
            problem = _backend_problem(route, reference, cluster)
            if problem is not None:
                return problem
    return _RESOLVED


def _backend_problem(route: Object, reference: Object, cluster: ClusterState) -> Condition | None:
    target = _target(route, reference)
    name = f"{target.namespace}/{target.service}"
    if not _refers_to(reference, "", "Service"):
        return _unresolved("InvalidKind", "only Service backends are supported")
    if not _is_permitted(_ROUTE, route, {**reference, "namespace": target.namespace}, cluster.grants):
        return _unresolved("RefNotPermitted", f"no ReferenceGrant lets this route use Service {name}")
    if (service := cluster.service_of(name)) is None:
        return _unresolved("BackendNotFound", f"there is no Service {name}")
    if target.port in http2_ports(service):
        remedy = "remove its appProtocol if it speaks HTTP/1.1 too, or install another controller"
        return _unresolved("UnsupportedProtocol", f"port {target.port} of Service {name} asks for {_H2C}: {remedy}")
    return None


def http2_ports(service: Object) -> set[int]:
    """Return the ports on which a Service asks for HTTP/2, which we do not speak to backends."""
    return {port["port"] for port in service.get("spec", {}).get("ports") or () if port.get("appProtocol") == _H2C}
