"""Encodes a list response in slices, so that a large one does not block the event loop."""

import asyncio
from collections.abc import Sequence

import orjson

from minik8s.apimachinery.meta import Object
from minik8s.apiserver.forms import AnyForm, PlainForm
from minik8s.apiserver.pieces import Pieces, whole

_SLICE = 100


def indented(data: bytes | Pieces) -> bytes:
    """Re-encode a JSON document for ``?pretty``."""
    return orjson.dumps(orjson.loads(whole(data)), option=orjson.OPT_INDENT_2 | orjson.OPT_APPEND_NEWLINE)


async def encode_list(form: AnyForm, bodies: Sequence[bytes], metadata: Object, *, pretty: bool) -> bytes | Pieces:
    """Return what ``form.list`` returns for these objects, indented if ``pretty``."""

    def encode(batch: Sequence[bytes]) -> bytes | Pieces:
        return indented(form.list(batch, metadata)) if pretty else form.list(batch, metadata)

    if len(bodies) <= _SLICE or (isinstance(form, PlainForm) and form.converter is None and not pretty):
        return encode(bodies)
    # In every form the array of objects comes last, so each slice's document differs only between its brackets.
    start = whole(encode(())).rpartition(b"]")[0]
    end = b"\n  ]\n}\n" if pretty else b"]}\n"
    parts = []
    for first in range(0, len(bodies), _SLICE):
        parts.append(whole(encode(bodies[first : first + _SLICE]))[len(start) : -len(end)])
        await asyncio.sleep(0)
    return Pieces(start, b",", parts, end)
