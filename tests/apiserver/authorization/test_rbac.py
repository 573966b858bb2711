"""RBAC decisions, and their invalidation when roles and bindings change."""

from minik8s.apiserver.authentication.user import User
from minik8s.apiserver.authorization.action import Action
from minik8s.apiserver.authorization.rbac import Rbac
from tests.apiserver.authorization.roles import GROUP, JANE, READ_PODS, binding, get, role

ROBOT = User("system:serviceaccount:a:robot", ("system:serviceaccounts",))


def test_a_role_binding_applies_only_in_its_namespace() -> None:
    rbac = Rbac()
    rbac.put_role(role("reader", READ_PODS))
    rbac.put_binding(binding("b", "ClusterRole/reader", {"kind": "User", "name": "jane"}, namespace="a"))
    assert rbac.allows(JANE, get("a"))
    assert not rbac.allows(JANE, get("a", "delete"))
    assert not rbac.allows(JANE, get("b"))
    assert not rbac.allows(JANE, get())
    assert not rbac.allows(User("john"), get("a"))


def test_a_cluster_role_binding_applies_everywhere_and_to_groups() -> None:
    rbac = Rbac()
    rbac.put_role(role("reader", READ_PODS, {"verbs": ["get"], "nonResourceURLs": ["/metrics"]}))
    rbac.put_binding(binding("b", "ClusterRole/reader", {"kind": "Group", "name": "dev"}))
    assert rbac.allows(JANE, get())
    assert rbac.allows(JANE, get("anywhere"))
    assert rbac.allows(JANE, Action("get", path="/metrics"))
    assert not rbac.allows(JANE, Action("get", path="/metrics/x"))
    assert not rbac.allows(ROBOT, get())


def test_a_service_account_subject_defaults_to_the_bindings_namespace() -> None:
    rbac = Rbac()
    rbac.put_role(role("reader", READ_PODS, namespace="a"))
    rbac.put_binding(binding("b", "Role/reader", {"kind": "ServiceAccount", "name": "robot"}, namespace="a"))
    assert rbac.allows(ROBOT, get("a"))
    assert not rbac.allows(User("system:serviceaccount:b:robot"), get("a"))


def test_a_role_of_another_namespace_is_not_found() -> None:
    rbac = Rbac()
    rbac.put_role(role("reader", READ_PODS, namespace="b"))
    rbac.put_binding(binding("b", "Role/reader", {"kind": "User", "name": "jane"}, namespace="a"))
    assert rbac.decide(JANE, get("a")) == (False, f'RBAC: role.{GROUP} "reader" not found')
    assert not rbac.allows(JANE, get("a"))


def test_cached_decisions_respect_resource_names() -> None:
    rbac = Rbac()
    rbac.put_role(role("one", {**READ_PODS, "resourceNames": ["p"]}))
    rbac.put_role(role("two", {**READ_PODS, "resourceNames": ["q"]}))
    rbac.put_binding(binding("one", "ClusterRole/one", {"kind": "User", "name": "jane"}))
    rbac.put_binding(binding("two", "ClusterRole/two", {"kind": "User", "name": "jane"}))
    answers = [rbac.allows(JANE, get("a", name=name)) for name in ("p", "q", "r", "", "p")]
    assert answers == [True, True, False, False, True]


def test_role_and_binding_changes_take_effect_immediately() -> None:
    rbac = Rbac()
    rbac.put_binding(binding("b", "ClusterRole/reader", {"kind": "User", "name": "jane"}))
    assert not rbac.allows(JANE, get())
    rbac.put_role(role("reader", READ_PODS))
    assert rbac.allows(JANE, get())
    rbac.put_role(role("reader"))
    assert not rbac.allows(JANE, get())
    rbac.put_role(role("reader", READ_PODS))
    rbac.put_binding(binding("b", "ClusterRole/reader", {"kind": "User", "name": "john"}))
    assert not rbac.allows(JANE, get())
    assert rbac.allows(User("john"), get())
    rbac.remove_binding(("", "b"))
    assert not rbac.allows(User("john"), get())
    rbac.put_binding(binding("b", "ClusterRole/reader", {"kind": "User", "name": "jane"}))
    rbac.remove_role(("", "reader"))
    assert not rbac.allows(JANE, get())


def test_the_decision_reason_names_the_binding() -> None:
    rbac = Rbac()
    rbac.put_role(role("reader", READ_PODS))
    account = {"kind": "ServiceAccount", "name": "robot", "namespace": "a"}
    rbac.put_binding(binding("b", "ClusterRole/reader", {"kind": "Group", "name": "dev"}))
    rbac.put_binding(binding("c", "ClusterRole/reader", account, namespace="x"))
    assert rbac.decide(JANE, get()) == (
        True,
        'RBAC: allowed by ClusterRoleBinding "b" of ClusterRole "reader" to Group "dev"',
    )
    assert rbac.decide(ROBOT, get("x")) == (
        True,
        'RBAC: allowed by RoleBinding "c/x" of ClusterRole "reader" to ServiceAccount "robot/a"',
    )


def test_the_decision_reason_names_the_first_subject_that_matches() -> None:
    rbac = Rbac()
    rbac.put_role(role("reader", READ_PODS))
    group = {"kind": "Group", "name": "dev"}
    user = {"kind": "User", "name": "jane"}
    rbac.put_binding(binding("b", "ClusterRole/reader", group, user))
    assert rbac.decide(JANE, get())[1].endswith('to Group "dev"')
    rbac.put_binding(binding("b", "ClusterRole/reader", user, group))
    assert rbac.decide(JANE, get())[1].endswith('to User "jane"')
