"""Opens a player's watches, over HTTP or WebSocket, and reads their events."""

from collections.abc import AsyncIterator
from typing import Any, NamedTuple

import aiohttp
import orjson

from minik8s.apimachinery.meta import Object
from tests.comparisons import api_wire
from tests.comparisons.api_transcript import Transcript
from tests.comparisons.comparison import Step


class Watch(NamedTuple):
    stream: aiohttp.ClientResponse | aiohttp.ClientWebSocketResponse
    step: Step

    @property
    def only(self) -> str | None:
        """The one name that this watch selects, by its path or its field selector."""
        return self.step.get("name") or self.step.get("query", {}).get("only")

    async def events(self) -> AsyncIterator[Object]:
        """Yield events until the server ends the watch."""
        if isinstance(self.stream, aiohttp.ClientResponse):
            async for event in api_wire.events(self.stream):
                yield event
        else:
            async for message in self.stream:
                assert message.type is aiohttp.WSMsgType.TEXT, message
                yield orjson.loads(message.data)

    async def close(self) -> None:
        if isinstance(self.stream, aiohttp.ClientResponse):
            self.stream.close()
        else:
            await self.stream.close()


async def open_watch(
    session: aiohttp.ClientSession, step: Step, path: str, query: dict[str, Any], accept: str, transcript: Transcript
) -> Watch | None:
    """Start a watch and record the response. Return None if it is refused."""
    headers = {"Accept": accept}
    if "websocket" in step:
        # An Origin, because upstream's handshake needs one.
        sent: dict[str, Any] = {"headers": headers, "origin": "https://localhost", "protocols": step["websocket"]}
        try:
            socket = await session.ws_connect(path, params=query, **sent)
        except aiohttp.WSServerHandshakeError as refusal:
            transcript.note(f"watch handshake {refusal.status}")
            headers |= api_wire.WEBSOCKET  # ask again, because the error lacks the body
        else:
            transcript.note(f"watch 101 {socket.protocol}")
            return Watch(socket, step)
    response = await session.get(path, params=query, headers=headers)
    transcript.note(f"watch {response.status} {response.headers.get('Content-Type')}")
    if response.status == 200:
        return Watch(response, step)
    transcript.add("watch", api_wire.decoded(await response.read(), response.content_type))
    return None
