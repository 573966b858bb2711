"""The cloud provider interface: load balancers and instances. The controllers use nothing else."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Protocol

from minik8s.apimachinery.meta import Object


class CloudError(Exception):
    """A provider operation failed and will be retried. The message is shown to the user."""


@dataclass(frozen=True)
class Instance:
    """The machine behind a Node: its provider ID and topology labels."""

    provider_id: str
    labels: dict[str, str] = field(default_factory=dict)


class Provider(Protocol):
    name: str

    async def ensure_balancer(self, service: Object, nodes: Sequence[Object]) -> list[Object]:
        """Create or update the Service's load balancer with ``nodes`` as backends. Must be idempotent.

        Returns the entries for ``status.loadBalancer.ingress``. Raises :class:`CloudError`.
        """

    async def delete_balancer(self, key: str) -> None:
        """Delete the load balancer of the Service ``namespace/name``, if it has one."""

    def instance(self, node: str) -> Instance | None:
        """Return the provider ID and labels of the machine behind the named Node, or None if no such machine exists."""
