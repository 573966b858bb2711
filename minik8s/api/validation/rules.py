"""Declarative validation: a ``Table`` lists the fields of an object with the constraints on each.

A table is called like any other rule, ``table(holder, path)``, and returns all field errors in the order of its
entries. A cross-field check is a function with the same signature, listed among the entries::

    PORT = Table(
        Field("name", need=True, form=names.dns1123_label),
        Field("protocol", choices=("SCTP", "TCP", "UDP")),
        Items("hosts", form=names.dns1123_subdomain),
        ports_differ,
    )

An entry costs one lookup; a field path is built only for a field that is invalid or has nested rules.
"""

from collections.abc import Callable
from typing import Any, NamedTuple

from minik8s.api.validation.objectmeta import IMMUTABLE, NON_NEGATIVE
from minik8s.apimachinery.errors import (
    FieldError,
    Literal,
    duplicate,
    invalid_value,
    not_supported,
    render_value,
    required,
)
from minik8s.apimachinery.meta import ReadOnlyObject
from minik8s.util.formats import jsonvalue
from minik8s.util.preemption import checkpoint

type Rule = Callable[[Any, str], list[FieldError]]
"""A validation rule: takes a value and its field path, and returns the errors."""
type Form = Callable[[Any], list[str]]
"""A format check of a string or number that returns the problems, such as ``names.dns1123_label``."""


class Field(NamedTuple):
    """A declarative validation rule for the field ``name`` of an object. A missing field is valid unless ``need`` is
    set.

    ``choices`` lists the allowed values, ``form`` checks the value's format, and ``rule`` validates it with a
    function or nested ``Table``.
    """

    name: str
    need: bool | str = False
    """Whether the field must be present and not empty or zero; ``{}`` counts as present. A string also means true, and
    is the error's detail.
    """
    choices: tuple[str, ...] = ()
    form: Form | None = None
    within: tuple[float, float] | None = None
    """The inclusive range of valid numbers; ``why`` is the error's detail."""
    why: str = ""
    rule: Rule | None = None
    unset: Any = None
    """The value that is validated in place of a missing field."""


class Items(NamedTuple):
    """A declarative validation rule for a list field and each of its items."""

    name: str
    need: bool | str = False
    choices: tuple[str, ...] = ()
    form: Form | None = None
    rule: Rule | None = None
    unique: bool | str = False
    """True forbids duplicate items; a field name forbids two items with the same value in that field."""

    def __call__(self, holder: ReadOnlyObject, path: str) -> list[FieldError]:
        name, need, choices, form, rule, unique = self
        items = holder.get(name)
        if not items:
            return [_missing(path, name, need)] if need else []
        errors: list[FieldError] = []
        seen: set[Any] = set()
        path = _child_path(path, name)
        for i, item in enumerate(items):
            checkpoint()
            item_path = f"{path}[{i}]"
            if choices and item not in choices:
                errors.append(not_supported(item_path, item, choices))
            if form is not None:
                errors += [invalid_value(item_path, item, problem) for problem in form(item)]
            if rule is not None:
                errors += rule(item, item_path)
            if unique:
                key = item if unique is True else item.get(unique, "")
                if key in seen:
                    errors.append(duplicate(item_path if unique is True else f"{item_path}.{unique}", key))
                seen.add(key)
        return errors


class Table:
    """Validates one object with a sequence of field, list and function rules, reporting errors in that order."""

    __slots__ = ("_steps", "entries")

    def __init__(self, *entries: Field | Items | Rule) -> None:
        self.entries = entries
        # Unpacked in advance: most fields are absent, and then cost only one lookup.
        self._steps = tuple(map(_step, entries))

    def __call__(self, holder: ReadOnlyObject, path: str = "") -> list[FieldError]:
        errors: list[FieldError] = []
        for entry, is_field, name, unset, needed in self._steps:
            value = holder.get(name, unset)
            if value is None and not needed:
                continue
            if not is_field:
                errors += entry(holder, path)
                continue
            _, _, choices, form, within, why, rule, _ = entry
            if needed and not value and value != {}:
                errors.append(_missing(path, name, entry.need))
            elif choices:
                if value not in choices:
                    errors.append(not_supported(_child_path(path, name), value, choices))
            elif form is not None:
                if problems := form(value):
                    errors += [invalid_value(_child_path(path, name), value, problem) for problem in problems]
            elif within is not None:
                if not within[0] <= value <= within[1]:
                    errors.append(invalid_value(_child_path(path, name), value, why))
            elif rule is not None:
                errors += rule(value, f"{path}.{name}" if path else name)
        return errors


def _step(entry: Field | Items | Rule) -> tuple[Any, bool, str, Any, bool]:
    """Return the entry, whether it is a ``Field``, its field name, its default, and whether it runs without a value."""
    if isinstance(entry, Field):
        return entry, True, entry.name, entry.unset, bool(entry.need)
    if isinstance(entry, Items):
        return entry, False, entry.name, None, bool(entry.need)
    return entry, False, "", None, True


def unchanged(new: ReadOnlyObject, old: ReadOnlyObject, path: str, *fields: str) -> list[FieldError]:
    """Return a "field is immutable" error for each of ``fields`` that differs between ``new`` and ``old``."""
    return [
        invalid_value(_child_path(path, field), new.get(field), IMMUTABLE)
        for field in fields
        if not jsonvalue.equal(new.get(field), old.get(field))
    ]


def struct(holder: ReadOnlyObject, **fields: Any) -> Literal:
    """Format an object for an error message as upstream prints the Go struct. Each keyword names a field to show,
    capitalised, and gives the zero value to show if ``holder`` lacks it.
    """
    go_fields = {name[0].upper() + name[1:]: holder.get(name, zero) for name, zero in fields.items()}
    return Literal(render_value(go_fields, sort=False))


def _child_path(path: str, name: str) -> str:
    return f"{path}.{name}" if path else name


def _missing(path: str, name: str, need: bool | str) -> FieldError:
    return required(_child_path(path, name), need if isinstance(need, str) else "")


def validate_non_negative(spec: ReadOnlyObject, path: str, *fields: str) -> list[FieldError]:
    return [
        invalid_value(f"{path}.{field}", spec[field], NON_NEGATIVE) for field in fields if (spec.get(field) or 0) < 0
    ]
