"""Encodes and decodes the JSON of API requests.

This is the standard library's JSON, which changes no value. orjson would write NaN as null and read a huge integer as a
float, and its import costs a short command a tenth more. Only an informer's lists and watches are decoded by orjson:
they come from an API server, which itself holds every number in 64 bits.
"""

import json
from typing import Any

_ENCODER = json.JSONEncoder(separators=(",", ":"), ensure_ascii=False, allow_nan=False)


def loads(content: bytes) -> Any:
    """Parse JSON bytes. Raises ValueError."""
    return json.loads(content)


def dumps(value: Any) -> bytes:
    """Encode a value as compact UTF-8 JSON. Raises TypeError or ValueError if JSON cannot represent it."""
    return _ENCODER.encode(value).encode()
