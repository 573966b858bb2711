import pytest

from minik8s.api.tolerations import matching, tolerates


@pytest.mark.parametrize(
    ("toleration", "expected"),
    [
        ({"operator": "Exists"}, True),
        ({"key": "k", "operator": "Exists"}, True),
        ({"key": "k", "value": "v"}, True),
        ({"key": "k", "operator": "Equal", "value": "v", "effect": "NoSchedule"}, True),
        ({"value": "v"}, True),  # no key: every key
        ({"key": "k"}, False),
        ({"key": "k", "value": "other"}, False),
        ({"key": "other", "operator": "Exists"}, False),
        ({"key": "k", "operator": "Exists", "effect": "NoExecute"}, False),
        ({"key": "k", "operator": "Resembles", "value": "v"}, False),
    ],
)
def test_a_toleration_matches_by_key_value_and_effect(toleration: dict[str, str], expected: bool) -> None:
    assert tolerates(toleration, "k", "v", "NoSchedule") is expected


def test_taint_without_a_value_matches_a_toleration_without_one() -> None:
    bearing = {"key": "k", "tolerationSeconds": 3}
    assert matching([bearing, {"key": "k", "value": "v"}], {"key": "k", "effect": "NoExecute"}) == [bearing]
