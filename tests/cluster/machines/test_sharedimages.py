"""When an image's archive expires."""

import os
import time
from unittest.mock import AsyncMock, Mock

import pytest

from minik8s.cluster.machines import sharedimages
from minik8s.cluster.state.home import Home

MONTH = 30 * 86_400


@pytest.mark.parametrize(("step", "expires"), [(0, True), (MONTH, False)])
async def test_a_step_of_the_clock_expires_no_archive(tmp_path, monkeypatch, step, expires):
    monkeypatch.setattr("minik8s.util.world.MACHINE.clock_steps", lambda: step)
    home = Home("test", tmp_path)
    file = sharedimages.folder(home) / "0"
    file.parent.mkdir(parents=True)
    file.touch()
    os.utime(file, (0, time.time() - MONTH))
    config_maps = AsyncMock()
    client = Mock(request=AsyncMock(return_value=Mock(content=b"")), resource=lambda *_: config_maps)
    await sharedimages._expire(client, home, [Mock(id="0", names=["app:1"])])
    assert config_maps.patch.called == expires
