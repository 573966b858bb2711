"""Reads a static pod manifest from a URL. It loads httpx, which takes 60 ms, so import it only for that."""

import asyncio
from collections.abc import Iterable

import httpx

from minik8s.kubelet.manifests.sources import MAX_BYTES, TOO_LONG, Unreadable
from minik8s.net import egress
from minik8s.util.errors import error_text

_SECONDS = 10.0


async def from_url(url: str, headers: Iterable[tuple[str, str]]) -> bytes:
    """Fetch a manifest. Raises Unreadable unless the response is a 200 with a non-empty body within the size limit."""
    text = bytearray()
    try:
        async with (
            asyncio.timeout(_SECONDS),
            egress.async_client(follow_redirects=True) as client,
            client.stream("GET", url, headers=list(headers)) as response,
        ):
            if response.status_code != 200:
                raise Unreadable(f"{response.status_code} {response.reason_phrase}")
            async for part in response.aiter_bytes(1 << 16):
                text += part
                if len(text) > MAX_BYTES:
                    raise Unreadable(TOO_LONG)
    except (httpx.HTTPError, httpx.InvalidURL, TimeoutError) as error:
        raise Unreadable(error_text(error)) from None
    if not text:
        raise Unreadable("zero-length data received")
    return bytes(text)
