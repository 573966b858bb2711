"""A driver that registers again has its old connection closed, possibly while a pod worker is calling it."""

import asyncio

import pytest

from minik8s.kubelet.plugins.client import RegistrationClient
from minik8s.kubelet.plugins.handler import DriverError


async def test_closing_a_connection_fails_its_calls_without_cancelling_the_caller(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)  # the socket's absolute path may be too long
    accepted = asyncio.Queue()
    async with await asyncio.start_unix_server(lambda _, writer: accepted.put_nowait(writer), "silent.sock"):
        client = RegistrationClient(tmp_path / "silent.sock")
        call = asyncio.create_task(client.info())
        writer = await accepted.get()
        await client.close()
        await asyncio.wait([call])
        writer.close()
    assert not call.cancelled()
    assert isinstance(call.exception(), DriverError)
    with pytest.raises(DriverError, match="connection is closing"):
        await client.info()
