"""OwnerReferencesPermissionEnforcement: who may change an object's owners, and block their deletion."""

import pytest

from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.resources import lookup
from minik8s.apiserver.admission.chain import Attributes
from minik8s.apiserver.admission.ownerreferences import OwnerReferencesPermissionEnforcement
from minik8s.apiserver.authentication.user import User
from tests.apiserver.admission.fakes import FakeAuthorizer

OWNER = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web", "uid": "1"}
BLOCKING = {**OWNER, "blockOwnerDeletion": True}
DELETE, FINALIZE = ("delete", "a"), ("update", "web")


@pytest.mark.parametrize(
    ("before", "after", "rights", "refusal"),
    [
        (None, [OWNER], [], ""),
        (None, [BLOCKING], [DELETE], "can't set finalizers on"),
        (None, [BLOCKING], [FINALIZE], ""),
        (None, [{**BLOCKING, "kind": "Unknown"}], [FINALIZE], "cannot find RESTMapping"),
        (None, [{**BLOCKING, "kind": "Unknown"}], [("update", "*")], ""),
        ([], [OWNER], [FINALIZE], "a resource you can't delete"),
        ([OWNER], [], [], "a resource you can't delete"),
        ([OWNER], [BLOCKING], [DELETE], "can't set finalizers on"),
        ([BLOCKING], [BLOCKING], [], ""),
        ([BLOCKING], [BLOCKING, {**OWNER, "uid": "2"}], [DELETE], ""),
    ],
)
async def test_changing_owners_needs_rights(before, after, rights, refusal):
    old = None if before is None else {"metadata": {"name": "a", "ownerReferences": before}}
    new = {"metadata": {"name": "a", "ownerReferences": after}}
    operation = "UPDATE" if old else "CREATE"
    attributes = Attributes(operation, lookup("", "v1", "configmaps"), new, old, User("jane"), name="a")
    message = ""
    try:
        await OwnerReferencesPermissionEnforcement(FakeAuthorizer(*rights)).validate(attributes)
    except StatusError as error:
        message = error.message
    assert refusal in message
    assert bool(message) == bool(refusal)
