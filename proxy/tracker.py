"""Tracks Services and EndpointSlices and their changes since the last sync.

Upstream: ``ServiceChangeTracker`` and ``EndpointsChangeTracker`` in ``pkg/proxy``.
"""

from minik8s.apimachinery import v1
from minik8s.proxy.endpoint import Endpoint, PortKey, merged, slice_endpoints
from minik8s.proxy.service import ServicePort, service_ports

SERVICE_NAME_LABEL = "kubernetes.io/service-name"
type PortId = tuple[str, str]  # (namespace/name:port, protocol)


class ChangeTracker:
    """Caches Service ports and endpoints of one IP family. ``take_changes`` returns the Services to resync."""

    def __init__(self, node_name: str, family: int = 4) -> None:
        self._node_name = node_name
        self.family = family
        self._ports: dict[str, list[ServicePort]] = {}
        self._slices: dict[str, dict[str, dict[PortKey, list[Endpoint]]]] = {}
        self._changed: set[str] = set()

    # --- event handlers ---

    def service_changed(self, service: v1.Service) -> bool:
        """Record an added or updated Service; return whether its proxied ports changed."""
        key = _key(service)
        ports = service_ports(service, self.family)
        if self._ports.get(key, []) == ports:
            return False
        if ports:
            self._ports[key] = ports
        else:
            self._ports.pop(key, None)
        self._changed.add(key)
        return True

    def service_deleted(self, service: v1.Service) -> bool:
        key = _key(service)
        if self._ports.pop(key, None) is None:
            return False
        self._changed.add(key)
        return True

    def slice_changed(self, endpoint_slice: v1.EndpointSlice) -> bool:
        key = service_key(endpoint_slice)
        if key is None:
            return False
        endpoints = slice_endpoints(endpoint_slice, self._node_name, self.family)
        slices = self._slices.setdefault(key, {})
        if slices.get(endpoint_slice["metadata"]["name"]) == endpoints:
            return False
        slices[endpoint_slice["metadata"]["name"]] = endpoints
        return self._mark_changed(key)

    def slice_deleted(self, endpoint_slice: v1.EndpointSlice) -> bool:
        key = service_key(endpoint_slice)
        slices = self._slices.get(key) if key is not None else None
        if key is None or slices is None or slices.pop(endpoint_slice["metadata"]["name"], None) is None:
            return False
        if not slices:
            del self._slices[key]
        return self._mark_changed(key)

    def _mark_changed(self, key: str) -> bool:
        """Mark a Service as needing a sync, unless the proxy has no ports for it. Return whether it was marked."""
        if key not in self._ports:
            return False
        self._changed.add(key)
        return True

    # --- queries ---

    def take_changes(self) -> set[str]:
        """Return and clear the keys (``namespace/name``) of the Services whose ports or endpoints changed."""
        changed = self._changed
        self._changed = set()
        return changed

    def services(self) -> set[str]:
        return set(self._ports)

    def ports(self, key: str) -> list[ServicePort]:
        return self._ports.get(key, [])

    def endpoints(self, key: str, port: ServicePort) -> list[Endpoint]:
        port_key = (port.port_name, port.protocol)
        return merged(by_port.get(port_key, ()) for by_port in self._slices.get(key, {}).values())


def _key(obj: v1.Service) -> str:
    return f"{obj['metadata']['namespace']}/{obj['metadata']['name']}"


def service_key(endpoint_slice: v1.EndpointSlice) -> str | None:
    """Return ``namespace/name`` of an EndpointSlice's Service, or None if it has no service-name label."""
    meta = endpoint_slice["metadata"]
    name = (meta.get("labels") or {}).get(SERVICE_NAME_LABEL)
    return f"{meta['namespace']}/{name}" if name else None
