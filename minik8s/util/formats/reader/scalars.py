"""Converts YAML scalars to booleans, numbers, nulls or strings. Upstream: go-yaml's ``resolve.go``, and the conversion
to JSON in ``sigs.k8s.io/yaml``.

``Y`` and ``off`` are booleans, ``0755`` is octal and ``1e3`` a number; ``12:30``, ``2024-01-01`` and ``1234e567``
(too large for a float) stay strings. Functions here raise ValueError with the cause; the caller adds the position.
"""

import base64
import math
import re
from array import array
from collections.abc import Callable
from typing import Any, NamedTuple

TAG = "tag:yaml.org,2002:"
_MIN_INT64 = -(1 << 63)
_MAX_INT64 = (1 << 63) - 1
_MAX_UINT64 = (1 << 64) - 1
#: Any number with this many digits fits an int64.
_SAFE_DIGITS = 18
#: A float64 holds every integer up to this one.
_MAX_EXACT_FLOAT = 1 << 53
#: Go's ``%g`` writes numbers with these exponents without one.
_PLAIN_EXPONENTS = range(-4, 6)
_FLOAT32_DIGITS = 9


def _spellings(value: Any, *words: str) -> dict[str, Any]:
    """Map each word, in lower, title and upper case, to ``value``."""
    return dict.fromkeys([*words, *map(str.title, words), *map(str.upper, words)], value)


_NULLS = _spellings(None, "", "~", "null")
_CORE_WORDS = {
    **_NULLS,
    **_spellings(True, "true"),
    **_spellings(False, "false"),
    **_spellings(math.inf, ".inf", "+.inf"),
    **_spellings(-math.inf, "-.inf"),
    **dict.fromkeys((".nan", ".NaN", ".NAN"), math.nan),
}
_WORDS = {**_CORE_WORDS, **_spellings(True, "y", "yes", "on"), **_spellings(False, "n", "no", "off")}
_NUMBER_STARTS = frozenset("+-.0123456789")
# Patterns are compiled on first use: a JSON kubeconfig needs none of them.
_INTEGER = r"[-+]?(?:0[bB][01]+|0[xX][0-9a-fA-F]+|0[oO][0-7]+|(0[0-7]*)|[1-9][0-9]{0,19})"
_FLOAT = r"[-+]?(?:\.[0-9]+|[0-9]+(?:\.[0-9]*)?)(?:[eE][-+]?[0-9]+)?"
_FRACTION = r"\.[0-9]+(?:_[0-9]+)*(?:[eE][-+]?[0-9]+(?:_[0-9]+)*)?"
TIMESTAMP = (
    r"\d{4}-\d\d?-\d\d?(?:[Tt]\d\d?:\d\d?:\d\d?(?:[.,]\d+)?(?:Z|[-+]\d\d:\d\d)| +\d\d?:\d\d?:\d\d?(?:[.,]\d+)?)?"
)


def resolve(text: str) -> Any:
    """Resolve a plain scalar to its value as go-yaml v2 does (YAML 1.1)."""
    if text in _WORDS:
        return _WORDS[text]
    return _number(text) if text[0] in _NUMBER_STARTS else text


def resolve_1_2(text: str) -> Any:
    """Resolve a plain scalar as go-yaml v3 does, for which ``y``, ``no`` and ``on`` are strings."""
    return text if text in _WORDS and text not in _CORE_WORDS else resolve(text)


def _verbatim(text: str) -> str | None:
    return None if text in _NULLS else text


class Dialect(NamedTuple):
    """The rules by which one YAML library interprets unquoted scalars and merge keys (``<<``).

    ``value`` converts the text of an unquoted value, and ``key`` that of an unquoted mapping key.
    """

    value: Callable[[str], Any]
    key: Callable[[str], Any]
    #: go-yaml v2 lets ``<<`` replace the keys written above it; in the standard a mapping's own keys always win.
    merge_overrides: bool = False
    #: Replaces ``value`` and ``key`` inside ``[]`` and ``{}``, for callers that tell the two styles apart.
    in_flow: Callable[[str], Any] | None = None
    #: Called with the value of each folded (``>``) scalar, for callers that need to know that style.
    folded: Callable[[str], Any] | None = None


KUBECTL = Dialect(resolve, resolve, merge_overrides=True)
#: Every scalar but null stays as it is written: what go-yaml puts into a field of type string.
VERBATIM = Dialect(_verbatim, str)


def _number(text: str) -> int | float | str:
    """Return the number that a plain scalar spells, or else the text itself."""
    is_decimal = text.isdigit() and text.isascii() and text[0] != "0"
    if is_decimal and len(text) <= _SAFE_DIGITS:
        return int(text)
    digits = text.replace("_", "")
    if text[0] == ".":
        is_float = re.fullmatch(_FRACTION, text)
    else:
        if signed := re.fullmatch(r"0b([-+])([01]+)", digits):  # Go parses what follows the prefix as signed
            digits = f"{signed[1]}0b{signed[2]}"
        if integer := re.fullmatch(_INTEGER, digits):
            is_octal = integer[1]
            whole = int(digits, 8 if is_octal else 0)
            maximum = _MAX_INT64 if digits[0] == "+" else _MAX_UINT64
            if _MIN_INT64 <= whole <= maximum:
                return whole
        is_float = re.fullmatch(_FLOAT, digits)
    return float(digits) if is_float and math.isfinite(float(digits)) else text


def resolve_tagged(tag: str, text: str) -> Any:
    """Resolve a scalar with an explicit tag. With an unknown tag, such as ``!vault``, it stays a string."""
    name = tag.removeprefix(TAG) if tag.startswith(TAG) else ""
    if name == "binary":
        try:
            data = base64.b64decode(text.replace("\n", "").replace("\r", ""), validate=True)
        except ValueError:
            raise ValueError("!!binary value contains invalid base64 data") from None
        return re.sub("[\udc80-\udcff]", "\ufffd", data.decode(errors="surrogateescape"))
    if name not in ("null", "bool", "int", "float", "timestamp"):
        return text
    if name == "timestamp" and re.fullmatch(TIMESTAMP, text):
        return text
    value = resolve(text)
    resolved_tag = "null" if value is None else type(value).__name__
    if (resolved_tag, name) == ("int", "float"):
        return float(value)
    if resolved_tag != name:
        raise ValueError(f"cannot decode !!{resolved_tag} `{text[:80]}` as a !!{name}")
    return value


def check_tag(tag: str, text: str) -> None:
    """Raise ValueError if :func:`resolve_tagged` would lose a part of this scalar."""
    if tag == f"{TAG}binary":
        if resolve_tagged(tag, text).encode() != base64.b64decode(text):
            raise ValueError("the !!binary value is not UTF-8 text; put its base64 into a Secret's data or binaryData")
    elif tag not in ("!", f"{TAG}str", f"{TAG}null") and not (tag.startswith(TAG) and text):
        raise ValueError(f"unknown tag {tag.replace(TAG, '!!')[:40]}; remove it, or put the value in quotes")


def json_number(number: float) -> int | float:
    """Normalize a float as a round trip through Go's JSON would: ``1.0`` and ``1e3`` become integers."""
    if not math.isfinite(number):
        raise ValueError("JSON has no infinity and no NaN; put the value in quotes")
    if not number.is_integer() or abs(number) > _MAX_INT64:
        return number
    if abs(number) <= _MAX_EXACT_FLOAT:
        return int(number)
    from decimal import Decimal  # noqa: PLC0415

    return int(Decimal(repr(number)))


def json_key(key: Any) -> str:
    """Convert a non-string mapping key to its JSON string form."""
    if isinstance(key, bool):
        return "true" if key else "false"
    if isinstance(key, float):
        return _float32_text(key)
    if isinstance(key, int) and key <= _MAX_INT64:
        return str(key)
    if isinstance(key, dict | list):
        raise ValueError("invalid map key: a key cannot be a mapping or a list (is a {{ template }} left unrendered?)")
    raise ValueError(f"unsupported map key {'null' if key is None else key}; put it in quotes")


def _float32_text(number: float) -> str:
    """Format a number like Go's ``strconv.FormatFloat(number, 'g', -1, 32)``. Infinities and NaN are written as in
    YAML: ``.inf``, ``-.inf`` and ``.nan``.
    """
    single = array("f", [number])[0]
    if not math.isfinite(single):
        return {"inf": ".inf", "-inf": "-.inf", "nan": ".nan"}[str(single)]
    candidates = (f"{single:.{precision}e}" for precision in range(_FLOAT32_DIGITS))
    shortest = next(text for text in candidates if array("f", [float(text)])[0] == single)
    _, _, exponent = shortest.partition("e")
    if int(exponent) in _PLAIN_EXPONENTS:
        return repr(float(shortest)).removesuffix(".0")
    return shortest
