"""Which store members leave with a node."""

from pathlib import Path
from unittest.mock import AsyncMock, MagicMock

import pytest

from minik8s.cluster.machines import controlplanes, store, storepeers
from minik8s.cluster.operations.nodes import membership
from minik8s.cluster.state.home import Home
from tests.cluster.specs import stored_spec

MEMBERS = [{"ID": "1", "name": "etcd-0"}, {"ID": "2", "name": "etcd-old"}]


@pytest.mark.parametrize(("node", "expelled"), [("0", []), ("worker", []), ("old", ["2"])])
async def test_an_unlisted_node_takes_only_its_own_store_member_along(
    node: str, expelled: list[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    home = Home("demo", tmp_path)
    home.create()
    spec = stored_spec("demo", bridged=False, settings={"store": "192.0.2.1"})
    spec.ports = spec.preferred_ports()
    spec.save(home)
    expel = AsyncMock()
    monkeypatch.setattr(membership, "_admin", lambda _: MagicMock())
    monkeypatch.setattr(membership, "_delete_nodes", AsyncMock())
    monkeypatch.setattr(controlplanes, "listed", AsyncMock(return_value=[controlplanes.own(spec)]))
    monkeypatch.setattr(storepeers, "refresh", AsyncMock())
    monkeypatch.setattr(storepeers, "with_quorum", AsyncMock(return_value=MagicMock(members=MEMBERS)))
    monkeypatch.setattr(store, "expel", expel)
    assert f"node/{node}" in await membership.delete_node(home, node)
    assert [call.args[2] for call in expel.await_args_list] == expelled
