"""The interface between the enforcer, which decides, and a back end, which only renders and writes."""

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, NamedTuple, Protocol

if TYPE_CHECKING:
    from minik8s.proxy.policies.dns import QueryFilter
    from minik8s.proxy.policies.selection import PodIsolation


class Decisions(NamedTuple):
    """What a node enforces in one IP family.

    ``isolation`` has each of its pods, by IP. Any other address on the pods' ``interface`` reaches only the node. A
    trailing ``+`` there is a wildcard. ``dns`` is None if the node serves no DNS in this family.
    """

    isolation: Mapping[str, PodIsolation]
    interface: str
    dns: Sequence[QueryFilter] | None = None


class Backend(Protocol):
    """Writes the rules of one IP family. Only one task calls it. Failures raise ProgramError or OSError."""

    async def why_unusable(self) -> str | None:
        """Return the reason why it cannot write rules here, or None if it can."""

    async def write(self, decisions: Decisions) -> None:
        """Replace the rules. At no moment may a packet pass that both the old and the new rules deny."""

    async def is_intact(self) -> bool:
        """Return whether the last write is still in force. A firewall may have flushed it, or loaded an older one."""

    def forget(self) -> None:
        """Discard what is known of the kernel's rules, so that the next write replaces them all."""

    async def remove(self) -> None:
        """Remove the rules, also if the program that wrote them is no longer installed."""
