"""Splitting long response bodies into pieces."""

import base64
import random
import zlib

import pytest

from minik8s.apiserver.encoding.compression import gzipped
from minik8s.apiserver.encoding.pieces import PIECE_BYTES, Pieces


@pytest.mark.parametrize("sizes", [[], [5], [5] * 3, [3000] * 400, [10] * 40_000, [2 * PIECE_BYTES, 1, 1, PIECE_BYTES]])
def test_pieces_join_to_the_whole_body_and_have_similar_sizes(sizes: list[int]) -> None:
    parts = [bytes([97 + i % 26]) * size for i, size in enumerate(sizes)]
    body = Pieces(b"<<", b", ", parts, b">>")
    whole = b"<<" + b", ".join(parts) + b">>"
    assert bytes(body) == whole
    assert len(body) == len(whole)
    pieces = list(body)
    assert b"".join(pieces) == whole
    assert max(map(len, pieces)) <= 2 * max([PIECE_BYTES, *sizes])
    assert zlib.decompress(bytes(gzipped(body)), 31) == whole


def test_gzip_compresses_both_random_and_repetitive_parts_of_one_body():
    noise = base64.b64encode(random.Random(1).randbytes(300_000))
    body = Pieces(b"", b",", [noise, b"pod " * 100_000, noise], b"]")
    compressed = bytes(gzipped(body))
    assert zlib.decompress(compressed, 31) == bytes(body)
    assert len(compressed) < 630_000
