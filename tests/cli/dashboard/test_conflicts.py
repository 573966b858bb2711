"""Which concurrent changes an edit would overwrite."""

import pytest

from minik8s.cli.dashboard.conflicts import changed_fields, conflicts


def named(**values):
    return [{"name": name, "value": value} for name, value in values.items()]


@pytest.mark.parametrize(
    ("opened", "live", "result", "fields"),
    [
        ({"a": 1, "b": 1}, {"a": 2, "b": 1}, {"a": 2, "b": 3}, []),
        ({"a": 1}, {"a": 2}, {"a": 2}, []),
        ({"a": 1}, {"a": 2}, {"a": 3}, ["spec.a"]),
        ({"a": 1}, {}, {"a": 3}, ["spec.a"]),
        ({"a": {"b": 1}}, {"a": {"b": 2}}, {}, ["spec.a.b"]),
        (None, {"a": 1}, {"a": 1, "b": 1}, []),
        (["-x"], ["-x", "-theirs"], ["-x", "-mine"], ["spec"]),
        (["-x"], ["-x", "-theirs"], ["-x", "-theirs", "-mine"], []),
        (["-x", "-y"], ["-x"], ["-x", "-y", "-mine"], ["spec"]),
        (named(a=1, b=1), named(a=2, b=1), named(a=1, b=3), ["spec[a].value"]),
        (named(a=1, b=1), named(a=2, b=1), named(a=2, b=3), []),
        (named(a=1, b=1), named(b=1, a=1), named(a=1, b=3), ["spec"]),
    ],
)
def test_conflict_is_a_change_by_somebody_else_that_does_not_survive(opened, live, result, fields):
    found = conflicts(*({"metadata": {}, "spec": spec} for spec in (opened, live, result)))
    assert [conflict.field for conflict in found] == fields


def test_status_and_bookkeeping_are_no_change():
    opened = {"metadata": {"resourceVersion": "1"}, "status": {"ready": 0}}
    live = {"metadata": {"resourceVersion": "2", "labels": {"app": "web"}}, "status": {"ready": 1}}
    assert changed_fields(opened, live) == ["metadata.labels.app"]


def test_a_change_from_one_to_true_is_a_change():
    opened, live = ({"metadata": {}, "spec": {"a": value, "b": [value]}} for value in (1, True))
    assert changed_fields(opened, live) == ["spec.a", "spec.b"]
