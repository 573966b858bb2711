"""Parse and canonicalize timestamps and base64 as Go's decoder does, with its error messages."""

import base64
import re
from datetime import UTC, datetime

from minik8s.apimachinery.errors import quote
from minik8s.apimachinery.meta import utc_text
from minik8s.apimachinery.stringcache import string_cache

_RFC3339 = re.compile(r"(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(?:[.,](\d+))?(Z|[+-]\d\d:\d\d)")
#: The parts of Go's time layout, each with the pattern that it matches.
_LAYOUT = (
    ("2006", r"\d{4}"), ("-", "-"), ("01", r"\d\d"), ("-", "-"), ("02", r"\d\d"), ("T", "T"),
    ("15", r"\d\d?"), (":", ":"), ("04", r"\d\d"), (":", ":"), ("05", r"\d\d"),
)  # fmt: skip


@string_cache(1024)
def canonical_time(text: str) -> str:
    """Canonicalize a ``metav1.Time`` to UTC in whole seconds. Raises ValueError with Go's message.

    Results are cached, because updates resend an object's existing timestamps.
    """
    moment, _ = _parse(text, "2006-01-02T15:04:05Z07:00")
    return moment


def canonical_micro_time(text: str) -> str:
    """Canonicalize a ``metav1.MicroTime`` to UTC. Raises ValueError unless it has exactly six fractional digits."""
    layout = "2006-01-02T15:04:05.000000Z07:00"
    moment, fraction = _parse(text, layout)
    if len(fraction) != 6:
        raise ValueError(f"{_error_message(text, layout)}: write exactly six fractional digits")
    return f"{moment[:-1]}.{fraction}Z"


def _parse(text: str, layout: str) -> tuple[str, str]:
    """Return a timestamp in UTC and whole seconds, and its fractional digits. ``layout`` is Go's, for errors."""
    match = _RFC3339.fullmatch(text)
    if not match:
        raise ValueError(_error_message(text, layout))
    date_time, fraction, zone = match.groups()
    try:
        moment = datetime.fromisoformat(date_time + ("+00:00" if zone == "Z" else zone))
        if zone != "Z":
            return utc_text(moment.astimezone(UTC)), fraction or ""
    except OverflowError:
        raise ValueError(f"parsing time {quote(text)}: year out of range") from None
    except ValueError:
        raise ValueError(f"parsing time {quote(text)}: {_out_of_range(date_time)} out of range") from None
    return date_time + "Z", fraction or ""


def _out_of_range(date_time: str) -> str:
    """Return the name of the field that is out of range in an invalid date and time."""
    month = int(date_time[5:7])
    day = int(date_time[8:10])
    hour = int(date_time[11:13])
    minute = int(date_time[14:16])
    second = int(date_time[17:19])
    if not 1 <= month <= 12:
        return "month"
    if not 1 <= day <= 31:
        return "day"
    if hour >= 24:
        return "hour"
    if minute >= 60:
        return "minute"
    return "second" if second >= 60 else "day"  # the month has fewer days


def _error_message(text: str, layout: str) -> str:
    """Return the error of Go's time.Parse, which names the first part of the layout that does not match."""
    rest = text
    expected = layout.removeprefix("2006-01-02T15:04:05")
    for part, pattern in _LAYOUT:
        match = re.match(pattern, rest)
        if not match:
            expected = part
            break
        rest = rest[match.end() :]
    return f"parsing time {quote(text)} as {quote(layout)}: cannot parse {quote(rest)} as {quote(expected)}"


def canonical_base64(text: str) -> str:
    """Validate standard base64 and strip its line breaks. Raises ValueError with Go's message."""
    try:
        base64.b64decode(text, validate=True)
        return text
    except ValueError:
        pass
    compact = text.replace("\n", "").replace("\r", "")
    try:
        base64.b64decode(compact, validate=True)
    except ValueError:
        raise ValueError(f"illegal base64 data at input byte {_illegal_byte(text)}") from None
    return compact


def _illegal_byte(text: str) -> int:
    """Return the offset that Go reports for bad base64: the first invalid character, else the last incomplete group."""
    match = re.search(r"[^A-Za-z0-9+/=\r\n]", text)
    if match:
        return len(text[: match.start()].encode())
    padding = text.find("=")
    if padding >= 0:
        return padding
    return max(len(text) - len(text) % 4, 0)
