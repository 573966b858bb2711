"""Decides which LoadBalancer Services also answer at the machines' own addresses, where all share the same ports."""

from collections.abc import Collection, Iterable
from ipaddress import IPv4Network

from minik8s.apimachinery import meta
from minik8s.apimachinery.addresses import ipv4
from minik8s.apimachinery.meta import Object

_MACHINE_ADDRESS = "minik8s.io/machine-address"


class MachinePorts:
    """Shares out the machines' ports, except the ``reserved`` ones. No machine's address may lie in ``networks``."""

    def __init__(self, reserved: Collection[int], networks: Iterable[str]) -> None:
        self._reserved = reserved
        self._networks = [IPv4Network(network) for network in networks]

    def addresses(self, nodes: Iterable[Object]) -> list[str]:
        """Return the addresses of the nodes' machines. A node can claim any, and every proxy would capture it."""
        claimed = (ipv4((node["metadata"].get("annotations") or {}).get(_MACHINE_ADDRESS)) for node in nodes)
        usable = {ip for ip in claimed if ip and not (ip.is_loopback or ip.is_link_local or ip.is_unspecified)}
        return [str(ip) for ip in sorted(usable) if not any(ip in network for network in self._networks)]

    def obstacle(self, service: Object, services: Iterable[Object]) -> str:
        """Return why the Service cannot have its ports, or "". Among ``services``, the oldest gets a port."""
        holders: dict[tuple[str, int], str] = {}
        older = [other for other in services if _seniority(other) < _seniority(service)]
        for other in sorted(older, key=_seniority):
            if not self._conflict(other, holders):
                holders |= dict.fromkeys(_ports(other), meta.key(other))
        return self._conflict(service, holders)

    def _conflict(self, service: Object, holders: dict[tuple[str, int], str]) -> str:
        for protocol, port in _ports(service):
            if port in self._reserved:
                return f"port {port} is reserved for the machines themselves"
            if holder := holders.get((protocol, port)):
                is_neighbour = holder.startswith(f"{meta.namespace(service)}/")
                return (
                    f"{protocol} port {port} belongs to {holder if is_neighbour else 'a Service of another namespace'}"
                )
        return ""


def _seniority(service: Object) -> tuple[str, str]:
    return service["metadata"].get("creationTimestamp") or "", meta.key(service)


def _ports(service: Object) -> list[tuple[str, int]]:
    return [(port.get("protocol") or "TCP", port["port"]) for port in service["spec"].get("ports") or ()]
