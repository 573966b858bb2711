"""Resource quantities: ``100m`` of a CPU, ``1Gi`` of memory (upstream's ``api/resource``).

A quantity is an exact number with at least nano precision and the suffix family it was written in. Its canonical form
has no fraction and the largest suffix that loses nothing. Text that upstream's fast path accepts as already canonical
is kept as it was written (``1.234`` stays), because objects would differ from upstream's otherwise.

Schedulers and controllers count in plain ints: ``milli`` for CPU, ``value`` for everything else, both cached.
"""

import re
from functools import lru_cache, total_ordering
from typing import override

from minik8s.apimachinery.stringcache import string_cache

_DECIMAL = {"n": -9, "u": -6, "m": -3, "": 0, "k": 3, "M": 6, "G": 9, "T": 12, "P": 15, "E": 18}
_BINARY = {"Ki": 1, "Mi": 2, "Gi": 3, "Ti": 4, "Pi": 5, "Ei": 6}
_DECIMAL_SUFFIX = {v: k for k, v in _DECIMAL.items()}
_BINARY_SUFFIX = {0: "", **{v: k for k, v in _BINARY.items()}}

_PATTERN = re.compile(r"([+-]?)(\d*)(?:\.(\d*))?((?:[eEinumkKMGTP]+[-+]?\d*|[-+]\d*)?)", re.ASCII)
_EXPONENT = re.compile(r"[eE]([+-]?)(\d+)", re.ASCII)
_NANO = -9
_MAX_INT64_DIGITS = 18
_MAX_BINARY = (1 << 63) - 1
# Bounds the cost of exact arithmetic on 10**exponent for hostile input. Values within it also fit a float.
_MAX_LENGTH = 100
_MAX_EXPONENT = 100

FORMAT_WRONG = "quantities must match the regular expression '^([+-]?[0-9.]+)([eEinumkKMGTP]*[-+]?[0-9]*)$'"
_SUFFIX_ERROR = "unable to parse quantity's suffix"
_TOO_LARGE = f"a quantity may have at most {_MAX_LENGTH} characters, and an exponent within ±{_MAX_EXPONENT}"

DECIMAL_SI = "DecimalSI"
BINARY_SI = "BinarySI"
DECIMAL_EXPONENT = "DecimalExponent"


class QuantityTooLarge(ValueError):
    """A text is a quantity, but longer or with a larger exponent than is supported here."""


@total_ordering
class Quantity:
    """An immutable quantity equal to ``unscaled * 10**scale``. Comparisons ignore the suffix."""

    __slots__ = ("_text", "format", "scale", "unscaled")

    def __init__(self, unscaled: int, scale: int = 0, format: str = DECIMAL_SI, text: str = "") -> None:
        self.unscaled = unscaled
        self.scale = scale
        self.format = format
        self._text = text

    def _nanos(self) -> int:
        return self.unscaled * 10 ** (self.scale - _NANO)

    @property
    def value(self) -> int:
        """The amount in whole units, rounded away from zero like upstream's ``Value``."""
        return _divide_away_from_zero(self._nanos(), 10**9)

    @property
    def milli_value(self) -> int:
        return _divide_away_from_zero(self._nanos(), 10**6)

    @property
    def sign(self) -> int:
        return (self.unscaled > 0) - (self.unscaled < 0)

    @override
    def __eq__(self, other: object) -> bool:
        return isinstance(other, Quantity) and self._nanos() == other._nanos()

    def __lt__(self, other: Quantity) -> bool:
        return self._nanos() < other._nanos()

    @override
    def __hash__(self) -> int:
        return hash(self._nanos())

    def __add__(self, other: Quantity) -> Quantity:
        return self._combine(other, 1)

    def __sub__(self, other: Quantity) -> Quantity:
        return self._combine(other, -1)

    def __neg__(self) -> Quantity:
        return Quantity(-self.unscaled, self.scale, self.format)

    def _combine(self, other: Quantity, sign: int) -> Quantity:
        scale = min(self.scale, other.scale)
        total = self.unscaled * 10 ** (self.scale - scale) + sign * other.unscaled * 10 ** (other.scale - scale)
        # Like upstream, adding to zero takes the format of the other operand.
        return Quantity(total, scale, self.format if self.unscaled else other.format)

    @override
    def __str__(self) -> str:
        if not self._text:
            self._text = self._canonical()
        return self._text

    @override
    def __repr__(self) -> str:
        return f"Quantity({str(self)!r})"

    def _canonical(self) -> str:
        if not self.unscaled:
            return "0"
        if self.format == BINARY_SI:
            whole, rest = divmod(self._nanos(), 10**9)
            if not rest and not -1024 < whole < 1024:
                power = 0
                while power < len(_BINARY) and whole % 1024 == 0:
                    whole //= 1024
                    power += 1
                return f"{whole}{_BINARY_SUFFIX[power]}"
        mantissa = self.unscaled
        exponent = self.scale
        while mantissa % 10 == 0:
            mantissa //= 10
            exponent += 1
        mantissa *= 10 ** (exponent % 3)
        exponent -= exponent % 3
        if self.format == DECIMAL_EXPONENT or exponent not in _DECIMAL_SUFFIX:
            return f"{mantissa}e{exponent}" if exponent else str(mantissa)
        return f"{mantissa}{_DECIMAL_SUFFIX[exponent]}"


@string_cache(4096)
def parse(text: str) -> Quantity:
    """Parse a quantity such as ``100m`` or ``1Gi``. Raises ValueError with upstream's message."""
    match = _PATTERN.fullmatch(text)
    if not match or not text:
        raise ValueError(FORMAT_WRONG)
    sign, digits, fraction, suffix = match.groups()
    fraction = fraction or ""
    if not digits and not fraction and not text.strip("+-"):
        return Quantity(0)
    digits = digits.lstrip("0")
    base, exponent, format = _parse_suffix(suffix)
    if len(text) > _MAX_LENGTH or abs(exponent) > _MAX_EXPONENT:
        raise QuantityTooLarge(_TOO_LARGE)
    unscaled = int((digits or "0") + fraction)
    if sign == "-":
        unscaled = -unscaled
    if base == 2:
        return _parse_binary(text, digits or "0", fraction, unscaled, exponent)
    scale = exponent - len(fraction)
    if _is_canonical((digits or "0") + fraction, scale):
        return Quantity(unscaled, scale, format, text)
    unscaled, scale = _at_least_nano(unscaled, scale)
    return Quantity(unscaled, scale, format)


def _is_canonical(digits: str, scale: int) -> bool:
    """Report whether upstream's fast path keeps the text of a decimal quantity with these digits and this scale."""
    fits_int64 = len(digits) <= _MAX_INT64_DIGITS and scale >= _NANO
    has_spare_zeros = digits.endswith("000") or digits[0] == "0"
    return fits_int64 and scale % 3 == 0 and not has_spare_zeros


def _parse_suffix(suffix: str) -> tuple[int, int, str]:
    """Return the base, the exponent (of 10 or of 1024) and the format of a quantity suffix."""
    if suffix in _DECIMAL:
        return 10, _DECIMAL[suffix], DECIMAL_SI
    if suffix in _BINARY:
        return 2, _BINARY[suffix], BINARY_SI
    match = _EXPONENT.fullmatch(suffix)
    digits = (match[2].lstrip("0") or "0") if match else ""
    if not match or len(digits) > _MAX_INT64_DIGITS:
        raise ValueError(_SUFFIX_ERROR)
    return 10, int(match[1] + digits), DECIMAL_EXPONENT


def _parse_binary(text: str, digits: str, fraction: str, unscaled: int, power: int) -> Quantity:
    """Build the quantity for a number with the suffix ``1024**power``, capped at the largest int64."""
    amount = unscaled * 1024**power
    if not fraction:
        # Upstream's fast path keeps the text if the value surely fits an int64 and is no multiple of eight.
        fits_int64 = len(digits) + 3 * power < 15
        if fits_int64 and int(digits) % 8:
            return Quantity(amount, 0, BINARY_SI, text)
        amount = max(min(amount, _MAX_BINARY), -_MAX_BINARY)
        return Quantity(amount, 0, BINARY_SI)
    amount, scale = _at_least_nano(amount, -len(fraction))
    if abs(amount) > _MAX_BINARY * 10**-scale:
        amount = _MAX_BINARY if amount > 0 else -_MAX_BINARY
        scale = 0
    is_below_one = 0 < abs(amount) < 10**-scale
    return Quantity(amount, scale, DECIMAL_SI if is_below_one else BINARY_SI)


def _at_least_nano(unscaled: int, scale: int) -> tuple[int, int]:
    """Round to nano precision, away from zero, and return the new unscaled value and scale."""
    if scale >= _NANO:
        return unscaled, scale
    return _divide_away_from_zero(unscaled, 10 ** (_NANO - scale)), _NANO


def _divide_away_from_zero(amount: int, divisor: int) -> int:
    """Divide, rounding away from zero, so that a non-zero request never becomes zero."""
    return -(-amount // divisor) if amount >= 0 else amount // divisor


@string_cache(4096)
def canonical(text: str) -> str:
    """Return the canonical form of a quantity string, as upstream stores it."""
    return str(parse(text.strip()))


@lru_cache(maxsize=4096)
def value(text: str | int | float) -> int:
    """Parse a quantity into whole units (bytes, pods), rounded up."""
    return parse(str(text)).value


@lru_cache(maxsize=4096)
def milli(text: str | int | float) -> int:
    """Parse a quantity into milli-units (millicores), rounded up."""
    return parse(str(text)).milli_value


def compare(a: str, b: str) -> int:
    """Compare two quantity strings and return -1, 0 or 1."""
    left = parse(a)._nanos()  # noqa: SLF001
    right = parse(b)._nanos()  # noqa: SLF001
    return (left > right) - (left < right)


def from_milli(amount: int, format: str = DECIMAL_SI) -> str:
    """Format an amount of milli-units as a canonical quantity."""
    return str(Quantity(amount, -3, format))
