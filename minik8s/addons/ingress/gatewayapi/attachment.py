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
from minik8s.addons.ingress.routes import Target, by_age
from minik8s.apimachinery import selectors
from minik8s.apimachinery.meta import Object

log = logging.getLogger(__name__)

_SCHEMES = {"HTTP": "http", "HTTPS": "https"}
_ROUTE = "HTTPRoute"


class Condition(NamedTuple):
    type: str
    holds: bool
    reason: str
    message: str = ""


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
        return all(c.holds != (c.type == "Conflicted") for c in self.conditions)


@dataclass
class Attached:
    """The result of attaching HTTPRoutes to Gateways. Gateways and routes are keyed by ``namespace/name``.

    - ``ports``: the routing table of each (Gateway, port).
    - ``secrets``: the TLS Secret for each hostname, by (Gateway, port).
    - ``doors``: the state of each Gateway's listeners.
    - ``told``: each route's status conditions, as (parentRef, conditions) pairs.
    - ``targets``: the Service ports that the routes refer to.
    """

    ports: dict[tuple[str, int], Port] = field(default_factory=dict)
    secrets: dict[tuple[str, int], dict[str, str]] = field(default_factory=dict)
    doors: dict[str, list[ListenerState]] = field(default_factory=dict)
    told: dict[str, list[tuple[Object, list[Condition]]]] = field(default_factory=dict)
    targets: set[Target] = field(default_factory=set)


def attach(gateways: Iterable[Object], routes: Iterable[Object], world: ClusterState) -> Attached:
    """Attach the HTTPRoutes to the listeners of ``gateways``, and return the routing tables and status conditions.

    All the Gateways must belong to this controller. ``world`` looks up the other objects that they refer to.
    """
    result = Attached()
    for gateway in gateways:
        result.doors[key_of(gateway)] = []
        with _skip_if_malformed(gateway):
            _add_listeners(gateway, world, result)
    for age, route in enumerate(by_age(routes)):
        with _skip_if_malformed(route):
            _attach_route(route, age, world, result)
    return result


@contextlib.contextmanager
def _skip_if_malformed(obj: Object) -> Iterator[None]:
    """Log and suppress the errors that a malformed object causes, so that other objects are still served. Such objects
    can exist if the installed CRDs are of another Gateway API version.
    """
    try:
        yield
    except (AttributeError, KeyError, TypeError, ValueError) as error:
        log.warning("ignoring malformed object %s: %r", key_of(obj), error)


def key_of(obj: Object) -> str:
    return f"{obj['metadata']['namespace']}/{obj['metadata']['name']}"


# --- listeners ------------------------------------------------------------------------------------------------------


def _add_listeners(gateway: Object, world: ClusterState, result: Attached) -> None:
    key = key_of(gateway)
    listeners = gateway["spec"].get("listeners") or ()
    doors = [_listener_state(gateway, listener, listeners, world) for listener in listeners]
    result.doors[key] = doors
    for door in doors:
        if not door.open:
            continue
        place = key, door.spec["port"]
        host = (door.spec.get("hostname") or "").lower()
        result.ports.setdefault(place, Port()).listeners[host.encode()] = Listener()
        if door.spec["protocol"] == "HTTPS":
            [secret, *_] = _secrets(gateway, door.spec)
            result.secrets.setdefault(place, {})[host] = f"{secret['namespace']}/{secret['name']}"


def _listener_state(
    gateway: Object, listener: Object, all_of_them: Sequence[Object], world: ClusterState
) -> ListenerState:
    protocol = listener["protocol"]
    port = listener["port"]
    accepted = Condition("Accepted", True, "Accepted")
    if protocol not in _SCHEMES:
        accepted = Condition("Accepted", False, "UnsupportedProtocol", f"{protocol} is not served, HTTP and HTTPS are")
    elif why := world.unavailable.get((key_of(gateway), port)):
        accepted = Condition("Accepted", False, "PortUnavailable", why)
    asked = ((listener.get("allowedRoutes") or {}).get("kinds")) or [{"kind": _ROUTE}]
    kinds = [{"group": GROUP, "kind": _ROUTE}] if any(_is(kind, GROUP, _ROUTE) for kind in asked) else []
    resolved = _references(gateway, listener, world)
    if not all(_is(kind, GROUP, _ROUTE) for kind in asked):
        resolved = Condition("ResolvedRefs", False, "InvalidRouteKinds", "only HTTPRoute is supported")
    conflict = Condition("Conflicted", False, "NoConflicts")
    for other in all_of_them:
        if other is not listener and other["port"] == port:
            if other["protocol"] != protocol:
                conflict = Condition("Conflicted", True, "ProtocolConflict", f"listener {other['name']} has this port")
            elif (other.get("hostname") or "") == (listener.get("hostname") or ""):
                conflict = Condition("Conflicted", True, "HostnameConflict", f"listener {other['name']} has this host")
    door = ListenerState(listener, [accepted, resolved, conflict], kinds if protocol in _SCHEMES else [])
    programmed = Condition("Programmed", door.open, "Programmed" if door.open else "Invalid")
    door.conditions.append(programmed)
    return door


def _secrets(gateway: Object, listener: Object) -> list[Object]:
    namespace = gateway["metadata"]["namespace"]
    return [{"namespace": namespace, **ref} for ref in (listener.get("tls") or {}).get("certificateRefs") or ()]


def _references(gateway: Object, listener: Object, world: ClusterState) -> Condition:
    if listener["protocol"] != "HTTPS":
        return Condition("ResolvedRefs", True, "ResolvedRefs")

    def wrong(reason: str, message: str) -> Condition:
        return Condition("ResolvedRefs", False, reason, message)

    if (listener.get("tls") or {}).get("mode", "Terminate") != "Terminate":
        return wrong("InvalidCertificateRef", "only the TLS mode Terminate is supported")
    secrets = _secrets(gateway, listener)
    if not secrets:
        return wrong("InvalidCertificateRef", "HTTPS needs a certificate")
    for secret in secrets:
        name = f"{secret['namespace']}/{secret['name']}"
        if not _is(secret, "", "Secret"):
            return wrong("InvalidCertificateRef", "certificateRefs must refer to Secrets")
        if not _granted("Gateway", gateway, secret, world.grants):
            return wrong("RefNotPermitted", f"no ReferenceGrant lets this Gateway use Secret {name}")
        if problem := world.certificate_of(name):
            return wrong("InvalidCertificateRef", f"Secret {name}: {problem}")
    return Condition("ResolvedRefs", True, "ResolvedRefs")


def _is(reference: Object, group: str, kind: str) -> bool:
    """Return whether the reference has this group and kind; omitted fields default to them."""
    return reference.get("group", group) == group and reference.get("kind", kind) == kind


def _granted(kind: str, who: Object, reference: Object, grants: Iterable[Object]) -> bool:
    """Return whether ``who``, a Gateway or HTTPRoute as given by ``kind``, may use the object that ``reference`` names.
    It may if both are in the same namespace, or if one of the ReferenceGrants allows it.
    """
    namespace = who["metadata"]["namespace"]
    if reference["namespace"] == namespace:
        return True
    target = reference.get("kind") or ("Secret" if kind == "Gateway" else "Service")
    return any(
        grant["metadata"]["namespace"] == reference["namespace"]
        and {"group": GROUP, "kind": kind, "namespace": namespace} in (grant["spec"].get("from") or ())
        and any(
            (to.get("group") or "", to["kind"]) == ("", target) and to.get("name") in (None, "", reference["name"])
            for to in grant["spec"].get("to") or ()
        )
        for grant in grants
    )


# --- routes ---------------------------------------------------------------------------------------------------------


def _attach_route(route: Object, age: int, world: ClusterState, result: Attached) -> None:
    namespace = route["metadata"]["namespace"]
    resolved = Condition("ResolvedRefs", True, "ResolvedRefs")
    for parent in route["spec"].get("parentRefs") or ():
        gateway = f"{parent.get('namespace') or namespace}/{parent['name']}"
        if not _is(parent, GROUP, "Gateway") or gateway not in result.doors:
            continue
        accepted = _attach_to(gateway, parent, route, age, world, result)
        resolved = _backends_resolved(route, world)
        result.told.setdefault(key_of(route), []).append((parent, [accepted, resolved]))


def _attach_to(
    gateway: str, parent: Object, route: Object, age: int, world: ClusterState, result: Attached
) -> Condition:
    def refused(reason: str, message: str) -> Condition:
        return Condition("Accepted", False, reason, message)

    named = [
        door
        for door in result.doors[gateway]
        if parent.get("sectionName") in (None, "", door.spec["name"])
        and parent.get("port") in (None, door.spec["port"])
    ]
    if not named:
        return refused("NoMatchingParent", "the Gateway has no such listener")
    allowed = [door for door in named if door.kinds and _allows(gateway, door.spec, route, world)]
    if not allowed:
        return refused("NotAllowedByListeners", "no listener takes routes from this namespace")
    hosts = {
        id(door): common_hosts(door.spec.get("hostname") or "", route["spec"].get("hostnames") or ())
        for door in allowed
    }
    if not any(hosts.values()):
        return refused("NoMatchingListenerHostname", "no listener matches a hostname of this route")
    try:
        rules = [
            list(_entries(route, age, number, world, result)) for number in range(len(route["spec"].get("rules") or ()))
        ]
    except Unsupported as error:
        return refused("UnsupportedValue", f"not served here: {error}")
    for door in allowed:
        if not hosts[id(door)]:
            continue
        door.attached += 1
        if door.open:
            port = result.ports[gateway, door.spec["port"]]
            listener = port.listeners[(door.spec.get("hostname") or "").lower().encode()]
            for make in (make for entries in rules for make in entries):
                entry = make(_SCHEMES[door.spec["protocol"]], door.spec["port"])
                for host in hosts[id(door)]:
                    listener.add(host, entry)
    return Condition("Accepted", True, "Accepted")


def _allows(gateway: str, listener: Object, route: Object, world: ClusterState) -> bool:
    namespaces = (listener.get("allowedRoutes") or {}).get("namespaces") or {}
    namespace = route["metadata"]["namespace"]
    where = namespaces.get("from") or "Same"
    if where == "Selector":
        return selectors.from_label_selector(namespaces.get("selector")).matches(world.labels_of(namespace))
    return where == "All" or (where == "Same" and gateway.startswith(f"{namespace}/"))


def common_hosts(listener: str, hosts: Sequence[str]) -> list[str]:
    """Return the intersection of a listener's hostname and a route's hostnames. Wildcards match any number of labels."""
    if not listener:
        return list(hosts) or [""]
    if not hosts:
        return [listener]
    found = []
    for host in hosts:
        if host == listener or _covers(listener, host):
            found.append(host)
        elif _covers(host, listener):
            found.append(listener)
    return found


def _covers(wildcard: str, host: str) -> bool:
    return wildcard.startswith("*.") and host.removeprefix("*").endswith(wildcard[1:]) and host != wildcard


def _entries(
    route: Object, age: int, number: int, world: ClusterState, result: Attached
) -> Iterable[Callable[[str, int], Entry]]:
    """Parse the route's rule at index ``number``, and return one function for each of its matches. Each function takes
    a listener's scheme and port, and builds the routing table entry.

    ``age`` is the route's rank by creation time, which breaks ties. The rule's backends are added to
    ``result.targets``. Raises :class:`Unsupported` for an unsupported feature.
    """
    rule = route["spec"]["rules"][number]
    choices = [_choice(route, ref, world) for ref in rule.get("backendRefs") or ()]
    result.targets.update(choice.target for choice in choices if choice.target is not None)
    filtered = Rule("", 0, world.backend_of, choices)
    filtered.timeout = read_timeout(rule.get("timeouts") or {})
    read_filters(rule.get("filters") or (), filtered)

    matches: Sequence[Object] = rule.get("matches") or [{}]

    def maker(match: Match) -> Callable[[str, int], Entry]:
        return lambda scheme, port: Entry(match, (age, number), replace(filtered, scheme=scheme, port=port).way)

    return [maker(Match.read(match)) for match in matches]


def _choice(route: Object, reference: Object, world: ClusterState) -> WeightedBackend:
    changes = Rule("", 0, world.backend_of)
    read_filters(reference.get("filters") or (), changes)
    if changes.redirect is not None or changes.rewrite:
        raise Unsupported("a redirect or rewrite filter on a backendRef")
    target = _target(route, reference) if _backend_problem(route, reference, world) is None else None
    return WeightedBackend(reference.get("weight", 1), target, changes.request, changes.response)


def _target(route: Object, reference: Object) -> Target:
    return Target(
        reference.get("namespace") or route["metadata"]["namespace"], reference["name"], reference.get("port") or 0
    )


def _backends_resolved(route: Object, world: ClusterState) -> Condition:
    for rule in route["spec"].get("rules") or ():
        for reference in rule.get("backendRefs") or ():
            problem = _backend_problem(route, reference, world)
            if problem is not None:
                return problem
    return Condition("ResolvedRefs", True, "ResolvedRefs")


def _backend_problem(route: Object, reference: Object, world: ClusterState) -> Condition | None:
    target = _target(route, reference)
    name = f"{target.namespace}/{target.service}"
    if not _is(reference, "", "Service"):
        return Condition("ResolvedRefs", False, "InvalidKind", "only Service backends are supported")
    if not _granted(_ROUTE, route, {**reference, "namespace": target.namespace}, world.grants):
        return Condition(
            "ResolvedRefs", False, "RefNotPermitted", f"no ReferenceGrant lets this route use Service {name}"
        )
    if world.service_of(name) is None:
        return Condition("ResolvedRefs", False, "BackendNotFound", f"there is no Service {name}")
    return None
