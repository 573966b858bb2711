"""When the proxy syncs fully and when it is unhealthy, without a kernel's tables."""

from unittest.mock import AsyncMock, Mock

import pytest

from minik8s.proxy import syncer
from minik8s.proxy.iptables.proxier import IptablesProxier
from minik8s.proxy.rules import Settings
from minik8s.proxy.tracker import ChangeTracker

pytestmark = pytest.mark.linux


@pytest.fixture
def proxier(monkeypatch):
    monkeypatch.setattr(syncer, "metrics", Mock())
    proxier = IptablesProxier(ChangeTracker("node-1"), Settings(), tables=Mock())
    proxier._write = AsyncMock(return_value=[])
    return proxier


async def test_the_first_sync_and_one_after_new_settings_are_full(proxier):
    for zone in ("", "", "east", "east"):
        proxier.set_settings(Settings(zone=zone))
        await proxier.sync()
    assert [call.kwargs["full"] for call in proxier._write.await_args_list] == [True, False, True, False]


async def test_it_is_unhealthy_while_its_oldest_change_is_overdue(proxier, monkeypatch):
    clock = Mock(return_value=1000)
    monkeypatch.setattr(syncer, "current_world", lambda: Mock(monotonic=clock))
    proxier.trigger()
    clock.return_value += 60
    proxier.trigger()
    proxier._write.side_effect = [OSError, []]
    with pytest.raises(OSError):
        await proxier.sync()
    assert proxier.unhealthy() is None
    clock.return_value += 1
    assert proxier.unhealthy() == "changes have been waiting for 61 s"
    await proxier.sync()
    assert proxier.unhealthy() is None


async def test_a_full_sync_that_is_requested_during_one_is_not_lost(proxier):
    proxier._write.side_effect = lambda *_, **__: proxier.set_settings(Settings(zone="east")) or []
    for _ in range(3):
        await proxier.sync()
    assert [call.kwargs["full"] for call in proxier._write.await_args_list] == [True, True, False]
