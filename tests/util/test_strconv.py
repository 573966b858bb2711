"""Integers in annotations are read as Go reads them."""

import pytest

from minik8s.util.strconv import parse_int64


@pytest.mark.parametrize(
    ("text", "number"),
    [("0", 0), ("+7", 7), ("-7", -7), ("0" * 5000 + "7", 7), (str(2**63 - 1), 2**63 - 1), (str(-(2**63)), -(2**63))],
    ids=lambda value: str(value)[-20:],
)
def test_a_sign_and_leading_zeros_are_accepted(text, number):
    assert parse_int64(text) == number


def test_what_only_python_accepts_is_no_number():
    texts = ["", "+", " 7", "7\n", "1_000", "\N{ARABIC-INDIC DIGIT SEVEN}", str(2**63), str(-(2**63) - 1), "7" * 5000]
    assert {parse_int64(text) for text in texts} == {None}
