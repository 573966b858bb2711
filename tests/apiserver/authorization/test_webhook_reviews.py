"""What the authorization webhook is sent, which answers allow, and how long they are cached."""

from types import SimpleNamespace

import pytest

from minik8s.apiserver.authentication.user import User
from minik8s.apiserver.authorization import Action, webhook
from minik8s.apiserver.webhooks.generic import WebhookError

JANE = User("jane", ("dev",))
GET_PODS = Action("get", resource="pods")


class Remote:
    """The webhook's server, and the clock."""

    def __init__(self):
        self.status = {"allowed": True}
        self.specs = []
        self.now = 0.0

    async def post(self, review):
        self.specs.append(review["spec"])
        if self.status is None:
            raise WebhookError("connection refused")
        return {"status": self.status}

    def monotonic(self):
        return self.now


@pytest.fixture
def remote(monkeypatch):
    remote = Remote()
    monkeypatch.setattr(webhook, "GenericWebhook", lambda flag, path: remote)
    monkeypatch.setattr(webhook, "current_world", lambda: remote)
    return remote


def authorizer(version="v1"):
    options = SimpleNamespace(
        authorization_webhook_config_file="webhook.conf",
        authorization_webhook_version=version,
        authorization_webhook_cache_authorized_ttl=300,
        authorization_webhook_cache_unauthorized_ttl=30,
    )
    return webhook.AuthorizationWebhook(options)


@pytest.mark.parametrize(("version", "groups"), [("v1", "groups"), ("v1beta1", "group")])
async def test_a_review_carries_the_whole_identity_and_action(remote, version, groups):
    await authorizer(version).authorize(JANE, GET_PODS)
    await authorizer(version).authorize(User("jane", (), "7", {"scopes": ["a"]}), Action("get", path="/metrics"))
    path = {"nonResourceAttributes": {"path": "/metrics", "verb": "get"}}
    assert remote.specs == [
        {"user": "jane", groups: ["dev"], "resourceAttributes": {"verb": "get", "resource": "pods"}},
        {"user": "jane", groups: [], "uid": "7", "extra": {"scopes": ["a"]}, **path},
    ]


@pytest.mark.parametrize(
    ("status", "allowed", "ttl"),
    [
        ({"allowed": True}, True, 300),
        ({"allowed": True, "denied": True}, False, 30),
        ({"allowed": "true"}, False, 30),
        ({}, False, 30),
        (None, False, 1),
    ],
)
async def test_only_a_plain_yes_allows_and_every_decision_expires(remote, status, allowed, ttl):
    remote.status = status
    asked = authorizer()
    for now, calls in ((0, 1), (ttl - 0.5, 1), (ttl, 2)):
        remote.now = now
        assert (await asked.authorize(JANE, GET_PODS))[0] is allowed
        assert len(remote.specs) == calls


@pytest.mark.parametrize(
    "other", [User("john", ("dev",)), User("jane"), User("jane", ("dev",), "7"), User("jane", ("dev",), "", {"a": "b"})]
)
async def test_a_cached_decision_serves_no_other_identity(remote, other):
    asked = authorizer()
    await asked.authorize(JANE, GET_PODS)
    assert asked.decide(JANE, GET_PODS)[0]
    assert not asked.decide(other, GET_PODS)[0]
