"""What a row of the resource table brings with it where its kind is not built in."""

from typing import Any, Protocol


class Definition(Protocol):
    """What a kind consists of that is not built in."""

    revision: str
    """Changes with it."""

    @property
    def schema(self) -> Any:
        """The ``schema.Schema`` of its objects."""

    def decode(self, value: dict[str, Any]) -> tuple[dict[str, Any], list[str]]:
        """An object as it is to be held, and the paths of its unknown fields."""
