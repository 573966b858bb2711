"""Estimates the cost of a CRD's CEL rules and enforces the limits per rule and per schema. Upstream:
``cel_validation.go``.
"""

from collections.abc import Iterator
from typing import Final

from minik8s.apimachinery.cel.costs import MAX_REQUEST, MOST, estimate_cost, shape, times
from minik8s.apimachinery.errors import FieldError, forbidden_field
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.schema.path import Path
from minik8s.apiserver.extensions.rules.validator import RULES, RuleNode

_RULE_LIMIT: Final = 10_000_000
_SCHEMA_LIMIT: Final = 100_000_000
_MAX_NAMED_RULES: Final = 4
"""How many of the most expensive rules are named when the total cost is too high. A rule that costs less than 1% of the
limit is never named.
"""


def elements(schema: Object, around: int | None) -> int | None:
    """Return how many times a child of ``schema`` can occur in one object, or None if unbounded.

    That is ``around``, the number of times that the schema itself can occur, times its ``maxItems`` or
    ``maxProperties`` if it is a list, or has ``additionalProperties`` of any form.
    """
    limit: int | None = 1
    if schema.get("type") == "array":
        limit = schema.get("maxItems")
    elif schema.get("type") == "object" and schema.get("additionalProperties") is not None:
        limit = schema.get("maxProperties")
    return None if limit is None or around is None else times(around, max(limit, 0))


class Costs:
    """Accumulates the estimated cost of all CEL rules in one schema."""

    def __init__(self) -> None:
        self._total = 0
        self._expensive: list[tuple[int, str]] = []

    def rule_errors(self, place: RuleNode, count: int | None, path: Path) -> Iterator[list[FieldError]]:
        """Yield the cost errors of each rule at ``path``, given that it is evaluated for up to ``count`` values."""
        size = shape(place.schema) if place.ruled else None
        if count is None and size is not None:
            count = MAX_REQUEST // (size.least + 1)  # as many as fit into a request
        for index, (rule, source) in enumerate(zip(place.rules, place.ruled, strict=True)):
            if rule.error or size is None:
                yield []
                continue
            field_path = path.field(RULES).item(index)
            cost = estimate_cost(source["rule"], rule.variables, size)
            errors = self._check_cost("rule", times(cost, count or 0), field_path)
            if (message := source.get("messageExpression")) and not rule.message_error:
                message_cost = estimate_cost(message, rule.variables, size)
                errors += self._check_cost("messageExpression", message_cost, field_path)
            yield errors

    def _check_cost(self, field: str, cost: int, path: Path) -> list[FieldError]:
        """Add an expression's cost to the total, and return an error if it alone exceeds the limit."""
        field_path = str(path.field(field))
        self._total = min(self._total + cost, MOST)
        if cost >= _SCHEMA_LIMIT // 100:
            self._expensive.append((cost, field_path))
        if cost <= _RULE_LIMIT:
            return []
        return [forbidden_field(field_path, _cost_error_message(f"estimated {field} cost", cost, _RULE_LIMIT))]

    def total_errors(self, path: str) -> Iterator[FieldError]:
        """Yield errors if the total cost of the schema at ``path`` exceeds the limit."""
        if self._total <= _SCHEMA_LIMIT:
            return
        for _, field_path in sorted(self._expensive, key=lambda entry: -entry[0])[:_MAX_NAMED_RULES]:
            detail = "contributed to estimated rule cost total exceeding cost limit for entire OpenAPIv3 schema"
            yield forbidden_field(field_path, detail)
        subject = "x-kubernetes-validations estimated rule cost total for entire OpenAPIv3 schema"
        yield forbidden_field(path, _cost_error_message(subject, self._total, _SCHEMA_LIMIT))


def _cost_error_message(subject: str, cost: int, limit: int) -> str:
    factor = cost / limit
    if factor > 100:
        excess = "more than 100x"
    elif factor < 1.5:  # more digits, so that it does not round to 1.0x
        excess = f"{factor:.6f}x"
    else:
        excess = f"{factor:.1f}x"
    return (
        f"{subject} exceeds budget by factor of {excess} (try simplifying the rule, or adding maxItems, "
        "maxProperties, and maxLength where arrays, maps, and strings are declared)"
    )
