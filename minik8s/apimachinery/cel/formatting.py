"""Format and parse numbers, timestamps and durations as Go does, for CEL's conversion functions."""

import math
import re
from datetime import UTC, datetime, timedelta
from decimal import Decimal

from minik8s.apimachinery.cel.values import Duration, Timestamp, duration, timestamp
from minik8s.util.formats.duration import parse_nanoseconds

_RFC3339 = re.compile(
    r"(\d{4})-(\d\d)-(\d\d)T(\d\d?):(\d\d):(\d\d)(?:[.,](\d+))?(?:Z|([+-])(\d\d):(\d\d))", re.ASCII
).fullmatch
_FLOAT = re.compile(
    r"[+-]?(?:(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?|(?P<hex>0x(?:[\da-f]+(?:\.[\da-f]*)?|\.[\da-f]+)p[+-]?\d+)"
    r"|(?P<word>inf|infinity))|nan",
    re.ASCII | re.IGNORECASE,
).fullmatch
_MAX_DURATION_LENGTH = 100
_ESCAPES = {ord(c): f"\\{e}" for c, e in zip('\a\b\f\n\r\t\v\\"', 'abfnrtv\\"', strict=True)}
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)


def format_double(number: float) -> str:
    """Format a float in the shortest form that round-trips, with an exponent from one million upwards."""
    if math.isnan(number):
        return "NaN"
    if math.isinf(number):
        return "+Inf" if number > 0 else "-Inf"
    if number == 0:
        return "-0" if math.copysign(1, number) < 0 else "0"
    sign, digits, exponent = Decimal(repr(number)).normalize().as_tuple()
    power = len(digits) + int(exponent) - 1
    if -4 <= power < 6:
        return format(Decimal(repr(number)).normalize(), "f")
    text = "".join(map(str, digits))
    mantissa = text[0] + ("." + text[1:] if len(text) > 1 else "")
    return f"{'-' if sign else ''}{mantissa}e{'-' if power < 0 else '+'}{abs(power):02d}"


def parse_double(text: str) -> float | None:
    """Parse a float as Go's ``ParseFloat`` does. Return None if it is invalid or too large."""
    match = _FLOAT(text)
    if not match:
        return None
    try:
        number = float.fromhex(text) if match["hex"] else float(text)
    except OverflowError:
        return None
    return number if match["word"] or not math.isinf(number) else None


def parse_timestamp(text: str) -> Timestamp | None:
    """Parse an RFC 3339 timestamp. Return None if it is invalid."""
    match = _RFC3339(text)
    if not match:
        return None
    year, month, day, hour, minute, second = map(int, match.groups()[:6])
    fraction, sign, hours, minutes = match.groups()[6:]
    if sign and (int(hours) > 24 or int(minutes) > 60):  # Go's limits
        return None
    offset = int(f"{sign}1") * (int(hours) * 60 + int(minutes)) if sign else 0
    try:
        moment = datetime(year, month, day, hour, minute, second, tzinfo=UTC)
    except ValueError:
        return None
    seconds = (moment - _EPOCH) // timedelta(seconds=1) - 60 * offset
    nanoseconds = int((fraction or "0")[:9].ljust(9, "0"))
    return timestamp(seconds * 10**9 + nanoseconds, offset)


def format_timestamp(moment: Timestamp) -> str:
    """Format a timestamp as RFC 3339 with the offset that it was parsed with, and without trailing zeros."""
    fraction = f".{moment % 10**9:09d}".rstrip("0").rstrip(".")
    hours, minutes = divmod(abs(moment.offset), 60)
    sign = "-" if moment.offset < 0 else "+"
    zone = f"{sign}{hours:02d}:{minutes:02d}" if moment.offset else "Z"
    local = timestamp(moment + moment.offset * 60 * 10**9).datetime()
    return local.strftime("%Y-%m-%dT%H:%M:%S").rjust(19, "0") + fraction + zone


def parse_duration(text: str) -> Duration | None:
    """Parse a Go duration such as ``1h30m`` or ``-1.5s``. Return None if it is invalid."""
    nanoseconds = parse_nanoseconds(text) if len(text) <= _MAX_DURATION_LENGTH else None
    return None if nanoseconds is None else duration(nanoseconds)


def format_duration(span: Duration) -> str:
    """Format a duration in seconds, such as ``1.5s``."""
    return format(Decimal(repr(span / 10**9)).normalize(), "f") + "s"


def quote(text: str) -> str:
    """Return the text as a double-quoted CEL string literal."""
    return f'"{text.translate(_ESCAPES)}"'
