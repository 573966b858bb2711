"""The cloud provider interface: load balancers and instances. The controllers use nothing else."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Protocol, runtime_checkable

from minik8s.api import sourceranges
from minik8s.apimachinery.meta import Object

_LOOPBACK_CLIENT = "127.0.0.1"


class CloudError(Exception):
    """A provider operation failed and will be retried. The message is shown to the user."""


class Unservable(CloudError):
    """The Service asks for what its load balancer cannot do. It is pending, and loses an address that it had."""


def require_loopback_client(service: Object) -> None:
    """Raise :class:`Unservable` if the source ranges exclude the clients of a load balancer on loopback."""
    ranges = sourceranges.of_family(service, 4)
    if not (sourceranges.serves_family(service, 4) and sourceranges.admit(ranges, _LOOPBACK_CLIENT)):
        raise Unservable(
            f"this load balancer is on the machine's loopback, so its clients come from {_LOOPBACK_CLIENT}, which is "
            f"not in its source ranges: add {_LOOPBACK_CLIENT}/32 to {source_ranges_field(service)}"
        )


def require_node_ports(service: Object) -> None:
    """Raise :class:`Unservable` unless a relay can lead each of the Service's ports to its node port."""
    for port in service["spec"].get("ports") or ():
        if port.get("protocol") == "SCTP":
            raise Unservable(f"port {port['port']} is SCTP: only TCP and UDP can be published")
        if not port.get("nodePort"):
            raise Unservable(f"port {port['port']} has no nodePort: set spec.allocateLoadBalancerNodePorts to true")


def source_ranges_field(service: Object) -> str:
    """Name the place in which a Service has its source ranges."""
    has_field = service["spec"].get("loadBalancerSourceRanges")
    return "spec.loadBalancerSourceRanges" if has_field else f"the annotation {sourceranges.ANNOTATION}"


@dataclass(frozen=True)
class Instance:
    """The machine behind a Node: its provider ID and topology labels."""

    provider_id: str
    labels: dict[str, str] = field(default_factory=dict)


@runtime_checkable
class HasStandIns(Protocol):
    """A provider whose load balancers may listen on other ports of the machine than their Services'."""

    #: By the ``namespace/name`` of a Service, its ports that have a stand-in. ``ensure_balancer`` chooses them.
    stand_ins: dict[str, dict[int, int]]


class Provider(Protocol):
    name: str

    async def ensure_balancer(self, service: Object, nodes: Sequence[Object]) -> list[Object]:
        """Create or update the Service's load balancer with ``nodes`` as backends. Must be idempotent.

        Returns the entries for ``status.loadBalancer.ingress``. Raises :class:`CloudError`, or
        :class:`Unservable`, after which the caller deletes the load balancer.
        """

    async def delete_balancer(self, key: str) -> None:
        """Delete the load balancer of the Service ``namespace/name``, if it has one."""

    def instance(self, node: str) -> Instance | None:
        """Return the provider ID and labels of the machine behind the named Node, or None if no such machine exists."""
