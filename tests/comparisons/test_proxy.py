"""The comparison with kube-proxy allows for the listed differences of the mode ``ipvs``, and for no more."""

import pytest

from tests.comparisons.proxy import _DROPPED, _REFUSED, _Result, _Route, _with_listed_differences
from tests.proxy.netns import CLIENT_IP, NODE_IP, POD_IPS

LOCAL = _Result("pod-a", "sees the node")
REMOTE = _Result("pod-b", "sees the node")
ENDPOINTS = [
    {"addresses": [POD_IPS["pod-a"]], "nodeName": "node"},
    {"addresses": [POD_IPS["pod-b"]], "nodeName": "other"},
]


def expected(caller, place, upstream, *, ip_mode="VIP", **spec):
    """Return what our proxy must show for a call by IPv4, given what kube-proxy has shown."""
    status = {"loadBalancer": {"ingress": [{"ip": "203.0.113.7", "ipMode": ip_mode}]}}
    script = [{"service": {"ipFamilies": ["IPv4"], **spec}, "status": status}, {"slice": {"endpoints": ENDPOINTS}}]
    route = _Route("web", "IPv4", caller, place)
    (result,) = _with_listed_differences({route: {upstream}}, script)[route]
    return result


@pytest.mark.parametrize(
    ("policy", "place", "upstream", "ours"),
    [
        ("Local", "cluster IP", REMOTE, _REFUSED),
        ("Local", "cluster IP", LOCAL, LOCAL),
        ("Local", "cluster IP", _DROPPED, _DROPPED),
        ("Local", "node port", REMOTE, REMOTE),
        ("Cluster", "cluster IP", REMOTE, REMOTE),
    ],
)
def test_the_internal_policy_must_refuse_what_upstream_sends_to_another_node(policy, place, upstream, ours):
    assert expected("pod-a", place, upstream, internalTrafficPolicy=policy) == ours


@pytest.mark.parametrize(
    ("caller", "place", "ranges", "more", "ours"),
    [
        ("node", "balancer", [f"{CLIENT_IP}/32"], {}, _DROPPED),
        ("node", "balancer", ["203.0.113.7/32", "::/0"], {}, _DROPPED),
        ("node", "balancer", [f"{CLIENT_IP}/32", f"{NODE_IP}/32"], {}, _REFUSED),
        ("node", "balancer", ["fd00:9::/64"], {}, _REFUSED),
        ("node", "balancer", [], {}, _REFUSED),
        ("node", "balancer", [f"{CLIENT_IP}/32"], {"ip_mode": "Proxy"}, _REFUSED),
        ("node", "balancer", [f"{CLIENT_IP}/32"], {"ipFamilies": ["IPv6"]}, _REFUSED),
        ("node", "external IP", [f"{CLIENT_IP}/32"], {}, _REFUSED),
        ("client", "balancer", [f"{CLIENT_IP}/32"], {}, _REFUSED),
    ],
)
def test_a_refusal_becomes_a_drop_only_for_a_node_that_the_balancer_does_not_admit(caller, place, ranges, more, ours):
    assert expected(caller, place, _REFUSED, loadBalancerSourceRanges=ranges, **more) == ours


def test_a_remote_pods_direct_reply_to_the_client_is_lost():
    assert expected("client", "balancer", _Result("pod-b", "sees the caller")) == _DROPPED


def test_a_script_may_lack_its_service():
    assert _with_listed_differences({}, []) == {}
