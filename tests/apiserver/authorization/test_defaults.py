"""The default roles and bindings, and their reconciliation."""

from pathlib import Path

from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import lookup
from minik8s.apiserver.authorization import defaults
from minik8s.apiserver.authorization.roles import may
from minik8s.apiserver.authorization.rules import Rule, missing
from minik8s.apiserver.poststarthooks.rbac import AUTOUPDATE, binding_object, reconciled, role_object
from minik8s.apiserver.registry import STRATEGIES

ROLES = {(role.namespace, role.name): role for role in defaults.roles()}


def object_of(name: str) -> Object:
    return role_object(ROLES["", name])


def test_every_default_is_a_valid_object_with_a_unique_name() -> None:
    objects = [*map(role_object, defaults.roles()), *map(binding_object, defaults.bindings())]
    assert len({(o["kind"], o["metadata"].get("namespace"), o["metadata"]["name"]) for o in objects}) == len(objects)
    for obj in objects:
        resource = lookup("rbac.authorization.k8s.io", "v1", obj["kind"].lower() + "s")
        assert resource is not None
        strategy = STRATEGIES[resource]
        strategy.default(obj)
        assert strategy.rules(obj) == [], obj["metadata"]["name"]
        assert obj["metadata"]["labels"]["kubernetes.io/bootstrapping"] == "rbac-defaults"


def test_every_default_binding_references_an_existing_role() -> None:
    for bound in defaults.bindings():
        assert (bound.namespace, bound.role) in ROLES, bound


def test_the_view_role_cannot_read_secrets_or_write() -> None:
    held = [rule for role in ROLES.values() if role.aggregate_to == "view" for rule in role.rules]
    assert held
    assert missing(held, [may("get", "secrets")])
    assert {verb for rule in held for verb in rule.verbs} == {"get", "list", "watch"}


def test_the_edit_role_cannot_change_roles() -> None:
    held = [rule for role in ROLES.values() if role.aggregate_to in ("view", "edit") for rule in role.rules]
    assert missing(held, [may("create", "roles", "rbac.authorization.k8s.io")])
    assert not missing(held, [may("create", "pods")])


def test_only_system_masters_is_bound_to_all_permissions() -> None:
    everything = may("*", "*", "*")
    for bound in defaults.bindings():
        if not missing(ROLES[bound.namespace, bound.role].rules, [everything]):
            assert bound.subjects == ("Group:system:masters",)


def test_reconcile_restores_removed_rules_and_keeps_added_ones() -> None:
    wanted = object_of("system:kube-dns")
    current = object_of("system:kube-dns")
    added = {"apiGroups": ["apps"], "resources": ["deployments"], "verbs": ["get"]}
    current["rules"] = [added]
    del current["metadata"]["labels"]
    new = reconciled(current, wanted)
    assert new["rules"] == [added, *wanted["rules"]]
    assert new["metadata"]["labels"] == wanted["metadata"]["labels"]
    assert reconciled(new, wanted) == new


def test_reconcile_leaves_an_equivalent_role_unchanged() -> None:
    current = object_of("system:kube-dns")
    current["rules"] = [Rule(("*",), ("*",), ("*",)).json()]
    assert reconciled(current, object_of("system:kube-dns")) == current


def test_reconcile_skips_a_role_with_autoupdate_false() -> None:
    current = object_of("system:kube-dns")
    current["rules"] = []
    current["metadata"]["annotations"][AUTOUPDATE] = "false"
    assert reconciled(current, object_of("system:kube-dns")) is current


def test_reconcile_keeps_an_aggregated_roles_rules() -> None:
    current = object_of("view")
    current["rules"] = [may("get", "pods").json()]
    assert reconciled(current, object_of("view")) == current
    del current["aggregationRule"]
    assert reconciled(current, object_of("view"))["aggregationRule"] == object_of("view")["aggregationRule"]


def test_reconcile_restores_a_bindings_subjects() -> None:
    bound = next(b for b in defaults.bindings() if b.role == "system:public-info-viewer")
    wanted, current = binding_object(bound), binding_object(bound)
    other = {"apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": "jane"}
    current["subjects"] = [other, wanted["subjects"][1]]
    assert reconciled(current, wanted)["subjects"] == [other, wanted["subjects"][1], wanted["subjects"][0]]


def _line(rule: Rule) -> str:
    names = f" named {' '.join(rule.names)}" if rule.names else ""
    what = " ".join(rule.urls) or f"{' '.join(rule.resources)} of {' '.join(g or 'core' for g in rule.groups)}{names}"
    return f"  {' '.join(rule.verbs)}: {what}"


def test_default_roles_match_upstreams() -> None:
    """``testdata/upstream.txt`` lists the facts of upstream's bootstrappolicy test data for the default feature gates.
    Our own roles start with ``minik8s:``.
    """
    lines: list[str] = []
    for role in sorted(defaults.roles(), key=lambda r: (r.namespace, r.name)):
        if not role.name.startswith("minik8s:"):
            place = f" in {role.namespace}" if role.namespace else ""
            joins, gathers = (
                f" {w} {x}" if x else "" for w, x in (("joins", role.aggregate_to), ("gathers", role.aggregates))
            )
            lines += [f"role {role.name}{place}{joins}{gathers}", *sorted(map(_line, role.rules))]
    for bound in sorted(defaults.bindings(), key=lambda b: (b.namespace, b.name or b.role)):
        if not bound.name.startswith("minik8s:") and not bound.role.startswith("minik8s:"):
            place = f" in {bound.namespace}" if bound.namespace else ""
            lines.append(
                f"binding {bound.name or bound.role}{place} of {bound.role} to {' '.join(bound.subjects)}".rstrip()
            )
    facts = (Path(__file__).parent / "testdata" / "upstream.txt").read_text().splitlines()
    assert lines == [line for line in facts if not line.startswith("#")]
