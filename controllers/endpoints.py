"""Maintains the legacy Endpoints object of each Service that has a selector. Upstream: ``pkg/controller/endpoint``."""

import asyncio
import ipaddress
import math
from collections.abc import Iterable
from itertools import chain
from typing import override

from minik8s.api.pod import is_ready, is_terminal
from minik8s.apimachinery import meta, v1
from minik8s.controllers.loop import BaseController, Context
from minik8s.controllers.util import pods
from minik8s.controllers.util.throttle import SyncThrottle
from minik8s.kubeclient import ApiError, Informer, ResourceClient

type _Port = tuple[str, str, int, str]
type PortKey = tuple[_Port, ...]
#: The ready and the unready addresses of a subset.
type _Addresses = tuple[list[v1.EndpointAddress], list[v1.EndpointAddress]]

HEADLESS = "service.kubernetes.io/headless"
MANAGED_BY = "endpoints.kubernetes.io/managed-by"
_MANAGER = "endpoint-controller"
OVER_CAPACITY = "endpoints.kubernetes.io/over-capacity"
#: Endpoints are truncated to this many addresses; EndpointSlices have no such limit.
CAPACITY = 1000


def target_port(pod: v1.Pod, port: v1.ServicePort) -> int | None:
    """Resolve a Service port's ``targetPort`` in this pod. Return None if the pod has no port of that name."""
    target = port.get("targetPort")
    if not isinstance(target, str):
        return target or port["port"]
    spec = pod["spec"]
    # Sidecars (init containers that keep running) may offer ports too.
    sidecars = (c for c in spec.get("initContainers") or () if c.get("restartPolicy") == "Always")
    for container in [*spec["containers"], *sidecars]:
        for container_port in container.get("ports") or ():
            if container_port.get("name") == target and container_port.get("protocol", "TCP") == port.get(
                "protocol", "TCP"
            ):
                return container_port["containerPort"]
    return None


def port_key(pod: v1.Pod, service: v1.Service) -> PortKey:
    """Return a sorted tuple with ``(name, protocol, target port number, appProtocol)`` for each Service port that
    resolves in this pod. Pods with equal tuples are grouped together.
    """
    ports = []
    for port in service["spec"].get("ports") or ():
        number = target_port(pod, port)
        if number is not None:
            ports.append((port.get("name") or "", port.get("protocol", "TCP"), number, port.get("appProtocol") or ""))
    return tuple(sorted(ports))


def is_headless(service: v1.Service) -> bool:
    return service["spec"].get("clusterIP") == "None"


def shown_hostname(pod: v1.Pod, service: v1.Service) -> str:
    """Return the pod's hostname if its ``subdomain`` names this Service, else an empty string."""
    spec = pod["spec"]
    if spec.get("subdomain") != meta.name(service):
        return ""
    return spec.get("hostname") or ""


def ip_families(service: v1.Service) -> list[str]:
    families = service["spec"].get("ipFamilies")
    if families:
        return list(families)
    cluster_ip = service["spec"].get("clusterIP") or ""
    return ["IPv6"] if ":" in cluster_ip else ["IPv4"]


def pod_ip(pod: v1.Pod, family: str) -> str | None:
    """Return the pod's address in this IP family, or None."""
    status = pod.get("status") or {}
    addresses = [entry.get("ip") for entry in status.get("podIPs") or ()] or [status.get("podIP")]
    found = next((ip for ip in addresses if ip and (":" in ip) == (family == "IPv6")), None)
    return str(ipaddress.ip_address(found)) if found and family == "IPv6" else found  # slices take no other notation


def subsets(service: v1.Service, members: Iterable[v1.Pod]) -> tuple[list[v1.EndpointSubset], bool]:
    """Return the Endpoints subsets, and whether they were truncated. Terminating pods appear only with
    ``publishNotReadyAddresses``.
    """
    publish = bool(service["spec"].get("publishNotReadyAddresses"))
    family = ip_families(service)[0]
    groups: dict[PortKey, _Addresses] = {}
    for pod in members:
        ip = pod_ip(pod, family)
        if ip is None or is_terminal(pod) or (meta.is_deleting(pod) and not publish):
            continue
        ports = port_key(pod, service)
        if not ports and (service["spec"].get("ports") or not is_headless(service)):
            continue
        ready, unready = groups.setdefault(ports, ([], []))
        addresses = ready if publish or is_ready(pod) else unready
        addresses.append(_address(pod, ip, service))
    groups = _by_port(groups)
    truncated = _truncate(list(groups.values()))
    all_subsets = []
    for ports, (ready, unready) in sorted(groups.items()):
        if not (ready or unready):  # all were truncated
            continue
        subset: v1.EndpointSubset = {}
        if ready:
            subset["addresses"] = sorted(ready, key=lambda a: (a["ip"], a["targetRef"]["uid"]))
        if unready:
            subset["notReadyAddresses"] = sorted(unready, key=lambda a: (a["ip"], a["targetRef"]["uid"]))
        if ports:
            subset["ports"] = [_port(*p) for p in ports]
        all_subsets.append(subset)
    return all_subsets, truncated


def _by_port(groups: dict[PortKey, _Addresses]) -> dict[PortKey, _Addresses]:
    """Regroup the addresses so that each port is in one subset, with all its addresses. Upstream: ``RepackSubsets``."""
    if len(groups) < 2:
        return groups
    ports_by_groups: dict[tuple[PortKey, ...], list[_Port]] = {}
    for port in sorted({port for ports in groups for port in ports}):
        ports_by_groups.setdefault(tuple(ports for ports in groups if port in ports), []).append(port)
    regrouped: dict[PortKey, _Addresses] = {}
    for keys, ports in ports_by_groups.items():
        ready, unready = zip(*(groups[key] for key in keys), strict=True)
        regrouped[tuple(ports)] = list(chain(*ready)), list(chain(*unready))
    return regrouped


def _truncate(groups: list[_Addresses]) -> bool:
    """Truncate the addresses to ``CAPACITY``, dropping unready ones first, and from each subset in proportion. Return
    whether any were dropped.
    """
    if sum(len(ready) + len(unready) for ready, unready in groups) <= CAPACITY:
        return False
    room = CAPACITY
    for lists in zip(*groups, strict=True):  # the ready addresses of each subset, then the unready ones
        total = sum(map(len, lists))
        available = room
        for addresses in filter(None, lists):
            del addresses[min(room, math.ceil(len(addresses) * available / total)) :]
            room -= len(addresses)
    return True


def _address(pod: v1.Pod, ip: str, service: v1.Service) -> v1.EndpointAddress:
    address: v1.EndpointAddress = {"ip": ip}
    if hostname := shown_hostname(pod, service):
        address["hostname"] = hostname
    if node := pods.node_name(pod):
        address["nodeName"] = node
    address["targetRef"] = target_reference(pod)
    return address


def target_reference(pod: v1.Pod) -> v1.ObjectReference:
    return {"kind": "Pod", "namespace": meta.namespace(pod), "name": meta.name(pod), "uid": meta.uid(pod)}


def _port(name: str, protocol: str, number: int, app_protocol: str) -> v1.EndpointPort:
    port: v1.EndpointPort = {"name": name} if name else {}
    port.update({"port": number, "protocol": protocol})
    if app_protocol:
        port["appProtocol"] = app_protocol
    return port


def wanted(service: v1.Service, members: Iterable[v1.Pod], current: v1.Endpoints | None) -> v1.Endpoints | None:
    """Return the Endpoints object to write, or None if the current one is up to date."""
    new_subsets, truncated = subsets(service, members)
    labels = {k: v for k, v in meta.labels(service).items() if k != HEADLESS}
    if is_headless(service):
        labels[HEADLESS] = ""
    labels[MANAGED_BY] = _MANAGER
    annotations = {k: v for k, v in meta.annotations(current or {"metadata": {}}).items() if k != OVER_CAPACITY}
    if truncated:
        annotations[OVER_CAPACITY] = "truncated"
    if current is not None:
        same = (current.get("subsets") or []) == new_subsets and meta.labels(current) == labels
        if same and meta.annotations(current) == annotations:
            return None
    metadata: v1.ObjectMeta = current["metadata"].copy() if current else {}
    metadata.update({"name": meta.name(service), "namespace": meta.namespace(service), "labels": labels})
    metadata["annotations"] = annotations
    return {"apiVersion": "v1", "kind": "Endpoints", "metadata": metadata, "subsets": new_subsets}


def _version(endpoints: v1.Endpoints | None) -> str:
    return endpoints["metadata"]["resourceVersion"] if endpoints else ""


class EndpointsController(BaseController):
    name = "endpoints-controller"
    shares_cache = True  # it never modifies a cached object

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self.services: Informer[v1.Service] = self.watch("v1", "services")
        self.endpoints: Informer[v1.Endpoints] = self.watch("v1", "endpoints")
        self.throttle = SyncThrottle(self.queue)
        self.members = self.watch_service_pods(lambda key: self.throttle.add(key, self.members.count(key)))
        self.api: ResourceClient[v1.Endpoints] = self.client.resource("v1", "endpoints")
        #: By key, our last update, until the cache has it.
        self._written: dict[str, v1.Endpoints] = {}
        self.events = context.recorder("endpoint-controller")
        self.endpoints.on(delete=lambda endpoints: self.queue.add(meta.key(endpoints)))
        self.endpoints.on(update=lambda _, endpoints: self._forget_if_cached(meta.key(endpoints)))

    @override
    async def run(self) -> None:
        await asyncio.gather(*(informer.wait_synced() for informer in self.informers))
        # Their Services may have been deleted while no controller was running.
        for endpoints in self.endpoints.list():
            if meta.labels(endpoints).get(MANAGED_BY) == _MANAGER:
                self.queue.add(meta.key(endpoints))
        await super().run()

    def _forget_if_cached(self, key: str) -> None:
        written = self._written.get(key)
        if written and (self.endpoints.has_passed(written) or _version(written) == _version(self.endpoints.get(key))):
            del self._written[key]

    @override
    async def reconcile(self, key: str) -> None:
        self.throttle.synced(key)
        self._forget_if_cached(key)
        service = self.services.get(key)
        if service is None:
            self.throttle.forget(key)
            await self._delete(key)
            return
        if service["spec"].get("type") == "ExternalName" or not service["spec"].get("selector"):
            return
        # If a pod was unready for a moment, a stale cache looks right while our update has left the pod out.
        current = self._written.get(key) or self.endpoints.get(key)
        desired = wanted(service, self.members.pods_of(key), current)
        if desired is None:
            return
        try:
            if current:
                self._written[key] = await self.api.update(desired)
                self._forget_if_cached(key)
            else:
                self.endpoints.expect(await self.api.create(desired), lambda _: self.queue.add(key))
        except ApiError as error:
            if error.namespace_terminating:
                return
            if not (error.conflict or error.already_exists):  # these only say that the cache was behind
                self._report_failure(desired, error, existed=current is not None)
            raise

    def _report_failure(self, endpoints: v1.Endpoints, error: ApiError, *, existed: bool) -> None:
        key = meta.key(endpoints)
        if existed:
            reason = "FailedToUpdateEndpoint"
            message = f"Failed to update endpoint {key}: {error}"
        else:
            reason = "FailedToCreateEndpoint"
            message = f"Failed to create endpoint for service {key}: {error}"
        self.events.event(endpoints, "Warning", reason, message)

    async def _delete(self, key: str) -> None:
        """Delete the Endpoints of a deleted Service, even if a user created them."""
        if self.endpoints.get(key) is None:
            return
        namespace, name = meta.split_key(key)
        try:
            await self.api.delete(name, namespace)
        except ApiError as error:
            if not error.not_found:
                raise
