"""The Ingress controller: builds the proxy's routes, and reports each Ingress's address and problems.

Ingresses affect each other only through a host that they share, or by competing for the default backend. So a change
rebuilds only the routes of the Ingresses that are connected to it in these ways, and parses only the changed one.
"""

import asyncio
from collections import Counter
from collections.abc import Callable, Iterable, Iterator

from minik8s.addons.ingress import certificates, routes
from minik8s.addons.ingress.actions import RouteAction
from minik8s.addons.ingress.annotations import services, settings, table
from minik8s.addons.ingress.annotations.rule import IngressRule, Site
from minik8s.addons.ingress.annotations.table import Served
from minik8s.addons.ingress.annotations.unsupported import NGINX
from minik8s.addons.ingress.authsecrets import AuthSecrets
from minik8s.addons.ingress.backends import SERVICE_LABEL, Address, Backend, Backends
from minik8s.addons.ingress.externalnames import ExternalNames
from minik8s.addons.ingress.heads import Head
from minik8s.api.policies.standins import class_of
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.kubeclient import Client, Controller, EventRecorder, InformerFactory
from minik8s.kubeclient.informer import without_managed_fields

_API = "networking.k8s.io/v1"
#: Stands among the hosts for the default backend. No host has this name.
_DEFAULT = "/"
#: Changes are collected before a rebuild: longer after a large one, in the process that also carries the traffic.
_REBUILD_DELAY = 0.01
_REBUILD_DELAY_PER_INGRESS = 0.0005
_MAX_REBUILD_DELAY = 1.0
#: Delay before a problem is reported, since a Service or Secret is often created just after its Ingress.
_REPORT_DELAY = 3.0
#: The classes that most manifests name.
_STAND_IN_CLASSES = ("nginx", "traefik")
#: Events about annotations need no delay. Beyond this many, the recorder would merge them and lose names.
_ANNOTATION_REASONS = (settings.IGNORED, settings.INVALID)
_MAX_SIMILAR_EVENTS = 8
type Problem = tuple[str, str]  # (reason of the event, its message)


class IngressController:
    """Watches Ingresses, and answers the proxy's route lookups through ``find``.

    It serves the Ingresses whose IngressClass names ``controller``. ``point`` is the entry to publish in their
    ``status.loadBalancer.ingress``. ``local`` allows backends with loopback addresses. With ``stand_in`` it also serves
    the classes nginx and traefik while they do not exist. ``ports`` are the proxy's, for HTTP and HTTPS.
    ``host_address`` is that of ``host.minik8s.internal``.
    """

    def __init__(
        self,
        client: Client,
        controller: str,
        point: Object,
        certs: certificates.Certificates,
        *,
        local: bool,
        stand_in: bool = True,
        ports: tuple[int, int] = (80, 443),
        host_address: str = "",
    ):
        self._stand_in_classes = _STAND_IN_CLASSES if stand_in else ()
        self._controller = controller
        self._status_entry = point
        self._certificates = certs
        informers = InformerFactory(client, transform=without_managed_fields)
        self.informers = informers
        self.ingresses = informers.informer(_API, "ingresses")
        self.classes = informers.informer(_API, "ingressclasses")
        self.services = informers.informer("v1", "services")
        self.slices = informers.informer("discovery.k8s.io/v1", "endpointslices")
        self.secrets = informers.informer("v1", "secrets", field_selector=f"type={certificates.SECRET_TYPE}")
        self.slices.add_index("service", lambda obj: filter(None, [_service_of(obj)]))
        self.ingresses.add_index("service", _services)
        self.ingresses.add_index("host", _hosts)
        self.ingresses.add_index("secret", _secret_keys)
        self._external_names = ExternalNames(self._service_changed, host_address)
        self.backends = Backends(
            self.services.get,
            lambda key: self.slices.by_index("service", key),
            local=local,
            addresses_of=self._external_names.addresses,
            own={(point.get("ip", ""), port) for port in ports},
        )
        self._auth_secrets = AuthSecrets(client, self._rebuild_soon)
        self._served: dict[str, Served] = {}
        self._changed: set[str] = set()  # Ingresses that the routes do not reflect yet
        self._secret_users: Counter[str] = Counter()  # of TLS Secrets
        self._tls_hosts: set[bytes] = set()
        self._site = Site(self.backends.get, self._tls_hosts, *ports)
        self._routes, _ = table.build((), self._site)
        self._conflicts: dict[str, list[routes.Conflict]] = {}  # by the Ingress that loses
        self._rebuild_delay = _REBUILD_DELAY
        self._api = client.resource(_API, "ingresses")
        self.events = EventRecorder(client, "ingress-controller")
        self.loop = Controller("ingress", self.reconcile, workers=2, subject=self.ingresses.get)
        self._rebuild_timer: asyncio.TimerHandle | None = None
        self._problems_since: dict[str, float] = {}
        self._reported: dict[str, frozenset[Problem]] = {}
        self._announced: set[str] = set()  # Ingresses that have had the StandingIn event
        #: Called with the endpoints that were removed.
        self.on_gone: Callable[[set[Address]], None] = lambda endpoints: None
        #: Set once the rules are known.
        self.ready = asyncio.Event()
        self.ingresses.on(self._on_ingress, self._on_ingress_update, self._on_ingress)
        self.ingresses.on(delete=lambda ingress: self._forget(meta.key(ingress)))
        self.classes.on_any(lambda _: self._rebuild_soon(self.ingresses.keys()))
        self.secrets.on_any(lambda secret: self._rebuild_users("secret", secret))
        self.services.on(self._on_service, self._on_service_update, self._on_service)
        self.services.on_any(lambda obj: self._service_changed(meta.key(obj)))
        self.slices.on_any(lambda obj: self._service_changed(_service_of(obj)))

    def find(self, method: bytes, host: bytes, url: bytes, head: Head) -> Backend | RouteAction | None:
        """Return the backend or action for a request, or None if no rule matches. Raises :class:`routes.BadPath`."""
        rule = self._routes.find(host, url, head.secure)
        if isinstance(rule, IngressRule):
            return rule.action(method, host, url, head)
        return self.backends.get(rule) if rule is not None else None

    async def run(self) -> None:
        """Build the routes once the informers have synced, then reconcile Ingresses until cancelled."""
        await self.informers.wait_synced()
        try:
            self._rebuild()
            await self._auth_secrets.wait_synced()
            self._rebuild()
            self.ready.set()
            await asyncio.gather(self.loop.run(), self.events.run())
        finally:
            if self._rebuild_timer is not None:
                self._rebuild_timer.cancel()
            self._external_names.keep(())
            await self._auth_secrets.stop()

    # --- event handlers

    def _service_changed(self, key: str | None) -> None:
        """Refresh the endpoints of a Service or an external name, and queue the Ingresses that route to it."""
        if key is None:
            return
        removed: set[Address] = self.backends.changed(key)
        if removed:
            self.on_gone(removed)
        self._external_names.keep(self.backends.by_source)
        aliases = {f"{target.namespace}/{target.service}" for target in self.backends.by_source.get(key, ())}
        for service in sorted({key, *aliases}):
            for ingress in self.ingresses.by_index("service", service):
                self.loop.queue.add(meta.key(ingress))

    def _on_service(self, service: Object) -> None:
        users = self.ingresses.by_index("service", meta.key(service))
        self._rebuild_soon(meta.key(ingress) for ingress in users if _reads_services(ingress))

    def _on_service_update(self, old: Object, new: Object) -> None:
        if services.traits(old) != services.traits(new):
            self._on_service(new)

    def _on_ingress(self, ingress: Object) -> None:
        self._rebuild_soon([meta.key(ingress)])

    def _on_ingress_update(self, old: Object, new: Object) -> None:
        if _routing_fields(old) != _routing_fields(new):
            self._on_ingress(new)
        else:
            self.loop.queue.add(meta.key(new))

    def _rebuild_users(self, index: str, obj: Object) -> None:
        self._rebuild_soon(map(meta.key, self.ingresses.by_index(index, meta.key(obj))))

    def _forget(self, key: str) -> None:
        self._reported.pop(key, None)
        self._problems_since.pop(key, None)
        self._announced.discard(key)

    # --- the routes

    def _rebuild_soon(self, keys: Iterable[str]) -> None:
        """Schedule a rebuild for these Ingresses, debounced so that a burst of changes causes only one."""
        self._changed.update(keys)
        if self._changed and self._rebuild_timer is None:
            self._rebuild_timer = asyncio.get_running_loop().call_later(self._rebuild_delay, self._rebuild)

    def _rebuild(self) -> None:
        """Rebuild the routes and certificates of the changed Ingresses and of those connected.

        Queue the changed ones, and those whose refusals or conflicts are different now.
        """
        if self._rebuild_timer is not None:
            self._rebuild_timer.cancel()
        self._rebuild_timer = None
        if self.informers.unsynced():
            return

        keys, hosts = self._connected(self._changed)
        previous = {key: self._outcome(key) for key in keys - self._changed}
        changed = [each for each in map(self.ingresses.get, sorted(self._changed)) if each and self.is_ours(each)]
        parsed = [self._read(ingress) for ingress in changed]
        self._replace_served(self._changed, parsed)
        for served in parsed:
            self._add_passwords(served)
            served.own_refusals = tuple(served.settings.refusals)
        all_served = [self._served[key] for key in sorted(keys) if key in self._served]
        for served in all_served:
            served.settings.refusals[:] = served.own_refusals

        host_names = {host.encode() for host in hosts}
        built, conflicts = table.build(all_served, self._site)
        self._routes.replace(host_names, built, with_default=_DEFAULT in hosts)
        self._tls_hosts -= host_names
        self._tls_hosts |= table.tls_hosts(all_served)
        secrets = {key: self.secrets.get(key) for ingress in changed for key in _secret_keys(ingress)}
        self._certificates.replace(hosts, certificates.wanted(served.ingress for served in all_served), secrets)

        for key in keys:
            self._conflicts.pop(key, None)
        for conflict in conflicts:
            self._conflicts.setdefault(conflict.ingress, []).append(conflict)
        for key in sorted(keys):
            if key in self._changed or self._outcome(key) != previous[key]:
                self.loop.queue.add(key)
        self._changed.clear()
        self._rebuild_delay = min(_REBUILD_DELAY + len(all_served) * _REBUILD_DELAY_PER_INGRESS, _MAX_REBUILD_DELAY)

    def _outcome(self, key: str) -> tuple[object, ...]:
        """Return what other Ingresses can change about one that is served."""
        return *self._served[key].settings.refusals, *self._conflicts.get(key, ())

    def _connected(self, changed: Iterable[str]) -> tuple[set[str], set[str]]:
        """Return these Ingresses with all of ours that shared hosts connect them to, or did; and the hosts."""
        keys = set(changed)
        hosts: set[str] = set()
        pending = [self._served[key].ingress for key in keys if key in self._served]
        pending += filter(self.is_ours, filter(None, map(self.ingresses.get, keys)))
        while pending:
            for host in _hosts(pending.pop()) - hosts:
                hosts.add(host)
                for other in self.ingresses.by_index("host", host):
                    if (key := meta.key(other)) not in keys and key in self._served:
                        keys.add(key)
                        pending.append(other)
        return keys, hosts

    def _replace_served(self, keys: Iterable[str], all_served: list[Served]) -> None:
        """Replace the Ingresses ``keys``, and let go of the backends and Secrets that only their old versions used."""
        previous = [self._served.pop(key) for key in keys if key in self._served]
        for served in all_served:
            self._served[served.key] = served
            self.backends.hold(_targets(served.ingress))
            self._secret_users.update(_secret_keys(served.ingress))
            if served.settings.auth:
                self._auth_secrets.hold(served.settings.auth.secret, served.key)
        for old in previous:
            self.backends.release(_targets(old.ingress))
            for key in _secret_keys(old.ingress):
                self._secret_users[key] -= 1
                if not self._secret_users[key]:
                    del self._secret_users[key]
                    self._certificates.forget([key])
            auth = self._served[old.key].settings.auth if old.key in self._served else None
            if old.settings.auth and (auth is None or auth.secret != old.settings.auth.secret):
                self._auth_secrets.release(old.settings.auth.secret, old.key)
        self._external_names.keep(self.backends.by_source)

    # --- one Ingress --------------------------------------------------------------------------------------------

    def is_ours(self, ingress: Object) -> bool:
        """Return whether the Ingress's class names this controller, or is a missing class that it stands in for."""
        ingress_class = self.classes.get(class_of(ingress))
        if ingress_class is None:
            return class_of(ingress) in self._stand_in_classes
        return bool((ingress_class.get("spec") or {}).get("controller") == self._controller)

    def _read(self, ingress: Object) -> Served:
        """Parse the annotations of an Ingress of ours, with what its class would read from its Services."""
        stand_in = class_of(ingress) if self.classes.get(class_of(ingress)) is None else ""
        parsed = settings.read(ingress, stand_in=stand_in)
        if _reads_services(ingress):
            for service in filter(None, map(self.services.get, sorted(_services(ingress)))):
                services.apply(parsed, stand_in, service)
        return Served(ingress, parsed, stand_in)

    def _add_passwords(self, served: Served) -> None:
        """Attach the passwords for basic authentication. An Ingress without any usable one is refused."""
        auth = served.settings.auth
        if auth is None:
            return
        served.waiting = not self._auth_secrets.is_known(auth.secret)
        passwords = self._auth_secrets.passwords(auth)
        served.passwords = passwords
        problem = "there is no such Secret" if passwords is None else passwords.problem
        message = f"{NGINX}auth-secret: Secret {meta.split_key(auth.secret)[1]}: {problem}"
        if not passwords:
            served.settings.refusals.append(message)
        elif problem:
            served.settings.warnings.append(
                (settings.INVALID, f"{message}; those users cannot log in: hash them again")
            )

    async def reconcile(self, key: str) -> None:
        """Record events for an Ingress's problems, and publish or withdraw our address in its status."""
        ingress = self.ingresses.get(key)
        if ingress is None:
            self._forget(key)
            return
        served = self._served.get(key)
        if key in self._changed or (served is not None and served.waiting):
            return  # the rebuild of the routes queues it again

        self._record_problems(key, ingress, frozenset(self.problems(ingress)))
        self._announce_stand_in(key, ingress, served)

        published = ((ingress.get("status") or {}).get("loadBalancer") or {}).get("ingress") or []
        if served is not None and not served.settings.refusals:
            wanted = [self._status_entry]
        else:
            wanted = [entry for entry in published if entry != self._status_entry]
        if published != wanted:
            namespace, name = meta.split_key(key)
            patch = {"status": {"loadBalancer": {"ingress": wanted or None}}}
            await self._api.patch(name, patch, namespace, subresource="status")

    def _announce_stand_in(self, key: str, ingress: Object, served: Served | None) -> None:
        """Record an event when we begin or cease to stand in for the Ingress's class."""
        name = class_of(ingress)
        if served is None:
            if key in self._announced and name in self._stand_in_classes:
                message = f"IngressClass {name} exists, so the built-in controller leaves this Ingress"
                self.events.event(ingress, "Normal", "SteppedBack", f"{message} to its controller")
            self._announced.discard(key)
        elif served.stand_in and not served.settings.refusals and key not in self._announced:
            self._announced.add(key)
            message = f"there is no IngressClass {name}, so the built-in controller serves this Ingress until there is"
            self.events.event(ingress, "Normal", "StandingIn", message)

    def _record_problems(self, key: str, ingress: Object, problems: frozenset[Problem]) -> None:
        """Record an event for each new problem. One that involves other objects must first last a few seconds."""
        reported = self._reported.get(key, frozenset()) & problems
        for reason, message in sorted(problems - reported):
            if reason in _ANNOTATION_REASONS:
                self.events.event(ingress, "Warning", reason, message)
                reported |= {(reason, message)}
        now = asyncio.get_running_loop().time()
        if problems == reported:
            self._problems_since.pop(key, None)
        elif now - self._problems_since.setdefault(key, now) < _REPORT_DELAY:
            self.loop.queue.add_after(key, _REPORT_DELAY + 0.1)
        else:
            for reason, message in sorted(problems - reported):
                self.events.event(ingress, "Warning", reason, message)
            reported = problems
            del self._problems_since[key]
        self._reported[key] = reported

    def problems(self, ingress: Object) -> Iterable[Problem]:
        """Yield (reason, message) for everything that keeps part or all of the Ingress from being served."""
        name = class_of(ingress)
        namespace = ingress["metadata"]["namespace"]
        if not self.is_ours(ingress):
            if name and self.classes.get(name) is None:
                ours = [c for c in self.classes.list() if c["spec"].get("controller") == self._controller]
                hint = f"; there is {', '.join(sorted(map(meta.name, ours)))}" if ours else ""
                yield "IngressClassNotFound", f"not served: there is no IngressClass {name}{hint}"
            return
        if (served := self._served.get(meta.key(ingress))) is not None:
            yield from _annotation_problems(served.settings)
        for backend in routes.backends(ingress):
            error = self.backends.get(routes.target(ingress, backend)).error
            if error:
                yield "BackendNotServed", error
        for secret in _secret_names(ingress):
            error = self._certificates.error(f"{namespace}/{secret}")
            if error:
                yield "CertificateNotServed", f"Secret {secret}: {error}"
        for conflict in self._conflicts.get(meta.key(ingress), ()):
            # Do not reveal object names from another namespace.
            holder = conflict.holder if conflict.holder.startswith(f"{namespace}/") else "one of another namespace"
            yield "PathTaken", f"{conflict.what} belongs to an older Ingress, {holder}"


def _annotation_problems(parsed: settings.Settings) -> Iterator[Problem]:
    """Yield the refusals as one problem, then the warnings. Those beyond the limit are summarized by name."""
    if parsed.refusals:
        yield "NotServed", f"not served: {'; '.join(dict.fromkeys(parsed.refusals))}"
    for reason in _ANNOTATION_REASONS:
        messages = [message for kind, message in parsed.warnings if kind == reason]
        yield from ((reason, message) for message in messages[:_MAX_SIMILAR_EVENTS])
        other_annotations = [message.split()[0].rstrip(":") for message in messages[_MAX_SIMILAR_EVENTS:]]
        if other_annotations:
            names = ", ".join(other_annotations).replace(f", {NGINX}", ", ")
            yield reason, f"{names}: these are ignored too"


def _reads_services(ingress: Object) -> bool:
    """Return whether an Ingress's settings may depend on its Services."""
    return class_of(ingress) == "traefik" or NGINX + "service-upstream" in meta.annotations(ingress)


def _routing_fields(ingress: Object) -> tuple[object, ...]:
    return ingress.get("spec"), meta.annotations(ingress), routes.age(ingress)


def _hosts(ingress: Object) -> set[str]:
    """Return what an Ingress may compete for: the hosts of its rules and certificates, and the default backend."""
    spec = ingress.get("spec") or {}
    hosts = {host for host, _ in routes.http_paths(ingress)}
    hosts.update(host for entry in spec.get("tls") or () for host in entry.get("hosts") or ())
    if spec.get("defaultBackend"):
        hosts.add(_DEFAULT)
    return set(map(str.lower, hosts))


def _secret_keys(ingress: Object) -> set[str]:
    return {f"{meta.namespace(ingress)}/{name}" for name in _secret_names(ingress)}


def _targets(ingress: Object) -> set[routes.Target]:
    return {routes.target(ingress, backend) for backend in routes.backends(ingress)}


def _secret_names(ingress: Object) -> set[str]:
    return {entry["secretName"] for entry in (ingress.get("spec") or {}).get("tls") or () if entry.get("secretName")}


def _services(ingress: Object) -> set[str]:
    """Return the keys of the Services that an Ingress routes to."""
    return {f"{target.namespace}/{target.service}" for target in _targets(ingress) if target.service}


def _service_of(endpoint_slice: Object) -> str | None:
    """Return the key of the Service that an EndpointSlice belongs to."""
    name = meta.labels(endpoint_slice).get(SERVICE_LABEL)
    return f"{meta.namespace(endpoint_slice)}/{name}" if name else None
