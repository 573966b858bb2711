"""The texts of manifests: of one file, of a folder's files, or what a web server answers."""

import logging
import os
import stat
from collections.abc import Iterable
from pathlib import Path

log = logging.getLogger(__name__)

MAX_BYTES = 10 << 20  # upstream's limit for one text
_SECONDS = 10.0
_TOO_LONG = f"longer than {MAX_BYTES} bytes"


class Unreadable(Exception):
    """There is no text to be had; says why."""


def from_path(path: Path) -> dict[str, bytes]:
    """File -> text. A path that is not there has none; what cannot be read is logged and left out."""
    files = sorted(p for p in path.iterdir() if not p.name.startswith(".")) if path.is_dir() else [path]
    found = {}
    for file in files:
        if file.is_dir() or not file.exists():
            continue
        try:
            found[str(file)] = _read(file)
        except (OSError, Unreadable) as error:
            log.error("manifest %s: %s", file, error)
    return found


def _read(path: Path) -> bytes:
    descriptor = os.open(path, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)  # a pipe would keep us waiting
    with os.fdopen(descriptor, "rb") as file:
        if not stat.S_ISREG(os.fstat(descriptor).st_mode):
            raise Unreadable("not a regular file")
        return _bounded(file.read(MAX_BYTES + 1))


def _bounded(text: bytes) -> bytes:
    if len(text) > MAX_BYTES:
        raise Unreadable(_TOO_LONG)
    return text


async def from_url(url: str, headers: Iterable[tuple[str, str]]) -> bytes:
    """Raises Unreadable for whatever is not a text in an answer 200."""
    import asyncio

    import httpx  # 60 ms, for those who have manifests there

    from minik8s.componentbase import egress

    text = bytearray()
    try:
        async with (
            asyncio.timeout(_SECONDS),
            egress.async_client(follow_redirects=True) as client,
            client.stream("GET", url, headers=list(headers)) as answer,
        ):
            if answer.status_code != 200:
                raise Unreadable(f"{answer.status_code} {answer.reason_phrase}")
            async for part in answer.aiter_bytes(1 << 16):
                text += part
                if len(text) > MAX_BYTES:
                    raise Unreadable(_TOO_LONG)
    except (httpx.HTTPError, httpx.InvalidURL, TimeoutError) as error:
        raise Unreadable(str(error) or type(error).__name__) from None
    if not text:
        raise Unreadable("zero-length data received")
    return bytes(text)
