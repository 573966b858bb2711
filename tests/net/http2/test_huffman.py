"""Huffman codes through zlib, against the ``hpack`` package."""

import random

import pytest
from hpack import Encoder, HPACKError
from hpack.huffman_table import decode_huffman

from minik8s.net.http2 import huffman


def test_it_decodes_and_refuses_what_hpack_does():
    generator = random.Random(1)
    encode = Encoder().huffman_coder.encode
    for size in list(range(40)) * 20:
        noise = generator.randbytes(size)
        for text in (noise, bytes(generator.choices(range(32, 127), k=size))):
            assert huffman.decode(encode(text)) == text
        try:
            expected = decode_huffman(noise)
        except HPACKError:
            with pytest.raises(HPACKError):
                huffman.decode(noise)
        else:
            assert huffman.decode(noise) == expected
