"""Builds a routing table from annotated Ingresses, and asks it for actions."""

import base64

from minik8s.addons.ingress.actions import RouteAction
from minik8s.addons.ingress.annotations import settings, table
from minik8s.addons.ingress.annotations.htpasswd import Passwords
from minik8s.addons.ingress.annotations.rule import IngressRule, Site
from minik8s.addons.ingress.annotations.unsupported import NGINX
from minik8s.addons.ingress.backends import Backend
from minik8s.addons.ingress.exchange import NO_ROUTE
from minik8s.addons.ingress.heads import Head
from minik8s.apimachinery.meta import Object
from tests.addons.ingress.objects import ingress, path

HOST = "shop.example"
#: The password ``secret``.
APR1 = "$apr1$abcdefgh$h9FWgUz3n9YxylKLlR5SQ/"


def secret(**data: str) -> Object:
    return {"data": {key: base64.b64encode(value.encode()).decode() for key, value in data.items()}}


def basic(credentials: str) -> str:
    return f"Basic {base64.b64encode(credentials.encode()).decode()}"


def served(annotations=None, *paths, name="web", stand_in="nginx", **more) -> table.Served:
    """An Ingress whose ``paths`` (text, or text and type) lead to the Service ``name``. Short names are nginx's."""
    typed = [(one, "ImplementationSpecific") if isinstance(one, str) else one for one in paths or ["/"]]
    made = ingress(name, {HOST: [path(text, name, kind) for text, kind in typed]}, **more)
    full = {key if "/" in key else NGINX + key: value for key, value in (annotations or {}).items()}
    made["metadata"]["annotations"] = full
    found = settings.read(made, stand_in=stand_in)
    passwords = Passwords(secret(auth=f"jane:{APR1}\n"), as_map=False) if found.auth else None
    return table.Served(made, found, stand_in, passwords)


class Table:
    """The routes of some Ingresses. Each backend has ``endpoints``, and its Service's name in ``error``."""

    def __init__(self, *ingresses: table.Served, endpoints=(), ports=(80, 443)) -> None:
        self._endpoints = endpoints
        self._routes, self.conflicts = table.build(ingresses, Site(self._backend, table.tls_hosts(ingresses), *ports))

    def _backend(self, target) -> Backend:
        made = Backend()
        made.error = target.service
        made.endpoints = self._endpoints
        return made

    def find(self, method: bytes, host: bytes, url: bytes, head: Head) -> RouteAction:
        found = self._routes.find(host, url, head.secure)
        if isinstance(found, IngressRule):
            return found.action(method, host, url, head)
        return RouteAction(found and self._backend(found), NO_ROUTE, host, url)

    def ask(self, url="/", *, host=HOST, client="192.0.2.1", secure=False) -> str:
        """Return ``service /url`` for a request that is forwarded, else the status and any location."""
        head = Head()
        head.client = client
        head.secure = secure
        action = self.find(b"GET", host.encode(), url.encode(), head)
        if action.backend is not None:
            return f"{action.backend.error} {action.url.decode()}"
        return f"{action.refusal.status} {action.refusal.location.decode()}".strip()
