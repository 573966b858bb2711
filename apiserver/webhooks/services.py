"""Resolves a Service to one of its ready endpoints, without DNS or a proxy, like upstream's endpoint resolver.

The API server may run where no packet filter routes ClusterIPs.
"""

from minik8s.apimachinery import errors
from minik8s.apimachinery.errors import StatusError, quote
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.context import Context
from minik8s.util.world import current_world


def resolve(context: Context, namespace: str, name: str, port: int) -> tuple[str, int]:
    """Return the host and port of a random ready endpoint. Raises StatusError, with upstream's message, if there is
    none.
    """
    service = find(context, "services", namespace, name)
    if service is None:
        raise StatusError(404, "NotFound", f"service {quote(name)} not found")
    spec = service["spec"]
    if spec.get("type") == "ExternalName":
        return spec["externalName"], port
    port_name = next((p.get("name", "") for p in spec.get("ports") or () if p["port"] == port), None)
    if port_name is None:
        raise errors.service_unavailable(f"no service port {port} found for service {quote(name)}")
    endpoints = find(context, "endpoints", namespace, name)
    if endpoints is None:
        raise StatusError(404, "NotFound", f"endpoints {quote(name)} not found")
    backends = [
        (address["ip"], endpoint_port["port"])
        for subset in endpoints.get("subsets") or ()
        for endpoint_port in subset.get("ports") or ()
        if endpoint_port.get("name", "") == port_name
        for address in subset.get("addresses") or ()
    ]
    if not backends:
        raise errors.service_unavailable(f"no endpoints available for service {quote(name)}")
    return current_world().random.choice(backends)


def find(context: Context, plural: str, namespace: str, name: str) -> Object | None:
    endpoint = context.endpoint("", plural)
    entry = endpoint.cache.get(endpoint.key(namespace, name))
    return None if entry is None else endpoint.decode_entry(entry)
