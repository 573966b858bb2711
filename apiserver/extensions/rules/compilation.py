"""Checks a schema's CEL rules for compile errors and excessive estimated cost when a CRD is written."""

from collections.abc import Iterator

import orjson

from minik8s.api.validation.rules import struct
from minik8s.apimachinery.cel.errors import Budget
from minik8s.apimachinery.errors import OMITTED, FieldError, Literal, invalid_value
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.schema.path import Path
from minik8s.apiserver.extensions.rules.costs import Costs, elements
from minik8s.apiserver.extensions.rules.validator import RULES, OldValue, RuleNode, evaluate_rules, has_rules, root_node
from minik8s.apiserver.extensions.schema.node import Node
from minik8s.apiserver.extensions.schema.ratcheting import CorrelatedObject
from minik8s.apiserver.extensions.schema.reporting import limit_errors

_NO_TYPE = "unable to convert structural schema to CEL declarations"


def validate_rules(schema: Object, path: str) -> list[FieldError]:
    """Return errors for rules that do not compile, may cost too much, or use ``oldSelf`` where no old value can be
    found.

    The schema at ``path`` must be otherwise valid.
    """
    if not has_rules(schema):
        return []
    costs = Costs()
    node = root_node(orjson.dumps(schema))
    errors = [*_validate_node(node, schema, Path().field(path), "", 1, costs), *costs.total_errors(path)]
    return errors or limit_errors(_invalid_defaults(node, schema, Path().field(path), Budget()))


def _invalid_defaults(node: RuleNode, schema: Object, path: Path, budget: Budget) -> Iterator[FieldError]:
    """Yield errors for default values that violate their own field's rules, either as an unchanged value or as a new
    one. All defaults share one cost budget.
    """
    if (default := schema.get("default")) is not None:
        unchanged = OldValue(CorrelatedObject(Node(schema), default, default))
        errors = evaluate_rules(node, default, path.field("default"), budget, unchanged)
        yield from errors or evaluate_rules(node, default, path.field("default"), budget, OldValue(None))
    for name, child in node.fields.items():
        yield from _invalid_defaults(child, schema["properties"][name], path.field("properties").key(name), budget)
    if node.items is not None:
        yield from _invalid_defaults(node.items, schema["items"], path.field("items"), budget)


def _validate_node(
    node: RuleNode, schema: Object, path: Path, uncorrelated: str, count: int | None, costs: Costs
) -> Iterator[FieldError]:
    """Yield the compile and cost errors in the CEL rules of a schema node and its children.

    - ``uncorrelated``: the path of an enclosing list whose items cannot be matched to their old values, which rules
      out ``oldSelf``; empty if there is none.
    - ``count``: how many times the node can occur in one object, or None if unbounded.
    """
    child_count = elements(schema, count)
    for name, child in node.fields.items():
        field_path = path.field("properties").key(name)
        yield from _validate_node(child, schema["properties"][name], field_path, uncorrelated, child_count, costs)
    if node.extra is not None:
        field_path = path.field("additionalProperties")
        yield from _validate_node(
            node.extra, schema["additionalProperties"], field_path, uncorrelated, child_count, costs
        )

    if node.items is not None:
        items_uncorrelated = uncorrelated or ("" if schema.get("x-kubernetes-list-type") == "map" else str(path))
        yield from _validate_node(
            node.items, schema["items"], path.field("items"), items_uncorrelated, child_count, costs
        )
    if node.ruled and node.type is None:
        detail = "internal error: failed to construct type information for x-kubernetes-validations rules"
        yield FieldError("InternalError", str(path.field(RULES)), OMITTED, f"{detail}: {_NO_TYPE}")
        return
    compiled = zip(node.rules, node.ruled, costs.rule_errors(node, count, path), strict=True)
    for index, (rule, source, cost_errors) in enumerate(compiled):
        field_path = path.field(RULES).item(index)
        yield from cost_errors
        if rule.error:
            yield invalid_value(str(field_path.field("rule")), _bad_value(source), rule.error)
        if rule.message_error:
            yield invalid_value(str(field_path.field("messageExpression")), _bad_value(source), rule.message_error)
        uses_old = rule.uses_old and not rule.error
        if uses_old and uncorrelated:
            detail = f"oldSelf cannot be used on the uncorrelatable portion of the schema within {uncorrelated}"
            yield invalid_value(str(field_path.field("rule")), source["rule"], detail)
        elif not uses_old and source.get("optionalOldSelf") is not None:
            detail = "may not be set if oldSelf is not used in rule"
            yield invalid_value(str(field_path.field("optionalOldSelf")), source["optionalOldSelf"], detail)


def _bad_value(rule: Object) -> Literal:
    return struct(rule, rule="", message="", messageExpression="", reason=None, fieldPath="", optionalOldSelf=None)
