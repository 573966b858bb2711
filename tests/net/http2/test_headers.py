"""Header blocks, against the encoder of the hpack package."""

import contextlib

import hpack
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from minik8s.net.http2.frames import ConnectionFailed, ErrorCode
from minik8s.net.http2.headers import MAX_LIST_SIZE, NO_TABLE, HeaderDecoder, Headers, encode

names = st.text("abcdefghijklmnopqrstuvwxyz-", min_size=1, max_size=20) | st.sampled_from(
    [":path", ":status", "content-type"]
)
values = st.text(st.characters(min_codepoint=0x20, max_codepoint=0x7E), max_size=60)
lists = st.lists(st.tuples(names, values), min_size=1, max_size=8)


def stateless() -> HeaderDecoder[Headers]:
    """Return a decoder whose peer has acknowledged a table size of 0."""
    decoder: HeaderDecoder[Headers] = HeaderDecoder(tuple)
    decoder.acknowledged()
    assert decoder.decode(NO_TABLE) == ()
    return decoder


@settings(max_examples=60, deadline=None)
@given(st.lists(lists, min_size=1, max_size=5), st.booleans())
def test_header_blocks_without_a_dynamic_table_are_decoded(blocks: list[Headers], huffman: bool) -> None:
    decoder, encoder = stateless(), hpack.Encoder()
    encoder.header_table_size = 0
    for headers in [*blocks, *blocks]:  # what repeats is looked up, and has to mean the same
        assert decoder.decode(encoder.encode(headers, huffman=huffman)) == tuple(headers)


@settings(max_examples=60, deadline=None)
@given(st.lists(lists, min_size=1, max_size=5))
def test_dynamic_table_works_until_size_zero_is_acknowledged(blocks: list[Headers]) -> None:
    decoder: HeaderDecoder[Headers] = HeaderDecoder(tuple)
    encoder = hpack.Encoder()
    for headers in [*blocks, *blocks]:
        assert decoder.decode(encoder.encode(headers)) == tuple(headers)
    decoder.acknowledged()
    encoder.header_table_size = 0
    for headers in [*blocks, *blocks]:
        assert decoder.decode(encoder.encode(headers)) == tuple(headers)


@settings(max_examples=60, deadline=None)
@given(lists)
def test_hpack_library_decodes_our_header_blocks(headers: Headers) -> None:
    assert hpack.Decoder().decode(NO_TABLE + encode(headers)) == list(headers)


@settings(max_examples=60, deadline=None)
@given(st.binary(min_size=1, max_size=40))
def test_random_bytes_decode_or_raise_a_connection_error(block: bytes) -> None:
    for decoder in (stateless(), HeaderDecoder[Headers](tuple)):
        with contextlib.suppress(ConnectionFailed):
            decoder.decode(block)


def test_dynamic_table_use_after_settings_ack_is_a_compression_error() -> None:
    decoder: HeaderDecoder[Headers] = HeaderDecoder(tuple)
    encoder = hpack.Encoder()
    decoder.decode(encoder.encode([("a", "b")]))
    decoder.acknowledged()
    with pytest.raises(ConnectionFailed) as refusal:
        decoder.decode(encoder.encode([("a", "b")]))
    assert refusal.value.code == ErrorCode.COMPRESSION_ERROR


def test_oversized_header_list_is_rejected() -> None:
    for decoder in (stateless(), HeaderDecoder[Headers](tuple)):
        with pytest.raises(ConnectionFailed) as refusal:
            decoder.decode(b"\x82" * (MAX_LIST_SIZE // 40))
        assert refusal.value.code == ErrorCode.ENHANCE_YOUR_CALM


def test_header_cache_is_bounded() -> None:
    decoder = stateless()
    for number in range(5000):
        decoder.decode(encode([("grpc-timeout", f"{number}u")]))
    assert len(decoder._fields) <= 1024
    assert len(decoder._blocks) <= 1024
