"""Provisions load balancers for Services of type LoadBalancer. Upstream: the cloud provider's service controller.

Services with a ``loadBalancerClass`` are ignored. A finalizer keeps a Service until its load balancer is deleted.
Unlike upstream, this controller leaves a Service to any other that writes its address.
"""

import asyncio
import contextlib
import logging
from collections import Counter
from typing import Any

from minik8s.api import sourceranges, standinports
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.cloud import ownership
from minik8s.cloud.machineports import MachinePorts
from minik8s.cloud.provider import CloudError, HasStandIns, Provider, Unservable
from minik8s.kubeclient import ApiError, Client, Controller, EventRecorder, InformerFactory, TransportError

log = logging.getLogger(__name__)

FINALIZER = "service.kubernetes.io/load-balancer-cleanup"
_EXCLUDED = "node.kubernetes.io/exclude-from-external-load-balancers"
_SERVICE_LABEL = "kubernetes.io/service-name"
_RETRY_SECONDS = 10.0
_SCHEMES = {80: "http", 443: "https"}
#: Another controller whose pool is exhausted only clears the Service's address. After this many times, we yield.
_MAX_REMOVALS = 3
#: Spec fields whose changes are recorded as events, with upstream's reasons.
_CHANGE_REASONS = {
    "type": "Type",
    "loadBalancerSourceRanges": "LoadBalancerSourceRanges",
    "loadBalancerIP": "LoadbalancerIP",
    "externalTrafficPolicy": "ExternalTrafficPolicy",
    "healthCheckNodePort": "HealthCheckNodePort",
}


class ServiceController:
    """Keeps a load balancer for each LoadBalancer Service. If not ``enabled``, it only deletes earlier ones.

    With ``machine_ports``, a Service's status also lists the addresses of the machines that serve it.
    """

    def __init__(
        self,
        client: Client,
        informers: InformerFactory,
        provider: Provider,
        *,
        enabled: bool = True,
        machine_ports: MachinePorts | None = None,
    ) -> None:
        self._machine_ports = machine_ports
        self._obstacles: dict[str, str] = {}
        self._enabled = enabled
        self._removals: Counter[str] = Counter()
        self._provider = provider
        self._api = client.resource("v1", "services")
        self.events = EventRecorder(client, "service-controller")
        self._services = informers.informer("v1", "services")
        self._nodes = informers.informer("v1", "nodes")
        self._slices = informers.informer("discovery.k8s.io/v1", "endpointslices")
        self._slices.add_index("service", service_of)
        self.controller = Controller("service", self.reconcile, subject=self._services.get)
        self._backends: dict[str, frozenset[str]] = {}
        self._services.on(self._added, self._updated, self._deleted)
        self._nodes.on(self._nodes_changed, self._node_updated, self._nodes_changed)
        self._slices.on_any(self._slice_changed)

    async def run(self) -> None:
        """Reconcile Services until cancelled, starting with those that have an address so that they keep it."""
        await asyncio.gather(*(informer.wait_synced() for informer in (self._services, self._nodes, self._slices)))
        with_address = [
            service for service in self._services.list() if wants_balancer(service) and _ingress_entries(service)
        ]
        for service in sorted(
            with_address, key=_requests_other_address
        ):  # the requested address may be another Service's
            with contextlib.suppress(ApiError, TransportError):  # it is in the queue as well
                await self.reconcile(meta.key(service))
        await asyncio.gather(self.controller.run(), self.events.run())

    # --- event handlers

    def _added(self, service: Object) -> None:
        if wants_balancer(service) or meta.has_finalizer(service, FINALIZER):
            self.controller.queue.add(meta.key(service))

    def _updated(self, old: Object, new: Object) -> None:
        if wants_balancer(old) or wants_balancer(new):
            for field, reason in _CHANGE_REASONS.items():
                old_value = old["spec"].get(field)
                new_value = new["spec"].get(field)
                if old_value != new_value:
                    self.events.event(
                        new, "Normal", reason, f"{_format_value(old_value)} -> {_format_value(new_value)}"
                    )
        if wants_balancer(new) and _ingress_entries(old) and not _ingress_entries(new):
            self._removals[meta.key(new)] += 1
        self._added(new)
        if self._machine_ports and wants_balancer(old) and old["spec"] != new["spec"]:  # its ports may be free now
            self._nodes_changed(new)

    def _deleted(self, service: Object) -> None:
        self._removals.pop(meta.key(service), None)
        self._obstacles.pop(meta.key(service), None)
        if self._machine_ports and wants_balancer(service):
            self._nodes_changed(service)
        self.controller.queue.add(meta.key(service))

    def _node_updated(self, old: Object, new: Object) -> None:
        if _is_eligible(old) != _is_eligible(new) or _addresses(old) != _addresses(new):
            self._nodes_changed(new)

    def _slice_changed(self, endpoint_slice: Object) -> None:
        for key in service_of(endpoint_slice):
            if key in self._backends:
                self.controller.queue.add(key)

    def _nodes_changed(self, _: Object) -> None:
        for key in self._backends:
            self.controller.queue.add(key)

    # --- one Service

    async def reconcile(self, key: str) -> None:
        service = self._services.get(key)
        if service is None:
            self._backends.pop(key, None)
            await self._provider.delete_balancer(key)
        elif not (self._enabled and wants_balancer(service)) or meta.is_deleting(service):
            await self._release(key, service)
        elif reason := self._reason_to_yield(key, service):
            if key in self._backends:
                self.events.event(
                    service, "Normal", "SteppedBack", f"{reason}, so the built-in load balancer leaves it"
                )
            await self._release(key, service)
        else:
            try:
                await self._ensure(key, service)
            except CloudError as error:
                message = f"Error syncing load balancer: failed to ensure load balancer: {error}"
                self.events.event(service, "Warning", "SyncLoadBalancerFailed", message)
                self.controller.queue.add_after(key, _RETRY_SECONDS)

    def _reason_to_yield(self, key: str, service: Object) -> str:
        """Return why the Service is another controller's, or "" if it is ours to serve."""
        if publisher := ownership.other_publisher(service):
            return f"{publisher} has given the Service an address"
        if self._removals[key] >= _MAX_REMOVALS:
            return "another controller keeps removing the Service's address"
        return ""

    async def _release(self, key: str, service: Object) -> None:
        """Delete our load balancer of a Service that we no longer serve, if it has one."""
        has_other_controller = not self._enabled or bool(ownership.other_publisher(service))
        is_others = has_other_controller and ownership.is_others_finalizer(service, FINALIZER)
        if meta.has_finalizer(service, FINALIZER) and not is_others:
            await self._delete(key, service)
        elif self._backends.pop(key, None) is not None:
            await self._provider.delete_balancer(key)

    async def _ensure(self, key: str, service: Object) -> None:
        """Add the finalizer, create or update the load balancer, and write its address to the Service's status."""
        nodes = self.nodes_for(service)
        names = frozenset(meta.name(node) for node in nodes)
        old_names = self._backends.get(key)
        is_new = not _ingress_entries(service)
        if is_new:
            self.events.event(service, "Normal", "EnsuringLoadBalancer", "Ensuring load balancer")
        if not any(map(_is_eligible, self._nodes.list())) and old_names != names:
            message = "There are no available nodes for LoadBalancer"
            self.events.event(service, "Warning", "UnAvailableLoadBalancer", message)
        if not meta.has_finalizer(service, FINALIZER):
            service = await self._set_finalizers(service, [*meta.finalizers(service), FINALIZER])
        self._backends[key] = names
        try:
            ingress = await self._provider.ensure_balancer(service, nodes)
        except CloudError as error:
            self._backends[key] = frozenset()
            if isinstance(error, Unservable):
                await self._provider.delete_balancer(key)
                if _ingress_entries(service):
                    await self._set_ingress(service, [])
                    self._removals[key] -= 1  # this one is not another controller's
            raise
        if isinstance(self._provider, HasStandIns):  # before the address, with which clients expect them
            service = await self._record_stand_ins(service, self._provider.stand_ins.get(key, {}), ingress[0]["ip"])
        ingress = [*ingress, *({"ip": address} for address in self._machine_addresses(key, service, nodes))]
        if [entry.get("ip") for entry in ingress] != [entry.get("ip") for entry in _ingress_entries(service)]:
            await self._set_ingress(service, ingress)
        if is_new:
            self.events.event(service, "Normal", "EnsuredLoadBalancer", "Ensured load balancer")
        elif old_names is not None and old_names != names:
            self.events.event(service, "Normal", "UpdatedLoadBalancer", "Updated load balancer with new hosts")

    async def _record_stand_ins(self, service: Object, stand_ins: dict[int, int], address: str = "") -> Object:
        """Write the stand-in ports into the Service's annotation, and record their URLs as events."""
        wanted = standinports.annotation(stand_ins) or None
        if (service["metadata"].get("annotations") or {}).get(standinports.ANNOTATION) == wanted:
            return service
        metadata = {"resourceVersion": service["metadata"]["resourceVersion"]}
        service = await self._patch(
            service, {"metadata": {**metadata, "annotations": {standinports.ANNOTATION: wanted}}}
        )
        for port, stand_in in stand_ins.items():
            place = f"{_SCHEMES[port]}://{address}:{stand_in}/" if port in _SCHEMES else f"{address}:{stand_in}"
            message = f"Port {port} cannot be opened on this machine: from there, use {place}"
            self.events.event(service, "Normal", "StandInPort", message)
        return service

    def _machine_addresses(self, key: str, service: Object, nodes: list[Object]) -> list[str]:
        """Return the machines' addresses at which the Service is to answer. Record an event if it cannot."""
        if self._machine_ports is None or not sourceranges.serves_family(service, 4):
            return []
        rivals = [other for other in self._services.list() if wants_balancer(other)]
        obstacle = self._machine_ports.obstacle(service, rivals)
        if obstacle and obstacle != self._obstacles.get(key):
            self.events.event(
                service, "Warning", "NotPublished", f"not published at the machines' addresses: {obstacle}"
            )
        self._obstacles[key] = obstacle
        return [] if obstacle else self._machine_ports.addresses(nodes)

    async def _delete(self, key: str, service: Object) -> None:
        """Delete the load balancer, clear the Service's address, and remove the finalizer."""
        self.events.event(service, "Normal", "DeletingLoadBalancer", "Deleting load balancer")
        self._backends.pop(key, None)
        await self._provider.delete_balancer(key)
        if _ingress_entries(service) and not meta.is_deleting(service) and not ownership.other_publisher(service):
            service = await self._set_ingress(service, [])
        try:
            service = await self._record_stand_ins(service, {})
            await self._set_finalizers(service, [f for f in meta.finalizers(service) if f != FINALIZER])
        except ApiError as error:
            if not error.not_found:
                raise
        self.events.event(service, "Normal", "DeletedLoadBalancer", "Deleted load balancer")

    def nodes_for(self, service: Object) -> list[Object]:
        """Return the Service's backend nodes: all eligible ones or, with ``externalTrafficPolicy: Local``, those with
        endpoints.
        """
        nodes = [node for node in self._nodes.list() if _is_eligible(node)]
        if service["spec"].get("externalTrafficPolicy") != "Local":
            return nodes
        ready = set()
        for endpoint_slice in self._slices.by_index("service", meta.key(service)):
            for endpoint in endpoint_slice.get("endpoints") or ():
                if (endpoint.get("conditions") or {}).get("ready") is not False:
                    ready.add(endpoint.get("nodeName"))
        return [node for node in nodes if meta.name(node) in ready]

    async def _set_finalizers(self, service: Object, finalizers: list[str]) -> Object:
        metadata = {"resourceVersion": service["metadata"]["resourceVersion"], "finalizers": finalizers or None}
        return await self._patch(service, {"metadata": metadata})

    async def _set_ingress(self, service: Object, ingress: list[Object]) -> Object:
        """Write the Service's addresses, unless it has changed: another controller may just have written its own."""
        metadata = {"resourceVersion": service["metadata"]["resourceVersion"]}
        status = {"loadBalancer": {"ingress": ingress or None}}
        return await self._patch(service, {"metadata": metadata, "status": status}, "status")

    async def _patch(self, service: Object, patch: Object, subresource: str = "") -> Object:
        return await self._api.patch(
            meta.name(service),
            patch,
            meta.namespace(service),
            subresource=subresource,
            field_manager=ownership.MANAGER,
        )


def wants_balancer(service: Object) -> bool:
    spec = service.get("spec") or {}
    return spec.get("type") == "LoadBalancer" and not spec.get("loadBalancerClass")


def _ingress_entries(service: Object) -> list[Object]:
    return ((service.get("status") or {}).get("loadBalancer") or {}).get("ingress") or []


def _requests_other_address(service: Object) -> bool:
    """Return whether ``spec.loadBalancerIP`` requests an address other than the Service's current one."""
    requested = service["spec"].get("loadBalancerIP")
    return bool(requested) and all(entry.get("ip") != requested for entry in _ingress_entries(service))


def _is_eligible(node: Object) -> bool:
    """Return whether the Node may be a load balancer backend."""
    is_excluded = _EXCLUDED in (node["metadata"].get("labels") or {})
    return meta.condition_is_true(node, "Ready") and not is_excluded and not meta.is_deleting(node)


def _addresses(node: Object) -> Any:
    return (node.get("status") or {}).get("addresses"), node["metadata"].get("annotations")


def service_of(endpoint_slice: Object) -> list[str]:
    name = (endpoint_slice["metadata"].get("labels") or {}).get(_SERVICE_LABEL)
    return [f"{endpoint_slice['metadata']['namespace']}/{name}"] if name else []


def _format_value(value: Any) -> str:
    """Format a field value for an event message as Go would."""
    return f"[{' '.join(value)}]" if isinstance(value, list) else str(value or "")
