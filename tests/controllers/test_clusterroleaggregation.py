"""The rules of aggregated ClusterRoles."""

import asyncio

import pytest

from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.patch import APPLY_PATCH
from minik8s.controllers.clusterroleaggregation import aggregated
from minik8s.kubeclient.rest import ResourceClient
from tests.controllers.upstream.controlplane import simulated_control_plane
from tests.security.growth import steps_of
from tests.waiting import eventually_async


def role(name: str, verbs: str, **labels: str) -> Object:
    rules = [{"verbs": [verb], "apiGroups": [""], "resources": ["pods"]} for verb in verbs.split()]
    return {"metadata": {"name": name, "labels": labels}, "rules": rules}


def gathering(*selectors: Object, name: str = "all") -> Object:
    return {**role(name, "stale", to="all"), "aggregationRule": {"clusterRoleSelectors": list(selectors)}}


def verbs(rules: list[Object]) -> list[str]:
    return [rule["verbs"][0] for rule in rules]


RBAC = "rbac.authorization.k8s.io/v1"
TO_ALL: Object = {"matchLabels": {"to": "all"}}


def test_aggregated_rules_are_ordered_by_role_name_and_deduplicated() -> None:
    roles = [role("b", "list get", to="all"), role("a", "get watch", to="all"), role("c", "delete")]
    assert verbs(aggregated(gathering(TO_ALL), roles)) == ["get", "watch", "list"]


def test_role_does_not_aggregate_itself() -> None:
    whole = gathering(TO_ALL)
    assert verbs(aggregated(whole, [whole, role("a", "get", to="all")])) == ["get"]


def test_selectors_apply_in_order_and_support_match_expressions() -> None:
    expression = {"matchExpressions": [{"key": "tier", "operator": "In", "values": ["x"]}]}
    roles = [role("a", "get", to="all"), role("b", "list", tier="x"), role("c", "watch", tier="y")]
    assert verbs(aggregated(gathering(expression, TO_ALL), roles)) == ["list", "get"]


def test_no_matching_roles_gives_no_rules() -> None:
    assert aggregated(gathering(TO_ALL), [role("a", "get")]) == []


async def with_verbs(api: ResourceClient, name: str, expected: list[str]) -> Object:
    async def reached() -> Object | None:
        stored = await api.get(name)
        return stored if verbs(stored.get("rules") or []) == expected else None

    return await eventually_async(reached, f"{name} has the verbs {expected}", 120)


def test_the_controller_takes_the_rules_over_and_withdraws_them_with_their_last_source() -> None:
    async def owners_of_rules() -> list[tuple[str, str]]:
        api = simulation.client.resource(RBAC, "clusterroles")
        await api.create(gathering(TO_ALL))
        await api.create(role("source", "get", to="all"))
        entries = (await with_verbs(api, "all", ["get"]))["metadata"]["managedFields"]
        await api.delete("source")
        await with_verbs(api, "all", [])
        return [(entry["manager"], entry["operation"]) for entry in entries if "f:rules" in entry["fieldsV1"]]

    with simulated_control_plane() as simulation:
        assert simulation.run(owners_of_rules()) == [("clusterrole-aggregation-controller", "Apply")]


@pytest.mark.parametrize(("manager", "expected"), [("helm", ["stale"]), ("kube-controller-manager", [])])
def test_without_sources_rules_stay_unless_an_earlier_release_aggregated_them(
    manager: str, expected: list[str]
) -> None:
    async def settled_verbs() -> list[str]:
        api = simulation.client.resource(RBAC, "clusterroles")
        written = {"apiVersion": RBAC, "kind": "ClusterRole", **gathering(TO_ALL)}
        await api.patch("all", written, content_type=APPLY_PATCH, field_manager=manager)
        await asyncio.sleep(60)  # of simulated time
        return verbs((await api.get("all")).get("rules") or [])

    with simulated_control_plane() as simulation:
        assert simulation.run(settled_verbs()) == expected


def test_a_role_that_loses_its_label_is_taken_out() -> None:
    async def relabel() -> None:
        api = simulation.client.resource(RBAC, "clusterroles")
        for each in (gathering(TO_ALL), role("a", "get", to="all"), role("b", "list", to="all")):
            await api.create(each)
        await with_verbs(api, "all", ["get", "list"])
        await api.patch("a", {"metadata": {"labels": {"to": "none"}}})
        await with_verbs(api, "all", ["list"])

    with simulated_control_plane() as simulation:
        simulation.run(relabel())


def test_one_more_role_costs_the_same_beside_many_unrelated_ones() -> None:
    async def add(name: str, verb: str, unrelated: int) -> None:
        for i in range(unrelated):
            await api.create(role(f"{name}-unrelated-{i}", "get"))
        await api.create(role(name, verb, to="all"))
        granted.append(verb)
        await with_verbs(api, "all", granted)

    def steps(name: str, verb: str) -> int:
        counted = steps_of(lambda: simulation.run(add(name, verb, 1)))
        return sum(count for (file, _), count in counted.items() if file.endswith("clusterroleaggregation.py"))

    with simulated_control_plane() as simulation:
        api = simulation.client.resource(RBAC, "clusterroles")
        granted: list[str] = []
        simulation.run(api.create(gathering(TO_ALL)))
        simulation.run(add("a", "get", 0))
        few = steps("b", "list")
        simulation.run(add("c", "watch", 150))
        assert 0 < steps("d", "patch") - few < 150
