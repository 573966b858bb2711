"""The gRPC client's handling of connection attempts."""

import asyncio

import pytest

from minik8s.net.grpc.client import Channel
from minik8s.net.grpc.status import RpcError


async def test_attempt_that_fails_after_a_caller_left_is_reported_only_to_the_others(monkeypatch):
    dialling, refusing, logged = asyncio.Event(), asyncio.Event(), []

    async def refuse(self, context):
        dialling.set()
        await refusing.wait()
        raise ConnectionRefusedError

    monkeypatch.setattr(Channel, "_open_connection", refuse)
    asyncio.get_running_loop().set_exception_handler(lambda loop, context: logged.append(context))
    channel = Channel("127.0.0.1:1", None)
    leaving, staying = (asyncio.create_task(channel.unary("/a/b", b"", 60)) for _ in range(2))
    await dialling.wait()
    leaving.cancel()
    await asyncio.wait((leaving,))
    refusing.set()
    with pytest.raises(RpcError, match="failed to connect"):
        await staying
    assert not logged
