"""Keeps the compiled form of the admission policies or webhooks up to date, compiling only what has changed."""

import asyncio
from collections.abc import Callable
from typing import Any

import orjson

from minik8s.apimachinery.meta import Object
from minik8s.apiserver.cacher import ResourceCache
from minik8s.apiserver.timeslice import as_server_work, sliced
from minik8s.util.preemption import checkpoint, checkpointed


class Configuration[T]:
    """The result of ``build``, which is called again on the first use after an object in the caches has changed.

    ``build`` gets a list of objects for each cache, and should pass them through ``compiled``.
    """

    def __init__(self, build: Callable[..., T | None], *caches: ResourceCache) -> None:
        self._build = build
        self._caches = caches
        self._built: T | None = None
        self._version = 1
        self._built_version = 0
        self._building = asyncio.Lock()
        self._compiled: dict[bytes, Any] = {}
        self._in_use: set[bytes] = set()
        for cache in caches:
            cache.listeners.append(self._changed)

    def _changed(self, change: object) -> None:
        self._version += 1

    async def current(self) -> T | None:
        """Return a result that includes every change that the caches had seen before this call."""
        needed = self._version
        if self._built_version < needed:
            async with self._building:
                if self._built_version < needed:
                    with as_server_work():
                        await sliced(self._rebuild)
        return self._built

    def compiled[C](self, compile: Callable[[Object], C], obj: Object) -> C:
        """Return ``compile(obj)``, or its earlier result if only the object's metadata or status has changed."""
        checkpoint()
        key = orjson.dumps({**obj, "metadata": obj["metadata"]["name"], "status": None}, option=orjson.OPT_SORT_KEYS)
        if key not in self._compiled:
            self._compiled[key] = compile(obj)
        self._in_use.add(key)
        result: C = self._compiled[key]
        return result

    def _rebuild(self) -> None:
        version = self._version
        listed = [(cache.codec, cache.entries()) for cache in self._caches]
        objects = [[codec.decode_body(entry.body) for entry in checkpointed(entries)] for codec, entries in listed]
        self._in_use = set()
        self._built = self._build(*objects)
        self._built_version = version
        self._compiled = {key: result for key, result in self._compiled.items() if key in self._in_use}
