"""A command asks only for the objects of one workload, so that one on many workloads does not read all for each."""

from types import SimpleNamespace
from unittest import mock

import pytest

from minik8s.cli.resource.related import list_controlled


@pytest.mark.parametrize(
    ("kind", "selector"), [("ReplicationController", {"app": "web"}), ("ReplicaSet", {"matchLabels": {"app": "web"}})]
)
async def test_a_workloads_objects_are_listed_by_its_selector(kind, selector):
    workload = {"kind": kind, "metadata": {"namespace": "shop", "uid": "1"}, "spec": {"selector": selector}}
    own, other = ({"metadata": {"ownerReferences": [{"uid": uid, "controller": True}]}} for uid in "12")
    pods = mock.Mock(list=mock.AsyncMock(return_value={"items": [own, other]}))
    session = SimpleNamespace(client=mock.Mock(resource=lambda *_: pods), options=None)
    assert await list_controlled(session, "v1", "pods", workload) == [own]
    pods.list.assert_awaited_once_with("shop", label_selector="app=web")
