"""The difference that the refusal of an update shows."""

from minik8s.apiserver.registry.diff import diff


def test_diff_shows_old_and_new_values_by_path() -> None:
    old = {"env": [{"name": "MODE", "value": "first"}, {"name": "GONE"}], "same": 1}
    new = {"env": [{"name": "MODE", "value": "second"}], "same": 1, "tty": False}
    assert diff(old, new, "spec").splitlines() == [
        '- spec.env[0].value: "first"',
        '+ spec.env[0].value: "second"',
        '- spec.env[1]: {"name":"GONE"}',
        "+ spec.tty: false",
    ]


def test_diff_of_a_huge_change_is_short() -> None:
    text = diff([], ["x" * 1000] * 1000, "spec")
    assert len(text) < 15_000
    assert text.endswith("\n...\n")
