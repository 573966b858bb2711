from typing import Any

from minik8s.proxy.endpoint import Endpoint, categorize, merged, slice_endpoints
from minik8s.proxy.service import ServicePort
from tests.proxy.objects import endpoint_slice

CLUSTER = ServicePort("default/web", "", "tcp", "10.96.0.10", 80)
INTERNAL_LOCAL = ServicePort("default/web", "", "tcp", "10.96.0.10", 80, internal_local=True)
EXTERNAL_LOCAL = ServicePort("default/web", "", "tcp", "10.96.0.10", 80, node_port=30080, external_local=True)


def endpoint(ip: str, *, local: bool = False, ready: bool = True, leaving: bool = False, **more: Any) -> Endpoint:
    return Endpoint(ip, 80, local, ready and not leaving, ready or leaving, leaving, **more)


def ips(endpoints: list[Endpoint]) -> list[str]:
    return [e.ip for e in endpoints]


def test_unset_endpoint_conditions_mean_ready() -> None:
    found = slice_endpoints(endpoint_slice("web", {"": 80}, ["10.0.0.1"]), "node")
    assert found == {("", "tcp"): [Endpoint("10.0.0.1", 80, False, True, True, False, has_node_name=False)]}


def test_an_endpoint_is_local_when_it_is_on_our_node() -> None:
    entries = [{"addresses": ["10.0.0.1"], "nodeName": "node"}, {"addresses": ["10.0.0.2"], "nodeName": "other"}]
    found = slice_endpoints(endpoint_slice("web", {"": 80}, entries), "node")
    assert [e.local for e in found["", "tcp"]] == [True, False]


def test_slices_of_other_address_families_are_left_alone() -> None:
    six = endpoint_slice("web", {"": 80}, ["fd00::1"]) | {"addressType": "IPv6"}
    assert slice_endpoints(six, "node") == {}


def test_an_endpoint_in_two_slices_counts_once_and_ready_wins() -> None:
    both = merged([[endpoint("10.0.0.2", ready=False), endpoint("10.0.0.10")], [endpoint("10.0.0.2")]])
    assert [(e.ip, e.ready) for e in both] == [("10.0.0.2", True), ("10.0.0.10", True)]


def test_ready_endpoints_are_preferred_over_terminating_ones() -> None:
    found = categorize([endpoint("a"), endpoint("b", ready=False), endpoint("c", leaving=True)], CLUSTER)
    assert (ips(found.cluster), found.local, found.any) == (["a"], [], True)


def test_terminating_endpoints_are_used_when_none_is_ready() -> None:
    found = categorize([endpoint("b", ready=False), endpoint("c", leaving=True)], CLUSTER)
    assert (ips(found.cluster), found.any) == (["c"], True)


def test_internal_policy_local_distinguishes_remote_endpoints_from_none() -> None:
    found = categorize([endpoint("a")], INTERNAL_LOCAL)
    assert (found.cluster, found.local, found.any) == ([], [], True)
    assert not categorize([endpoint("a", ready=False)], INTERNAL_LOCAL).any


def test_external_policy_local_prefers_ready_local_endpoints_then_terminating_ones() -> None:
    ready, leaving = endpoint("a", local=True), endpoint("b", local=True, leaving=True)
    assert ips(categorize([ready, leaving], EXTERNAL_LOCAL).local) == ["a"]
    found = categorize([leaving, endpoint("c")], EXTERNAL_LOCAL)
    assert (ips(found.local), ips(found.cluster), ips(found.reachable)) == (["b"], ["c"], ["c", "b"])


def test_zone_hints_apply_only_if_all_endpoints_have_them_and_one_matches() -> None:
    here, there = endpoint("a", zones=frozenset({"z1"})), endpoint("b", zones=frozenset({"z2"}))
    assert ips(categorize([here, there], CLUSTER, "z1").cluster) == ["a"]
    assert ips(categorize([here, there], CLUSTER, "z3").cluster) == ["a", "b"]
    assert ips(categorize([here, endpoint("c")], CLUSTER, "z1").cluster) == ["a", "c"]
    assert ips(categorize([here, there], CLUSTER).cluster) == ["a", "b"]


def test_a_terminating_endpoint_without_a_serving_condition_serves() -> None:
    entry = {"addresses": ["10.0.0.1"], "conditions": {"ready": False, "terminating": True}}
    found = slice_endpoints(endpoint_slice("web", {"": 80}, [entry]), "node")
    assert ips(categorize(found["", "tcp"], CLUSTER).cluster) == ["10.0.0.1"]


def test_a_new_pod_wins_over_a_terminating_one_that_had_its_address() -> None:
    new, old = endpoint("10.0.0.2", ready=False), endpoint("10.0.0.2", leaving=True)
    assert merged([[old], [new]]) == merged([[new], [old]]) == [new]
