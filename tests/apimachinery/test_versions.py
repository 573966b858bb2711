"""The priority order of API versions."""

from random import Random

from minik8s.apimachinery.versions import rank


def test_versions_sort_stable_first_then_newest_first() -> None:
    wanted = [
        "v10",
        "v2",
        "v1",
        "v11beta2",
        "v10beta3",
        "v3beta1",
        "v12alpha1",
        "v11alpha2",
        "foo1",
        "foo10",
        "v0",
        "v1beta",
    ]
    mixed = Random(1).sample(wanted, len(wanted))
    assert sorted(mixed, key=rank) == wanted
