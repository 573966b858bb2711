"""Validates values against a structural schema.

``fits`` is the fast yes-or-no check on the path of every write. ``violations`` produces the errors of upstream's
kube-openapi ``validate``, in the same words; for ``anyOf`` and ``oneOf`` it reports those of the best-matching
alternative.

On an update, errors in unchanged values are ignored (CRDValidationRatcheting).
"""

from collections.abc import Iterable, Iterator
from typing import Any, Final

from minik8s.apimachinery.errors import FieldError, quote
from minik8s.apimachinery.schema.path import Path
from minik8s.apiserver.extensions.schema.constraints import OUT_OF_RANGE, Problem, mistyped, out_of_range, whole
from minik8s.apiserver.extensions.schema.node import FREE, Node
from minik8s.apiserver.extensions.schema.ratcheting import CorrelatedObject
from minik8s.apiserver.extensions.schema.reporting import MAX_ERRORS, limit_errors, literal
from minik8s.util.preemption import checkpoint

_TYPES: Final = {
    dict: "object", list: "array", str: "string", int: "integer", float: "number", bool: "boolean", type(None): "null",
}  # fmt: skip
#: The type names that upstream's errors use when the schema has a format.
_FORMATS: Final = {int: "int64", float: "float64"}
#: How many checks upstream counts for a value of each type, regardless of its schema.
_CHECKS: Final = {dict: 5, list: 6, str: 5, int: 6, float: 6, bool: 4}

_INT64: Final = 1 << 63


def fits(node: Node, value: Any) -> bool:
    """Return whether a value and everything in it satisfies the schema."""
    checkpoint()
    kind = type(value)
    limits = node.limits
    if value is None:
        return (node.nullable or not node.types) and not (limits and limits.enum)
    if kind is int and not -_INT64 <= value < _INT64:
        value = float(value)
        kind = float
    if node.takes is not None and kind not in node.takes:
        return _is_integral_float(node, value) and _fits_limits(node, value)
    if limits is not None and not _fits_limits(node, value):
        return False
    if kind is dict:
        return _fits_object(node, value)
    if kind is list and node.items is not None:
        items = node.items
        return all(type(item) is items.plain or fits(items, item) for item in value)
    return True


def _is_integral_float(node: Node, value: Any) -> bool:
    return type(value) is float and "integer" in node.types and whole(value)


def _fits_object(node: Node, value: dict[str, Any]) -> bool:
    fields = node.fields
    extra = node.extra
    for name, item in value.items():
        child = fields.get(name, extra)
        if child is not None and type(item) is not child.plain and not fits(child, item):
            return False
    if node.closed and not value.keys() <= fields.keys():
        return False
    return all(name in value for name in node.required)


def _fits_limits(node: Node, value: Any) -> bool:
    """Return whether a value satisfies its own constraints, and ``allOf``, ``anyOf``, ``oneOf`` and ``not``."""
    if any(_problems(node, value)):
        return False
    limits = node.limits
    return limits is None or (
        all(fits(branch, value) for branch in limits.all_of)
        and (not limits.any_of or any(fits(branch, value) for branch in limits.any_of))
        and (not limits.one_of or sum(fits(branch, value) for branch in limits.one_of) == 1)
        and (limits.negated is None or not fits(limits.negated, value))
    )


def _problems(node: Node, value: Any) -> Iterator[Problem]:
    """Yield a value's own constraint violations, ignoring its type and its children."""
    limits = node.limits
    if limits is None:
        if type(value) is float and node.types == ("integer",) and not (value.is_integer() and abs(value) < _INT64):
            yield out_of_range("Checked", "integer")
        return
    if isinstance(value, str):
        yield from limits.text(value)
    elif isinstance(value, list):
        yield from limits.length(value)
    elif isinstance(value, int | float) and not isinstance(value, bool):
        yield from limits.number(value)
    yield from limits.choice(value)
    if isinstance(value, dict):
        yield from limits.size(value)


# --- error reporting ----------------------------------------------------------------------------------------------


class _Result:
    """Validation errors with their paths, and the count of passed checks, by which alternatives are ranked."""

    __slots__ = ("errors", "matches")

    def __init__(self) -> None:
        self.errors: list[tuple[Path, Problem]] = []
        self.matches = 0

    def add(self, path: Path, problems: Iterable[Problem]) -> None:
        self.errors += [(path, problem) for problem in problems]

    def merge(self, branch: _Result) -> None:
        self.errors += branch.errors
        self.matches += branch.matches

    @property
    def is_full(self) -> bool:
        return len(self.errors) >= MAX_ERRORS


def violations(node: Node, value: Any, old: CorrelatedObject | None = None, under: str = "") -> list[FieldError]:
    """Return a value's schema violations, except those in parts unchanged from ``old``. ``under`` is the field that
    holds the value.
    """
    if fits(node, value):
        return []
    return limit_errors(_field_errors(_validate(node, value, Path(), old).errors, under))


def _field_errors(errors: Iterable[tuple[Path, Problem]], under: str) -> Iterator[FieldError]:
    for location, (reason, value, before, after) in errors:
        path = str(location)
        if reason == _JUNCTOR:
            yield FieldError("FieldValueInvalid", under or "<nil>", "", quote(path) + after)
        elif reason == OUT_OF_RANGE:
            yield FieldError("FieldValueInvalid", under or "<nil>", "", before + path)
        else:
            field = f"{under}.{path}" if under and path else under or path or "<nil>"
            yield FieldError(reason, field, literal(value), f"{before}{path}{after}" if after else before)


#: The reason of an ``anyOf``, ``allOf``, ``oneOf`` or ``not`` error; upstream gives such errors no field.
_JUNCTOR: Final = ""


def _junctor_problem(requirement: str) -> tuple[Problem]:
    return (Problem(_JUNCTOR, "", "", f" must {requirement}"),)


def _validate(node: Node, value: Any, path: Path, old: CorrelatedObject | None) -> _Result:
    """Validate a value recursively, in upstream's order and counting matches as upstream does."""
    checkpoint()
    result = _Result()
    original = value
    if type(value) is int and not -_INT64 <= value < _INT64:
        value = float(value)
    type_problems = _type_problems(node, value)
    result.add(path, type_problems)
    if value is None:
        result.matches = not type_problems
        result.add(path, node.limits.choice(None) if node.limits else ())
    else:
        formatted = node.limits is not None and node.limits.format_name != ""
        result.matches = _CHECKS[type(value)] + (formatted and type(value) is str)
        if node.types or formatted:
            result.matches += 1 + (not type_problems)
        if node.limits is not None:
            _validate_junctors(node, value, path, result)
        if isinstance(value, list) and node.items is not None:
            for i, item in enumerate(value):
                result.merge(_validate(node.items, item, path.item(i), old and old.item(i, item)))
                if result.is_full:
                    break
        problems = _problems(node, value)
        result.add(path, (p for p in problems if p.reason != OUT_OF_RANGE) if type_problems else problems)
        if isinstance(value, dict):
            _validate_fields(node, value, path, old, result)
    if result.errors and old is not None and old.same(original):
        result.errors = []
    return result


def _type_problems(node: Node, value: Any) -> tuple[Problem, ...]:
    if value is None:
        is_allowed = node.nullable or not node.types
    else:
        is_allowed = node.takes is None or type(value) in node.takes or _is_integral_float(node, value)
    if is_allowed:
        return ()
    name = _TYPES[type(value)]
    expected = ",".join(node.types)
    if node.limits is not None and node.limits.format_name and not isinstance(value, str | list | None):
        name = _FORMATS.get(type(value), "")
        expected = node.limits.format_name
    return (mistyped(name, f"{expected}: {quote(name)}"),)


def _validate_fields(
    node: Node, value: dict[str, Any], path: Path, old: CorrelatedObject | None, result: _Result
) -> None:
    for name, item in value.items():
        if name not in node.fields:
            if node.closed:
                result.add(path, (Problem("FieldValueInvalid", name, "", f".{name} in body is a forbidden property"),))
            elif node.extra is not None and node.extra is not FREE:
                result.merge(_validate(node.extra, item, path.field(name), old and old.field(name, item)))
        if result.is_full:
            return
    for name, child in node.fields.items():
        if name in value:
            result.merge(_validate(child, value[name], path.field(name), old and old.field(name, value[name])))
            if result.is_full:
                return
    for name in node.required:
        if name not in value:
            result.add(path.field(name), (Problem("FieldValueRequired", "", ""),))


def _validate_junctors(node: Node, value: Any, path: Path, result: _Result) -> None:
    limits = node.limits
    assert limits is not None
    if limits.any_of:
        best, valid_count = _best_alternative(limits.any_of, value, path, 1)
        if not valid_count:
            result.add(path, _junctor_problem("validate at least one schema (anyOf)"))
        result.merge(best)

    if limits.one_of:
        best, valid_count = _best_alternative(limits.one_of, value, path, len(limits.one_of))
        if valid_count != 1:
            outcome = f"Found {valid_count} valid alternatives" if valid_count else "Found none valid"
            result.add(path, _junctor_problem(f"validate one and only one schema (oneOf). {outcome}"))
        if valid_count < 2:
            result.merge(best)

    if limits.all_of:
        results = [_validate(branch, value, path, None) for branch in limits.all_of]
        for branch in results:
            result.merge(branch)
        if any(branch.errors for branch in results):
            suffix = "" if any(not branch.errors for branch in results) else ". None validated"
            result.add(path, _junctor_problem(f"validate all the schemas (allOf){suffix}"))
    if limits.negated is not None and fits(limits.negated, value):
        result.add(path, _junctor_problem("not validate the schema (not)"))


def _best_alternative(nodes: tuple[Node, ...], value: Any, path: Path, stop_at: int) -> tuple[_Result, int]:
    """Validate a value against the alternatives of an ``anyOf`` or ``oneOf``. Return ``(result, matches)``.

    ``result`` is that of the first alternative that matches or, if none does, of the one that passes the most
    checks. ``matches`` counts the matching alternatives, and stops at ``stop_at``.
    """
    best: _Result | None = None
    valid_count = 0
    for node in nodes:
        candidate = _validate(node, value, path, None)
        if not candidate.errors:
            if not valid_count:
                best = candidate
            valid_count += 1
            if valid_count == stop_at:
                break
        elif not valid_count and (best is None or candidate.matches > best.matches):
            best = candidate
    assert best is not None
    return best, valid_count
