import pytest

from minik8s.kubelet.container.expansion import expand


@pytest.mark.parametrize(
    ("text", "expanded"),
    [
        ("plain", "plain"),
        ("$(A)", "1"),
        ("x$(A)y$(B)z", "x1y2z"),
        ("$$(A)", "$(A)"),
        ("$$$(A)", "$1"),
        ("$(MISSING)", "$(MISSING)"),
        ("$(A", "$(A"),
        ("$(A)$(A$(A$$", "1$(A$(A$"),
        ("$", "$"),
        ("a$", "a$"),
        ("$A", "$A"),
        ("$(A)$(A)", "11"),
        ("$()", "$()"),
    ],
)
def test_references_are_expanded_as_upstream_does(text: str, expanded: str) -> None:
    assert expand(text, {"A": "1", "B": "2"}) == expanded
