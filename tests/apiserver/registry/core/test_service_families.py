"""Defaulting and validation of a Service's IP families, with upstream's cases."""

# Upstream's messages read best on one line.
# ruff: noqa: E501

from typing import Any

import pytest

from minik8s.apiserver.registry.core.service import ServiceStrategy
from minik8s.apiserver.registry.core.service_families import init_ip_families
from tests.apiserver.registry.made import strategy_of

BOTH = ("IPv4", "IPv6")
V4, V6 = "10.96.0.5", "fd00:10:96::5"
NAMES = {"4": ["IPv4"], "6": ["IPv6"], "46": ["IPv4", "IPv6"], "64": ["IPv6", "IPv4"]}
ADDRESSES = {"4": [V4], "6": [V6], "46": [V4, V6], "64": [V6, V4], "headless": ["None"], "selectorless": ["None"]}

#: Addresses, policy, and the resulting families or rejection when ipFamilies is unset, 4, 6, 46 and 64.
DUAL = """
any           -        4  4  6  -  -
any           Single   4  4  6  -  -
any           Prefer   46 46 64 46 64
any           Require  46 46 64 46 64
4             -        4  4  -  -  -
4             Single   4  4  -  -  -
4             Prefer   46 46 -  46 -
4             Require  46 46 -  46 -
6             -        6  -  6  -  -
6             Single   6  -  6  -  -
6             Prefer   64 -  64 -  64
6             Require  64 -  64 -  64
46            -        -  -  -  -  -
46            Single   -  -  -  -  -
46            Prefer   46 46 -  46 -
46            Require  46 46 -  46 -
64            -        -  -  -  -  -
64            Prefer   64 -  64 -  64
64            Require  64 -  64 -  64
headless      -        4  4  6  -  -
headless      Single   4  4  6  -  -
headless      Prefer   46 46 64 46 64
headless      Require  46 46 64 46 64
selectorless  -        46 46 64 46 64
selectorless  Single   4  4  6  -  -
selectorless  Prefer   46 46 64 46 64
selectorless  Require  46 46 64 46 64
"""
SINGLE = """
any           -        4  4  -  -  -
any           Single   4  4  -  -  -
any           Prefer   4  4  -  -  -
any           Require  -  -  -  -  -
4             -        4  4  -  -  -
4             Single   4  4  -  -  -
4             Prefer   4  4  -  -  -
4             Require  -  -  -  -  -
6             Prefer   -  -  -  -  -
46            Prefer   -  -  -  -  -
headless      Prefer   4  4  -  -  -
headless      Require  -  -  -  -  -
selectorless  -        46 46 64 46 64
selectorless  Single   4  4  6  -  -
selectorless  Prefer   46 46 64 46 64
selectorless  Require  46 46 64 46 64
"""


def spec(policy: str = "", families: str = "", addresses: str = "", **more: Any) -> dict[str, Any]:
    made: dict[str, Any] = {"type": "ClusterIP", "selector": {"app": "web"}, **more}
    if policy:
        made["ipFamilyPolicy"] = "SingleStack" if policy == "Single" else f"{policy}DualStack"
    if families:
        made["ipFamilies"] = list(NAMES[families])
    if addresses:
        made |= {"clusterIP": ADDRESSES[addresses][0], "clusterIPs": list(ADDRESSES[addresses])}
    return made


@pytest.mark.parametrize(("cluster", "table"), [(BOTH, DUAL), (("IPv4",), SINGLE)])
def test_new_service_gets_the_same_ip_families_as_upstream(cluster: tuple[str, ...], table: str) -> None:
    for line in table.strip().splitlines():
        addresses, policy, *outcomes = line.split()
        for families, outcome in zip(("", "4", "6", "46", "64"), outcomes, strict=True):
            made = spec(policy.strip("-"), families, addresses.replace("any", ""))
            if addresses == "selectorless":
                del made["selector"]
            found = init_ip_families(made, None, cluster)
            told = f"{line}, ipFamilies {families or 'open'}: {made} {found}"
            assert bool(found) == (outcome == "-"), told
            if not found:
                assert made["ipFamilies"] == NAMES[outcome], told
                assert made["ipFamilyPolicy"], told


@pytest.mark.parametrize(
    ("made", "why"),
    [
        (spec("Require"), 'spec.ipFamilyPolicy: Invalid value: "RequireDualStack": this cluster is not configured for dual-stack services'),
        (spec("", "6"), 'spec.ipFamilies[0]: Invalid value: "IPv6": not configured on this cluster'),
        (spec("", "", "6"), f'spec.clusterIPs[0]: Invalid value: ["{V6}"]: IPv6 is not configured on this cluster'),
        (spec("Single", "46"), "spec.ipFamilyPolicy: Invalid value: \"SingleStack\": must be 'RequireDualStack' or 'PreferDualStack' when multiple IP families are specified"),
        (spec("Single", "", "46"), "spec.ipFamilyPolicy: Invalid value: \"SingleStack\": must be 'RequireDualStack' or 'PreferDualStack' when multiple cluster IPs are specified"),
        (spec("Prefer", "6", "4"), f'spec.clusterIPs[0]: Invalid value: "{V4}": expected an IPv6 value as indicated by `ipFamilies[0]`'),
    ],
)  # fmt: skip
def test_ip_family_errors_match_upstream(made: dict[str, Any], why: str) -> None:
    found = init_ip_families(made, None, ("IPv4",))
    assert why in [str(error) for error in found]


def changed(before: dict[str, Any], cluster: tuple[str, ...] = BOTH, **fields: Any) -> Any:
    """Return the families and addresses after an update, or the error that rejects it."""
    new = {name: value for name, value in {**before, **fields}.items() if value is not None}
    obj = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "web", "namespace": "default"}}
    strategy = ServiceStrategy(strategy_of(obj).resource, cluster)
    new_object, old_object = {**obj, "spec": new}, {**obj, "spec": before}
    strategy.prepare_for_update(new_object, old_object)
    return new["ipFamilyPolicy"], new["ipFamilies"], new["clusterIPs"]


def test_ip_family_policy_adds_and_removes_the_second_family() -> None:
    single, dual = spec("Single", "4", "4"), spec("Require", "46", "46")
    for policy in ("PreferDualStack", "RequireDualStack"):
        assert changed(single, ipFamilyPolicy=policy) == (
            policy,
            ["IPv4", "IPv6"],
            [V4],
        )  # the second comes with the write
    assert changed(dual, ipFamilyPolicy="SingleStack") == ("SingleStack", ["IPv4"], [V4])


def test_update_that_omits_ip_families_keeps_them() -> None:
    for before in (spec("Require", "64", "64"), spec("Single", "6", "6")):
        kept = changed(before, ipFamilyPolicy=None, ipFamilies=None, clusterIPs=None, clusterIP=None)
        assert kept == (before["ipFamilyPolicy"], before["ipFamilies"], before["clusterIPs"])


def test_prefer_dual_stack_service_is_unchanged_when_cluster_families_change() -> None:
    """Else the first change of a label would give it another address, or take one away."""
    assert changed(spec("Prefer", "4", "4"), selector={"app": "other"})[1:] == (["IPv4"], [V4])
    assert changed(spec("Prefer", "46", "46"), ("IPv4",), selector={"app": "other"})[1:] == (["IPv4", "IPv6"], [V4, V6])


def test_second_cluster_ip_is_released_by_changing_only_the_policy() -> None:
    before = spec("Require", "46", "46")
    found = init_ip_families({**before, "clusterIPs": [V4], "ipFamilies": ["IPv4"]}, before, BOTH)
    assert [error.body for error in found] == [
        "Invalid value: \"RequireDualStack\": must be 'SingleStack' to release the secondary cluster IP",
        "Invalid value: \"RequireDualStack\": must be 'SingleStack' to release the secondary IP family",
    ]
