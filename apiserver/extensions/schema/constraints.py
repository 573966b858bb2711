"""A schema's value constraints beyond the type: lengths, ranges, patterns, formats, enums, and ``anyOf`` and the like.

A violation is a ``Problem``, which has no field path yet. Upstream: ``ValueValidation``.
"""

import json
import math
import sys
from collections.abc import Callable, Iterator
from typing import Any, Final, NamedTuple

import orjson

from minik8s.apimachinery.errors import quote, too_long, too_many
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.patterns import PatternError, matcher
from minik8s.apimachinery.strfmt import format_named
from minik8s.apiserver.extensions.schema.reporting import format_number
from minik8s.util.formats import jsonvalue

#: The type of a schema node.
#: The reason of a number that its type or format cannot hold. Upstream gives such errors no field, and ends their
#: message with the path.
OUT_OF_RANGE: Final = "OutOfRange"


class Problem(NamedTuple):
    """A violation of a schema constraint, found before its field path is known.

    The final message is ``before + path + after``, or only ``before`` if ``after`` is empty.
    """

    reason: str
    value: Any
    before: str
    after: str = ""


def mistyped(value: Any, says: str) -> Problem:
    return Problem("FieldValueTypeInvalid", value, "", f" in body must be of type {says}")


def out_of_range(label: str, kind: str, format_name: str = "") -> Problem:
    form = f"with format {format_name}" if format_name else "(default format)"
    return Problem(OUT_OF_RANGE, "", f"{label} value must be of type {kind} {form} in ")


def _invalid(value: Any, detail: str) -> Problem:
    return Problem("FieldValueInvalid", value, "", f" in body {detail}")


#: The formats that each numeric type can have.
_NUMERIC_FORMATS: Final = {"integer": ("int32", "int64"), "number": ("float", "double")}
#: The least magnitude that rounds to infinity as a float32.
_FLOAT32_OVERFLOW: Final = 2**128 - 2**103
_INT64_OVERFLOW: Final = 1 << 63


def is_known_format(kind: str, name: str) -> bool:
    """Return whether a format applies to a schema of type ``kind``, which may be empty. Other formats are ignored."""
    if kind in ("", "string"):
        return format_named(name) is not None
    return name in _NUMERIC_FORMATS.get(kind, ())


_COUNTS: Final = ("minLength", "maxLength", "minItems", "maxItems", "minProperties", "maxProperties")
_JUNCTORS: Final = ("allOf", "anyOf", "oneOf", "not")
_KEYWORDS: Final = frozenset(
    (*_COUNTS, *_JUNCTORS, "format", "pattern", "minimum", "maximum", "multipleOf", "enum", "uniqueItems")
)


class ValueValidation[N]:
    """The value constraints of one schema; a field is None or empty if the schema lacks that keyword."""

    __slots__ = (
        "above", "all_of", "any_of", "below", "choices", "enum", "format_name", "kind", "known", "max_items",
        "max_length", "max_properties", "maximum", "min_items", "min_length", "min_properties", "minimum",
        "misfits", "multiple_of", "negated", "one_of", "pattern", "unique",
    )  # fmt: skip

    @staticmethod
    def from_schema(schema: Object, node_of: Callable[[Object], N]) -> ValueValidation[N] | None:
        """Return a schema's value constraints, or None if it has none."""
        return None if schema.keys().isdisjoint(_KEYWORDS) else ValueValidation(schema, node_of)

    def __init__(self, schema: Object, node_of: Callable[[Object], N]) -> None:
        get = schema.get
        name: str = get("format") or ""
        #: The schema's type; empty unless it has exactly one.
        self.kind: str = "" if get("x-kubernetes-int-or-string") else get("type") or ""
        #: The format as the schema spells it; empty if upstream ignores it.
        self.format_name = name if name and is_known_format(self.kind, name) else ""
        self.min_length = get("minLength")
        self.max_length = get("maxLength")
        self.min_items = get("minItems")
        self.max_items = get("maxItems")
        self.min_properties = get("minProperties")
        self.max_properties = get("maxProperties")
        self.pattern: str = get("pattern") or ""
        self.minimum = get("minimum")
        self.maximum = get("maximum")
        self.multiple_of = get("multipleOf")
        #: A problem for each bound that is itself outside the type's range. Every number has these problems.
        self.misfits = tuple(self._out_of_range(label) for label in self._misfit_labels())
        #: Whether the minimum and the maximum are exclusive.
        self.above = get("exclusiveMinimum") is True
        self.below = get("exclusiveMaximum") is True
        self.unique: bool = get("uniqueItems") is True
        self.enum: tuple[Any, ...] = tuple(get("enum") or ())
        #: The enum's values as error messages show them, computed on first use.
        self.choices = ""
        self.known = frozenset(map(_enum_key, self.enum))
        self.all_of = tuple(map(node_of, get("allOf") or ()))
        self.any_of = tuple(map(node_of, get("anyOf") or ()))
        self.one_of = tuple(map(node_of, get("oneOf") or ()))
        self.negated: N | None = node_of(schema["not"]) if get("not") is not None else None

    def _misfit_labels(self) -> Iterator[str]:
        bounds = {"MultipleOf": self.multiple_of, "Minimum boundary": self.minimum, "Maximum boundary": self.maximum}
        for label, bound in bounds.items():
            if bound is not None and not self._is_valid_bound(bound):
                yield label

    def _is_valid_bound(self, bound: float) -> bool:
        """Upstream reads a bound as a float64 and checks its shortest decimal form, so both int64 limits overflow."""
        return self._is_in_range(bound) and (self.kind != "integer" or abs(float(bound)) < _INT64_OVERFLOW)

    def _bound_for(self, value: float, bound: float) -> float:
        """Return a bound as it is compared with ``value``. For an integer, upstream converts a valid one to an int64,
        and on amd64 one that overflows becomes the least int64.
        """
        rounded = float(bound)
        if type(value) is not int or (self.misfits and not self._is_valid_bound(bound)):
            return rounded
        return int(rounded) if abs(rounded) < _INT64_OVERFLOW else -_INT64_OVERFLOW

    def _is_in_range(self, number: float) -> bool:
        if self.kind == "integer":
            limit = 1 << 31 if self.format_name == "int32" else _INT64_OVERFLOW
            return -limit <= number < limit and number == int(number)
        return self.format_name != "float" or abs(number) < _FLOAT32_OVERFLOW

    def _out_of_range(self, label: str) -> Problem:
        return out_of_range(label, self.kind, self.format_name)

    # Each of these methods checks one group of keywords, in upstream's order.

    def text(self, value: str) -> Iterator[Problem]:
        if self.max_length is not None and len(value) > self.max_length:
            yield Problem("FieldValueTooLong", "", too_long("", self.max_length).detail)
        elif self.min_length is not None and len(value) < self.min_length:
            yield _invalid(value, f"should be at least {self.min_length} chars long")
        elif self.pattern:
            try:
                if not matcher(self.pattern)(value):
                    yield _invalid(value, f"should match '{self.pattern}'")
            except PatternError as e:
                yield _invalid(value, f"should match '{self.pattern}, but pattern is invalid: {e}'")
        if self.format_name:
            fits = format_named(self.format_name)
            if fits is not None and not fits(value):
                yield mistyped(value, f"{self.format_name}: {quote(value)}")

    def number(self, value: float) -> Iterator[Problem]:
        """Check a number against its format's range and its bounds, which are truncated if the value is an integer."""
        if not self._is_in_range(value):
            yield self._out_of_range("Checked")
        yield from self.misfits
        if self.multiple_of is not None:
            factor = self._bound_for(value, self.multiple_of)
            if factor <= 0:
                after = f" must be positive: {format_number(factor)}"
                yield Problem("FieldValueInvalid", factor, "factor MultipleOf declared for ", after)
            elif not _is_multiple(value, factor):
                yield _invalid(value, f"should be a multiple of {format_number(factor)}")
        if self.minimum is not None:
            bound = self._bound_for(value, self.minimum)
            if value < bound or (self.above and value == bound):
                relation = "greater than" if self.above else "greater than or equal to"
                yield _invalid(value, f"should be {relation} {format_number(bound)}")
        if self.maximum is not None:
            bound = self._bound_for(value, self.maximum)
            if value > bound or (self.below and value == bound):
                relation = "less than" if self.below else "less than or equal to"
                yield _invalid(value, f"should be {relation} {format_number(bound)}")

    def length(self, value: list[Any]) -> Iterator[Problem]:
        if self.min_items is not None and len(value) < self.min_items:
            yield _invalid(len(value), f"should have at least {self.min_items} items")
        if self.max_items is not None and len(value) > self.max_items:
            yield _too_many(len(value), self.max_items)
        if self.unique and len(set(map(jsonvalue.key, value))) < len(value):
            yield _invalid("", "shouldn't contain duplicates")

    def choice(self, value: Any) -> Iterator[Problem]:
        if self.enum and self.known.isdisjoint(_enum_keys(value)):
            if not self.choices:
                names = (quote(v if isinstance(v, str) else _json(v)) for v in self.enum)
                self.choices = f"supported values: {', '.join(names)}"
            yield Problem("FieldValueNotSupported", value, self.choices)

    def size(self, value: Object) -> Iterator[Problem]:
        if self.min_properties is not None and len(value) < self.min_properties:
            yield _invalid(len(value), f"should have at least {self.min_properties} properties")
        if self.max_properties is not None and len(value) > self.max_properties:
            yield _too_many(len(value), self.max_properties)


def _is_multiple(value: float, factor: float) -> bool:
    if type(value) is int:
        return value % factor == 0
    return whole(1 / factor * value if factor < 1 else value / factor)


def _too_many(actual: int, limit: int) -> Problem:
    return Problem("FieldValueTooMany", actual, too_many("", actual, limit).detail)


def _enum_key(value: Any) -> str | bytes:
    """Return a hashable key for a value: a string as it is, anything else as JSON."""
    return value if type(value) is str else orjson.dumps(value, option=orjson.OPT_SORT_KEYS)


def _enum_keys(value: Any) -> Iterator[str | bytes]:
    """Yield the keys under which a value may appear in an enum, imitating Go's type conversion. Null never matches."""
    if value is None:
        return
    yield _enum_key(value)
    if type(value) is float and math.isfinite(value) and abs(value) < 1 << 63:
        yield _enum_key(int(value))
    elif type(value) is int:
        yield _enum_key(float(value))
        if 0 < value <= sys.maxunicode:
            yield chr(value)


def _json(value: Any) -> str:
    return json.dumps(value, separators=(",", ":"), ensure_ascii=False)


_MAX_SAFE_INTEGER: Final = float((1 << 53) - 1)


def whole(value: float) -> bool:
    """Return whether a float counts as an integer; upstream tolerates a relative error of 1e-9."""
    if not math.isfinite(value) or abs(value) > _MAX_SAFE_INTEGER:
        return False
    nearest = float(int(value))
    if value == nearest:
        return True
    return value > 0 and nearest > 0 and (value - nearest) / (value + nearest) < 1e-9
