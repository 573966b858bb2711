"""Lists that a write takes over although it stores nothing new. ``tests.comparisons writes`` confirms them upstream."""

import pytest

from minik8s.apimachinery.apply import FieldManager, fieldset
from minik8s.apimachinery.apply.shape import shape_of
from minik8s.apimachinery.apply.unstorable import unstorable_lists
from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.resources import RESOURCES
from minik8s.apimachinery.schema import schema_for

_SCHEMAS = {resource.kind: schema_for(resource) for resource in RESOURCES if resource.stored}


def _limits(memory):
    return {"spec": {"limits": [{"type": "Pod", "max": {"memory": memory}}]}}


def _selector(**selector):
    return {"spec": {"podSelector": selector}}


@pytest.mark.parametrize(
    ("kind", "sent", "taken"),
    [
        ("Role", {"rules": []}, [".rules"]),
        ("Role", {"rules": None}, []),
        ("Role", {"rules": [{"verbs": ["get"], "resourceNames": []}]}, [".rules"]),
        ("Role", {"rules": [{"verbs": ["get"], "resourceNames": None}]}, []),
        ("CSINode", {"spec": {"drivers": []}}, []),
        ("LimitRange", _limits("1024Mi"), [".spec.limits"]),
        ("LimitRange", {"spec": {"limits": [], "$patch": "delete"}}, []),
        ("NetworkPolicy", {"spec": {"ingress": [{"ports": [], "$patch": "replace"}]}}, []),
        ("LimitRange", _limits("1Gi"), []),
        ("NetworkPolicy", {"spec": {"ingress": []}}, []),
        ("NetworkPolicy", _selector(matchLabels={}), []),
        ("NetworkPolicy", _selector(matchExpressions=[{"key": "a", "values": []}]), [".spec.podSelector"]),
        ("Pod", {"spec": {"containers": [{"name": "a", "resources": {"limits": {"memory": "1024Mi"}}}]}}, []),
        (
            "Pod",
            {"spec": {"volumes": [{"name": "a", "projected": {"sources": [{"secret": {"items": []}}]}}]}},
            ['.spec.volumes[name="a"].projected.sources'],
        ),
    ],
)
def test_a_list_is_taken_if_storage_would_change_its_go_value(kind, sent, taken):
    found = unstorable_lists(sent, shape_of(_SCHEMAS[kind]))
    assert list(map(fieldset.render, fieldset.paths(found))) == taken


def test_an_empty_list_from_our_own_response_is_not_taken():
    assert unstorable_lists({"rules": []}, shape_of(_SCHEMAS["Role"]), is_echo=True) == {}


def test_an_applied_empty_list_conflicts_with_the_owner_of_the_stored_null():
    roles = FieldManager(_SCHEMAS["Role"], "rbac.authorization.k8s.io", "v1", "Role")
    role = {"apiVersion": roles.api_version, "kind": "Role", "metadata": {"name": "a"}, "rules": []}
    live = roles.apply(None, role, "ann")
    assert len(roles.apply(live, role | {"rules": None}, "bob")["metadata"]["managedFields"]) == 2
    with pytest.raises(StatusError, match=r'conflict with "ann": \.rules'):
        roles.apply(live, role, "bob")
