"""Creates and maintains the objects that the API server owns: system namespaces, and the ``kubernetes`` Service and its
endpoints.

Each server renews a store lease under ``masterleases/ADDRESS``. The Service's endpoints are the addresses with a
live lease, so a dead server drops out by itself.

Upstream: ``pkg/controlplane/controller/kubernetesservice`` and ``pkg/controlplane/reconcilers``.
"""

import asyncio
import ipaddress
import logging
import re
from contextlib import suppress
from pathlib import Path

import orjson

from minik8s.api import podnetworks
from minik8s.api.storekeys import MASTER_LEASES
from minik8s.apimachinery import resources
from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import Resource
from minik8s.apiserver.admission.priority import SYSTEM
from minik8s.apiserver.aggregation import registration
from minik8s.apiserver.context import Context
from minik8s.apiserver.endpoint import Endpoint, copy_of
from minik8s.apiserver.handlers import commit
from minik8s.apiserver.handlers.ensure import ensure
from minik8s.apiserver.poststarthooks import flowcontrol, rbac
from minik8s.apiserver.registry.core.service_families import family_of
from minik8s.apiserver.storage.store import RevisionConflict
from minik8s.etcd_raft.client import EtcdError
from minik8s.util import retry, wait
from minik8s.util.retrylog import RetryLog
from minik8s.util.world import current_world

log = logging.getLogger(__name__)
NAMESPACES = ("default", "kube-system", "kube-public", "kube-node-lease")
_LEASE_SECONDS = 15
_RENEW_SECONDS = 10.0
_RETRY_SECONDS = 1.0
SERVICE = "kubernetes"
DNS_SERVICE = "kube-dns"
AUTHENTICATION = "extension-apiserver-authentication"
_CERTIFICATE = re.compile(r"-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----\n?")


async def run(context: Context) -> None:
    """Create the default objects, then maintain them until cancelled. Store errors are retried."""
    await context.cacher.ready.wait()
    authentication_info = _ClusterAuthenticationInfo(context)
    retries = RetryLog(log)
    async for _ in wait.AsyncAttempts(None, _RETRY_SECONDS):
        try:
            await _ensure_default_classes(context)
            await _ensure_namespaces(context)
            await asyncio.gather(
                _ensure_roles(context),
                _ensure_priority_classes(context),
                _ensure_kubernetes_service(context),
                _ensure_dns_service(context),
                authentication_info.publish(),
            )
            break
        except (StatusError, EtcdError) as error:
            retries.failed("cannot create the default objects yet", error, logging.WARNING)
    if context.custom is not None:
        await context.custom.settled()
    context.informed.set()
    await asyncio.gather(
        _LeaseEndpointReconciler(context, authentication_info).maintain(),
        registration.run(context),
        flowcontrol.run(context),
    )


def endpoint_of(context: Context, group: str, plural: str) -> Endpoint:
    row: Resource | None = resources.lookup(group, "v1", plural)
    assert row is not None, f"{plural} is a row of the resource table"
    return context.endpoints[row]


async def _ensure_default_classes(context: Context) -> None:
    """Create the default storage and ingress classes in a new cluster only, so that a deleted class stays deleted.

    Call before the namespaces are created: their absence is what marks a new cluster.
    """
    if endpoint_of(context, "", "namespaces").cache.get(NAMESPACES[0]) is not None:
        return
    for obj in default_classes(context.options.default_storage_class, context.options.default_ingress_class):
        await ensure(endpoint_of(context, obj["apiVersion"].removesuffix("/v1"), f"{obj['kind'].lower()}es"), obj)


def default_classes(storage_class: str, ingress_class: str) -> list[Object]:
    """Return the default StorageClass and IngressClass with these names; an empty name leaves one out."""
    storage = {
        "provisioner": "minik8s.io/local",
        "reclaimPolicy": "Delete",
        "volumeBindingMode": "WaitForFirstConsumer",
        "allowVolumeExpansion": True,
    }
    ingress = {"spec": {"controller": "minik8s.io/ingress"}}
    classes: list[Object] = []
    for group, kind, name, body in (
        ("storage.k8s.io", "StorageClass", storage_class, storage),
        ("networking.k8s.io", "IngressClass", ingress_class, ingress),
    ):
        if name:
            annotations = {f"{kind.lower()}.kubernetes.io/is-default-class": "true"}
            header = {"apiVersion": f"{group}/v1", "kind": kind, "metadata": {"name": name, "annotations": annotations}}
            classes.append({**header, **body})
    return classes


async def _ensure_namespaces(context: Context) -> None:
    endpoint = endpoint_of(context, "", "namespaces")
    for name in NAMESPACES:
        await ensure(endpoint, {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})


async def _ensure_roles(context: Context) -> None:
    if not context.authorizer.uses_roles:
        return
    await rbac.run(context)
    await delete_node_routes(endpoint_of(context, "rbac.authorization.k8s.io", "clusterrolebindings"))


async def delete_node_routes(bindings: Endpoint) -> None:
    """Delete the binding that lets every kubelet read all Nodes. It was stored by <= 0.2.0."""
    key = bindings.key("", podnetworks.FORMER_BINDING)
    entry = bindings.cache.get(key)
    if entry is not None and podnetworks.is_default_binding(bindings.decode_entry(entry)):
        with suppress(RevisionConflict):  # another server has deleted it, or somebody has changed it
            await bindings.store.delete(bindings.storage_key(key), entry.revision)


async def _ensure_priority_classes(context: Context) -> None:
    endpoint = endpoint_of(context, "scheduling.k8s.io", "priorityclasses")
    for name, value in SYSTEM.items():
        purpose = "for critical pods of a node" if "node" in name else "for critical pods of the cluster"
        obj = {
            "apiVersion": "scheduling.k8s.io/v1",
            "kind": "PriorityClass",
            "metadata": {"name": name},
            "value": value,
            "description": f"Used {purpose}: they must run for the rest to work.",
        }
        await ensure(endpoint, obj)


async def _ensure_kubernetes_service(context: Context) -> None:
    options = context.options
    cidrs = _service_ranges(context)
    network = ipaddress.ip_network(cidrs[0])
    port = options.advertise_port or options.secure_port
    service = {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {
            "name": SERVICE,
            "namespace": "default",
            "labels": {"component": "apiserver", "provider": "kubernetes"},
        },
        "spec": {
            "type": "ClusterIP",
            "clusterIP": str(network[1]),
            "clusterIPs": [str(network[1])],
            "sessionAffinity": "None",
            "ports": [{"name": "https", "protocol": "TCP", "port": 443, "targetPort": port}],
        },
    }
    await ensure(endpoint_of(context, "", "services"), service)
    await _ensure_service_cidr(context)
    endpoint = endpoint_of(context, "networking.k8s.io", "servicecidrs")

    async def with_second_family(current: Object) -> Object:
        new = copy_of(current)
        if new["spec"]["cidrs"] == cidrs[:1]:
            new["spec"]["cidrs"] = cidrs
        return new

    if len(cidrs) > 1:
        await commit.update(endpoint, endpoint.key("", SERVICE), SERVICE, with_second_family)


def _service_ranges(context: Context) -> list[str]:
    return [cidr.strip() for cidr in context.options.service_cluster_ip_range.split(",")]


async def _ensure_service_cidr(context: Context) -> None:
    cidr = {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "ServiceCIDR",
        "metadata": {"name": SERVICE},
        "spec": {"cidrs": _service_ranges(context)},
    }
    await ensure(endpoint_of(context, "networking.k8s.io", "servicecidrs"), cidr)


async def _ensure_dns_service(context: Context) -> None:
    """Create the kube-dns Service, labelled so that proxies ignore it: every node answers at its address itself.

    To run another DNS server, give the Service a selector and remove the label.
    """
    address = context.options.cluster_dns
    if not address:
        return
    try:
        await ensure(endpoint_of(context, "", "services"), dns_service_object(address))
    except StatusError as error:
        if error.reason != "Invalid":
            raise
        log.warning("cannot create Service %s: %s", DNS_SERVICE, error)  # another Service has the address


def dns_service_object(address: str) -> Object:
    ports = [("dns", "UDP"), ("dns-tcp", "TCP")]
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {
            "name": DNS_SERVICE,
            "namespace": "kube-system",
            "labels": {"k8s-app": DNS_SERVICE, "service.kubernetes.io/service-proxy-name": "node-dns"},
        },
        "spec": {
            "type": "ClusterIP",
            "clusterIP": address,
            "clusterIPs": [address],
            "ports": [{"name": name, "protocol": protocol, "port": 53, "targetPort": 53} for name, protocol in ports],
        },
    }


class _ClusterAuthenticationInfo:
    """Publishes the client CAs in ``extension-apiserver-authentication``, for extension API servers."""

    def __init__(self, context: Context) -> None:
        self._endpoint = endpoint_of(context, "", "configmaps")
        self._own_data = {"client-ca-file": Path(context.options.client_ca_file).read_text()}
        if context.options.requestheader_client_ca_file:
            from minik8s.apiserver.authentication.requestheader import published  # noqa: PLC0415

            self._own_data |= published(context.options)
        self._published_revision = 0

    async def publish(self) -> None:
        """Merge this server's CAs into the ConfigMap, recreating it if it was deleted."""
        key = self._endpoint.key("kube-system", AUTHENTICATION)
        entry = self._endpoint.cache.get(key)
        if entry is None:
            metadata = {"name": AUTHENTICATION, "namespace": "kube-system"}
            body = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata}
            await ensure(self._endpoint, body | {"data": dict(self._own_data)})
        elif entry.revision != self._published_revision:
            written = await commit.update(self._endpoint, key, AUTHENTICATION, self._merge_into)
            self._published_revision = int(written["metadata"]["resourceVersion"])

    async def _merge_into(self, current: Object) -> Object:
        new = copy_of(current)
        data = new.setdefault("data", {})
        for field, own_value in self._own_data.items():
            merge = authorities if field.endswith("-ca-file") else names
            data[field] = merge(data.get(field, ""), own_value)
        return new


def authorities(published: str, own: str) -> str:
    """Merge two PEM bundles: the unexpired certificates that other servers published, followed by this server's own."""
    ours = _CERTIFICATE.findall(own)
    others = [certificate for certificate in _CERTIFICATE.findall(published) if certificate not in ours]
    return "".join([*filter(_is_unexpired, others), *ours]) if others else own


def names(published: str, own: str) -> str:
    """Merge two JSON lists of front-proxy header names or common names. Return a JSON list of the names that other API
    servers ``published``, followed by this server's ``own``.
    """
    try:
        others = orjson.loads(published or "[]")
    except ValueError:
        others = []
    own_names = orjson.loads(own)
    other_names = (
        [name for name in others if isinstance(name, str) and name not in own_names] if isinstance(others, list) else []
    )
    return orjson.dumps([*other_names, *own_names]).decode()


def _is_unexpired(certificate: str) -> bool:
    from cryptography import x509  # noqa: PLC0415 - only needed if API servers have different CAs

    try:
        expiry = x509.load_pem_x509_certificate(certificate.encode()).not_valid_after_utc
        return expiry.timestamp() > current_world().time()
    except ValueError:
        return False


class _LeaseEndpointReconciler:
    """Renews this server's lease, and sets the ``kubernetes`` Service's endpoints from all live leases."""

    def __init__(self, context: Context, authentication_info: _ClusterAuthenticationInfo) -> None:
        self._context = context
        self._authentication_info = authentication_info
        self._lease = 0
        self._port = context.options.advertise_port or context.options.secure_port

    async def maintain(self) -> None:
        retries = RetryLog(log)
        action = "cannot renew this server's endpoint in the kubernetes Service"
        try:
            await retry.forever(
                self._reconcile,
                (StatusError, EtcdError),
                lambda error: retries.failed(action, error, logging.WARNING),
                _RENEW_SECONDS,
                delay=_RETRY_SECONDS,
            )
        finally:
            await self._remove_endpoint()

    async def _reconcile(self) -> None:
        if self._context.options.endpoint_reconciler_type == "lease":
            await self._renew()
            await self._publish()
        await self._authentication_info.publish()
        await _ensure_service_cidr(self._context)

    async def _renew(self) -> None:
        client = self._context.store.client
        store = self._context.store
        if self._lease and await client.lease_keep_alive(self._lease) > 0:
            return
        self._lease = (await client.lease_grant(_LEASE_SECONDS)).id
        address = self._context.options.advertise_address
        await client.put(store.full(MASTER_LEASES + address), b"{}", lease=self._lease)

    async def _remove_endpoint(self) -> None:
        """Remove this server from the endpoints at shutdown, unless it is the last one."""
        if not self._lease:
            return
        try:
            async with asyncio.timeout(1.0):
                await self._context.store.client.lease_revoke(self._lease)
                await self._publish()
        except (TimeoutError, StatusError, EtcdError) as error:
            log.info("this server's endpoint stays until its lease ends: %s", error)

    async def _publish(self) -> None:
        page = await self._context.store.range(MASTER_LEASES)
        addresses = sorted(item.key.removeprefix(MASTER_LEASES) for item in page.items)
        if not addresses:
            return
        await _create_or_update(self._context, "", "endpoints", self._endpoints(addresses))
        await _create_or_update(self._context, "discovery.k8s.io", "endpointslices", self._slice(addresses))

    def _endpoints(self, addresses: list[str]) -> Object:
        subset = {
            "addresses": [{"ip": ip} for ip in addresses],
            "ports": [{"name": "https", "port": self._port, "protocol": "TCP"}],
        }
        labels = {"endpointslice.kubernetes.io/skip-mirror": "true"}
        return {
            "apiVersion": "v1",
            "kind": "Endpoints",
            "metadata": {"name": SERVICE, "namespace": "default", "labels": labels},
            "subsets": [subset],
        }

    def _slice(self, addresses: list[str]) -> Object:
        return {
            "apiVersion": "discovery.k8s.io/v1",
            "kind": "EndpointSlice",
            "metadata": {
                "name": SERVICE,
                "namespace": "default",
                "labels": {"kubernetes.io/service-name": SERVICE},
            },
            "addressType": family_of(addresses[0]),
            "endpoints": [{"addresses": [ip], "conditions": {"ready": True}} for ip in addresses],
            "ports": [{"name": "https", "port": self._port, "protocol": "TCP"}],
        }


async def _create_or_update(context: Context, group: str, plural: str, wanted: Object) -> None:
    """Create an object in the default namespace, or update its content to match ``wanted``."""
    endpoint = endpoint_of(context, group, plural)
    name = wanted["metadata"]["name"]
    key = endpoint.key("default", name)
    content = {k: v for k, v in wanted.items() if k not in ("apiVersion", "kind", "metadata")}

    entry = endpoint.cache.get(key)
    if entry is not None and content.items() <= endpoint.decode_entry(entry).items():
        return  # if the cache is behind, the next round finds out

    async def modify(current: Object) -> Object:
        new = copy_of(current)
        new.update(content)
        return new

    try:
        await commit.update(endpoint, key, name, modify)
    except StatusError as error:
        if error.code != 404:
            raise
        await ensure(endpoint, wanted)
