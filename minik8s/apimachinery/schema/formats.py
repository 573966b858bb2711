"""Parse and canonicalize timestamps and base64 as Go's decoder does, with its error messages."""

import base64
import binascii
import re
from datetime import UTC, datetime

from minik8s.apimachinery.errors import quote
from minik8s.apimachinery.meta import utc_text
from minik8s.apimachinery.stringcache import string_cache

_RFC3339 = re.compile(r"(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(?:[.,](\d+))?(Z|[+-]\d\d:\d\d)")
_LAYOUT = (
    ("2006", r"\d{4}"), ("-", "-"), ("01", r"\d\d"), ("-", "-"), ("02", r"\d\d"), ("T", "T"),
    ("15", r"\d\d?"), (":", ":"), ("04", r"\d\d"), (":", ":"), ("05", r"\d\d"),
)  # fmt: skip


@string_cache(1024)
def canonical_time(text: str) -> str:
    """Canonicalize a ``metav1.Time`` to UTC in whole seconds. Raises ValueError with Go's message.

    Results are cached, because updates resend an object's existing timestamps.
    """
    when, _ = _parse(text, "2006-01-02T15:04:05Z07:00")
    return when


def canonical_micro_time(text: str) -> str:
    """Canonicalize a ``metav1.MicroTime`` to UTC with six fractional digits."""
    when, fraction = _parse(text, "2006-01-02T15:04:05.000000Z07:00")
    return f"{when[:-1]}.{(fraction + '000000')[:6]}Z"


def _parse(text: str, layout: str) -> tuple[str, str]:
    match = _RFC3339.fullmatch(text)
    if not match:
        raise ValueError(_error_message(text, layout))
    seconds, fraction, zone = match.groups()
    try:
        when = datetime.fromisoformat(seconds + ("+00:00" if zone == "Z" else zone))
        if zone != "Z":
            return utc_text(when.astimezone(UTC)), fraction or ""
    except OverflowError:
        raise ValueError(f"parsing time {quote(text)}: year out of range") from None
    except ValueError:
        raise ValueError(f"parsing time {quote(text)}: {_out_of_range(seconds)} out of range") from None
    return seconds + "Z", fraction or ""


def _out_of_range(seconds: str) -> str:
    month = int(seconds[5:7])
    day = int(seconds[8:10])
    hour = int(seconds[11:13])
    minute = int(seconds[14:16])
    if not 1 <= month <= 12:
        return "month"
    if not 1 <= day <= 31 or (hour < 24 and minute < 60 and int(seconds[17:19]) < 60):
        return "day"
    return "hour" if hour >= 24 else "minute" if minute >= 60 else "second"


def _error_message(text: str, layout: str) -> str:
    """Return the error of Go's time.Parse, which names the first part of the layout that does not match."""
    rest = text
    expected = layout[19:]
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
    except binascii.Error:
        pass
    compact = text.replace("\n", "").replace("\r", "")
    try:
        base64.b64decode(compact, validate=True)
    except binascii.Error:
        raise ValueError(f"illegal base64 data at input byte {_illegal_byte(text)}") from None
    return compact


def _illegal_byte(text: str) -> int:
    """Return the offset that Go reports for bad base64: the first invalid character, else the last incomplete group."""
    match = re.search(r"[^A-Za-z0-9+/=\r\n]", text)
    if match:
        return len(text[: match.start()].encode())
    pad = text.find("=")
    if pad >= 0:
        return pad
    return max(len(text) - len(text) % 4, 0)
