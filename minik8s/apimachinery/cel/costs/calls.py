"""The estimated cost of each CEL function, excluding the cost of its arguments. Unlisted functions cost one unit.

An estimator takes the arguments, receiver first, and returns the cost and, if known, the size of the result.
"""

import math
from collections.abc import Callable, Sequence
from typing import Final

from minik8s.apimachinery.cel.costs.bounds import MOST, NOTHING, ONE, Bounds, times
from minik8s.apimachinery.cel.costs.estimates import Estimate

Price = tuple[Bounds, Bounds | None]
Arguments = Sequence[Estimate]

#: Cost per character of a string, and of a regular expression.
_TEXT = 0.1
_PATTERN = 0.25
#: The length of the longest regular expression behind a named format.
_LONGEST_FORMAT: Final = 128
_TEXTS: Final = ("string", "bytes")
_ADDRESS: Final = Bounds(4, 16)
"""The size of an IP address in bytes."""


def price(function: str, overload: str, arguments: Arguments, items: Bounds) -> Price:
    """Estimate one call of a CEL function. Return its cost and the size of its result, or None if that is unknown.

    ``overload`` is the id of the overload that the type checker chose. ``items`` bounds the size of each item of the
    first argument, if that is a list.
    """
    if function in ("find", "findAll"):
        return _matching(arguments)[0], Bounds(0, arguments[0].length.most)
    if function == "join":
        return _joined(arguments, items)
    if function in _SEARCHES:
        return _searched(function, arguments[0], items), None
    known = _FUNCTIONS.get(function) or _OVERLOADS.get(overload)
    return known(arguments) if known else (ONE, None)


def _walk(factor: float = 1, of: int = 0, *, keeps: bool = False) -> Callable[[Arguments], Price]:
    """Return an estimator for a function that scans the string argument at index ``of``, ``factor`` times. With
    ``keeps``, the result is estimated to be as long as that argument.
    """

    def cost(arguments: Arguments) -> Price:
        size = arguments[of].length
        return size.scaled(factor * _TEXT), size if keeps else None

    return cost


def _matching(arguments: Arguments) -> Price:
    """Estimate the cost of a regular expression match, which is non-zero even for an empty string."""
    text, pattern = arguments[:2]
    return (text.length + ONE).scaled(_TEXT) * pattern.length.scaled(_PATTERN), None


# --- lists ------------------------------------------------------------------------------------------------------------

_SEARCHES: Final = frozenset(("isSorted", "sum", "max", "min", "indexOf", "lastIndexOf", "includes"))


def _searched(function: str, where: Estimate, items: Bounds) -> Bounds:
    """Estimate the cost of scanning a list (string items cost per character) or of searching a string."""
    inner = where.type.inner
    if inner is not None:
        return where.length * (ONE + items.scaled(_TEXT) if inner.name in _TEXTS else ONE)
    return where.length if function == "includes" else where.length.scaled(_TEXT)


def _paired(factor: int) -> Callable[[Arguments], Price]:
    """Return an estimator for comparing every item of one list with every item of another."""
    return lambda arguments: ((arguments[0].length * arguments[1].length).scaled(factor) + ONE, None)


def _new_list(size: Bounds, factor: float = 1) -> Price:
    return size.scaled(factor) + Bounds(11, 11), size


def _number(argument: Estimate, otherwise: int) -> int:
    """Return the argument's value if it is an integer literal, else ``otherwise``."""
    return max(argument.literal, 0) if type(argument.literal) is int else otherwise


def _sliced(arguments: Arguments) -> Price:
    """Estimate the cost of ``slice``. Like upstream, the size wraps around if the end is before the start."""
    size = (_number(arguments[2], arguments[0].length.most) - _number(arguments[1], 0)) % (MOST + 1)
    return _new_list(Bounds(size, size))


def _range(arguments: Arguments) -> Price:
    size = _number(arguments[0], MOST)
    return _new_list(Bounds(size, size))


def _flattened(arguments: Arguments) -> Price:
    return _new_list(arguments[0].length, _number(arguments[1], MOST) if len(arguments) > 1 else 1)


def _each_with_each(factor: float, of: int = 0) -> Callable[[Arguments], Price]:
    return lambda arguments: _new_list(arguments[of].length * arguments[of].length, factor)


def _joined(arguments: Arguments, items: Bounds) -> Price:
    count = arguments[0].length
    size = count * items if arguments[0].type.inner is not None else NOTHING
    if len(arguments) > 1:
        size += arguments[1].length * Bounds(max(count.least - 1, 0), max(count.most - 1, 0))
    return size.scaled(_TEXT), size


def _concatenated(arguments: Arguments) -> Price:
    size = arguments[0].length + arguments[1].length
    return size.scaled(_TEXT), size


# --- strings --------------------------------------------------------------------------------------------------------


def _split(arguments: Arguments) -> Price:
    """Estimate the cost of ``split``: at worst one part per character, unless the call has a literal limit."""
    size = arguments[0].length
    most = arguments[2].literal if len(arguments) > 2 else None
    return size.scaled(2 * _TEXT), Bounds(0, size.most if type(most) is not int else most % (MOST + 1))


def _replaced(arguments: Arguments) -> Price:
    text, old, new = (argument.length for argument in arguments[:3])
    longest = _after(text.most, old.least, new.most, old.least >= new.most)
    shortest = _after(text.least, old.most, new.least, old.most <= new.least)
    return text.scaled(2 * _TEXT), Bounds(shortest, longest)


def _after(text: int, old: int, new: int, unchanged: bool) -> int:
    """Estimate a string's length after ``replace`` has made as many replacements as possible.

    ``text``, ``old`` and ``new`` are the lengths of the string, the pattern and the replacement. An empty pattern
    matches between all characters. ``unchanged`` says that replacing cannot move the length beyond the bound being
    computed, so that a non-empty pattern gives ``text``.
    """
    if not old:
        return min(times(min(text + 1, MOST), new) + text, MOST)
    return text if unchanged else times(math.ceil(float(text) / float(old)), new)


def _contained(arguments: Arguments) -> Price:
    text, part = (argument.length.scaled(_TEXT) for argument in arguments)
    return text * part, None


def _compared(arguments: Arguments) -> Price:
    """Estimate the cost of a comparison, which is bounded by the shorter operand."""
    most = min(argument.length.most for argument in arguments)
    return Bounds(min(most, 1), most).scaled(_TEXT), None


def _as_bytes(arguments: Arguments) -> Price:
    size = arguments[0].length
    return size.scaled(_TEXT), Bounds(size.least, times(size.most, 4))


def _as_text(arguments: Arguments) -> Price:
    size = arguments[0].length
    return size.scaled(_TEXT), Bounds(size.least // 4, size.most)


def _quoted(arguments: Arguments) -> Price:
    """Estimate the cost of ``strings.quote``, assuming that every character is escaped."""
    size = arguments[0].length
    return size.scaled(_TEXT), size * Bounds(1, 2) + Bounds(2, 2)


# --- Kubernetes' types ------------------------------------------------------------------------------------------------


def _equal(arguments: Arguments) -> Price:
    one, other = arguments
    if one.type == other.type and one.type.name in _SAME:
        most = _SAME[one.type.name]
        if not most:  # a URL: use the length of its text
            most = 1 if other.size is None else other.size.most
        return Bounds(1, most).scaled(_TEXT), None
    return _compared(arguments)


#: The size that an equality check compares, by type.
_SAME: Final = {
    **dict.fromkeys(("net.IP", "net.CIDR", "kubernetes.Quantity", "kubernetes.Semver"), 1),
    "kubernetes.NamedFormat": 64,
    "kubernetes.URL": 0,
}


def _address(arguments: Arguments) -> Price:
    """Estimate the cost of ``ip``: constant on a CIDR, linear when parsing a string."""
    return (ONE, None) if arguments[0].type.name == "net.CIDR" else _walk()(arguments)


def _within(passes: int, more: Bounds) -> Callable[[Arguments], Price]:
    """Return an estimator for ``containsIP`` or ``containsCIDR``, including the parsing of a string argument.
    ``passes`` is how often the address bytes are scanned (2 or 3), and ``more`` is a fixed additional cost.
    """

    def cost(arguments: Arguments) -> Price:
        other = arguments[1]
        compared = (_ADDRESS + _ADDRESS).scaled(_TEXT) + (_ADDRESS.scaled(_TEXT) if passes > 2 else NOTHING) + more
        return compared + (other.length.scaled(_TEXT) if other.type.name == "string" else NOTHING), None

    return cost


def _validated(arguments: Arguments) -> Price:
    return arguments[1].length.scaled(_TEXT).scaled(_LONGEST_FORMAT * _PATTERN), None


_FUNCTIONS: Final[dict[str, Callable[[Arguments], Price]]] = {
    **dict.fromkeys(("url", "jsonpatch.escapeKey", "lowerAscii", "upperAscii", "substring", "trim"), _walk(keeps=True)),
    **dict.fromkeys(("cidr", "isIP", "isCIDR", "quantity", "isQuantity", "semver", "isSemver", "format"), _walk()),
    "ip": _address,
    "ip.isCanonical": _walk(2),
    "containsIP": _within(2, NOTHING),
    "containsCIDR": _within(3, ONE),
    "validate": _validated,
    "split": _split,
    "lists.range": _range,
    "slice": _sliced,
    "flatten": _flattened,
    "reverse": lambda arguments: _new_list(arguments[0].length),
    "distinct": _each_with_each(2),
    "replace": _replaced,
    "strings.quote": _quoted,
    "_==_": _equal,
    "_!=_": _compared,
}
_SORTED: Final = {
    f"list_{kind}_{function}": _each_with_each(2 + _TEXT * (kind in _TEXTS), of)
    for kind in ("int", "uint", "double", "bool", "google.protobuf.Duration", "google.protobuf.Timestamp", *_TEXTS)
    for of, function in enumerate(("sort", "sortByAssociatedKeys"))
}
_SETS: Final = {"contains": 1, "intersects": 1, "equivalent": 2}
_OVERLOADS: Final[dict[str, Callable[[Arguments], Price]]] = {
    **_SORTED,
    "string_to_bytes": _as_bytes,
    "string_bytes": _as_text,
    "starts_with_string": _walk(of=1),
    "ends_with_string": _walk(of=1),
    "in_list": lambda arguments: (arguments[1].length, None),
    "matches_string": _matching,
    "contains_string": _contained,
    "add_string": _concatenated,
    "add_bytes": _concatenated,
    "add_list": lambda arguments: (ONE, arguments[0].length + arguments[1].length),
    **{
        f"{order}_{kind}": _compared
        for order in ("less", "less_equals", "greater", "greater_equals")
        for kind in _TEXTS
    },
    **{f"list_sets_{name}_list": _paired(factor) for name, factor in _SETS.items()},
}
