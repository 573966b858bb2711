"""Watches over WebSocket, with a third-party client."""

import asyncio
import json

import websocket

from tests.apiserver.conftest import Api
from tests.apiserver.handlers.sockets import connect
from tests.apiserver.harness import ApiServer
from tests.apiserver.manifests import config_map


async def test_a_watch_by_websocket_has_an_event_in_each_message(api: Api, namespace: str, server: ApiServer) -> None:
    """fabric8's Java client, which Spark uses, watches this way."""
    maps = f"/api/v1/namespaces/{namespace}/configmaps"
    await api.create(maps, config_map("a"))
    socket = await asyncio.to_thread(connect, server, f"{maps}?watch=1&resourceVersion=0")
    await api.create(maps, config_map("b"))
    events = [json.loads(await asyncio.to_thread(socket.recv)) for _ in range(2)]
    assert [(e["type"], e["object"]["metadata"]["name"]) for e in events] == [("ADDED", "a"), ("ADDED", "b")]
    await asyncio.to_thread(socket.close)
    ended = await asyncio.to_thread(connect, server, f"{maps}?watch=1&timeoutSeconds=1&labelSelector=none")
    assert await asyncio.to_thread(ended.recv_data) == (websocket.ABNF.OPCODE_CLOSE, b"\x03\xe8")
