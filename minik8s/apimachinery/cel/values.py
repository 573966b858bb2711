"""The Python representation of CEL values, and CEL equality.

JSON values represent themselves. Unsigned integers, timestamps, durations, types and optionals have classes here.
Libraries register more with ``named``.
"""

import math
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from ipaddress import IPv4Address, IPv4Interface, IPv6Address, IPv6Interface
from typing import Any, override

import orjson

from minik8s.apimachinery.cel.errors import Budget, Failure
from minik8s.apimachinery.cel.escaping import escape, unescape
from minik8s.apimachinery.quantity import Quantity
from minik8s.util.formats import jsonvalue
from minik8s.util.preemption import checkpoint

NO_SUCH_OVERLOAD = "no such overload"
MAX_INT = (1 << 63) - 1
MIN_INT = -(1 << 63)
MAX_UINT = (1 << 64) - 1

#: The characters that are compared in one step of work.
_COMPARED_PER_STEP = 1000
#: The steps of computing the identity of one item of an ``UnorderedList``.
UNORDERED_ITEM_COST = 5
#: A longer key is not unescaped, because a lookup costs one step whatever its length.
_MAX_ESCAPED_LENGTH = 1000

#: The first and the last second that a timestamp can name: the years 1 to 9999.
_MIN_TIMESTAMP_SECONDS = -62135596800
_MAX_TIMESTAMP_SECONDS = 253402300799
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)


class UInt(int):
    """An unsigned 64-bit integer."""


class Duration(int):
    """A duration in nanoseconds."""


class Timestamp(int):
    """A timestamp in nanoseconds since the Unix epoch."""

    offset = 0
    """Its time zone in minutes east of UTC, which shows only when it is formatted."""

    def datetime(self) -> datetime:
        return _EPOCH + timedelta(seconds=self // 10**9, microseconds=self // 1000 % 10**6)


ZERO_TIME = Timestamp(_MIN_TIMESTAMP_SECONDS * 10**9)


class Invalid:
    """Stands for a value that does not fit its schema's format. Using it fails with ``reason``."""

    def __init__(self, reason: str) -> None:
        self.reason = reason


class Type:
    """A CEL type as a value, such as the result of ``type(x)`` or the identifier ``int``."""

    def __init__(self, name: str) -> None:
        self.name = name

    @override
    def __eq__(self, other: object) -> bool:
        return isinstance(other, Type) and other.name == self.name

    @override
    def __hash__(self) -> int:
        return hash(self.name)


class Optional:
    """A CEL optional. Selecting a field or element of an empty optional gives an empty optional."""

    __slots__ = ("present", "value")

    def __init__(self, value: Any, present: bool = True) -> None:
        self.value = value
        self.present = present

    def __getitem__(self, key: Any) -> Optional:
        return find(self.value, key) if self.present else NONE


NONE = Optional(None, present=False)


class Struct(dict[str, Any]):
    """An object constructed by an expression; ``name`` is its type name."""

    __slots__ = ("name",)

    def __init__(self, name: str, fields: dict[str, Any]) -> None:
        super().__init__(fields)
        self.name = name


class InputList(list[Any]):
    """A list of a rule's ``self`` or of a built-in object. Upstream's types for these are stricter than CEL's own: an
    index must be an int, ``==`` with another type fails, and an empty one is no zero value.
    """

    __slots__ = ()


class InputMap(dict[str, Any]):
    """A map or an object that is as strict as an ``InputList``. A key must be a string."""

    __slots__ = ()


class SchemaList(InputList):
    """A list of a rule's ``self``. Unlike that of a built-in object, it passes on a failed ``==`` of its items."""

    __slots__ = ()


class SchemaMap(InputMap):
    """A map or an object of a rule's ``self``."""

    __slots__ = ()


def as_input(value: Any) -> Any:
    """Return a copy of a JSON value that is made of ``InputList`` and ``InputMap``."""
    if type(value) is dict:
        checkpoint()
        return InputMap({key: item if type(item) is str else as_input(item) for key, item in value.items()})
    return InputList(map(as_input, value)) if type(value) is list else value


class PartlyHidden(SchemaMap):
    """An object of a custom resource with ``hidden`` fields: null ones, and those that its schema does not declare.
    They count as absent, except for equality and size.
    """

    __slots__ = ("hidden",)

    def __init__(self, fields: dict[str, Any], hidden: dict[str, Any]) -> None:
        super().__init__(fields)
        self.hidden = hidden


class EscapedFields(PartlyHidden):
    """An object of a custom resource as ``dyn`` shows it: a field is also found by its escaped name, which is the one
    that a loop gets.
    """

    __slots__ = ()

    def __missing__(self, key: str) -> Any:
        if key not in self:
            raise KeyError(key)
        return self[unescape(key)]

    @override
    def __contains__(self, key: object) -> bool:
        has = super().__contains__
        return has(key) or (isinstance(key, str) and len(key) <= _MAX_ESCAPED_LENGTH and has(unescape(key)))

    def escaped_names(self) -> Iterator[str]:
        return (escape(name) or name for name in self)


def size(value: Any) -> int:
    return len(value) + len(value.hidden) if isinstance(value, PartlyHidden) else len(value)


class Concatenation(list[Any]):
    """The result of ``left + right``, which a mutating policy converts otherwise than other lists. ``first`` is the
    leftmost operand of the whole sum.
    """

    __slots__ = ("first",)

    def __init__(self, left: list[Any], right: list[Any]) -> None:
        super().__init__(left)
        self.extend(right)
        self.first: list[Any] = left.first if type(left) is Concatenation else left


class UnorderedList(SchemaList):
    """An unordered list (``x-kubernetes-list-type`` set or map). ``keys`` identify the items of a map list."""

    __slots__ = ("keys",)

    def __init__(self, items: list[Any], keys: tuple[str, ...] = ()) -> None:
        super().__init__(items)
        self.keys = keys

    def by_identity(self, items: list[Any]) -> dict[Any, Any]:
        """Index ``items`` by their key fields, or by their whole value if this list is a set."""
        return {self.identity(item): item for item in items}

    def identity(self, item: Any) -> Any:
        checkpoint()
        if not self.keys and isinstance(item, list | dict):
            raise Failure("listSet operations are only supported on lists of scalar values")
        identity = [item.get(key) for key in self.keys] if isinstance(item, dict) else item
        return orjson.dumps(identity, default=str, option=orjson.OPT_SORT_KEYS | orjson.OPT_NON_STR_KEYS)

    def joined(self, others: list[Any]) -> UnorderedList:
        """Return the union with ``others``: items with the same key are replaced in place, new items are appended."""
        return UnorderedList([*(self.by_identity(self) | self.by_identity(others)).values()], self.keys)


#: Maps Python types to CEL type names.
NAMES: dict[type, str] = {
    type(None): "null_type",
    bool: "bool",
    int: "int",
    UInt: "uint",
    float: "double",
    str: "string",
    bytes: "bytes",
    list: "list",
    Concatenation: "list",
    InputList: "list",
    SchemaList: "list",
    UnorderedList: "list",
    dict: "map",
    InputMap: "map",
    SchemaMap: "map",
    PartlyHidden: "map",
    EscapedFields: "map",
    Type: "type",
    Optional: "optional_type",
    Timestamp: "google.protobuf.Timestamp",
    Duration: "google.protobuf.Duration",
    Quantity: "kubernetes.Quantity",
    IPv4Address: "net.IP",
    IPv6Address: "net.IP",
    IPv4Interface: "net.CIDR",
    IPv6Interface: "net.CIDR",
}
_NUMBERS = (int, float, UInt)
_ORDERED_LISTS = frozenset((Concatenation, InputList, SchemaList))


def named[T](name: str) -> Callable[[type[T]], type[T]]:
    """Return a class decorator that registers the class as the CEL type ``name``."""

    def register(cls: type[T]) -> type[T]:
        NAMES[cls] = name
        return cls

    return register


def type_name(value: Any) -> str:
    return NAMES.get(type(value), "map")


def integer(number: int) -> int:
    """Return the number if it fits in a signed 64-bit integer, else raise Failure."""
    if MIN_INT <= number <= MAX_INT:
        return number
    raise Failure("integer overflow")


def unsigned(number: int) -> UInt:
    if 0 <= number <= MAX_UINT:
        return UInt(number)
    raise Failure("unsigned integer overflow")


def duration(nanoseconds: int) -> Duration:
    if MIN_INT <= nanoseconds <= MAX_INT:
        return Duration(nanoseconds)
    raise Failure("duration overflow")


def timestamp(nanoseconds: int, offset: int = 0) -> Timestamp:
    if _MIN_TIMESTAMP_SECONDS <= nanoseconds // 10**9 <= _MAX_TIMESTAMP_SECONDS:
        moment = Timestamp(nanoseconds)
        if offset:
            moment.offset = offset
        return moment
    raise Failure("timestamp overflow")


def is_scalar(value: Any) -> bool:
    """Report whether a value is of a type without fields or elements, such as null or a string."""
    return type(value) in NAMES and not isinstance(value, list | dict | Optional)


def has_key(mapping: dict[Any, Any], key: Any) -> bool:
    """Return whether a map has this key. A dict alone would take ``true`` for 1, and ``false`` for 0."""
    return key in mapping and (key not in (0, 1) or jsonvalue.contains(mapping, key))


def lookup(container: Any, key: Any) -> Any:
    """Return ``container[key]``. Raises KeyError, or TypeError if the operands do not fit."""
    if type(key) is not str and isinstance(container, InputMap):
        raise TypeError(key)
    if type(key) is not str and isinstance(container, dict) and not has_key(container, key):
        raise KeyError(key)
    return container[key]


def find(container: Any, key: Any) -> Optional:
    """Implement the optional index operator, ``container[?key]``."""
    if type(container) is Optional:
        return container[key]
    if isinstance(container, list):
        index = list_index(key)
        return Optional(item_at(container, key)) if 0 <= index < len(container) else NONE
    if is_scalar(container):
        return NONE
    try:
        return Optional(lookup(container, key))
    except KeyError:
        return NONE
    except TypeError:
        raise Failure(NO_SUCH_OVERLOAD) from None


def list_index(key: Any) -> int:
    """Convert a key to a list index. Any numeric type is accepted if its value is integral."""
    if type(key) in _NUMBERS and math.isfinite(key) and key == int(key):
        return int(key)
    raise Failure(f"unsupported index type '{type_name(key)}' in list")


def item_at(values: list[Any], key: Any) -> Any:
    """Return the item at an index that is within the list."""
    if type(key) is not int and isinstance(values, InputList):
        raise Failure(f"unsupported index: {key}")
    return values[int(key)]


def equal(budget: Budget, one: Any, other: Any) -> bool:
    """Compare two values by CEL equality, where only numbers are equal across types. Counts the work, at no cost."""
    checkpoint()
    kind = list if type(one) in _ORDERED_LISTS else type(one)
    if kind is Invalid or type(other) is Invalid:
        raise Failure((one if kind is Invalid else other).reason)
    if kind is UnorderedList and isinstance(other, list):
        budget.count_steps(1 + UNORDERED_ITEM_COST * (len(one) + len(other)))
        return len(one) == len(other) and _have_same_items(budget, one, other)
    is_list_pair = kind is list and isinstance(other, list)  # the left operand decides whether order counts
    if kind is Struct and type(other) is Struct and one.name != other.name:
        return False
    if kind is not type(other) and not is_list_pair:
        are_maps = NAMES.get(kind) == "map" and NAMES.get(type(other)) == "map"
        if not are_maps:
            are_numbers = kind in _NUMBERS and type(other) in _NUMBERS
            return are_numbers and (float(one) == float(other) if float in (kind, type(other)) else one == other)
    if kind is str or kind is bytes:
        budget.count_steps(len(one) // _COMPARED_PER_STEP)
    elif kind is list:
        budget.count_steps(1 + min(len(one), len(other)))
        return len(one) == len(other) and all(equal(budget, a, b) for a, b in zip(one, other, strict=True))
    elif isinstance(one, dict):
        budget.count_steps(1 + min(size(one), size(other)))
        if size(one) != size(other) or (isinstance(one, PartlyHidden) and not _hide_the_same(budget, one, other)):
            return False
        return all(has_key(other, key) and equal(budget, value, other[key]) for key, value in one.items())
    elif kind is Optional:
        return one.present == other.present and equal(budget, one.value, other.value)
    return bool(one == other)


def meets_another_type(budget: Budget, one: Any, other: Any) -> bool:
    """Report whether comparing two unequal values brings an ``InputList`` or ``InputMap`` to a value of another type.

    Upstream visits a map's entries in a random order, so any of them counts. In a list, the first difference decides.
    """
    checkpoint()
    if other is None or not isinstance(one, InputList | InputMap):
        return False
    if type_name(one) != type_name(other):
        return True
    if size(one) != size(other) or type(one) is InputList or type(one) is type(other) is InputMap:
        return False
    budget.count_steps(1 + len(one))
    if isinstance(one, dict):
        return any(key in other and meets_another_type(budget, value, other[key]) for key, value in one.items())
    if isinstance(one, UnorderedList):
        budget.count_steps(UNORDERED_ITEM_COST * 2 * len(one))
        items = one.by_identity(one)
        pairs = [(items.get(one.identity(item)), item) for item in other]
    else:
        pairs = [*zip(one, other, strict=True)]
    return next((meets_another_type(budget, a, b) for a, b in pairs if not equal(budget, a, b)), False)


def _have_same_items(budget: Budget, one: UnorderedList, other: list[Any]) -> bool:
    """Compare two lists of one length by their items' identities.

    Upstream looks for a key field under its escaped name, and so never finds one such as ``namespace``. Of the items
    that differ only there, the last one stands for all.
    """
    keyed = UnorderedList([], tuple(escape(key) or key for key in one.keys))
    items = keyed.by_identity(one)
    identities = [keyed.identity(item) for item in other]
    if items.keys() != set(identities):
        return False
    return all(equal(budget, items[identity], item) for identity, item in zip(identities, other, strict=True))


def _hide_the_same(budget: Budget, one: PartlyHidden, other: dict[str, Any]) -> bool:
    """Compare the hidden fields of two objects. As upstream, one that only one of them has makes no difference."""
    hidden = other.hidden if isinstance(other, PartlyHidden) else {}
    return all(
        name not in other and (name not in hidden or equal(budget, value, hidden[name]))
        for name, value in one.hidden.items()
    )
