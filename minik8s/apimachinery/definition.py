"""The interface between a custom resource's ``Resource`` and the schema in its CustomResourceDefinition."""

from typing import Any, Protocol


class Definition(Protocol):
    """The schema and decoder of a custom resource kind."""

    revision: str
    """An opaque version that changes whenever the CustomResourceDefinition changes."""
    facts: dict[str, Any]
    """This version's entry in ``spec.versions``, without its schema."""

    @property
    def schema(self) -> Any:
        """The ``schema.Schema`` of the kind's objects."""

    def json_schema(self) -> dict[str, Any]:
        """Return the schema as OpenAPI v3 publishes it."""

    def decode(self, value: dict[str, Any]) -> tuple[dict[str, Any], list[str]]:
        """Return the object in its stored form, and the paths of its unknown fields."""

    def decode_embedded(self, content: dict[str, Any]) -> None:
        """Decode, in place, the metadata of the resources that are embedded in an object."""
