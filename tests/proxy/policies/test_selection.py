"""What policies mean, by the cases of upstream's own specs (test/e2e/network/netpol) and its documentation."""

from typing import Any

import pytest

from minik8s.proxy.policies.selection import Pod
from tests.proxy.policies.cluster import ADDRESSES, PODS, judged, passes, pod, policy, reached

A = {"matchLabels": {"pod": "a"}}
B = {"matchLabels": {"pod": "b"}}
NOT_X = {"matchExpressions": [{"key": "ns", "operator": "NotIn", "values": ["x"]}]}
B_OR_C = {"matchExpressions": [{"key": "pod", "operator": "In", "values": ["b", "c"]}]}
Y = {"matchLabels": {"ns": "y"}}
ALL = "xb xc ya yb yc za zb zc"
TCP81 = {"port": 81, "protocol": "TCP"}


@pytest.mark.parametrize(
    ("rule", "callers"),
    [
        ({}, ALL),
        ({"from": []}, ALL),
        ({"from": [{"podSelector": B}]}, "xb"),
        ({"from": [{"podSelector": {}}]}, "xb xc"),
        ({"from": [{"namespaceSelector": {}}]}, ALL),
        ({"from": [{"namespaceSelector": {}, "podSelector": {}}]}, ALL),
        ({"from": [{"namespaceSelector": Y}]}, "ya yb yc"),
        ({"from": [{"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "z"}}}]}, "za zb zc"),
        ({"from": [{"namespaceSelector": NOT_X}, {"podSelector": B}]}, "xb ya yb yc za zb zc"),
        ({"from": [{"namespaceSelector": NOT_X, "podSelector": B}]}, "yb zb"),
        ({"from": [{"namespaceSelector": NOT_X, "podSelector": B_OR_C}]}, "yb yc zb zc"),
        ({"from": [{"ipBlock": {"cidr": "10.244.1.0/24"}}]}, "ya yb yc"),
        ({"from": [{"ipBlock": {"cidr": "10.244.1.9/24"}}]}, "ya yb yc"),
        ({"from": [{"ipBlock": {"cidr": "10.244.0.0/16", "except": ["10.244.1.2/32", "10.244.2.0/24"]}}]}, "xb xc ya yc"),
        ({"from": [{"ipBlock": {"cidr": "fd00::/8"}}]}, ""),
        ({"from": [{"ipBlock": {"cidr": "somewhere"}}]}, ""),
        ({"ports": [{"port": 80}]}, ALL),
        ({"ports": [TCP81]}, ""),
        ({"ports": [TCP81, {"port": 70, "endPort": 90}]}, ALL),
        ({"ports": [{"port": 80, "protocol": "UDP"}]}, ""),
        ({"ports": [{"protocol": "TCP"}]}, ALL),
        ({"ports": [{"protocol": "SCTP"}]}, ""),
        ({"ports": [{"port": "serve-80"}]}, ALL),
        ({"ports": [{"port": "serve-80", "protocol": "UDP"}]}, ""),
        ({"ports": [{"port": "unheard-of"}]}, ""),
        ({"from": [{"podSelector": B}], "ports": [{"port": "serve-80"}]}, "xb"),
    ],
)  # fmt: skip
def test_ingress_policy_allows_exactly_the_expected_sources(rule: dict[str, Any], callers: str) -> None:
    found = judged(policy({"podSelector": A, "ingress": [rule]}))
    assert reached(found, "x/a") == callers
    assert reached(found, "x/b") == "xa xc ya yb yc za zb zc"  # whom no policy selects is free


@pytest.mark.parametrize(
    ("rule", "targets"),
    [
        ({}, ALL),
        ({"to": [{"podSelector": B}]}, "xb"),
        ({"to": [{"namespaceSelector": Y}, {"podSelector": B}]}, "xb ya yb yc"),
        ({"to": [{"ipBlock": {"cidr": "0.0.0.0/0", "except": ["10.244.0.0/16"]}}]}, ""),
        ({"ports": [{"port": "serve-80"}]}, "xb xc ya yb yc za zb"),
        ({"to": [{"namespaceSelector": {}}], "ports": [{"port": "serve-81"}]}, "zc"),
        ({"to": [{"ipBlock": {"cidr": "0.0.0.0/0"}}], "ports": [{"port": "serve-80"}]}, "xb xc ya yb yc za zb"),
        (
            {
                "to": [{"ipBlock": {"cidr": "10.244.1.0/24", "except": ["10.244.1.2/32"]}}],
                "ports": [{"port": "serve-80"}],
            },
            "ya yc",
        ),
    ],
)
def test_egress_policy_allows_exactly_the_expected_destinations(rule: dict[str, Any], targets: str) -> None:
    found = judged(policy({"podSelector": A, "policyTypes": ["Egress"], "egress": [rule]}))
    own = ADDRESSES["x/a"]
    assert (
        " ".join(w.replace("/", "") for w, ip in ADDRESSES.items() if ip != own and passes(found, own, ip)) == targets
    )
    assert reached(found, "x/a") == ALL


@pytest.mark.parametrize(
    ("spec", "isolated"),
    [
        ({}, (True, False)),
        ({"ingress": [{}]}, (True, False)),
        ({"egress": [{}]}, (True, True)),
        ({"policyTypes": ["Egress"]}, (False, True)),
        ({"policyTypes": ["Ingress", "Egress"]}, (True, True)),
    ],
)
def test_a_policy_isolates_in_the_directions_of_its_types(spec: dict[str, Any], isolated: tuple[bool, bool]) -> None:
    verdict = judged(policy(spec))[ADDRESSES["x/a"]]
    assert (verdict.ingress is not None, verdict.egress is not None) == isolated


def test_policies_are_additive() -> None:
    deny = policy({"policyTypes": ["Ingress", "Egress"]})
    assert reached(judged(deny), "x/a") == ""
    from_y = policy({"podSelector": A, "ingress": [{"from": [{"namespaceSelector": Y}], "ports": [TCP81]}]})
    from_b = policy({"podSelector": A, "ingress": [{"from": [{"podSelector": B}]}]})
    found = judged(deny, from_y, from_b)
    assert (reached(found, "x/a", 80), reached(found, "x/a", 81)) == ("", "ya yb yc")  # x/b may not leave
    leave = policy({"podSelector": B, "policyTypes": ["Egress"], "egress": [{"to": [{"podSelector": A}]}]})
    assert reached(judged(deny, from_y, from_b, leave), "x/a", 81) == "xb ya yb yc"


def test_connection_needs_both_egress_and_ingress_to_allow_it() -> None:
    out = policy({"policyTypes": ["Egress"], "egress": [{"to": [{"namespaceSelector": Y}]}]})
    into = policy({"podSelector": A, "ingress": []}, namespace="y")
    found = judged(out, into)
    assert not passes(found, ADDRESSES["x/a"], ADDRESSES["y/a"])
    assert passes(found, ADDRESSES["x/a"], ADDRESSES["y/b"])
    assert not passes(found, ADDRESSES["x/a"], ADDRESSES["z/a"])


def test_named_ports_resolve_per_destination_pod_including_sidecars() -> None:
    named = policy({"ingress": [{"ports": [{"port": "serve-80"}]}]}, namespace="z")
    assert (reached(judged(named), "z/c", 80), reached(judged(named), "z/c", 81)) == ("", "xa xb xc ya yb yc za zb")
    ports = [{"name": "metrics", "containerPort": 9000}]
    once, always = {"ports": ports}, {"ports": ports, "restartPolicy": "Always"}
    assert [
        len(read.ports) for c in (once, always) if (read := Pod.read(pod("x", "s", "10.244.9.9", initContainers=[c])))
    ] == [2, 3]


def test_host_network_pods_are_not_selected_by_policies() -> None:
    host = pod("x", "b", "192.0.2.1", hostNetwork=True)
    found = judged(policy({"ingress": [{"from": [{"podSelector": B}]}]}), pods=[PODS[0], host])
    assert set(found) == {ADDRESSES["x/a"]}
    assert not passes(found, "192.0.2.1", ADDRESSES["x/a"])


def test_pods_without_an_ip_or_on_another_node_get_no_rules() -> None:
    ended = {**PODS[1], "status": {"phase": "Succeeded", "podIP": ADDRESSES["x/b"]}}
    waiting = {**PODS[2], "status": {"phase": "Pending"}}
    broken = {**PODS[3], "status": {"phase": "Running", "podIP": "10.0.0.1 -j ACCEPT"}}
    assert set(judged(policy({}), pods=[PODS[0], ended, waiting, broken])) == {ADDRESSES["x/a"]}
    assert judged(policy({}), node="elsewhere") == {}


def test_ip_claimed_by_two_pods_gets_no_rules() -> None:
    again = pod("x", "new", ADDRESSES["x/a"])
    assert set(judged(policy({}), pods=[PODS[0], PODS[1], again])) == {ADDRESSES["x/b"]}


def test_a_name_that_several_containers_use_allows_all_its_ports() -> None:
    containers = [{"ports": [{"name": "http", "containerPort": number}]} for number in (8080, 9100)]
    pods = [pod("x", "a", "10.244.0.1", containers=containers), pod("x", "b", "10.244.0.2")]
    rules = [{"ports": [{"port": "http"}]}]
    found = judged(policy({"ingress": rules, "egress": rules}), pods=pods)
    assert [port for port in (7000, 8080, 9100) if passes(found, "10.244.0.2", "10.244.0.1", port)] == [8080, 9100]
