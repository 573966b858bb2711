"""The union authorizer: what each mode allows, and how it follows the watch cache."""

import pytest

from minik8s.apimachinery.errors import StatusError
from minik8s.apiserver.authentication.user import ANONYMOUS, User
from minik8s.apiserver.authorization import Action
from tests.apiserver.authorization.cached import cached_authorizer, request
from tests.apiserver.authorization.roles import JANE, READ_PODS, binding, get, role

ADMIN = User("admin", ("system:masters",))
NOBODY = User(ANONYMOUS, ("system:unauthenticated",))
KUBELET = User("system:node:n1", ("system:nodes",))
PODS = "/api/v1/namespaces/a/pods"
READ_METRICS = {"verbs": ["get"], "nonResourceURLs": ["/metrics"]}


def status(authorizer, user, method, url):
    try:
        authorizer.check(request(method, url, user))
    except StatusError as error:
        return error.code
    return 200


def pod(node, secret):
    spec = {"nodeName": node, "volumes": [{"name": "v", "secret": {"secretName": secret}}]}
    return {"metadata": {"name": "web", "namespace": "a"}, "spec": spec}


def readable_secrets(authorizer):
    actions = [Action("get", resource="secrets", namespace="a", name=name) for name in ("old", "new")]
    return [action.name for action in actions if authorizer.allows(KUBELET, action)]


@pytest.mark.parametrize(
    ("modes", "message"),
    [(("ABAC",), "not supported"), (("RBAC", "RBAC"), "more than once"), (("Webhook", "RBAC"), "must come last")],
)
def test_invalid_modes_are_rejected(modes, message):
    with pytest.raises(ValueError, match=message):
        cached_authorizer(*modes)


@pytest.mark.parametrize(
    ("mode", "user", "code"),
    [
        ("AlwaysAllow", JANE, 200),
        ("AlwaysAllow", NOBODY, 401),
        ("AlwaysDeny", ADMIN, 200),
        ("AlwaysDeny", JANE, 403),
        ("RBAC", ADMIN, 200),
        ("RBAC", JANE, 200),
        ("RBAC", User("john"), 403),
        ("RBAC", NOBODY, 401),
        ("RBAC", KUBELET, 403),
        ("Node", KUBELET, 200),
        ("Node", JANE, 403),
    ],
)
async def test_every_entry_point_gives_the_same_decision(mode, user, code):
    authorizer, caches = cached_authorizer(mode)
    caches.grant(JANE, {**READ_PODS, "resources": ["services"]})
    action = Action("list", resource="services")
    allowed = code == 200
    assert status(authorizer, user, "GET", "/api/v1/services") == code
    assert authorizer.allows(user, action) is allowed
    assert authorizer.decide(user, action)[0] is allowed
    assert (await authorizer.authorize(user, action))[0] is allowed
    assert await authorizer.permits(user, action) is allowed
    assert await authorizer.resolve(lambda: authorizer.allows(user, action)) is allowed


@pytest.mark.parametrize(("user", "refused"), [(NOBODY, 401), (JANE, 403)])
def test_only_reads_of_public_paths_need_no_permission(user, refused):
    authorizer, caches = cached_authorizer("RBAC")
    assert status(authorizer, user, "GET", "/healthz") == 200
    assert status(authorizer, user, "POST", "/healthz") == refused
    assert status(authorizer, user, "GET", "/metrics") == refused
    caches.grant(user, READ_METRICS)
    assert status(authorizer, user, "GET", "/metrics") == 200


@pytest.mark.parametrize(
    ("method", "query", "code"),
    [
        ("GET", "fieldSelector=metadata.name=web", 200),
        ("GET", "fieldSelector=metadata.name=db", 403),
        ("GET", "fieldSelector=metadata.name!=web", 403),
        ("GET", "fieldSelector=web", 403),
        ("GET", "", 403),
        ("DELETE", "fieldSelector=metadata.name=web", 403),
    ],
)
def test_a_rule_for_one_name_allows_only_a_list_that_selects_it(method, query, code):
    authorizer, caches = cached_authorizer("RBAC")
    caches.grant(JANE, {**READ_PODS, "verbs": ["*"], "resourceNames": ["web"]})
    assert status(authorizer, JANE, method, f"{PODS}?{query}") == code
    assert status(authorizer, JANE, method, f"{PODS}/db?{query}") == 403


@pytest.mark.parametrize(
    ("url", "message", "details"),
    [
        ("/metrics", 'forbidden: User "jane" cannot get path "/metrics"', {}),
        (
            "/api/v1/nodes",
            'nodes is forbidden: User "jane" cannot list resource "nodes" in API group "" at the cluster scope',
            {"kind": "nodes"},
        ),
        (
            "/apis/apps/v1/namespaces/a/deployments/web/scale",
            'deployments.apps "web" is forbidden: User "jane" cannot get resource "deployments/scale" '
            'in API group "apps" in the namespace "a"',
            {"kind": "deployments", "name": "web", "group": "apps"},
        ),
    ],
)
@pytest.mark.parametrize(("mode", "reason"), [("RBAC", ""), ("AlwaysDeny", ": Everything is forbidden.")])
def test_a_denial_names_the_user_the_action_and_the_reason(url, message, details, mode, reason):
    with pytest.raises(StatusError) as raised:
        cached_authorizer(mode)[0].check(request("GET", url, JANE))
    assert (raised.value.code, raised.value.message, raised.value.details) == (403, message + reason, details)


def test_rules_review_lists_only_what_the_user_holds():
    authorizer, caches = cached_authorizer("Node", "RBAC")
    caches.grant(JANE, READ_PODS, READ_METRICS, namespace="a")
    held = {"resourceRules": [READ_PODS], "nonResourceRules": [READ_METRICS], "incomplete": False}
    assert authorizer.rules(JANE, "a") == held
    assert authorizer.rules(JANE, "b")["resourceRules"] == []
    assert authorizer.rules(KUBELET, "a")["incomplete"] is True
    unrestricted, _ = cached_authorizer("AlwaysAllow")
    assert unrestricted.rules(JANE, "a")["resourceRules"][0]["verbs"] == ["*"]
    assert unrestricted.rules(NOBODY, "a")["resourceRules"] == []


@pytest.mark.parametrize("plural", ["roles", "rolebindings"])
@pytest.mark.parametrize("created_by", ["event", "relist"])
@pytest.mark.parametrize("deleted_by", ["event", "relist"])
def test_deleting_a_role_or_binding_revokes_access(plural, created_by, deleted_by):
    authorizer, caches = cached_authorizer("RBAC")
    create = caches.put if created_by == "event" else caches.relist
    create("roles", role("reader", READ_PODS, namespace="a"))
    create("rolebindings", binding("reader", "Role/reader", {"kind": "User", "name": "jane"}, namespace="a"))
    assert authorizer.allows(JANE, get("a"))
    if deleted_by == "event":
        caches.delete(plural, "a/reader")
    else:
        caches.relist(plural)
    assert not authorizer.allows(JANE, get("a"))


@pytest.mark.parametrize("changed_by", ["event", "relist"])
def test_a_kubelet_reads_only_the_secrets_that_its_pods_use_now(changed_by):
    authorizer, caches = cached_authorizer("Node")
    change = caches.put if changed_by == "event" else caches.relist
    assert not authorizer.allows(KUBELET, get("a", name="web"))
    for node, secret, readable in (("n1", "old", ["old"]), ("n1", "new", ["new"]), ("n2", "new", [])):
        change("pods", pod(node, secret), group="")
        assert readable_secrets(authorizer) == readable
        assert authorizer.allows(KUBELET, get("a", name="web")) is (node == "n1")


def test_deleting_one_binding_keeps_the_subjects_others():
    authorizer, caches = cached_authorizer("RBAC")
    caches.put("clusterroles", role("reader", READ_PODS))
    for namespace, name in ("a1", "a2", "b1"):
        jane = {"kind": "User", "name": "jane"}
        caches.put("rolebindings", binding(name, "ClusterRole/reader", jane, namespace=namespace))
    for key, left in (("a/1", "ab"), ("a/2", "b"), ("b/1", "")):
        caches.delete("rolebindings", key)
        assert {namespace for namespace in "ab" if authorizer.allows(JANE, get(namespace))} == set(left)


def test_one_of_a_roles_rules_is_enough_for_a_path():
    authorizer, caches = cached_authorizer("RBAC")
    caches.grant(JANE, READ_PODS, READ_METRICS)
    assert authorizer.decide(JANE, Action("get", path="/metrics"))[0]
    assert not authorizer.decide(JANE, Action("get", path="/logs"))[0]


def test_a_kubelet_without_pods_reads_no_volume():
    authorizer, _ = cached_authorizer("Node")
    assert not authorizer.allows(KUBELET, Action("get", resource="persistentvolumes", name="disk"))
