"""What a cloud does for a cluster. A provider has both of these; the loops know nothing else of it."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Protocol

from minik8s.apimachinery.meta import Object


class CloudError(Exception):
    """It cannot be done, in words for whoever asked. It is tried again later."""


@dataclass(frozen=True)
class Instance:
    """``labels`` say where it is, by upstream's names."""

    provider_id: str
    labels: dict[str, str] = field(default_factory=dict)


class Provider(Protocol):
    name: str

    async def ensure_balancer(self, service: Object, nodes: Sequence[Object]) -> list[Object]:
        """Lead an address to the Service's ports on ``nodes``; again and again the same does no harm.

        Returns what stands in ``status.loadBalancer.ingress``. Raises :class:`CloudError`.
        """

    async def delete_balancer(self, key: str) -> None:
        """``namespace/name`` needs none any more; perhaps it never had one."""

    def instance(self, node: str) -> Instance | None:
        """The machine behind a Node; None when there is none (any more)."""
