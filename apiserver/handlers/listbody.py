"""Encodes a list response in slices, so that a large one does not block the event loop."""

from collections.abc import Sequence

import orjson

from minik8s.apimachinery.meta import Object
from minik8s.apiserver.encoding.pieces import Pieces, batches, whole
from minik8s.apiserver.forms import AnyForm, PlainForm
from minik8s.apiserver.timeslice import sliced
from minik8s.util.preemption import checkpointed

#: The objects that are decoded and encoded between two checkpoints take about this many bytes.
_BATCH_BYTES = 64 * 1024


def indented(data: bytes | Pieces) -> bytes:
    """Re-encode a JSON document for ``?pretty``."""
    return orjson.dumps(orjson.loads(whole(data)), option=orjson.OPT_INDENT_2 | orjson.OPT_APPEND_NEWLINE)


async def encode_list(form: AnyForm, bodies: Sequence[bytes], metadata: Object, *, pretty: bool) -> bytes | Pieces:
    """Return what ``form.list`` returns for these objects, indented if ``pretty``."""

    def encode(batch: Sequence[bytes]) -> bytes | Pieces:
        return indented(form.list(batch, metadata)) if pretty else form.list(batch, metadata)

    is_verbatim = isinstance(form, PlainForm) and form.converter is None and not pretty
    if is_verbatim or sum(map(len, bodies)) <= _BATCH_BYTES:
        return encode(bodies)
    # In every form the array of objects comes last, so each batch's document differs only between its brackets.
    start = whole(encode(())).rpartition(b"]")[0]
    end = b"\n  ]\n}\n" if pretty else b"]}\n"

    def parts() -> list[bytes]:
        return [whole(encode(batch))[len(start) : -len(end)] for batch in checkpointed(batches(bodies, _BATCH_BYTES))]

    return Pieces(start, b",", await sliced(parts), end)
