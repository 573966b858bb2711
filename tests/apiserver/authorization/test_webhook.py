"""Webhook authorization: awaited decisions, and decisions needed by synchronous code."""

from types import SimpleNamespace

import pytest

from minik8s.apimachinery.errors import StatusError
from minik8s.apiserver.authentication.user import User
from minik8s.apiserver.authorization import Action, Authorizer, webhook

JANE = User("jane")


@pytest.fixture
def reviewed():
    return []


@pytest.fixture
def authorizer(reviewed, monkeypatch):
    """An authorizer whose webhook allows only ``get``, with a cache TTL of zero."""

    async def post(review):
        reviewed.append(review["spec"]["resourceAttributes"]["verb"])
        return {"status": {"allowed": reviewed[-1] == "get", "reason": "by webhook"}}

    monkeypatch.setattr(webhook, "GenericWebhook", lambda flag, path: SimpleNamespace(post=post))
    options = SimpleNamespace(
        authorization_webhook_config_file="x",
        authorization_webhook_version="v1",
        authorization_webhook_cache_authorized_ttl=0,
        authorization_webhook_cache_unauthorized_ttl=0,
    )
    return Authorizer(("Webhook",), None, webhook.AuthorizationWebhook(options))


async def test_synchronous_check_denies_until_the_webhook_was_awaited(authorizer, reviewed):
    assert not authorizer.allows(JANE, Action("get"))
    assert await authorizer.authorize(JANE, Action("get")) == (True, "by webhook")
    assert reviewed == ["get"]


async def test_require_raises_403_with_the_webhooks_reason(authorizer):
    with pytest.raises(StatusError, match=r"cannot delete .*: by webhook"):
        await authorizer.require(JANE, Action("delete"))


async def test_resolve_calls_the_webhook_once_per_action_even_if_decisions_expire(authorizer, reviewed, monkeypatch):
    monkeypatch.setattr(webhook, "_MIN_TTL", 0)
    verbs = ["delete", "get", "patch"]
    assert await authorizer.resolve(lambda: [authorizer.allows(JANE, Action(v)) for v in verbs]) == [False, True, False]
    assert reviewed == verbs


async def test_resolve_propagates_only_errors_based_on_real_decisions(authorizer):
    def check(verb):
        if not authorizer.allows(JANE, Action(verb)):
            raise PermissionError(verb)

    await authorizer.resolve(lambda: check("get"))
    with pytest.raises(PermissionError):
        await authorizer.resolve(lambda: check("delete"))
