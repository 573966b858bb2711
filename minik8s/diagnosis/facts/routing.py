"""Reads the rules of Ingresses and HTTPRoutes, and matches a request to them."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple, override

from minik8s.apimachinery import meta, patterns
from minik8s.apimachinery.meta import Object
from minik8s.diagnosis.facts import names
from minik8s.diagnosis.model import Ref

CONTROLLERS = ("minik8s.io/ingress", "minik8s.io/gateway")
#: The classes that the built-in controller serves while no IngressClass has their name.
STAND_INS = ("nginx", "traefik")
NGINX = "nginx.ingress.kubernetes.io/"
#: The path types that each class's controller matches by characters, and not by segments.
_STRING_PREFIXES = {"nginx": ("ImplementationSpecific",), "traefik": ("ImplementationSpecific", "Prefix")}
_TYPES = {"Exact": "Exact", "RegularExpression": "RegularExpression"}


class Backend(NamedTuple):
    """A Service and the number or name of one of its ports."""

    service: Ref
    port: int | str


class Route(NamedTuple):
    """One host and path of an Ingress or HTTPRoute, its ``owner``. An empty host is any.

    ``type`` is Exact, Prefix, RegularExpression or Default. ``field`` is where the rule is. ``rewritten`` says that
    the backend gets another path, and ``conditional`` that a request needs certain headers or another method too.
    With ``by_characters``, the Prefix ``/foo`` also matches ``/foobar``.
    """

    owner: Object
    host: str
    path: str
    type: str
    backends: tuple[Backend, ...]
    field: str
    rewritten: bool = False
    conditional: bool = False
    by_characters: bool = False

    @override
    def __hash__(self) -> int:
        return hash((self.field, self.host, self.path))

    @override
    def __str__(self) -> str:
        return "the default backend" if self.type == "Default" else f"{self.host or '*'}{self.path}"

    def has_host(self, host: str) -> bool:
        """Return whether the route is for a host. In the Gateway API, a wildcard stands for any number of labels."""
        deep = self.owner["kind"] != "Ingress" and self.host.startswith("*.") and host.endswith(self.host[1:])
        return not self.host or deep or names.covers(self.host, host)

    def has_path(self, path: str) -> bool:
        """Return whether the route is for a path."""
        if self.type == "RegularExpression":
            pattern = f"(?i)^(?:{self.path})" if self.owner["kind"] == "Ingress" else f"^(?:{self.path})$"
            try:
                return patterns.matcher(pattern)(path)
            except patterns.PatternError:
                return False
        if self.by_characters and self.type == "Prefix":
            return path.startswith(self.path)
        return path == self.path if self.type == "Exact" else f"{path}/".startswith(f"{self.path.rstrip('/')}/")


def class_name(ingress: Object) -> str:
    """Return the name of an Ingress's class, or an empty string."""
    return str(
        ingress["spec"].get("ingressClassName") or meta.annotations(ingress).get("kubernetes.io/ingress.class", "")
    )


def _ingress_backend(ingress: Object, backend: Object) -> tuple[Backend, ...]:
    if not (service := backend.get("service")):
        return ()
    port = service["port"].get("name") or service["port"].get("number")
    return (Backend(Ref("Service", service["name"], meta.namespace(ingress)), port),)


def _of_ingress(ingress: Object) -> Iterator[Route]:
    annotations = meta.annotations(ingress)
    rewritten = f"{NGINX}rewrite-target" in annotations
    is_regex = rewritten or annotations.get(f"{NGINX}use-regex") == "true"
    for number, rule in enumerate(ingress["spec"].get("rules") or ()):
        for index, entry in enumerate((rule.get("http") or {}).get("paths") or ()):
            kind = _TYPES.get(entry.get("pathType"), "RegularExpression" if is_regex else "Prefix")
            backends = _ingress_backend(ingress, entry["backend"])
            field = f"spec.rules[{number}].http.paths[{index}]"
            by_characters = entry.get("pathType") in _STRING_PREFIXES.get(class_name(ingress), ())
            path = entry.get("path") or "/"
            yield Route(ingress, rule.get("host", ""), path, kind, backends, field, rewritten, False, by_characters)
    if default := ingress["spec"].get("defaultBackend"):
        yield Route(ingress, "", "/", "Default", _ingress_backend(ingress, default), "spec.defaultBackend")


def _of_http_route(route: Object) -> Iterator[Route]:
    for number, rule in enumerate(route["spec"].get("rules") or ()):
        backends = tuple(
            Backend(Ref("Service", each["name"], each.get("namespace") or meta.namespace(route)), each.get("port", 0))
            for each in rule.get("backendRefs") or ()
            if each.get("kind", "Service") == "Service" and not each.get("group") and each.get("weight") != 0
        )
        rewritten = any(each.get("type") == "URLRewrite" for each in rule.get("filters") or ())
        for entry in rule.get("matches") or [{}]:
            path = entry.get("path") or {}
            kind = _TYPES.get(path.get("type", ""), "Prefix")
            conditional = bool(entry.get("headers") or entry.get("queryParams") or entry.get("method", "GET") != "GET")
            for host in route["spec"].get("hostnames") or [""]:
                field = f"spec.rules[{number}]"
                yield Route(route, host, path.get("value") or "/", kind, backends, field, rewritten, conditional)


def routes_of(obj: Object) -> list[Route]:
    """Return the routes of an Ingress or HTTPRoute."""
    return list(_of_ingress(obj) if obj["kind"] == "Ingress" else _of_http_route(obj))


def age(obj: Object) -> tuple[str, str]:
    """Return a key that sorts the older object first."""
    return obj["metadata"].get("creationTimestamp", ""), meta.key(obj)


def match(routes: Sequence[Route], host: str, path: str) -> Route | None:
    """Return the route that a plain GET takes: by the most exact host, then the most exact path, then the oldest."""

    def rank(route: Route) -> tuple[object, ...]:
        by_host = (route.type == "Default", not route.host, route.host.startswith("*"))
        return *by_host, route.type != "Exact", -len(route.path), age(route.owner)

    fitting = [route for route in routes if route.has_host(host) and route.has_path(path) and not route.conditional]
    return min(fitting, key=rank, default=None)
