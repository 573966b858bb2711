"""Classification of requests by default and custom FlowSchemas."""

import pytest

from minik8s.apimachinery.meta import Object
from minik8s.apiserver.authentication.user import User
from minik8s.apiserver.flowcontrol import defaults
from minik8s.apiserver.flowcontrol.schemas import FlowSchema, in_order
from minik8s.apiserver.request import RequestInfo

EVERYBODY = "system:authenticated"
LEASE = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/n"
PODS = "/api/v1/namespaces/shop/pods"
ACCOUNT = "system:serviceaccount:"


@pytest.mark.parametrize(
    ("name", "groups", "method", "path", "schema"),
    [
        ("admin", ("system:masters",), "GET", PODS, "exempt"),
        ("anne", (), "GET", "/healthz", "probes"),
        ("anne", (), "GET", "/readyz/etcd", "probes"),
        ("anne", (), "GET", "/healthzz", "global-default"),
        ("system:node:n", ("system:nodes",), "PUT", LEASE, "system-node-high"),
        ("system:node:n", ("system:nodes",), "PATCH", "/api/v1/nodes/n/status", "system-node-high"),
        ("system:node:n", ("system:nodes",), "GET", PODS, "system-nodes"),
        ("system:kube-scheduler", (), "PUT", LEASE, "system-leader-election"),
        ("system:kube-scheduler", (), "DELETE", LEASE, "kube-scheduler"),
        ("system:kube-controller-manager", (), "GET", PODS, "kube-controller-manager"),
        (f"{ACCOUNT}kube-system:gc", ("system:serviceaccounts",), "GET", PODS, "kube-system-service-accounts"),
        (f"{ACCOUNT}kube-system-not:gc", ("system:serviceaccounts",), "GET", PODS, "service-accounts"),
        ("anne", (), "GET", PODS, "global-default"),
    ],
)
def test_default_schemas_classify_every_user(
    name: str, groups: tuple[str, ...], method: str, path: str, schema: str
) -> None:
    schemas = in_order(defaults.schemas(), [level["metadata"]["name"] for level in defaults.levels()])
    user, info = User(name, (*groups, EVERYBODY)), RequestInfo(method, path)
    assert next(s for s in schemas if s.matches(user, info)).name == schema


def schema(
    name: str = "s", precedence: int = 1000, method: str = "ByNamespace", level: str = "system", **rule: object
) -> Object:
    rules = [{"subjects": [{"kind": "User", "user": {"name": "anne"}}], **rule}]
    reference = {"name": level}
    spec = {"priorityLevelConfiguration": reference, "matchingPrecedence": precedence, "rules": rules}
    return {"metadata": {"name": name}, "spec": {**spec, "distinguisherMethod": {"type": method}}}


def test_a_schema_with_a_missing_priority_level_is_skipped() -> None:
    found = in_order([schema("b"), schema("a"), schema("first", 5), schema("lost", 1, level="gone")], ["system"])
    assert [s.name for s in found] == ["first", "a", "b"]


def test_rules_match_subresources_namespaces_and_cluster_scope() -> None:
    rule = {"verbs": ["get"], "apiGroups": [""], "resources": ["pods/log"], "namespaces": ["shop"]}
    one, anne = FlowSchema(schema(resourceRules=[rule])), User("anne")
    assert one.matches(anne, RequestInfo("GET", f"{PODS}/p/log"))
    assert not one.matches(anne, RequestInfo("GET", f"{PODS}/p"))
    assert not one.matches(anne, RequestInfo("GET", "/api/v1/namespaces/other/pods/p/log"))
    everywhere = {"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"], "namespaces": ["*"]}
    namespaced = FlowSchema(schema(resourceRules=[everywhere]))
    assert namespaced.matches(anne, RequestInfo("GET", PODS))
    assert not namespaced.matches(anne, RequestInfo("GET", "/api/v1/nodes"))
    assert namespaced.distinguisher(anne, RequestInfo("GET", PODS)) == "shop"
