"""Read a registry's responses: authentication challenges, error explanations and ``Retry-After``. Pure functions."""

import re
from datetime import UTC
from email.utils import parsedate_to_datetime

import orjson

_MAX_EXPLANATION = 500  # characters; an event's message has 1024
_CHALLENGE_PART = re.compile(r'([\w-]{1,64})(?:\s{0,8}=\s{0,8}(?:"((?:[^"\\]|\\.){0,4096})"|([^\s,]{0,4096})))?')


def challenges(header: str) -> dict[str, dict[str, str]]:
    """Parse ``WWW-Authenticate`` (RFC 9110, 11.6.1) into ``{scheme: parameters}``, with lower-case names."""
    schemes: dict[str, dict[str, str]] = {}
    parameters: dict[str, str] = {}
    for match in _CHALLENGE_PART.finditer(header):
        name, quoted, bare = match.groups()
        if quoted is None and bare is None:
            parameters = schemes.setdefault(name.lower(), {})
        else:
            parameters[name.lower()] = bare if quoted is None else re.sub(r"\\(.)", r"\1", quoted)
    return schemes


def explanation(body: bytes) -> str:
    """Return what an error body says as one printable line; empty for an HTML page or binary data."""
    try:
        parsed = orjson.loads(body)
    except orjson.JSONDecodeError:
        text = body.decode(errors="replace").strip()
        if text.startswith("<") or "\ufffd" in text:  # keep only the message of an S3-style XML error
            text = "".join(re.findall(r"<Message>([^<]*)</Message>", text)[:1])
    else:
        errors = parsed.get("errors") if isinstance(parsed, dict) else None
        text = "; ".join(filter(None, map(_error_text, errors if isinstance(errors, list) else [parsed])))
    return " ".join("".join(c if c.isprintable() else " " for c in text).split())[:_MAX_EXPLANATION]


def _error_text(error: object) -> str:
    """Format one entry of the distribution spec's ``errors``, or a token server's error, as text."""
    if not isinstance(error, dict):
        return ""
    parts = (error.get(name) for name in ("code", "error", "message", "detail", "details", "error_description"))
    return ": ".join(part for part in parts if isinstance(part, str) and part)


def retry_after(header: str, now: float) -> float | None:
    """Return the seconds that ``Retry-After`` asks for, as a number or a date; None if it is missing or malformed."""
    if header.isascii() and header.isdecimal():
        return float(header)
    try:
        date = parsedate_to_datetime(header)
    except ValueError, OverflowError:
        return None
    return max(0.0, date.replace(tzinfo=date.tzinfo or UTC).timestamp() - now)
