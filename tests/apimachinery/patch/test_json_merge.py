"""JSON merge patch: the examples of RFC 7386, and diff round trips."""

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from minik8s.apimachinery.patch.json_merge import apply, diff


@pytest.mark.parametrize(
    ("original", "patch", "result"),
    [
        ({"a": "b"}, {"a": "c"}, {"a": "c"}),
        ({"a": "b"}, {"b": "c"}, {"a": "b", "b": "c"}),
        ({"a": "b"}, {"a": None}, {}),
        ({"a": "b", "b": "c"}, {"a": None}, {"b": "c"}),
        ({"a": ["b"]}, {"a": "c"}, {"a": "c"}),
        ({"a": "c"}, {"a": ["b"]}, {"a": ["b"]}),
        ({"a": {"b": "c"}}, {"a": {"b": "d", "c": None}}, {"a": {"b": "d"}}),
        ({"a": [{"b": "c"}]}, {"a": [1]}, {"a": [1]}),
        (["a", "b"], ["c", "d"], ["c", "d"]),
        ({"a": "b"}, ["c"], ["c"]),
        ({"a": "foo"}, None, None),
        ({"e": None}, {"a": 1}, {"e": None, "a": 1}),
        ([1, 2], {"a": "b", "c": None}, {"a": "b"}),
        ({}, {"a": {"bb": {"ccc": None}}}, {"a": {"bb": {}}}),
    ],
)
def test_merge_patch_matches_the_rfc_7386_examples(original: Any, patch: Any, result: Any) -> None:
    assert apply(original, patch) == result


documents = st.recursive(
    st.booleans() | st.integers(0, 3) | st.text("ab", max_size=2),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.sampled_from("abc"), inner, max_size=3),
)


@given(st.dictionaries(st.sampled_from("abc"), documents), st.dictionaries(st.sampled_from("abc"), documents))
def test_applying_a_computed_patch_yields_the_new_document(original: Any, modified: Any) -> None:
    patch = diff(original, modified)
    assert apply(original, patch) == modified
    assert diff(modified, modified) == {}


def test_objects_in_a_list_lose_their_nulls_unless_it_replaces_an_object() -> None:
    items = [{"a": None, "b": {"c": None}}, None]
    patched = apply({"list": [1], "map": {"a": 1}}, {"list": items, "map": items, "new": items})
    assert patched == {"list": [{"b": {}}, None], "map": items, "new": [{"b": {}}, None]}
