"""Sends a player's requests to one server."""

import asyncio
from typing import Any, NamedTuple

import aiohttp

from tests.comparisons import api_wire
from tests.comparisons.api_transcript import Transcript

DEADLINE_SECONDS = 90.0
POLL_SECONDS = 0.25


class Response(NamedTuple):
    status: int
    media_type: str
    warnings: list[str]
    body: Any
    is_indented: bool = False
    compression: str = ""

    def record(self, label: str, transcript: Transcript) -> None:
        transcript.note(f"{label} {self.status} {self.media_type}" + " indented" * self.is_indented)
        if self.compression:
            transcript.note(f"{label} is compressed: {self.compression}")
        for warning in sorted(self.warnings):
            transcript.note(f"{label} warning {warning}")
        transcript.add(label, self.body)


def query_values(query: dict[str, Any]) -> dict[str, Any]:
    return {key: str(value).lower() if isinstance(value, bool) else value for key, value in query.items()}


class Client:
    def __init__(self, session: aiohttp.ClientSession) -> None:
        self._session = session

    async def must(self, method: str, path: str, body: Any = None, **more: Any) -> Any:
        response = await self.send(method, path, body, **more)
        assert response.status < 300, f"{method} {path}: {response}"
        return response.body

    async def send(
        self,
        method: str,
        path: str,
        body: Any = None,
        *,
        form: str = "json",
        media_type: str = "",
        query: dict[str, Any] | None = None,
        accept: str = api_wire.JSON,
        headers: dict[str, str] | None = None,
    ) -> Response:
        sent: dict[str, Any] = {
            "headers": {"Accept": accept, "Content-Type": media_type or api_wire.MEDIA_TYPES[form], **(headers or {})},
            "data": None if body is None else api_wire.encoded(body, form),
            "params": query_values(query or {}),
        }
        async with asyncio.timeout(DEADLINE_SECONDS):
            while True:
                async with self._session.request(method, path, allow_redirects=False, **sent) as response:
                    raw = await response.read()
                # Upstream answers 429 while a watch cache starts, and 504 while one lags.
                if response.status not in (429, 504) or method != "GET":
                    break
                await asyncio.sleep(POLL_SECONDS)
        decoded = api_wire.decoded(raw, response.content_type)
        warnings = response.headers.getall("Warning", [])
        is_indented = "pretty" in sent["params"] and raw.startswith(b'{\n  "')
        compression = response.headers.get("Content-Encoding", "")
        if response.status >= 400 and ";as=" in accept:
            compression = ""  # a listed difference: upstream does not compress an error that it cannot negotiate
        return Response(response.status, response.content_type, warnings, decoded, is_indented, compression)
