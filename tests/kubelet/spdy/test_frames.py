import zlib

import pytest

from minik8s.kubelet.spdy import frames
from minik8s.kubelet.spdy.frames import GOAWAY, Control, Data, Decoder, Encoder, SpdyError


def test_compression_dictionary_matches_the_spdy_specification() -> None:
    # The dictionary checksum that zlib expects in every SPDY/3 implementation.
    assert (len(frames.DICTIONARY), zlib.adler32(frames.DICTIONARY)) == (1423, 0xE3C6A7C2)


def test_frames_round_trip_in_arbitrary_chunks() -> None:
    encoder = Encoder()
    wire = b"".join(
        (
            encoder.syn_stream(1, {"streamType": "stdin", "Port": "80"}),
            encoder.syn_stream(3, {"streamtype": "stdout"}, fin=True),
            encoder.data(1, b"hello"),
            encoder.data(1, b"", fin=True),
            encoder.ping(7),
            encoder.reset(3, 5),
            encoder._frame(GOAWAY, 0, bytes([0, 0, 0, 3, 0, 0, 0, 0])),
        )
    )
    for step in (1, 7, len(wire)):
        decoder, found = Decoder(), []
        for start in range(0, len(wire), step):
            found += list(decoder.feed(wire[start : start + step]))
        assert found == [
            Control(frames.SYN_STREAM, 1, {"streamtype": "stdin", "port": "80"}),
            Control(frames.SYN_STREAM, 3, {"streamtype": "stdout"}, fin=True),
            Data(1, b"hello", False),
            Data(1, b"", True),
            Control(frames.PING, 7, {}),
            Control(frames.RST_STREAM, 3, {}, status=5),
            Control(frames.GOAWAY, 3, {}),
        ]


def test_syn_reply_has_the_specified_wire_layout() -> None:
    frame = Encoder().syn_reply(5)
    assert frame[:4] == b"\x80\x03\x00\x02"
    assert int.from_bytes(frame[5:8], "big") == len(frame) - 8
    assert frame[8:12] == b"\x00\x00\x00\x05"
    assert zlib.decompressobj(zdict=frames.DICTIONARY).decompress(frame[12:]) == b"\x00\x00\x00\x00"


@pytest.mark.parametrize(
    "wire",
    [
        b"\x80\x02\x00\x01\x00\x00\x00\x00",
        b"\x80\x03\x00\x01\x00\x00\x00\x0c" + b"\x00" * 10 + b"zz",
        b"\x80\x03\x00\x06\x00\x00\x00\x01\x00",
    ],
)
def test_non_spdy_input_raises_spdy_error(wire: bytes) -> None:
    with pytest.raises(SpdyError):
        list(Decoder().feed(wire))
