"""Header blocks with the dynamic table, against the hpack package."""

import random

import hpack
import pytest

from minik8s.net.http2.frames import ConnectionFailed, ErrorCode
from minik8s.net.http2.table import TableDecoder


def outcome(decode, data):
    try:
        return decode(data)
    except hpack.HPACKError, ConnectionFailed:
        return "invalid"


def test_the_table_stays_in_step_with_the_encoders():
    rng = random.Random(2)
    encoder = hpack.Encoder()
    decoder = TableDecoder(list, 1 << 20)
    known = [(rng.choice((b":path", b"x", b"x%d" % n)), b"%d" % n * rng.choice((0, 1, 1, 1, 1, 9))) for n in range(150)]
    known.append((b"larger-than-the-table", b"y" * 5000))
    for _ in range(300):
        if rng.random() < 0.02:
            encoder.header_table_size = rng.choice((0, 100, 4096, 4096))
        fields = rng.choices(known, k=8)
        sensitive = [(*field, rng.random() < 0.1) for field in fields]
        assert decoder.decode(encoder.encode(sensitive, huffman=rng.random() < 0.5)) == fields


@pytest.mark.parametrize(
    "block",
    [b"\x80", b"\xbe", b"\xff", b"\xff" * 9, b"\x7e\0", b"\x04\x05abc", b"\x04\x81\0", b"\x82\x20", b"\x3f\xe2\x1f"],
)
def test_an_invalid_block_is_a_compression_error(block):
    with pytest.raises(ConnectionFailed) as refusal:
        TableDecoder(list, 1 << 20).decode(block)
    assert refusal.value.code == ErrorCode.COMPRESSION_ERROR
