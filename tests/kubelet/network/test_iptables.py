"""The kubelet turns to nftables only if iptables works in no namespace, not after any error."""

from unittest.mock import AsyncMock

import pytest

from minik8s.kubelet.network import iptables
from minik8s.util.linux import xtables


@pytest.fixture
def failing(monkeypatch):
    monkeypatch.setattr(iptables, "_is_unusable", False)
    monkeypatch.setattr(iptables, "installed", lambda: True)
    return AsyncMock(side_effect=iptables.IptablesError("refused"))


async def test_iptables_without_its_modules_is_tried_once(monkeypatch, failing):
    monkeypatch.setattr(xtables, "error", lambda: "iptables cannot add rules")
    assert [await iptables.attempt(failing) for _ in range(2)] == [False, False]
    assert failing.await_count == 1


async def test_another_error_is_raised(monkeypatch, failing):
    monkeypatch.setattr(xtables, "error", lambda: "")
    with pytest.raises(iptables.IptablesError):
        await iptables.attempt(failing)
    assert await iptables.attempt(AsyncMock())
