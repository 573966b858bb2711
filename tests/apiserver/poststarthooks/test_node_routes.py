"""The binding by which 0.2.0 let kubelets read all Nodes is deleted, unless somebody has made it their own."""

from unittest import mock

import pytest

from minik8s.apiserver.authorization.roles import RoleBinding
from minik8s.apiserver.poststarthooks.bootstrap import delete_node_routes
from minik8s.apiserver.poststarthooks.rbac import AUTOUPDATE, binding_object


@pytest.mark.parametrize(
    ("subjects", "update", "is_deleted"), [((), "true", True), (("User:me",), "true", False), ((), "false", False)]
)
async def test_only_the_unchanged_binding_is_deleted(subjects, update, is_deleted):
    stored = binding_object(RoleBinding("minik8s:node-routes", ("Group:system:nodes", *subjects)))
    stored["metadata"]["annotations"][AUTOUPDATE] = update
    bindings = mock.Mock(decode_entry=lambda _: stored, store=mock.AsyncMock())
    await delete_node_routes(bindings)
    assert bindings.store.delete.called == is_deleted
