"""The equality of JSON values, and the patches that depend on it."""

import itertools

import pytest

from minik8s.apimachinery.equality import semantic_equal
from minik8s.apimachinery.patch import create, json_merge
from minik8s.apimachinery.schema.definitions import schema_of_kind
from minik8s.util.formats import jsonvalue

#: Values are equal exactly if they are in the same row.
CLASSES = [
    [1, 1.0],
    [True],
    [0, 0.0, -0.0],
    [False],
    [None],
    ["1"],
    [2**53 + 1],
    [2**53, float(2**53)],
    [[]],
    [{}],
    [[1], [1.0]],
    [[True]],
    [[["a", 1]]],
    [{"a": 1}],
    [{"a": [{"b": 0}], "c": "x"}, {"c": "x", "a": [{"b": 0.0}]}],
    [{"a": [{"b": False}], "c": "x"}],
]


def test_equality_and_keys_agree_on_which_values_are_the_same():
    values = [(row, value) for row, members in enumerate(CLASSES) for value in members]
    for (row, a), (other_row, b) in itertools.product(values, repeat=2):
        assert jsonvalue.equal(a, b) is (row == other_row), (a, b)
        assert (jsonvalue.key(a) in {jsonvalue.key(b)}) is (row == other_row), (a, b)


def test_whole_numbers_become_integers():
    assert repr(jsonvalue.with_integers({"a": [3.0, 3.5, True, 1e30]})) == "{'a': [3, 3.5, True, 1e+30]}"


@pytest.mark.parametrize(("old", "new"), [(1, True), ([False], [0]), ({"a": {"b": 1}}, {"a": {"b": True}})])
@pytest.mark.parametrize(
    "schema", [None, schema_of_kind("apps", "v1", "ControllerRevision")], ids=["merge", "strategic"]
)
def test_a_patch_has_the_change_between_a_number_and_a_boolean(old, new, schema):
    before = {"data": {"x": old}}
    after = {"data": {"x": new}}
    for patch, _ in (create.two_way(before, after, schema), create.three_way(before, after, before, schema)):
        assert repr(json_merge.apply(before, patch)) == repr(after)


def test_free_form_fields_of_built_in_kinds_differ_by_a_boolean():
    assert not semantic_equal({"data": {"x": 1}}, {"data": {"x": True}}, "apps.v1.ControllerRevision")
