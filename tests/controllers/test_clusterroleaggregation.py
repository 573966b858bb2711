"""The rules of aggregated ClusterRoles."""

from minik8s.apimachinery.meta import Object
from minik8s.controllers.clusterroleaggregation import aggregated


def role(name: str, verbs: str, **labels: str) -> Object:
    rules = [{"verbs": [verb], "apiGroups": [""], "resources": ["pods"]} for verb in verbs.split()]
    return {"metadata": {"name": name, "labels": labels}, "rules": rules}


def gathering(*selectors: Object, name: str = "all") -> Object:
    return {**role(name, "stale", to="all"), "aggregationRule": {"clusterRoleSelectors": list(selectors)}}


def verbs(rules: list[Object]) -> list[str]:
    return [rule["verbs"][0] for rule in rules]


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
