"""Adds to an Ingress's settings what the controller that we stand in for would read from its Services. Pure."""

from typing import NamedTuple

from minik8s.addons.ingress.annotations.settings import Settings
from minik8s.addons.ingress.annotations.unsupported import NGINX, TRAEFIK
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object

_SCHEME = TRAEFIK[0] + "service.serversscheme"
_HTTPS_PORT = 443


class ServiceTraits(NamedTuple):
    """All that an Ingress's settings take from a Service, so that other changes need no rebuild of the routes.

    - ``annotations``: those of Traefik that are not honoured.
    - ``https_ports``: the numbers and names of the ports to which Traefik speaks HTTPS.
    - ``routing``: the setting by which the cluster IP does not lead to all endpoints alike, if any.
    """

    annotations: dict[str, str]
    https_ports: set[int | str]
    has_cluster_ip: bool
    routing: str


def traits(service: Object) -> ServiceTraits:
    """Upstream: ``getProtocol`` of Traefik's Ingress provider, and ingress-nginx's ``getServiceClusterEndpoint``."""
    annotations = {name: value for name, value in meta.annotations(service).items() if name.startswith(TRAEFIK)}
    scheme = ""
    for name in sorted(annotations):
        if name.lower() == _SCHEME and annotations[name].lower() in ("", "http", "https"):
            scheme = annotations.pop(name).lower()

    spec = service.get("spec") or {}
    https_ports: set[int | str] = set()
    for port in spec.get("ports") or ():
        name = port.get("name") or ""
        if scheme == "https" or (not scheme and (port["port"] == _HTTPS_PORT or name.startswith("https"))):
            https_ports |= {port["port"], name}

    routing = ""
    if spec.get("sessionAffinity") == "ClientIP":
        routing = "sessionAffinity: ClientIP"
    elif spec.get("internalTrafficPolicy") == "Local":
        routing = "internalTrafficPolicy: Local"
    return ServiceTraits(annotations, https_ports, spec.get("clusterIP") not in (None, "", "None"), routing)


def apply(settings: Settings, stand_in: str, service: Object) -> None:
    """Add one of the Ingress's Services to its settings. ``stand_in`` is the class that we stand in for, if any."""
    name = meta.name(service)
    found = traits(service)
    if stand_in == "traefik":
        settings.add_unsupported(found.annotations, sorted(found.annotations), stand_in, service=name)
        settings.https_ports |= {(name, port) for port in found.https_ports}
    # The proxy reaches no cluster IP. It picks an endpoint itself, which is what the cluster IP would do in most cases.
    if stand_in == "nginx" and settings.service_upstream and found.has_cluster_ip:
        obstacle = "affinity: cookie" if settings.session_cookie else found.routing
        if obstacle:
            problem = f"the built-in controller cannot apply {NGINX}service-upstream to Service {name}"
            settings.refusals.append(f"{problem} together with {obstacle}: remove one of them")
