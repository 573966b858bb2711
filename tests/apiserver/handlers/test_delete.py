"""A deletion that races with another write."""

from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from minik8s.apiserver.handlers.delete import _remove_marked
from minik8s.apiserver.storage.store import RevisionConflict


@pytest.mark.parametrize(("uid", "revisions"), [("marked", [1, 2]), ("successor", [1])])
async def test_a_marked_pod_is_removed_after_a_write_but_its_successor_stays(uid, revisions):
    conflict = RevisionConflict(SimpleNamespace(value={"metadata": {"uid": uid}}, revision=2))
    store = SimpleNamespace(delete=AsyncMock(side_effect=[conflict, 3]))
    endpoint = SimpleNamespace(store=store, decode_value=lambda value, revision: value)
    await _remove_marked(endpoint, "key", {"metadata": {"uid": "marked"}}, 1)
    assert [call.args[1] for call in store.delete.await_args_list] == revisions
