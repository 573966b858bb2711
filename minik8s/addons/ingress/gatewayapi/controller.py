"""The Gateway API controller: opens listening sockets, and writes the status of classes, Gateways and routes."""

import asyncio
import logging
from collections.abc import Callable, Iterable, Mapping
from ipaddress import IPv4Network
from typing import Any

from minik8s.addons.ingress.backends import Backends
from minik8s.addons.ingress.certificates import Certificates
from minik8s.addons.ingress.downstream import ClientProtocol, Find, ProxyState
from minik8s.addons.ingress.gatewayapi import CONTROLLER, GROUP
from minik8s.addons.ingress.gatewayapi.attachment import (
    Attached,
    ClusterState,
    Condition,
    attach,
    http2_ports,
    services_of,
)
from minik8s.apimachinery import meta
from minik8s.apimachinery.addresses import ipv4
from minik8s.apimachinery.addresspool import AddressPool, Unavailable
from minik8s.apimachinery.meta import Object
from minik8s.componentbase.process import first_failure
from minik8s.kubeclient import ApiError, Client, Informer, TransportError
from minik8s.kubeclient.definitions import CustomResourceInformer
from minik8s.kubeclient.informer import without_managed_fields
from minik8s.net.listeners import listen
from minik8s.net.tls.tlsfiles import TlsFiles
from minik8s.util.errors import error_text

log = logging.getLogger(__name__)

type Place = tuple[str, int]  # (Gateway, port)
_VERSION = f"{GROUP}/v1"
_RETRY_SECONDS = 1.0
_BACKLOG = 1024
#: The names of the Gateway API's conformance suite, sorted as the API requires.
_FEATURES = (
    "Gateway", "GatewayAddressEmpty", "GatewayHTTPListenerIsolation", "GatewayPort8080",
    "HTTPRoute", "HTTPRoute303RedirectStatusCode", "HTTPRoute307RedirectStatusCode", "HTTPRoute308RedirectStatusCode",
    "HTTPRouteBackendProtocolWebSocket", "HTTPRouteBackendRequestHeaderModification", "HTTPRouteBackendTimeout",
    "HTTPRouteDestinationPortMatching", "HTTPRouteHostRewrite", "HTTPRouteMethodMatching", "HTTPRouteNamedRouteRule",
    "HTTPRouteParentRefPort", "HTTPRoutePathRedirect", "HTTPRoutePathRewrite", "HTTPRoutePortRedirect",
    "HTTPRouteQueryParamMatching", "HTTPRouteRequestTimeout", "HTTPRouteResponseHeaderModification",
    "HTTPRouteSchemeRedirect", "ReferenceGrant",
)  # fmt: skip
_INVALID_PARAMETERS = Condition("Accepted", False, "InvalidParameters", "this controller takes no parametersRef")


class GatewayController:
    """Serves Gateways on addresses from ``pool``. The caller runs the ``services`` and ``secrets`` informers."""

    def __init__(
        self,
        client: Client,
        front: ProxyState,
        pool: str,
        *,
        backends: Backends,
        services: Informer,
        secrets: Informer,
        make_default: Callable[[], TlsFiles],
    ) -> None:
        self._client = client
        self._proxy = front
        self._make_default = make_default
        self._backends = backends
        self._services = services
        self._secrets = secrets
        self._pool = AddressPool(IPv4Network(pool))
        self._classes = CustomResourceInformer(client, _VERSION, "gatewayclasses")
        self._gateways = CustomResourceInformer(client, _VERSION, "gateways")
        self._routes = CustomResourceInformer(client, _VERSION, "httproutes")
        self._grants = CustomResourceInformer(client, f"{GROUP}/v1beta1", "referencegrants")
        self._namespaces = Informer(client.resource("v1", "namespaces"), transform=without_managed_fields)
        self._attached = Attached()
        self._servers: dict[Place, tuple[str, asyncio.Server]] = {}  # each with the address that it listens on
        self._addressed: set[str] = set()
        self._certificates: dict[Place, Certificates] = {}
        self._unavailable: dict[Place, str] = {}
        self._changed = asyncio.Event()
        self._is_stale = True  # whether all routes must be attached anew
        self._changed_routes: set[str] = set()
        self._unreported: set[str] = set()  # routes whose status may differ from their conditions
        #: What the attachment has looked at.
        self._used_secrets: set[str] = set()
        self._used_namespaces: set[str] = set()
        self._routes.add_index("service", services_of)
        self._routes.on_any(lambda route: self._on_routes([route]))
        services.on(self._on_service, self._on_service_update, self._on_service)
        for informer in (self._classes, self._gateways, self._grants):
            informer.on(self._invalidate, self._on_update, self._invalidate)
        secrets.on_any(lambda secret: self._invalidate_if(meta.key(secret) in self._used_secrets))
        self._namespaces.on_any(lambda namespace: self._invalidate_if(meta.name(namespace) in self._used_namespaces))

    def _on_routes(self, routes: Iterable[Object]) -> None:
        self._changed_routes.update(map(meta.key, routes))
        self._changed.set()

    def _on_service_update(self, old: Object, new: Object) -> None:
        if http2_ports(old) != http2_ports(new):
            self._on_service(new)

    def _on_service(self, service: Object) -> None:
        self._on_routes(self._routes.by_index("service", meta.key(service)))

    def _on_update(self, old: Object, new: Object) -> None:
        self._invalidate_if(old.get("spec") != new.get("spec"))

    def _invalidate(self, _: Object) -> None:
        self._invalidate_if(True)

    def _invalidate_if(self, is_stale: bool) -> None:
        self._is_stale = self._is_stale or is_stale
        self._changed.set()

    async def run(self) -> None:
        """Sync listeners and statuses after every change, until cancelled."""
        informers = (self._classes, self._gateways, self._routes, self._grants, self._namespaces)
        running = asyncio.create_task(first_failure(*(informer.run() for informer in informers)))
        try:
            for informer in informers:
                await informer.wait_synced()
            log.info("serving Gateways of classes whose controller is %s", CONTROLLER)
            while True:
                await self._changed.wait()
                self._changed.clear()
                try:
                    await self._sync()
                except (ApiError, TransportError) as error:
                    log.info("gateways: %s", error_text(error))
                    asyncio.get_running_loop().call_later(_RETRY_SECONDS, self._changed.set)
                except Exception:  # Ingresses are served all the same
                    log.exception("gateways: sync failed")
        finally:
            running.cancel()
            for _, server in self._servers.values():
                server.close()
            await asyncio.gather(running, return_exceptions=True)

    async def _sync(self) -> None:
        """Allocate addresses, update the routing tables and the listening sockets, and write what status changed."""
        classes = [c for c in self._classes.list() if c["spec"].get("controllerName") == CONTROLLER]
        class_names = set(map(meta.name, classes))
        ours = [gateway for gateway in self._gateways.list() if gateway["spec"].get("gatewayClassName") in class_names]
        gateways = [gateway for gateway in ours if not _has_parameters(gateway)]

        # Gateways that already have an address go first, so that they keep it.
        gateways.sort(key=lambda gateway: not (gateway.get("status") or {}).get("addresses"))
        for key in self._addressed - {meta.key(gateway) for gateway in gateways}:
            self._pool.release(key)
        addresses = {meta.key(gateway): self._address(gateway) for gateway in gateways}
        self._addressed = set(addresses)

        if self._is_stale or self._unavailable:
            self._unavailable.clear()  # a port that was taken may be free by now
            self._attach(gateways)
        self._attach_changed()
        if await self._listen({key: address for key, address in addresses.items() if ipv4(address)}):
            self._attach(gateways)  # report the ports that could not be bound

        for gateway in filter(_has_parameters, ours):
            await self._write_status("gateways", gateway, _invalid_parameters_status(gateway))
        for gateway in gateways:
            await self._write_status("gateways", gateway, self._gateway_status(gateway, addresses[meta.key(gateway)]))
        for key in sorted(self._unreported):
            route = self._routes.get(key)
            if route is not None and key not in self._changed_routes:  # else the next sync reports it
                await self._write_status("httproutes", route, self._route_status(route))
            self._unreported.discard(key)
        for gateway_class in classes:
            await self._write_class_status(gateway_class)

    async def _write_class_status(self, gateway_class: Object) -> None:
        status = _class_status(gateway_class)
        try:
            await self._write_status("gatewayclasses", gateway_class, status)
        except ApiError as error:
            if error.reason != "Invalid":
                raise
            # Before v1.2, the experimental CRD has strings in supportedFeatures.
            await self._write_status("gatewayclasses", gateway_class, {"conditions": status["conditions"]})

    def _attach(self, gateways: list[Object]) -> None:
        """Build the listeners anew, and attach all routes to them."""
        self._used_secrets.clear()
        self._used_namespaces.clear()
        previous = self._attached
        self._attached = attach(gateways, self._routes.list(), self._cluster())
        for route in self._attached.routes.values():
            self._backends.hold(route.targets)
        for route in previous.routes.values():
            self._backends.release(route.targets)
        self._changed_routes.clear()
        self._unreported.update(self._attached.routes)
        self._is_stale = False

    def _attach_changed(self) -> None:
        """Replace the routes that have changed, or whose Services have."""
        cluster = self._cluster()
        for key in self._changed_routes:
            previous_targets = self._attached.detach(key)
            if (route := self._routes.get(key)) is not None:
                self._backends.hold(self._attached.attach(route, cluster))
            self._backends.release(previous_targets)
        self._unreported |= self._changed_routes
        self._changed_routes.clear()

    def _cluster(self) -> ClusterState:
        return ClusterState(
            grants=self._grants.list(),
            labels_of=self._labels_of,
            service_of=self._services.get,
            certificate_of=self._certificate_problem,
            backend_of=self._backends.get_direct,
            unavailable=self._unavailable,
        )

    def _certificate_problem(self, key: str) -> str:
        self._used_secrets.add(key)
        return Certificates.problem(self._secrets.get(key))

    def _labels_of(self, name: str) -> Mapping[str, str]:
        self._used_namespaces.add(name)
        namespace = self._namespaces.get(name)
        return meta.labels(namespace) if namespace else {}

    # --- sockets ------------------------------------------------------------------------------------------------

    def _address(self, gateway: Object) -> str:
        """Allocate the Gateway's IP address from the pool. If none is available, return the error message instead."""
        requested = [
            a.get("value") or "" for a in gateway["spec"].get("addresses") or () if a.get("type") != "Hostname"
        ]
        current = ((gateway.get("status") or {}).get("addresses") or [{}])[0].get("value")
        try:
            return str(self._pool.claim(meta.key(gateway), next(iter(requested), ""), ipv4(current)))
        except Unavailable as error:
            return str(error)

    async def _listen(self, addresses: Mapping[str, str]) -> bool:
        """Open and close listening sockets to match the Gateways. Return True if one could not be opened."""
        wanted = {(key, port): addresses[key] for key, port in self._attached.ports if key in addresses}
        tls = self._attached.secrets
        for place, (address, server) in list(self._servers.items()):
            if wanted.get(place) != address or (place in self._certificates) != (place in tls):
                server.close()
                del self._servers[place]
                self._certificates.pop(place, None)
        for place, hosts in tls.items():
            if place not in self._certificates:
                self._certificates[place] = Certificates(self._make_default(), deep=True)
            self._certificates[place].update(hosts, {key: self._secrets.get(key) for key in hosts.values()})
        for place, address in wanted.items():
            if place not in self._servers:
                await self._open(place, address)
        return bool(self._unavailable)

    async def _open(self, place: Place, address: str) -> None:
        """Listen on one port of a Gateway, or record why that failed."""
        certificates = self._certificates.get(place)
        _, port = place
        scheme = "https" if certificates else "http"
        find = self._find_at(place)
        try:
            server = await asyncio.get_running_loop().create_server(
                lambda: ClientProtocol(self._proxy, find, scheme, port),
                sock=listen(address, port),
                backlog=_BACKLOG,
                ssl=certificates.front if certificates else None,
            )
        except OSError as error:
            self._unavailable[place] = str(error)
        else:
            self._servers[place] = address, server

    def _find_at(self, place: Place) -> Find:
        """Return a route lookup for one port of a Gateway, which always uses the newest table."""

        def find(*request: Any) -> Any:
            port = self._attached.ports.get(place)
            return port.find(*request) if port is not None else None

        return find

    # --- status

    def _gateway_status(self, gateway: Object, address: str) -> Object:
        states = self._attached.listeners[meta.key(gateway)]
        has_address = ipv4(address) is not None
        all_valid = all(state.open for state in states)
        accepted = Condition("Accepted", True, "Accepted" if all_valid else "ListenersNotValid")
        programmed = Condition("Programmed", any(state.open for state in states), "Programmed")
        if not has_address:
            programmed = Condition("Programmed", False, "AddressNotUsable", address)
        elif not programmed.holds:
            accepted = Condition("Accepted", False, "ListenersNotValid", "no listener can be served")
            programmed = Condition("Programmed", False, "Invalid")
        status = gateway.get("status") or {}
        previous = {listener["name"]: listener for listener in status.get("listeners") or ()}
        listeners = [
            {
                "name": state.spec["name"],
                "attachedRoutes": state.attached,
                "supportedKinds": state.kinds,
                "conditions": _conditions(previous.get(state.spec["name"]), state.conditions, gateway),
            }
            for state in states
        ]
        return {
            "addresses": [{"type": "IPAddress", "value": address}] if has_address else None,
            "conditions": _conditions(status, [accepted, programmed], gateway),
            "listeners": listeners,
        }

    def _route_status(self, route: Object) -> Object:
        """Return the route's status, keeping the parent entries of other controllers."""
        before = (route.get("status") or {}).get("parents") or []
        others = [entry for entry in before if entry.get("controllerName") != CONTROLLER]
        ours = []
        for parent, computed in self._attached.route_conditions.get(meta.key(route), ()):
            previous = next(
                (entry for entry in before if entry.get("parentRef") == parent and entry not in others), None
            )
            conditions = _conditions(previous, computed, route)
            ours.append({"parentRef": parent, "controllerName": CONTROLLER, "conditions": conditions})
        return {"parents": others + ours}

    async def _write_status(self, plural: str, obj: Object, status: Object) -> None:
        """Patch an object's status, unless it already has these values."""
        before = obj.get("status") or {}
        if all((before.get(field) or None) == (value or None) for field, value in status.items()):
            return
        namespace, name = (
            meta.split_key(meta.key(obj)) if "namespace" in obj["metadata"] else ("", obj["metadata"]["name"])
        )
        patch = {"metadata": {"resourceVersion": obj["metadata"]["resourceVersion"]}, "status": status}
        try:
            await self._client.resource(_VERSION, plural).patch(name, patch, namespace or None, subresource="status")
        except ApiError as error:
            if not (error.conflict or error.not_found):  # a watch event will trigger another sync
                raise


def _has_parameters(gateway: Object) -> bool:
    return bool((gateway["spec"].get("infrastructure") or {}).get("parametersRef"))


def _class_status(gateway_class: Object) -> Object:
    accepted = Condition("Accepted", True, "Accepted")
    return {
        "conditions": _conditions(gateway_class.get("status"), [accepted], gateway_class),
        "supportedFeatures": [{"name": name} for name in _FEATURES],
    }


def _invalid_parameters_status(gateway: Object) -> Object:
    conditions = [_INVALID_PARAMETERS, Condition("Programmed", False, "Invalid")]
    return {"addresses": None, "conditions": _conditions(gateway.get("status"), conditions, gateway), "listeners": None}


def _conditions(before: Object | None, conditions: Iterable[Condition], obj: Object) -> list[Object]:
    """Return the conditions in API form, keeping ``lastTransitionTime`` where the status is unchanged."""
    conditions = list(conditions)
    types = {condition.type for condition in conditions}
    status: Object = {"conditions": [c for c in (before or {}).get("conditions") or () if c.get("type") in types]}
    for condition in conditions:
        meta.set_condition(
            status,
            {
                "type": condition.type,
                "status": "True" if condition.holds else "False",
                "reason": condition.reason,
                "message": condition.message,
                "observedGeneration": obj["metadata"].get("generation", 1),
            },
        )
    return list(status["conditions"])
