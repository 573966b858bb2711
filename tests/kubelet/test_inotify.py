"""A watcher notices changes also when the user has no inotify instance left."""

import asyncio
import errno

import pytest

from minik8s.kubelet.inotify import Watcher
from minik8s.util.linux import inotify


@pytest.mark.parametrize("number", [errno.EMFILE, errno.ENOSPC])
async def test_without_inotify_a_watcher_polls_and_names_the_limit(monkeypatch, tmp_path, caplog, number):
    def refuse(directory, mask):
        raise OSError(number, "refused")

    monkeypatch.setattr(inotify, "watch", refuse)
    monkeypatch.setattr("minik8s.kubelet.inotify._POLL_SECONDS", 0.01)
    file = tmp_path / "0.log"
    watcher = Watcher(file)
    for change in (file.touch, lambda: file.write_text("more"), file.unlink):
        waiting = asyncio.create_task(watcher.wait(3600))
        await asyncio.sleep(0)
        assert not waiting.done()
        change()
        await asyncio.wait_for(waiting, 60)
    await asyncio.wait_for(watcher.wait(0.01), 60)
    watcher.close()
    assert inotify.LIMITS[number] in caplog.text
