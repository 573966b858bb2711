"""Authorization of admin access and status updates in ResourceClaims."""

from typing import Any, cast

import pytest

from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import lookup
from minik8s.apiserver.admission.chain import Attributes, Plugin
from minik8s.apiserver.admission.devices import AdminAccess, ClaimStatus
from minik8s.apiserver.admission.lister import Lister
from minik8s.apiserver.authentication.user import User
from minik8s.apiserver.authorization.action import Action
from minik8s.apiserver.authorization.authorizer import Authorizer

DEVICE = {"driver": "a.example", "pool": "p", "device": "d"}
HERE = {"nodeSelectorTerms": [{"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["n1"]}]}]}
ALLOCATED = {"nodeSelector": HERE, "devices": {"results": [{"request": "r", **DEVICE}]}}
JANE = User("jane")
DRIVER = User("system:serviceaccount:x:driver", extra={"authentication.kubernetes.io/node-name": ("n1",)})


async def refusal(
    plugin: Plugin, new: Object, old: Object | None = None, plural: str = "resourceclaims", user: User = JANE
) -> str:
    """Build a create request or, given an old claim, a status update."""
    resource = lookup("resource.k8s.io", "v1", plural)
    assert resource is not None
    how: dict[str, Any] = {"subresource": "status", "verb": "patch"} if old else {}
    attributes = Attributes("UPDATE" if old else "CREATE", resource, new, old, user, namespace="x", name="c", **how)
    try:
        await plugin.validate(attributes)
    except StatusError as error:
        return f"{error.code} {error.message}"
    return ""


@pytest.mark.parametrize(("labels", "allowed"), [({}, False), ({"resource.kubernetes.io/admin-access": "true"}, True)])
async def test_device_admin_access_requires_the_namespace_label(labels: dict[str, str], *, allowed: bool) -> None:
    class Namespaces:
        def get(self, name: str) -> Object:
            return {"metadata": {"name": name, "labels": labels}}

    plugin = AdminAccess(cast(Lister, Namespaces()))
    plain, admins = {"name": "a", "exactly": {}}, {"name": "b", "exactly": {"adminAccess": True}}
    spec = {"devices": {"requests": [plain, admins]}}
    why = "Forbidden: admin access to devices requires the `resource.kubernetes.io/admin-access: true` label"
    told = [
        await refusal(plugin, {"spec": spec}),
        await refusal(plugin, {"spec": {"spec": spec}}, plural="resourceclaimtemplates"),
    ]
    assert [f"spec.devices.requests[1].adminAccess: {why}" in text for text in told] == [not allowed] * 2
    given: Object = {"status": {"allocation": {"devices": {"results": [{**DEVICE, "adminAccess": True}]}}}}
    text = await refusal(plugin, given, {"status": {}})
    assert (f"status.allocation.devices.results[0].adminAccess: {why}" in text) is not allowed
    assert await refusal(plugin, given, given) == ""
    assert await refusal(plugin, {"spec": {"devices": {"requests": [plain]}}}) == ""


class FakeAuthorizer:
    def __init__(self, *held: tuple[str, str, str]) -> None:
        self.held = held

    async def resolve(self, function):
        return function()

    def allows(self, user: User, action: Action) -> bool:
        return (action.verb, action.subresource, action.name) in self.held


def having(*held: tuple[str, str, str]) -> ClaimStatus:
    return ClaimStatus(cast(Authorizer, FakeAuthorizer(*held)))


async def test_allocating_a_claim_requires_the_binding_permission() -> None:
    old: Object = {"status": {}}
    for new in ({"status": {"allocation": ALLOCATED}}, {"status": {"reservedFor": [{"name": "p"}]}}):
        told = await refusal(having(), new, old)
        needed = (
            'requires resource="resourceclaims/binding", verb="patch" permission: resourceclaims.resource.k8s.io is'
        )
        assert f"status.allocation: Forbidden: changing status.allocation or status.reservedFor {needed}" in told
        assert await refusal(having(("patch", "binding", "")), new, old) == ""
        assert await refusal(having(), new, new) == ""


async def test_driver_may_update_only_its_own_device_status() -> None:
    old = {"status": {"allocation": ALLOCATED}}
    new = {"status": {"allocation": ALLOCATED, "devices": [DEVICE]}}
    told = await refusal(having(("associated-node:patch", "driver", "a.example")), new, old)
    assert 'status.devices: Forbidden: changing status.devices requires resource="resourceclaims/driver"' in told
    anywhere, here = (
        having(("arbitrary-node:patch", "driver", "a.example")),
        having(("associated-node:patch", "driver", "a.example")),
    )
    assert await refusal(anywhere, new, old) == ""
    assert await refusal(here, new, old, user=DRIVER) == ""
    assert await refusal(here, old, new, user=DRIVER) == ""
    elsewhere = User(DRIVER.name, extra={"authentication.kubernetes.io/node-name": ("n2",)})
    assert await refusal(here, new, old, user=elsewhere)
    assert await refusal(having(("arbitrary-node:patch", "driver", "b.example")), new, old)
