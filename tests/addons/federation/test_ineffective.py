"""A valid policy says which of its parts select or change nothing, and stops saying so when they do."""

import pytest

from minik8s.addons.federation import ineffective, overrides
from minik8s.apimachinery import meta
from tests.addons.federation.objects import cluster, config_map, override, policy, selector, weighted, workload
from tests.addons.federation.simulated import until

WEB = workload(labels={"tier": "front"})
SETTINGS = config_map()
MEMBERS = [cluster("east"), cluster("west")]


@pytest.mark.parametrize(
    ("selectors", "messages"),
    [
        ([selector(WEB, name="web"), selector(SETTINGS)], []),
        ([selector(SETTINGS)], ["ConfigMap kube-root-ca.crt is never propagated"]),
        ([selector(WEB), selector(WEB, name="wbe")], ["there is no Deployment wbe"]),
        ([selector(WEB, labelSelector={"matchLabels": {"tier": "db"}})], ["no Deployment has the labels tier=db"]),
    ],
)
def test_selectors_that_match_nothing_are_named(selectors, messages):
    assert list(ineffective.unmatched_selectors(selectors, [WEB, config_map("kube-root-ca.crt")])) == messages


@pytest.mark.parametrize(
    ("spec", "message"),
    [
        ({"priority": -1}, "follows PropagationPolicy zzz"),
        ({"placement": {"clusterAffinity": {"exclude": ["east", "west"]}}}, "clusterAffinity selects no member"),
        ({"placement": {**weighted(east=1, west=1), "clusterAffinity": {"exclude": ["west"]}}}, "staticWeightList[1]"),
        (
            {
                "placement": {
                    "replicaScheduling": weighted(east=1)["replicaScheduling"] | {"replicaSchedulingType": "Duplicated"}
                }
            },
            "weightPreference applies only to Divided",
        ),
        ({"failover": {"enabled": False}}, "failover applies only to Divided"),
    ],
)
def test_parts_of_a_propagation_policy_without_effect_are_named(spec, message):
    own = policy(selector(WEB), **spec)
    [line] = ineffective.of_propagation(own, [WEB], [own, policy(selector(WEB), name="zzz")], MEMBERS)
    assert message in line


@pytest.mark.parametrize(
    ("overriders", "message"),
    [
        ({}, "has no overrider"),
        ({"imageOverrider": [{"component": "Tag", "operator": "remove"}]}, "changes only built-in workloads"),
        ({"labelsOverrider": [{"operator": "replace", "value": {"zone": "a"}}]}, "zone in its labels"),
    ],
)
def test_overriders_without_effect_are_named(overriders, message):
    own = override("east", **overriders)
    [line] = ineffective.of_override(own, [SETTINGS], [own], MEMBERS)
    assert message in line


@pytest.mark.parametrize(
    ("component", "value"),
    [("Registry", "https://mirror.example"), ("Tag", "v 2"), ("Tag", ":2"), ("Repository", "App")],
)
def test_an_override_that_makes_an_invalid_image_name_is_refused(component, value):
    rule = override("east", imageOverrider=[{"component": component, "operator": "replace", "value": value}])
    with pytest.raises(overrides.OverrideError, match=r"OverridePolicy local: .* an invalid image name"):
        overrides.apply(WEB, [rule], MEMBERS[0])


def test_the_accepted_condition_follows_the_objects(simulate):
    async def test(federation):
        hub = federation.hub

        async def await_reason(kind, name, reason):
            def current():
                stored = hub.find(f"{kind}.federation.minik8s.io", name) or {}
                return (meta.get_condition(stored, "Accepted") or {}).get("reason")

            await until(lambda: current() == reason, lambda: f"{name} has the reason {reason}, not {current()}")

        await federation.join(*federation.members)
        await hub.put(policy(selector(SETTINGS, name="settings")))
        await hub.put(override("east", labelsOverrider=[{"operator": "add", "value": {"zone": "a"}}]))
        await await_reason("PropagationPolicy", "spread", "NothingSelected")
        await await_reason("OverridePolicy", "local", "NoEffect")
        await hub.put(SETTINGS)
        await await_reason("PropagationPolicy", "spread", "Accepted")
        await await_reason("OverridePolicy", "local", "Accepted")
        await hub.delete(SETTINGS)
        await await_reason("PropagationPolicy", "spread", "NothingSelected")

    simulate(test, members=("east",))
