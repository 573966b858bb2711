"""A compiled MutatingAdmissionPolicy and the patches that it produces. Upstream: ``policy/mutating/patch``."""

import re
from collections.abc import Iterator, Mapping
from types import NoneType
from typing import Any, override

from minik8s.apimachinery.apply.element import ElementError
from minik8s.apimachinery.apply.merge import merge
from minik8s.apimachinery.apply.shape import DEDUCE, LEAF, Shape, shape_of
from minik8s.apimachinery.apply.validate import TypedError, check
from minik8s.apimachinery.cel import Budget, EvaluationError, OutOfBudget
from minik8s.apimachinery.cel.mutation import Inputs, conversion_errors, to_json, to_patch_value, type_name_errors
from minik8s.apimachinery.cel.values import Duration, Struct, Timestamp, UInt
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.patch import PatchError, json_patch
from minik8s.apimachinery.schema import Schema
from minik8s.apiserver.admission.expressions import OUT_OF_BUDGET, Scope, patch_expression
from minik8s.apiserver.admission.policies.policy import Policy

#: The types that upstream refuses within a constructed object, in a JSON patch and in an apply configuration.
_NOT_IN_PATCH_OBJECTS = (NoneType, Timestamp, Duration)
_NOT_IN_CONFIGURATIONS = (*_NOT_IN_PATCH_OBJECTS, UInt, bytes)
#: Upstream quotes a path as a Go string, and JSON lacks Go's escapes for these characters.
_UNQUOTABLE = re.compile(r"[\x00-\x07\x0b\x0e-\x1f\x7f]").search


class Mutation:
    """One compiled entry of a policy's ``mutations``: a JSON patch or an apply configuration."""

    def __init__(self, mutation: Object, scope: Scope) -> None:
        self.is_json_patch = mutation["patchType"] == "JSONPatch"
        self._expression = patch_expression(mutation, scope)[1]

    def applied(
        self, shown: Object, schema: Schema | None, values: Mapping[str, Any], budget: Budget, *, is_built_in: bool
    ) -> Any:
        """Evaluate the mutation's expression and return a copy of the object ``shown`` with the resulting patch
        applied. Raise EvaluationError with upstream's message.
        """
        result = self._expression.evaluate(values, budget)
        inputs = Inputs(values.values(), is_built_in=is_built_in)
        try:
            if self.is_json_patch:
                return _apply_json_patch(shown, _operations(result, inputs, budget))
            if not isinstance(result, dict):
                raise EvaluationError("unsupported return type from ApplyConfiguration expression")
            _check_type_names(result, budget)
            type_meta = {name: shown[name] for name in ("apiVersion", "kind") if name in shown}
            config = {**to_json(result, budget), **type_meta}
        except OutOfBudget:
            raise OutOfBudget(OUT_OF_BUDGET) from None
        try:
            if problem := next(conversion_errors(result, inputs, _NOT_IN_CONFIGURATIONS), None):
                raise EvaluationError(f"failed to convert patch object to typed object: {problem}")
            return _apply_configuration(shown, config, schema)
        except EvaluationError as error:
            raise EvaluationError(f"error applying patch: {error}") from None


def _check_type_names(result: Any, budget: Budget) -> None:
    if problems := list(type_name_errors(result, budget)):
        raise EvaluationError("type mismatch: " + "\n".join(problems))


# --- JSONPatch ----------------------------------------------------------------------------------------------------


def _operations(result: Any, inputs: Inputs, budget: Budget) -> list[Object]:
    if not isinstance(result, list) or not all(isinstance(step, dict) for step in result):
        raise EvaluationError("type mismatch: JSONPatchType.expression should evaluate to array of JSONPatch")
    return [_operation(step, inputs, budget) for step in result]


def _operation(step: Any, inputs: Inputs, budget: Budget) -> Object:
    """Convert a CEL value to a JSON patch operation. Unset fields become empty strings, as in Go, but ``from`` and
    ``value`` stay absent.
    """
    operation = {"op": step.get("op", ""), "path": step.get("path", "")}
    if step.get("from"):
        operation["from"] = step["from"]
    if any(_UNQUOTABLE(str(text)) for text in operation.values()):
        raise EvaluationError("JSON Patch: a path may not have control characters")
    if "value" in step:
        value = step["value"]
        if isinstance(value, Struct):
            _check_type_names(value, budget)
        operation["value"] = to_patch_value(value, budget)
        if problem := next(conversion_errors(value, inputs, _NOT_IN_PATCH_OBJECTS), None):
            raise EvaluationError(f"JSON Patch: the value cannot be converted to JSON: {problem}")
    return operation


def _apply_json_patch(obj: Object, operations: list[Object]) -> Any:
    """Return the object with a JSON patch applied, or unchanged if a ``test`` operation fails."""
    try:
        return json_patch.apply(obj, operations, missing_is_null=True)
    except json_patch.TestFailed:
        return obj
    except PatchError as error:
        raise EvaluationError(f"JSON Patch: {error}") from None


# --- ApplyConfiguration -------------------------------------------------------------------------------------------


def _apply_configuration(obj: Object, config: Object, schema: Schema | None) -> Object:
    """Merge an apply configuration into the object like server-side apply, without recording field ownership."""
    shape = shape_of(schema)
    try:
        check(config, schema)
    except TypedError as error:
        raise EvaluationError(f"failed to convert patch object to typed object: {error}") from None
    if atomic := list(_atomic_paths(config, shape)):
        detail = "may not mutate atomic arrays, maps or structs: " + ", ".join(atomic)
        raise EvaluationError(f"invalid ApplyConfiguration: {detail}")
    try:
        merged: Object = merge(obj, config, shape)
    except ElementError as error:
        raise EvaluationError(f"failed to merge patch: {error}") from None
    return merged


def _atomic_paths(value: Any, shape: Shape, path: str = "") -> Iterator[str]:
    """Yield the paths of atomic values in an apply configuration; setting part of one would silently drop the rest."""
    if isinstance(value, dict):
        if shape.kind == LEAF:
            yield path
        for name, item in value.items():
            if name in shape.fields:
                yield from _atomic_paths(item, shape.fields[name][1], f"{path}.{name}")
    elif isinstance(value, list):
        if shape.kind in (LEAF, DEDUCE):
            yield path
        elif shape.element is not None:
            for index, item in enumerate(value):
                yield from _atomic_paths(item, shape.element, f"{path}[{index}]")


class MutatingPolicy(Policy):
    def __init__(self, policy: Object) -> None:
        super().__init__(policy)
        self.wants_reinvocation = policy["spec"].get("reinvocationPolicy") == "IfNeeded"

    @override
    def compile(self, spec: Object, scope: Scope) -> None:
        self.mutations = [Mutation(mutation, scope) for mutation in spec["mutations"]]
