"""The order of groups and versions in discovery, from which clients pick the first match."""

from minik8s.apimachinery.resources import RESOURCES
from minik8s.apiserver.aggregation.priorities import Priority, ordered, own
from minik8s.apiserver.discovery import documents


def test_groups_and_versions_are_sorted_by_priority_then_name() -> None:
    found = [
        ("b.com", "v1", Priority(100, 15)),
        ("a.com", "v1beta1", Priority(100, 10)),
        ("a.com", "v2", Priority(100, 10)),
        ("a.com", "v1", Priority(100, 20)),
        ("z.com", "v1", Priority(2000, 1)),
    ]
    assert ordered(found) == {"z.com": ["v1"], "a.com": ["v1", "v2", "v1beta1"], "b.com": ["v1"]}


def test_a_groups_priority_is_the_highest_of_its_versions() -> None:
    found = [("a.com", "v1", Priority(1, 1)), ("b.com", "v1", Priority(2, 1)), ("a.com", "v2", Priority(3, 1))]
    assert list(ordered(found)) == ["a.com", "b.com"]


def test_aggregator_and_local_discovery_order_built_in_groups_alike() -> None:
    versions = {(r.group, r.version) for r in RESOURCES if r.group}
    order = ordered((group, version, own(group, version)) for group, version in versions)
    assert list(order) == documents.groups()
    assert order == {group: documents.versions(group) for group in documents.groups()}
