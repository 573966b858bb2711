"""Matching and validation of audit policy rules."""

from typing import Any

import pytest

from minik8s.apiserver.audit.policy import Policy, check, read
from minik8s.apiserver.authentication.user import User
from minik8s.apiserver.authorization.action import Action

ANN = User("ann", ["dev", "system:authenticated"])
POD = Action("get", resource="pods", namespace="team", name="web")


@pytest.mark.parametrize(
    ("rule", "action", "matches"),
    [
        ({}, POD, True),
        ({"users": ["ann"]}, POD, True),
        ({"users": ["bob"]}, POD, False),
        ({"userGroups": ["ops", "dev"]}, POD, True),
        ({"userGroups": ["ops"]}, POD, False),
        ({"verbs": ["get", "list"]}, POD, True),
        ({"verbs": ["list"]}, POD, False),
        ({"namespaces": ["team"]}, POD, True),
        ({"namespaces": [""]}, POD, False),
        ({"namespaces": [""]}, Action("get", resource="nodes", name="n"), True),
        ({"namespaces": ["team"]}, Action("get", path="/healthz"), False),
        ({"resources": [{"group": ""}]}, POD, True),
        ({"resources": [{"group": "apps"}]}, POD, False),
        ({"resources": [{"resources": ["pods"]}]}, POD, True),
        ({"resources": [{"resources": ["pods"]}]}, Action("get", resource="pods", subresource="log"), False),
        ({"resources": [{"resources": ["pods/log"]}]}, Action("get", resource="pods", subresource="log"), True),
        ({"resources": [{"resources": ["*/log"]}]}, Action("get", resource="pods", subresource="log"), True),
        ({"resources": [{"resources": ["pods/*"]}]}, Action("get", resource="pods", subresource="log"), True),
        ({"resources": [{"resources": ["*"]}]}, Action("get", resource="pods", subresource="log"), True),
        ({"resources": [{"resources": ["pods"], "resourceNames": ["web"]}]}, POD, True),
        ({"resources": [{"resources": ["pods"], "resourceNames": ["db"]}]}, POD, False),
        ({"nonResourceURLs": ["/api*"]}, Action("get", path="/api/v1"), True),
        ({"nonResourceURLs": ["*"]}, Action("get", path="/healthz"), True),
        ({"nonResourceURLs": ["/healthz"]}, Action("get", path="/healthz/etcd"), False),
        ({"nonResourceURLs": ["*"]}, POD, False),
    ],
)
def test_audit_rules_match_the_expected_actions(rule: dict[str, Any], action: Action, matches: bool) -> None:
    policy = Policy({"rules": [{"level": "Request", **rule}]})
    assert policy.decide(ANN, action).level == (2 if matches else 0)


def test_the_first_matching_rule_wins_and_extends_the_global_omit_stages() -> None:
    policy = Policy(
        {
            "omitStages": ["RequestReceived"],
            "omitManagedFields": True,
            "rules": [
                {"level": "None", "users": ["bob"]},
                {"level": "RequestResponse", "omitStages": ["Panic"], "omitManagedFields": False},
                {"level": "Metadata"},
            ],
        }
    )
    assert policy.decide(User("bob"), POD).level == 0
    assert policy.decide(ANN, POD) == (3, {"RequestReceived", "Panic"}, False)


@pytest.mark.parametrize(
    ("rule", "text"),
    [
        ({}, "rules[0].level: Required value"),
        ({"level": "Some"}, 'rules[0].level: Unsupported value: "Some": supported values: '),
        ({"level": "None", "nonResourceURLs": ["x"]}, "non-resource URL rules must begin with a '/' character"),
        ({"level": "None", "nonResourceURLs": ["/a*b"]}, "wildcards '*' must be the final character of the rule"),
        ({"level": "None", "nonResourceURLs": ["/a"], "namespaces": ["b"]}, "rules cannot apply to both regular resources"),
        ({"level": "None", "omitStages": ["Late"]}, "allowed stages are RequestReceived,ResponseStarted,"),
        ({"level": "None", "resources": [{"resourceNames": ["a"]}]}, "using resourceNames requires at least one resource"),
        ({"level": "None", "resources": [{"group": "apps/v1"}]}, "rules[0].resources.group: Invalid value"),
        ({"level": "None", "verbs": "get"}, "rules[0].verbs: Invalid value"),
        ("None", "rules[0]: Invalid value"),
    ],
)  # fmt: skip
def test_invalid_rules_get_a_specific_error(rule: Any, text: str) -> None:
    assert text in str(check({"rules": [rule]})[0])


def test_a_file_that_is_not_a_policy_is_rejected_by_name(tmp_path: Any) -> None:
    path = tmp_path / "policy.yaml"
    for text in ("kind: Policy", "[]", "{", "apiVersion: audit.k8s.io/v1\nkind: Policy\nrules: []"):
        path.write_text(text)
        with pytest.raises(ValueError, match="--audit-policy-file"):
            read(str(path))
