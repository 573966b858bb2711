"""The ``Impersonate-*`` headers: the user they name, and the permissions they need."""

import pytest

from minik8s.apimachinery.errors import StatusError
from minik8s.apiserver.authentication.user import User
from minik8s.apiserver.authorization import Action, impersonation
from tests.apiserver.authorization.cached import request

ROBOT = "system:serviceaccount:a:robot"
AUTHENTICATED = "system:authenticated"
UNAUTHENTICATED = "system:unauthenticated"


def requested(*headers):
    sent = request("GET", "/api", User("admin"), [(f"impersonate-{name}", value) for name, value in headers])
    assert impersonation.wanted(sent)
    return impersonation.requested(sent)


def test_other_headers_impersonate_nobody():
    assert not impersonation.wanted(request("GET", "/api", User("admin"), [("accept", "*/*")]))


def test_every_part_of_the_identity_needs_its_own_permission():
    user, actions = requested(
        ("user", "jane"),
        ("user", "john"),
        ("group", "dev"),
        ("uid", "7"),
        ("uid", "8"),
        ("extra-a%2Fb", "x"),
        ("x", "y"),
    )
    assert user.info() == {"username": "jane", "groups": ["dev", AUTHENTICATED], "uid": "7", "extra": {"a/b": ["x"]}}
    assert actions == [
        Action("impersonate", resource="users", name="jane"),
        Action("impersonate", resource="groups", name="dev"),
        Action("impersonate", "authentication.k8s.io", "userextras", "a/b", name="x"),
        Action("impersonate", "authentication.k8s.io", "uids", name="7"),
    ]


def test_a_service_account_needs_permission_in_its_namespace():
    assert requested(("user", ROBOT))[1] == [Action("impersonate", "", "serviceaccounts", namespace="a", name="robot")]


@pytest.mark.parametrize("name", ["a:robot", f"{ROBOT}:x", "system:serviceaccount:a", "system:serviceaccount::robot"])
def test_a_name_that_resembles_a_service_accounts_is_a_user(name):
    assert requested(("user", name))[1] == [Action("impersonate", resource="users", name=name)]


@pytest.mark.parametrize(
    ("name", "given", "groups"),
    [
        ("jane", [], [AUTHENTICATED]),
        ("jane", [AUTHENTICATED], [AUTHENTICATED]),
        ("jane", [UNAUTHENTICATED], [UNAUTHENTICATED]),
        ("system:anonymous", [], [UNAUTHENTICATED]),
        ("system:anonymous", [UNAUTHENTICATED], [UNAUTHENTICATED]),
        (ROBOT, [], ["system:serviceaccounts", "system:serviceaccounts:a", AUTHENTICATED]),
        (ROBOT, ["dev"], ["dev", AUTHENTICATED]),
    ],
)
def test_implied_groups(name, given, groups):
    user, _ = requested(("user", name), *(("group", group) for group in given))
    assert list(user.groups) == groups


@pytest.mark.parametrize("header", ["group", "uid", "extra-scopes"])
def test_parts_of_an_identity_without_a_user_are_rejected(header):
    with pytest.raises(StatusError, match="without impersonating a user"):
        requested((header, "x"))


@pytest.mark.parametrize(
    ("headers", "modes"),
    [
        ({"user": "jane", "group": "dev", "extra-a.io%2Fb": "x"}, ["user-info"]),
        ({"user": "jane", "group": "system:masters"}, []),
        ({"user": "jane", "extra-scopes": "x"}, []),
        ({"user": ROBOT}, ["serviceaccount"]),
        ({"user": ROBOT, "group": "dev"}, []),
        ({"user": "system:node:own"}, ["associated-node", "arbitrary-node"]),
        ({"user": "system:node:other"}, ["arbitrary-node"]),
        ({"user": "system:node:own", "uid": "7"}, []),
    ],
)
def test_constrained_modes_depend_on_the_identity(headers, modes):
    caller = User(ROBOT, extra={"authentication.kubernetes.io/node-name": ["own"]})
    sent = request("GET", "/api", caller, [(f"impersonate-{name}", value) for name, value in headers.items()])
    for mode, (verb, user, actions) in zip(modes, impersonation.constrained(sent), strict=True):
        assert verb == f"impersonate:{mode}"
        assert [action.verb for action in actions] == [f"impersonate-on:{mode}:get", *[verb] * len(headers)]
        assert ("system:nodes" in user.groups) == mode.endswith("node")
