"""The estimated cost of each CEL function, excluding the cost of its arguments. Unlisted functions cost one unit.

An estimator takes the arguments, receiver first, and returns a ``CallEstimate``.
"""

import math
from collections.abc import Callable, Sequence
from typing import Final, NamedTuple

from minik8s.apimachinery.cel.costs.bounds import MOST, ONE, ZERO, Bounds, times
from minik8s.apimachinery.cel.costs.estimates import Estimate
from minik8s.apimachinery.cel.library.lists import COMPARABLE


class CallEstimate(NamedTuple):
    """The cost of a call, and the size of its result if that is known."""

    cost: Bounds
    result_size: Bounds | None = None


type Arguments = Sequence[Estimate]
type _Estimator = Callable[[Arguments], CallEstimate]

#: Cost per character of a string, and of a regular expression.
_STRING_TRAVERSAL_FACTOR = 0.1
_REGEX_LENGTH_FACTOR = 0.25
#: The length of the longest regular expression behind a named format.
_MAX_FORMAT_REGEX_SIZE: Final = 128
#: One for the call, and ten for creating a list.
_NEW_LIST_COST: Final = Bounds(11, 11)
_MAX_BYTES_PER_CHARACTER: Final = 4
_STRING_TYPES: Final = ("string", "bytes")
_IP_SIZE: Final = Bounds(4, 16)
"""The size of an IP address in bytes."""


def estimate_call_cost(function: str, overload: str, arguments: Arguments, items: Bounds) -> CallEstimate:
    """Estimate one call of a CEL function. Return its cost and the size of its result, or None if that is unknown.

    ``overload`` is the id of the overload that the type checker chose. ``items`` bounds the size of each item of the
    first argument, if that is a list.
    """
    if function in ("find", "findAll"):
        return CallEstimate(_regex_match(arguments).cost, Bounds(0, arguments[0].length.most))
    if function == "join":
        return _join(arguments, items)
    if function in _SEARCHES:
        return CallEstimate(_search_cost(function, arguments[0], items))
    estimator = _FUNCTIONS.get(function) or _OVERLOADS.get(overload)
    return estimator(arguments) if estimator else CallEstimate(ONE)


def _traversal(passes: float = 1, index: int = 0, *, same_size: bool = False) -> _Estimator:
    """Return an estimator for a function that scans the string argument at ``index``, ``passes`` times.

    With ``same_size``, the result is estimated to be as long as that argument.
    """

    def estimate(arguments: Arguments) -> CallEstimate:
        size = arguments[index].length
        return CallEstimate(size.scaled(passes * _STRING_TRAVERSAL_FACTOR), size if same_size else None)

    return estimate


def _traversal_cost(size: Bounds) -> Bounds:
    """Return the cost of scanning a string of this size once."""
    return size.scaled(_STRING_TRAVERSAL_FACTOR)


def _regex_match(arguments: Arguments) -> CallEstimate:
    """Estimate the cost of a regular expression match, which is non-zero even for an empty string."""
    text, pattern = arguments[:2]
    return CallEstimate(_traversal_cost(text.length + ONE) * pattern.length.scaled(_REGEX_LENGTH_FACTOR))


# --- lists ------------------------------------------------------------------------------------------------------------

_SEARCHES: Final = frozenset(("isSorted", "sum", "max", "min", "indexOf", "lastIndexOf", "includes"))


def _search_cost(function: str, target: Estimate, item_size: Bounds) -> Bounds:
    """Estimate the cost of scanning a list (string items cost per character) or of searching a string."""
    if target.type.name != "list":
        return target.length if function == "includes" else _traversal_cost(target.length)
    item_cost = ONE + _traversal_cost(item_size) if target.type.parameters[0].name in _STRING_TYPES else ONE
    return target.length * item_cost


def _set_comparison(factor: int) -> _Estimator:
    """Return an estimator for comparing every item of one list with every item of another."""
    return lambda arguments: CallEstimate((arguments[0].length * arguments[1].length).scaled(factor) + ONE)


def _new_list(size: Bounds, factor: float = 1) -> CallEstimate:
    """Estimate building a list of ``size`` items, at a cost of ``factor`` for each."""
    return CallEstimate(size.scaled(factor) + _NEW_LIST_COST, size)


def _int_literal(argument: Estimate, default: int) -> int:
    """Return the argument's value if it is an integer literal, else ``default``."""
    return max(argument.literal, 0) if type(argument.literal) is int else default


def _slice(arguments: Arguments) -> CallEstimate:
    """Estimate the cost of ``slice``. Like upstream, the size wraps around if the end is before the start."""
    start = _int_literal(arguments[1], 0)
    end = _int_literal(arguments[2], arguments[0].length.most)
    size = (end - start) % (MOST + 1)
    return _new_list(Bounds(size, size))


def _range(arguments: Arguments) -> CallEstimate:
    size = _int_literal(arguments[0], MOST)
    return _new_list(Bounds(size, size))


def _flatten(arguments: Arguments) -> CallEstimate:
    depth = _int_literal(arguments[1], MOST) if len(arguments) > 1 else 1
    return _new_list(arguments[0].length, depth)


def _self_comparison(factor: float, index: int = 0) -> _Estimator:
    """Return an estimator for comparing every item of the list at ``index`` with every other."""
    return lambda arguments: _new_list(arguments[index].length * arguments[index].length, factor)


def _join(arguments: Arguments, items: Bounds) -> CallEstimate:
    count = arguments[0].length
    size = count * items if arguments[0].type.name == "list" else ZERO
    if len(arguments) > 1:
        separators = Bounds(max(count.least - 1, 0), max(count.most - 1, 0))
        size += arguments[1].length * separators
    return CallEstimate(_traversal_cost(size), size)


def _concatenate(arguments: Arguments) -> CallEstimate:
    size = arguments[0].length + arguments[1].length
    return CallEstimate(_traversal_cost(size), size)


# --- strings --------------------------------------------------------------------------------------------------------


def _split(arguments: Arguments) -> CallEstimate:
    """Estimate the cost of ``split``: at worst one part per character, unless the call has a literal limit."""
    size = arguments[0].length
    limit = arguments[2].literal if len(arguments) > 2 else None
    max_parts = limit % (MOST + 1) if type(limit) is int else size.most
    return CallEstimate(size.scaled(2 * _STRING_TRAVERSAL_FACTOR), Bounds(0, max_parts))


def _replace(arguments: Arguments) -> CallEstimate:
    text, old, new = (argument.length for argument in arguments[:3])
    longest = _replaced_size(text.most, old.least, new.most, unchanged=old.least >= new.most)
    shortest = _replaced_size(text.least, old.most, new.least, unchanged=old.most <= new.least)
    return CallEstimate(text.scaled(2 * _STRING_TRAVERSAL_FACTOR), Bounds(shortest, longest))


def _replaced_size(text: int, old: int, new: int, unchanged: bool) -> int:
    """Estimate a string's length after ``replace`` has made as many replacements as possible.

    ``text``, ``old`` and ``new`` are the lengths of the string, the pattern and the replacement. An empty pattern
    matches between all characters. ``unchanged`` says that replacing cannot move the length beyond the bound being
    computed, so that a non-empty pattern gives ``text``.
    """
    if not old:
        return min(times(min(text + 1, MOST), new) + text, MOST)
    return text if unchanged else times(math.ceil(float(text) / float(old)), new)


def _contains(arguments: Arguments) -> CallEstimate:
    text, substring = arguments
    return CallEstimate(_traversal_cost(text.length) * _traversal_cost(substring.length))


def _compare(arguments: Arguments) -> CallEstimate:
    """Estimate the cost of a comparison, which is bounded by the shorter operand."""
    shorter = min(argument.length.most for argument in arguments)
    return CallEstimate(_traversal_cost(Bounds(min(shorter, 1), shorter)))


def _string_to_bytes(arguments: Arguments) -> CallEstimate:
    size = arguments[0].length
    return CallEstimate(_traversal_cost(size), Bounds(size.least, times(size.most, _MAX_BYTES_PER_CHARACTER)))


def _bytes_to_string(arguments: Arguments) -> CallEstimate:
    size = arguments[0].length
    return CallEstimate(_traversal_cost(size), Bounds(size.least // _MAX_BYTES_PER_CHARACTER, size.most))


def _quote(arguments: Arguments) -> CallEstimate:
    """Estimate the cost of ``strings.quote``, assuming that every character is escaped."""
    size = arguments[0].length
    escaped = size * Bounds(1, 2)
    quotes = Bounds(2, 2)
    return CallEstimate(_traversal_cost(size), escaped + quotes)


# --- Kubernetes' types ------------------------------------------------------------------------------------------------


def _equal(arguments: Arguments) -> CallEstimate:
    left, right = arguments
    if left.type != right.type or left.type.name not in _EQUALITY_SIZES:
        return _compare(arguments)
    size = _EQUALITY_SIZES[left.type.name]
    if not size:  # a URL: use the length of its text
        size = 1 if right.size is None else right.size.most
    return CallEstimate(_traversal_cost(Bounds(1, size)))


#: The size that an equality check compares, by type.
_EQUALITY_SIZES: Final = {
    **dict.fromkeys(("net.IP", "net.CIDR", "kubernetes.Quantity", "kubernetes.Semver"), 1),
    "kubernetes.NamedFormat": 64,
    "kubernetes.URL": 0,
}


def _url_part(arguments: Arguments) -> CallEstimate:
    return CallEstimate(ONE, arguments[0].length)


def _ip(arguments: Arguments) -> CallEstimate:
    """Estimate the cost of ``ip``: constant on a CIDR, linear when parsing a string."""
    return CallEstimate(ONE) if arguments[0].type.name == "net.CIDR" else _traversal()(arguments)


def _contains_ip(arguments: Arguments) -> CallEstimate:
    """Estimate ``containsIP``: comparing two addresses, and parsing the argument if it is a string."""
    cost = _traversal_cost(_IP_SIZE + _IP_SIZE)
    if arguments[1].type.name == "string":
        cost += _traversal_cost(arguments[1].length)
    return CallEstimate(cost)


def _contains_cidr(arguments: Arguments) -> CallEstimate:
    """Estimate ``containsCIDR``, which also masks an address and compares the prefix lengths."""
    return CallEstimate(_contains_ip(arguments).cost + _traversal_cost(_IP_SIZE) + ONE)


def _validate_format(arguments: Arguments) -> CallEstimate:
    return CallEstimate(_traversal_cost(arguments[1].length).scaled(_MAX_FORMAT_REGEX_SIZE * _REGEX_LENGTH_FACTOR))


#: Estimators by function name. They take precedence over those by overload id.
_FUNCTIONS: Final[dict[str, _Estimator]] = {
    **dict.fromkeys(
        ("url", "jsonpatch.escapeKey", "lowerAscii", "upperAscii", "substring", "trim"), _traversal(same_size=True)
    ),
    **dict.fromkeys(("cidr", "isIP", "isCIDR", "quantity", "isQuantity", "semver", "isSemver", "format"), _traversal()),
    **dict.fromkeys(("getScheme", "getHostname", "getHost", "getPort", "getEscapedPath", "getQuery"), _url_part),
    "ip": _ip,
    "ip.isCanonical": _traversal(2),
    "containsIP": _contains_ip,
    "containsCIDR": _contains_cidr,
    "validate": _validate_format,
    "split": _split,
    "lists.range": _range,
    "slice": _slice,
    "flatten": _flatten,
    "reverse": lambda arguments: _new_list(arguments[0].length),
    "distinct": _self_comparison(2),
    "replace": _replace,
    "strings.quote": _quote,
    "_==_": _equal,
    "_!=_": _compare,
}
_SORT_OVERLOADS: Final = {
    overload.format(kind): _self_comparison(2 + _STRING_TRAVERSAL_FACTOR if kind in _STRING_TYPES else 2, index)
    for kind in COMPARABLE
    for index, overload in enumerate(("(list<{}>).sort()", "(list<A>).@sortByAssociatedKeys(list<{}>)"))
}
_SET_FACTORS: Final = {"contains": 1, "intersects": 1, "equivalent": 2}
_OVERLOADS: Final[dict[str, _Estimator]] = {
    **_SORT_OVERLOADS,
    "bytes(string)": _string_to_bytes,
    "string(bytes)": _bytes_to_string,
    "(string).startsWith(string)": _traversal(index=1),
    "(string).endsWith(string)": _traversal(index=1),
    "@in(A, list<A>)": lambda arguments: CallEstimate(arguments[1].length),
    "matches(string, string)": _regex_match,
    "(string).matches(string)": _regex_match,
    "(string).contains(string)": _contains,
    "_+_(string, string)": _concatenate,
    "_+_(bytes, bytes)": _concatenate,
    "_+_(list<A>, list<A>)": lambda arguments: CallEstimate(ONE, arguments[0].length + arguments[1].length),
    **{f"_{order}_({kind}, {kind})": _compare for order in ("<", "<=", ">", ">=") for kind in _STRING_TYPES},
    **{f"sets.{name}(list<A>, list<A>)": _set_comparison(factor) for name, factor in _SET_FACTORS.items()},
}
