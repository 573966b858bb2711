"""``meta.k8s.io/v1 Table``: server-side printing, so that every client shows the same columns."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, NamedTuple

type Cell = Callable[[Any, float], Any]
"""Computes a table cell from an object and the current Unix time."""


def at(path: str, empty: Any = "", show: Callable[[Any], Any] | None = None) -> Cell:
    """Return a function that computes a table cell from the object's field at the dotted ``path``, such as
    ``spec.type``.

    ``empty`` replaces a missing or empty value. ``show``, if given, then formats the value.
    """
    *parents, last = path.split(".")

    def cell(obj: dict[str, Any], now: float) -> Any:
        for name in parents:
            obj = obj.get(name) or {}
        value = obj.get(last) or empty
        return value if show is None else show(value)

    return cell


class Column(NamedTuple):
    """A table column and its cell function. With ``priority`` above 0 it appears only in wide output."""

    name: str
    cell: Cell = at("")
    type: str = "string"
    format: str = ""
    description: str = ""
    priority: int = 0

    def definition(self) -> dict[str, Any]:
        return {
            "name": self.name,
            "type": self.type,
            "format": self.format,
            "description": self.description,
            "priority": self.priority,
        }


class Row(NamedTuple):
    """One row of a Table.

    ``object`` is the embedded object or its metadata, as the request's ``includeObject`` asked. ``conditions`` holds
    a ``Completed`` condition if the object has finished.
    """

    cells: list[Any]
    object: dict[str, Any] | None = None
    conditions: Sequence[Mapping[str, Any]] = ()

    def document(self) -> dict[str, Any]:
        document: dict[str, Any] = {"cells": self.cells}
        if self.conditions:
            document["conditions"] = list(self.conditions)
        if self.object is not None:
            document["object"] = self.object
        return document


def table(
    columns: Sequence[Column],
    rows: Iterable[Row],
    list_metadata: dict[str, Any] | None = None,
    *,
    with_columns: bool = True,
) -> dict[str, Any]:
    """Build a Table object.

    As upstream, only the first event of a watch carries the column definitions (``with_columns``).
    """
    return {
        "kind": "Table",
        "apiVersion": "meta.k8s.io/v1",
        "metadata": list_metadata or {},
        "columnDefinitions": [c.definition() for c in columns] if with_columns else None,
        "rows": [row.document() for row in rows],
    }


def partial_metadata(obj: dict[str, Any]) -> dict[str, Any]:
    """Return the ``PartialObjectMetadata`` of an object, which a Table row includes by default."""
    return {"kind": "PartialObjectMetadata", "apiVersion": "meta.k8s.io/v1", "metadata": obj["metadata"]}
