"""The interface through which a resource table row gets the schema of a custom resource."""

from typing import Any, Protocol


class Definition(Protocol):
    """The schema and decoder of a custom resource kind."""

    revision: str
    """Changes whenever the definition changes."""

    @property
    def schema(self) -> Any:
        """The ``schema.Schema`` of the kind's objects."""

    def decode(self, value: dict[str, Any]) -> tuple[dict[str, Any], list[str]]:
        """Return the object in its stored form, and the paths of its unknown fields."""
