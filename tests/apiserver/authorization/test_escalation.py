"""Nobody grants a permission that they do not hold, unless they may ``escalate`` or ``bind``."""

import pytest

from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.resources import lookup
from minik8s.apiserver.admission.chain import Attributes
from minik8s.apiserver.authentication.user import User
from minik8s.apiserver.authorization.escalation import Escalation
from tests.apiserver.authorization.cached import cached_authorizer
from tests.apiserver.authorization.roles import GROUP, JANE, READ_PODS, binding, role

READ_SECRETS = {**READ_PODS, "resources": ["secrets"]}
ALL_RESOURCES = {"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"]}
AGGREGATED = {**role("r"), "aggregationRule": {"clusterRoleSelectors": [{}]}}


async def status(plural, obj, *held, old=None, user=JANE, held_in=""):
    """Return the status code of a write by a user who holds these rules."""
    authorizer, caches = cached_authorizer("RBAC")
    caches.put("clusterroles", role("pods", READ_PODS))
    caches.put("clusterroles", role("secrets", READ_SECRETS))
    caches.grant(user, *held, namespace=held_in)
    namespace = (obj or old)["metadata"]["namespace"]
    attributes = Attributes("UPDATE", lookup(GROUP, "v1", plural), obj, old, user, namespace=namespace)
    try:
        await Escalation(authorizer).admit(attributes)
    except StatusError as error:
        return error.code
    return 200


def may(verb, plural, name):
    return {"verbs": [verb], "apiGroups": [GROUP], "resources": [plural], "resourceNames": [name]}


@pytest.mark.parametrize(("plural", "namespace"), [("roles", "a"), ("clusterroles", "")])
async def test_a_role_needs_its_permissions_or_escalate(plural, namespace):
    wider = role("r", READ_PODS, READ_SECRETS, namespace=namespace)
    assert await status(plural, wider, READ_PODS, READ_SECRETS) == 200
    assert await status(plural, wider, READ_PODS) == 403
    assert await status(plural, wider, READ_PODS, old=role("r", READ_PODS, namespace=namespace)) == 403
    assert await status(plural, wider, may("escalate", plural, "r")) == 200
    assert await status(plural, wider, may("escalate", plural, "other")) == 403
    assert await status(plural, wider, user=User("admin", ("system:masters",))) == 200


@pytest.mark.parametrize(("plural", "namespace"), [("rolebindings", "a"), ("clusterrolebindings", "")])
async def test_a_binding_needs_its_roles_permissions_or_bind(plural, namespace):
    secrets = binding("b", "ClusterRole/secrets", namespace=namespace)
    assert await status(plural, secrets, READ_SECRETS) == 200
    assert await status(plural, secrets, READ_PODS) == 403
    assert await status(plural, secrets, may("bind", "clusterroles", "secrets")) == 200
    assert await status(plural, secrets, may("bind", "clusterroles", "pods")) == 403
    assert await status(plural, binding("b", "ClusterRole/missing", namespace=namespace), READ_PODS) == 404


@pytest.mark.parametrize(("namespace", "code"), [("a", 200), ("b", 403), ("", 403)])
async def test_permissions_in_one_namespace_can_be_granted_only_there(namespace, code):
    plural = "rolebindings" if namespace else "clusterrolebindings"
    assert await status(plural, binding("b", "ClusterRole/pods", namespace=namespace), READ_PODS, held_in="a") == code


@pytest.mark.parametrize(("obj", "old"), [(AGGREGATED, None), (role("r"), AGGREGATED)], ids=["adding", "removing"])
async def test_an_aggregation_rule_needs_more_than_the_roles_own_permissions(obj, old):
    assert await status("clusterroles", obj, READ_PODS, old=old) == 403
    assert await status("clusterroles", obj, ALL_RESOURCES, old=old) == 200


async def test_deleting_a_role_or_changing_its_finalizers_grants_nothing():
    old = role("r", READ_SECRETS)
    finalized = {**old, "metadata": {**old["metadata"], "finalizers": ["orphan"]}}
    labelled = {**old, "metadata": {**old["metadata"], "labels": {"aggregate-to-view": "true"}}}
    assert await status("clusterroles", None, old=old) == 200
    assert await status("clusterroles", finalized, old=old) == 200
    assert await status("clusterroles", labelled, old=old) == 403


async def test_a_permission_for_one_name_cannot_be_widened():
    named = {**READ_SECRETS, "resourceNames": ["mine"]}
    assert await status("clusterroles", role("r", named), named) == 200
    assert await status("clusterroles", role("r", READ_SECRETS), named) == 403
    assert await status("clusterroles", role("r", {**named, "resourceNames": ["theirs"]}), named) == 403
