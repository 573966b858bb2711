"""The removal of the right to read all Nodes."""

from unittest.mock import AsyncMock, Mock

import pytest

from minik8s.cluster.migrations import noderoutes


@pytest.mark.parametrize(
    ("group", "kubelet", "is_deleted"),
    [("system:nodes", "v1.34.3", True), ("system:nodes", "v1.37.0+minik8s", False), ("edited", "v1.34.3", False)],
)
async def test_the_former_binding_stays_if_it_is_needed_or_was_edited(group, kubelet, is_deleted):
    annotations = {"rbac.authorization.kubernetes.io/autoupdate": "true"}
    binding = {"metadata": {"annotations": annotations}, "subjects": [{"kind": "Group", "name": group}]}
    node = {"metadata": {}, "status": {"nodeInfo": {"kubeletVersion": kubelet}}}
    api = AsyncMock()
    api.list.side_effect = [{"items": [binding]}, {"items": [node]}]
    await noderoutes.retire(Mock(resource=Mock(return_value=api)))
    assert api.delete.called == is_deleted
