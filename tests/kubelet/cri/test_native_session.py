"""The end of a native session's output, with a pipe in place of the process or its monitor."""

import asyncio
import fcntl
import os

import pytest

from minik8s.kubelet.cri.native import session


def ended_after(data: bytes, **options: bool) -> session.Session:
    [(read_end, write_end)] = session.pipes(1)
    os.write(write_end, data)
    os.close(write_end)
    return session.Session({1: read_end}, -1, wait=lambda: asyncio.sleep(0, 0), kill=None, **options)


async def output_of(running: session.Session) -> bytes:
    return b"".join([data async for _, data in running.output()])


async def test_output_left_in_the_pipe_at_the_exit_is_delivered(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(session, "_CHUNK", 10)
    monkeypatch.setattr(session, "_DRAIN_SECONDS", 0)
    data = os.urandom(4000)
    running = ended_after(data)
    await running.wait()
    await asyncio.sleep(0.01)  # a later timer than the session's own
    assert await output_of(running) == data


@pytest.mark.parametrize(("written", "capacity"), [(100, 1 << 16), (1 << 16, 1 << 18)])
async def test_only_a_pipe_that_was_full_is_enlarged(written: int, capacity: int) -> None:
    [(read_end, write_end)] = session.pipes(1)
    fcntl.fcntl(write_end, fcntl.F_SETPIPE_SZ, 1 << 16)  # the default depends on the page size
    os.write(write_end, bytes(written))
    running = session.Session({1: read_end}, -1, wait=asyncio.Event().wait, kill=None)
    try:
        assert await anext(running.output()) == (1, bytes(written))
        assert fcntl.fcntl(write_end, fcntl.F_GETPIPE_SZ) == capacity
    finally:
        running.close()
        os.close(write_end)
