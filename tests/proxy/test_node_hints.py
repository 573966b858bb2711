"""``hints.forNodes`` come before zone hints, but only when every ready endpoint has one."""

import pytest

from minik8s.proxy.endpoint import categorize, slice_endpoints
from minik8s.proxy.service import ServicePort
from tests.proxy.objects import endpoint_slice


@pytest.mark.parametrize(
    ("node", "zone", "last_hinted", "chosen"),
    [
        ("a", "one", True, [1]),
        ("other", "one", True, [1, 2]),
        ("other", "", True, [1, 2, 3]),
        ("a", "one", False, [1, 2]),
    ],
)
def test_the_closest_hinted_endpoints_are_chosen(node, zone, last_hinted, chosen):
    entries = [
        {"addresses": [f"10.0.0.{i}"], "hints": {"forNodes": [{"name": on}], "forZones": [{"name": within}]}}
        for i, on, within in ((1, "a", "one"), (2, "b", "one"), (3, "c", "two"))
    ]
    if not last_hinted:
        del entries[-1]["hints"]["forNodes"]
    endpoints = slice_endpoints(endpoint_slice("web", {"": 80}, entries), node)["", "tcp"]
    found = categorize(endpoints, ServicePort("default/web", "", "tcp", "10.96.0.10", 80), zone)
    assert [e.ip for e in found.cluster] == [f"10.0.0.{i}" for i in chosen]
