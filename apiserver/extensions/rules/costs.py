"""Estimates the cost of a CRD's CEL rules and enforces the limits per rule and per schema. Upstream:
``cel_validation.go``.
"""

from collections.abc import Iterator
from typing import Final

from minik8s.apimachinery.cel.costs import MAX_REQUEST, MOST, estimate_cost, shape, times
from minik8s.apimachinery.errors import FieldError, forbidden_field
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.schema.path import Path
from minik8s.apiserver.extensions.rules.rule import declared
from minik8s.apiserver.extensions.rules.validator import RULES, RuleNode

_EACH: Final = 10_000_000
_ALL: Final = 100_000_000
_NAMED: Final = 4
"""How many of the most expensive rules are named when the total cost is too high. A rule that costs less than 1% of the
limit is never named.
"""


def elements(schema: Object, around: int | None) -> int | None:
    """Return how many times a child of ``schema`` can occur in one object, or None if unbounded.

    That is ``around``, the number of times that the schema itself can occur, times its ``maxItems`` or
    ``maxProperties`` if it is a list or map.
    """
    limit: int | None = 1
    if schema.get("type") == "array":
        limit = schema.get("maxItems")
    elif schema.get("type") == "object" and isinstance(schema.get("additionalProperties"), dict):
        limit = schema.get("maxProperties")
    return None if limit is None or around is None else times(around, max(limit, 0))


class Costs:
    """Accumulates the estimated cost of all CEL rules in one schema."""

    def __init__(self) -> None:
        self._total = 0
        self._dear: list[tuple[int, str]] = []

    def of(self, place: RuleNode, count: int | None, path: Path) -> Iterator[list[FieldError]]:
        """Yield the cost errors of each rule at ``path``, given that it is evaluated for up to ``count`` values."""
        size = shape(place.schema) if place.ruled else None
        if count is None and size is not None:
            count = MAX_REQUEST // (size.least + 1)  # as many as fit into a request
        for index, (rule, source) in enumerate(zip(place.rules, place.ruled, strict=True)):
            if rule.error or size is None:
                yield []
                continue
            variables = declared(source, place.type)
            where = path.field(RULES).item(index)
            cost = estimate_cost(source["rule"], variables, place.pool, size)
            found = self._check_cost("rule", times(cost, count or 0), where)
            if (message := source.get("messageExpression")) and not rule.message_error:
                found += self._check_cost(
                    "messageExpression", estimate_cost(message, variables, place.pool, size), where
                )
            yield found

    def _check_cost(self, field: str, cost: int, path: Path) -> list[FieldError]:
        where = str(path.field(field))
        self._total = min(self._total + cost, MOST)
        if cost >= _ALL // 100:
            self._dear.append((cost, where))
        return (
            [forbidden_field(where, _cost_error_message(f"estimated {field} cost", cost, _EACH))]
            if cost > _EACH
            else []
        )

    def together(self, path: str) -> Iterator[FieldError]:
        """Yield errors if the total cost of the schema at ``path`` exceeds the limit."""
        if self._total <= _ALL:
            return
        for _, where in sorted(self._dear, key=lambda dear: -dear[0])[:_NAMED]:
            detail = "contributed to estimated rule cost total exceeding cost limit for entire OpenAPIv3 schema"
            yield forbidden_field(where, detail)
        what = "x-kubernetes-validations estimated rule cost total for entire OpenAPIv3 schema"
        yield forbidden_field(path, _cost_error_message(what, self._total, _ALL))


def _cost_error_message(what: str, cost: int, limit: int) -> str:
    factor = cost / limit
    shown = "more than 100x" if factor > 100 else f"{factor:.6f}x" if factor < 1.5 else f"{factor:.1f}x"
    return (
        f"{what} exceeds budget by factor of {shown} (try simplifying the rule, or adding maxItems, maxProperties, and maxLength "
        "where arrays, maps, and strings are declared)"
    )
