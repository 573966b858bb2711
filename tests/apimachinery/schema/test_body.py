"""JSON bodies: duplicate field detection, and size and depth limits."""

import orjson
import pytest
from hypothesis import given
from hypothesis import strategies as st

from minik8s.apimachinery.schema.body import duplicate_fields, parse_json
from minik8s.apimachinery.schema.decoding import DecodeError
from minik8s.apimachinery.schema.depth import MAX_DEPTH


def test_duplicate_field_is_reported_with_its_path() -> None:
    body = b'{"spec":{"replicas":1,"containers":[{"name":"a"},{"name":"b","name":"c"}],"replicas":2},"spec2":{}}'
    value, twice = parse_json(body)
    assert value["spec"]["replicas"] == 2
    assert twice == ["spec.replicas", "spec.containers[1].name"]


def test_whitespace_and_escapes_are_not_mistaken_for_duplicates() -> None:
    assert parse_json(b' { "a" : "\\u003c" , "b" : 1.0 } ') == ({"a": "<", "b": 1.0}, [])


@given(
    st.recursive(
        st.none() | st.booleans() | st.integers(-1000, 1000) | st.text(max_size=3),
        lambda x: st.lists(x, max_size=3) | st.dictionaries(st.text(max_size=3), x, max_size=3),
    )
)
def test_encoded_json_is_never_reported_to_have_duplicate_keys(value: object) -> None:
    for option in (0, orjson.OPT_INDENT_2):
        body = orjson.dumps(value, option=option)
        assert parse_json(body) == (value, [])
        assert duplicate_fields(body) == []


def test_deeply_nested_json_is_rejected_without_a_crash() -> None:
    with pytest.raises(DecodeError):
        parse_json(b"[" * 100_000 + b"]" * 100_000)


def test_json_is_accepted_up_to_the_depth_limit() -> None:
    def nested(depth: int) -> bytes:
        return b'{"a":' * depth + b"1" + b"}" * depth

    assert parse_json(nested(MAX_DEPTH))[1] == []
    with pytest.raises(DecodeError, match="exceeded max depth"):
        parse_json(nested(MAX_DEPTH + 1))


def test_a_huge_number_next_to_a_duplicate_key_does_not_crash_the_parser() -> None:
    assert parse_json(b'{"a":1,"a":' + b"9" * 300 + b"}")[1] == ["a"]
    assert duplicate_fields(b'{"a":1,"a":' + b"9" * 5000 + b"}") == ["a"]
