"""The binding by which 0.2.0 let kubelets read all Nodes stays exactly as long as one of them needs it."""

from unittest import mock

import pytest

from minik8s.api import hollow, podnetworks
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.authorization.roles import RoleBinding
from minik8s.apiserver.poststarthooks import noderoutes
from minik8s.apiserver.poststarthooks.rbac import AUTOUPDATE, binding_object


def node(version: str = "v1.37.0+minik8s", **metadata: Object) -> Object:
    return {"metadata": metadata, "status": {"nodeInfo": {"kubeletVersion": version}}}


def binding(*subjects: str, update: str = "true") -> Object:
    stored = binding_object(RoleBinding("minik8s:node-routes", ("Group:system:nodes", *subjects)))
    stored["metadata"]["annotations"][AUTOUPDATE] = update
    return stored


UPGRADED = node(annotations={podnetworks.HAS_CREDENTIAL: "true"})
WITHOUT_ROUTES = [node("v1.34.3"), node(labels={hollow.LABEL: "true"}), {"metadata": {}}]


@pytest.mark.parametrize(
    ("stored", "nodes", "is_deleted"),
    [
        pytest.param(binding(), [UPGRADED, node()], False, id="one older kubelet"),
        pytest.param(binding(), [UPGRADED, *WITHOUT_ROUTES], True, id="all upgraded"),
        pytest.param(binding("User:me"), [UPGRADED], False, id="a subject was added"),
        pytest.param(binding(update="false"), [UPGRADED], False, id="auto-update is off"),
    ],
)
async def test_binding_is_deleted_once_obsolete(stored: Object, nodes: list[Object], is_deleted: bool) -> None:
    endpoints = {
        "clusterrolebindings": mock.Mock(decode_entry=lambda _: stored, store=mock.AsyncMock()),
        "nodes": mock.Mock(decode_entry=lambda entry: entry, cache=mock.Mock(entries=lambda: nodes)),
    }
    await noderoutes.retire(mock.Mock(endpoint=lambda _, plural: endpoints[plural]))
    assert endpoints["clusterrolebindings"].store.delete.called == is_deleted
