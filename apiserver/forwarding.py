"""Passes a client's request on to a pod, a kubelet or an extension API server, for as long as the client stays."""

from collections.abc import AsyncIterator
from typing import Any

from minik8s.net import httpstream, relay
from minik8s.net.httprequest import Headers
from minik8s.net.httpstream import HttpError, Location, StreamedResponse


async def send(
    client: Any,
    location: Location,
    method: str,
    target: str,
    headers: Headers,
    body: AsyncIterator[bytes] | bytes = b"",
) -> StreamedResponse:
    """Like ``httpstream.send``, but close the backend's connection once ``client``, a scope's ``connection``, is lost.

    These requests have no timeout, so a backend that never answers would otherwise keep its connection for ever.
    """
    reader, writer = await httpstream.connect(location)
    if client is not None:
        client.on_lost(lambda: relay.abandon(writer.transport))
    if writer.is_closing():
        raise HttpError("EOF")
    return await httpstream.exchange((reader, writer), method, target, [*location.headers, *headers], body)
