"""Reads the events of a watch."""

import asyncio
import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

from minik8s.apimachinery.meta import Object
from tests.apiserver.conftest import Api
from tests.waiting import stretched

TABLE = "application/json;as=Table;v=v1;g=meta.k8s.io,application/json"


class Watching:
    """Reads the events of one watch stream."""

    def __init__(self, lines: AsyncIterator[str]) -> None:
        self._lines = lines

    async def next(self, seconds: float = 60.0) -> Object:
        async with asyncio.timeout(seconds):
            return json.loads(await anext(self._lines))

    async def take(self, count: int) -> list[tuple[str, str]]:
        return [(e["type"], e["object"]["metadata"]["name"]) for e in [await self.next() for _ in range(count)]]

    async def rest(self) -> list[Object]:
        async with asyncio.timeout(stretched(10)):
            return [json.loads(line) async for line in self._lines]


@asynccontextmanager
async def watching(
    api: Api, path: str, headers: dict[str, str] | None = None, **params: Any
) -> AsyncIterator[Watching]:
    async with api.http.stream("GET", path, params={"watch": "true", **params}, headers=headers) as response:
        assert response.status_code == 200, await response.aread()
        yield Watching(response.aiter_lines())
