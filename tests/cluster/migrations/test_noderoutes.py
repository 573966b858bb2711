"""The removal of the right to read all Nodes."""

from unittest.mock import AsyncMock, Mock

import pytest

from minik8s.cluster.migrations import noderoutes


@pytest.mark.parametrize(("group", "is_deleted"), [("system:nodes", True), ("edited", False)])
async def test_the_former_binding_stays_only_if_it_was_edited(group, is_deleted):
    annotations = {"rbac.authorization.kubernetes.io/autoupdate": "true"}
    binding = {"metadata": {"annotations": annotations}, "subjects": [{"kind": "Group", "name": group}]}
    api = AsyncMock()
    api.list.return_value = {"items": [binding]}
    await noderoutes.retire(Mock(resource=Mock(return_value=api)))
    assert api.delete.called == is_deleted
