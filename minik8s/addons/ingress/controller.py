"""The Ingress controller: builds the proxy's routes, and reports each Ingress's address and problems."""

import asyncio
from collections.abc import Callable, Iterable

from minik8s.addons.ingress import certificates, routes
from minik8s.addons.ingress.backends import SERVICE_LABEL, Address, Backend, Backends
from minik8s.addons.ingress.heads import Head
from minik8s.apimachinery.meta import Object
from minik8s.kubeclient import Client, Controller, EventRecorder, InformerFactory
from minik8s.kubeclient.informer import key_of, split_key, without_managed_fields

_API = "networking.k8s.io/v1"
_OLD_CLASS = "kubernetes.io/ingress.class"
#: Delay before a problem is reported, since a Service or Secret is often created just after its Ingress.
_REPORT_DELAY = 3.0
Problem = tuple[str, str]  # (reason of the event, its message)


class IngressController:
    """Watches Ingresses, and answers the proxy's route lookups through ``find``.

    It serves the Ingresses whose IngressClass names ``controller``. ``point`` is the entry to publish in their
    ``status.loadBalancer.ingress``. ``local`` allows backends with loopback addresses.
    """

    def __init__(
        self, client: Client, controller: str, point: Object, certs: certificates.Certificates, *, local: bool
    ):
        self._controller, self._point, self._certificates = controller, point, certs
        self.informers = informers = InformerFactory(client, transform=without_managed_fields)
        self.ingresses = informers.informer(_API, "ingresses")
        self.classes = informers.informer(_API, "ingressclasses")
        self.services = informers.informer("v1", "services")
        self.slices = informers.informer("discovery.k8s.io/v1", "endpointslices")
        self.secrets = informers.informer("v1", "secrets", field_selector=f"type={certificates.SECRET_TYPE}")
        self.slices.add_index("service", lambda obj: filter(None, [_service_of(obj)]))
        self.ingresses.add_index("service", _services)
        self.backends = Backends(self.services.get, lambda key: self.slices.by_index("service", key), local=local)
        self._routes, conflicts = routes.build(())
        self._conflicts: list[routes.Conflict] = conflicts
        self._api = client.resource(_API, "ingresses")
        self.events = EventRecorder(client, "ingress-controller")
        self.loop = Controller("ingress", self.reconcile, workers=2)
        self._rebuilding: asyncio.TimerHandle | None = None
        self._wrong_since: dict[str, float] = {}
        self._reported: dict[str, frozenset[Problem]] = {}
        #: Called with the endpoints that were removed.
        self.on_gone: Callable[[set[Address]], None] = lambda endpoints: None
        #: Set once the rules are known.
        self.ready = asyncio.Event()
        for informer in (self.ingresses, self.classes, self.secrets):
            informer.on_any(lambda _: self._rebuild_soon())
        self.ingresses.on(delete=lambda ingress: self.loop.queue.add(key_of(ingress)))  # to be forgotten
        self.services.on_any(lambda obj: self._service_changed(key_of(obj)))
        self.slices.on_any(lambda obj: self._service_changed(_service_of(obj)))

    def find(self, method: bytes, host: bytes, url: bytes, head: Head) -> Backend | None:
        """Return the backend for a request, or None if no rule matches. Raises :class:`routes.BadPath` for an ambiguous
        path.
        """
        target = self._routes.find(host, url)
        return self.backends.get(target) if target is not None else None

    async def run(self) -> None:
        """Build the routes once the informers have synced, then reconcile Ingresses until cancelled."""
        await self.informers.wait_synced()
        self._rebuild()
        self.ready.set()
        await asyncio.gather(self.loop.run(), self.events.run())

    # --- event handlers

    def _service_changed(self, key: str | None) -> None:
        if key is None:
            return
        gone: set[Address] = self.backends.changed(key)
        if gone:
            self.on_gone(gone)
        for ingress in self.ingresses.by_index("service", key):
            self.loop.queue.add(key_of(ingress))

    def _rebuild_soon(self) -> None:
        """Schedule a rebuild of the routes, debounced so that a burst of changes causes only one."""
        if self._rebuilding is None:
            self._rebuilding = asyncio.get_running_loop().call_later(0.01, self._rebuild)

    def _rebuild(self) -> None:
        self._rebuilding = None
        if self.informers.unsynced():
            return
        ours = [ingress for ingress in self.ingresses.list() if self.is_ours(ingress)]
        self._routes, self._conflicts = routes.build(ours)
        self.backends.keep({routes.target(i, backend) for i in ours for backend in routes.backends(i)})
        hosts = certificates.wanted(ours)
        named = {f"{i['metadata']['namespace']}/{name}" for i in ours for name in _secret_names(i)}
        self._certificates.update(hosts, {key: self.secrets.get(key) for key in named})
        for ingress in self.ingresses.list():
            self.loop.queue.add(key_of(ingress))

    # --- one Ingress --------------------------------------------------------------------------------------------

    def is_ours(self, ingress: Object) -> bool:
        found = self.classes.get(_class_name(ingress))
        return found is not None and (found.get("spec") or {}).get("controller") == self._controller

    async def reconcile(self, key: str) -> None:
        ingress = self.ingresses.get(key)
        if ingress is None:
            self._reported.pop(key, None)
            self._wrong_since.pop(key, None)
            return
        points = ((ingress.get("status") or {}).get("loadBalancer") or {}).get("ingress") or []
        wanted = [self._point] if self.is_ours(ingress) else [point for point in points if point != self._point]
        if points != wanted:
            namespace, name = split_key(key)
            patch = {"status": {"loadBalancer": {"ingress": wanted or None}}}
            await self._api.patch(name, patch, namespace, subresource="status")
        self._record_problems(key, ingress, frozenset(self.problems(ingress)))

    def _record_problems(self, key: str, ingress: Object, problems: frozenset[Problem]) -> None:
        """Record an event for each new problem, once it has persisted for a few seconds."""
        told = self._reported.get(key, frozenset()) & problems
        now = asyncio.get_running_loop().time()
        if problems == told:
            self._wrong_since.pop(key, None)
        elif now - self._wrong_since.setdefault(key, now) < _REPORT_DELAY:
            self.loop.queue.add_after(key, _REPORT_DELAY + 0.1)
        else:
            for reason, message in sorted(problems - told):
                self.events.event(ingress, "Warning", reason, message)
            told = problems
            del self._wrong_since[key]
        self._reported[key] = told

    def problems(self, ingress: Object) -> Iterable[Problem]:
        """Yield (reason, message) for everything that keeps part or all of the Ingress from being served."""
        name, namespace = _class_name(ingress), ingress["metadata"]["namespace"]
        if not self.is_ours(ingress):
            if name and self.classes.get(name) is None:
                ours = [
                    c["metadata"]["name"]
                    for c in self.classes.list()
                    if c["spec"].get("controller") == self._controller
                ]
                hint = f"; there is {', '.join(sorted(ours))}" if ours else ""
                yield "IngressClassNotFound", f"not served: there is no IngressClass {name}{hint}"
            return
        for backend in routes.backends(ingress):
            wrong = self.backends.get(routes.target(ingress, backend)).wrong
            if wrong:
                yield "BackendNotServed", wrong
        for secret in _secret_names(ingress):
            wrong = self._certificates.wrong(f"{namespace}/{secret}")
            if wrong:
                yield "CertificateNotServed", f"Secret {secret}: {wrong}"
        for conflict in self._conflicts:
            if conflict.ingress == key_of(ingress):
                # Do not reveal object names from another namespace.
                holder = conflict.holder if conflict.holder.startswith(f"{namespace}/") else "one of another namespace"
                yield "PathTaken", f"{conflict.what} belongs to an older Ingress, {holder}"


def _class_name(ingress: Object) -> str:
    old = (ingress["metadata"].get("annotations") or {}).get(_OLD_CLASS)
    return (ingress.get("spec") or {}).get("ingressClassName") or old or ""


def _secret_names(ingress: Object) -> set[str]:
    return {entry["secretName"] for entry in (ingress.get("spec") or {}).get("tls") or () if entry.get("secretName")}


def _services(ingress: Object) -> set[str]:
    targets = (routes.target(ingress, backend) for backend in routes.backends(ingress))
    return {f"{target.namespace}/{target.service}" for target in targets if target.service}


def _service_of(endpoint_slice: Object) -> str | None:
    meta = endpoint_slice["metadata"]
    name = (meta.get("labels") or {}).get(SERVICE_LABEL)
    return f"{meta['namespace']}/{name}" if name else None
