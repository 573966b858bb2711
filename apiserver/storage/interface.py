"""What an ``Endpoint`` needs of the store. ``Store`` has it, and so have the wrappers of custom kinds."""

from collections.abc import Sequence
from typing import Protocol

from minik8s.apiserver.storage.store import ExtraKeys, KeyValue, Page


class EndpointStore(Protocol):
    """Reads and writes the stored values of objects. ``Store`` describes each member and its errors."""

    @property
    def prefix(self) -> str: ...

    async def get(self, key: str) -> KeyValue | None: ...

    async def range(self, prefix: str, *, start: str = "", revision: int = 0, limit: int = 0) -> Page: ...

    async def create(self, key: str, value: bytes, *, lease: int = 0, also: ExtraKeys | None = None) -> int: ...

    async def replace(
        self, key: str, value: bytes, revision: int, *, lease: int = 0, also: ExtraKeys | None = None
    ) -> int: ...

    async def delete(self, key: str, revision: int, *, also: Sequence[str] = ()) -> int: ...

    def is_stale(self, key: str) -> bool: ...

    async def holds(self, key: str, value: bytes) -> bool: ...
