"""Encodes and decodes JSON, with orjson if it is already imported or the input is large, and otherwise with the
standard library. Importing orjson takes 15 ms, too much for a short command.
"""

import json
import sys
from typing import Any

#: Above this many bytes, orjson is faster even counting its import.
_ORJSON_THRESHOLD = 1 << 20


def loads(content: bytes) -> Any:
    """Parse JSON bytes. Raises ValueError."""
    if "orjson" in sys.modules or len(content) > _ORJSON_THRESHOLD:
        import orjson

        return orjson.loads(content)
    return json.loads(content)


def dumps(value: Any) -> bytes:
    """Encode a value as compact UTF-8 JSON. Raises TypeError or ValueError if JSON cannot represent it."""
    if "orjson" in sys.modules:
        import orjson

        return orjson.dumps(value)
    return json.dumps(value, separators=(",", ":"), ensure_ascii=False, allow_nan=False).encode()
