"""JSON to and from bytes. The fast parser takes 15 ms to load, so who reads little and ends does without it."""

import sys
from typing import Any

#: From so many bytes on orjson is the quicker one even when it has to be loaded first.
_ORJSON_THRESHOLD = 1 << 20


def loads(content: bytes) -> Any:
    """Raises ValueError."""
    if "orjson" in sys.modules or len(content) > _ORJSON_THRESHOLD:
        import orjson

        return orjson.loads(content)
    import json

    return json.loads(content)


def dumps(value: Any) -> bytes:
    """Without blanks, in UTF-8. Raises TypeError or ValueError for what JSON does not have."""
    if "orjson" in sys.modules:
        import orjson

        return orjson.dumps(value)
    import json

    return json.dumps(value, separators=(",", ":"), ensure_ascii=False, allow_nan=False).encode()
