"""Go's duration format, such as ``1h30m`` or ``-1.5s``: ``time.ParseDuration`` and ``Duration.String``."""

import re

SECOND = 10**9
#: The longest ``time.Duration``, about 292 years.
MAX_NANOSECONDS = 2**63 - 1

# Go accepts both the micro sign and the Greek letter mu.
_NANOSECONDS = {
    "ns": 1,
    "us": 10**3,
    "µs": 10**3,
    "μs": 10**3,
    "ms": 10**6,
    "s": SECOND,
    "m": 60 * SECOND,
    "h": 3600 * SECOND,
}
#: A number with at least one digit, and its unit. Longer runs of digits than these overflow, or add no precision.
_TERM = re.compile(r"(?=\.?[0-9])([0-9]{0,100})(?:\.([0-9]{0,100}))?(ns|us|µs|μs|ms|s|m|h)")


def parse_nanoseconds(text: str) -> int | None:
    """Return the duration in nanoseconds, or None if the syntax is invalid. The caller checks the range."""
    unsigned = text[1:] if text.startswith(("+", "-")) else text
    if unsigned == "0":
        return 0

    total = 0
    position = 0
    while term := _TERM.match(unsigned, position):
        whole, fraction, unit = term.groups("")
        total += int(whole + fraction) * _NANOSECONDS[unit] // 10 ** len(fraction)
        position = term.end()
    if not unsigned or position < len(unsigned):
        return None
    return -total if text.startswith("-") else total


def parse_seconds(text: str) -> float:
    """Return the duration in seconds. Raises ValueError with a message for the user."""
    nanoseconds = parse_nanoseconds(text)
    if nanoseconds is None:
        raise ValueError(f"invalid duration {text!r}: want something like 300ms, 10s or 1h30m")
    if abs(nanoseconds) > MAX_NANOSECONDS:
        raise ValueError(f"invalid duration {text!r}: the longest is 292 years")
    return nanoseconds / SECOND


def format_seconds(seconds: float) -> str:
    """Format a non-negative duration to the millisecond: ``1h0m0.5s``."""
    milliseconds = round(seconds * 1000)
    if 0 < milliseconds < 1000:
        return f"{milliseconds}ms"
    minutes, milliseconds = divmod(milliseconds, 60_000)
    hours, minutes = divmod(minutes, 60)
    text = f"{milliseconds / 1000:g}s"
    if hours:
        return f"{hours}h{minutes}m{text}"
    return f"{minutes}m{text}" if minutes else text
