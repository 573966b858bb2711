"""Reads integers and booleans from text as Go's ``strconv`` does."""

import re

MAX_INT32 = 2**31 - 1
MAX_INT64 = 2**63 - 1

_DECIMAL = re.compile(r"([+-]?)0*([0-9]{1,19})")
_BOOLEANS = dict.fromkeys(("1", "t", "T", "true", "TRUE", "True"), True)
_BOOLEANS |= dict.fromkeys(("0", "f", "F", "false", "FALSE", "False"), False)


def parse_bool(text: str) -> bool | None:
    """Return the value, or None unless ``text`` is one of the twelve spellings that ``ParseBool`` accepts."""
    return _BOOLEANS.get(text)


def parse_int64(text: str) -> int | None:
    """Return the number, or None unless ``text`` is digits with an optional sign, and fits in 64 bits."""
    match = _DECIMAL.fullmatch(text)
    if match is None:
        return None
    number = int(match[1] + match[2])
    return number if -MAX_INT64 - 1 <= number <= MAX_INT64 else None
