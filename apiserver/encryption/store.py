"""A store that encrypts on write and decrypts on read, so that the rest of the API server sees only plaintext."""

import asyncio
import logging
import os
import sys
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from functools import partial
from typing import Any, TypeVar

from minik8s.apimachinery.errors import aggregate, internal
from minik8s.apimachinery.resources import RESOURCES
from minik8s.apiserver.encryption.configuration import ResourceKeys, read
from minik8s.apiserver.encryption.providers import KeyUnavailable, unreadable
from minik8s.apiserver.storage.store import ExtraKeys, KeyValue, Page, Store
from minik8s.etcd_raft.client import EtcdClient, WatchBatch

log = logging.getLogger(__name__)
_LOOK_SECONDS = 2.0
_T = TypeVar("_T")


class EncryptedStore(Store):
    """A ``Store`` that encrypts the configured resources. Values under an older key stay readable and are re-encrypted
    on their next write.
    """

    def __init__(self, client: EtcdClient, prefix: str, sealed: Sequence[ResourceKeys]) -> None:
        super().__init__(client, prefix)
        self._rows = {row.storage_prefix: row for row in RESOURCES if row.stored}
        #: The provider and key fingerprint of each stored value; values stored before their resource was encrypted have
        #: no entry.
        self._forms: dict[str, str] = {}
        self._use(sealed)

    def _use(self, sealed: Sequence[ResourceKeys]) -> None:
        self._sealed = sealed
        self._by_prefix: dict[str, ResourceKeys | None] = {}
        self.plugins = [plugin for one in sealed for plugin in one.plugins]

    async def get(self, key: str) -> KeyValue | None:
        return await _retry_with_keys(partial(super().get, key))

    async def range(self, prefix: str, *, start: str = "", revision: int = 0, limit: int = 0) -> Page:
        return await _retry_with_keys(partial(super().range, prefix, start=start, revision=revision, limit=limit))

    async def create(self, key: str, value: bytes, *, lease: int = 0, also: ExtraKeys | None = None) -> int:
        create = super().create
        return await _retry_with_keys(lambda: create(key, self._closed(key, value), lease=lease, also=self._also(also)))

    async def replace(
        self, key: str, value: bytes, revision: int, *, lease: int = 0, also: ExtraKeys | None = None
    ) -> int:
        replace = super().replace
        return await _retry_with_keys(
            lambda: replace(key, self._closed(key, value), revision, lease=lease, also=self._also(also))
        )

    async def delete(self, key: str, revision: int, *, also: Sequence[str] = ()) -> int:
        return await _retry_with_keys(partial(super().delete, key, revision, also=also))

    def is_stale(self, key: str) -> bool:
        sealed = self._for(key)
        return sealed is not None and self._forms.get(key, "") != sealed.form

    def watch(self, start_revision: int) -> Any:
        return _Watch(super().watch(start_revision), self)

    def history(self, start_revision: int) -> Any:
        # A store of its own, so that old values do not overwrite the record of each key's current form.
        return _Watch(super().history(start_revision), EncryptedStore(self.client, self.prefix, self._sealed))

    def opened(self, key: str, value: bytes) -> bytes:
        """Decrypt a stored value. Raise 500 if no key decrypts it, or KeyUnavailable if a KMS call is needed first."""
        sealed = self._for(key)
        if sealed is None:
            return value
        try:
            plain, form = sealed.open(value, self.full(key))
        except ValueError as error:
            raise unreadable(self.full(key), error) from None
        self._forms[key] = sys.intern(form)
        return plain

    def forget(self, key: str) -> None:
        self._forms.pop(key, None)

    def _closed(self, key: str, value: bytes) -> bytes:
        sealed = self._for(key)
        try:
            return value if sealed is None else sealed.seal(value, self.full(key))
        except ValueError as error:
            raise internal(str(error)) from None

    def _also(self, also: ExtraKeys | None) -> ExtraKeys | None:
        if also is None or not also.take:
            return also
        return ExtraKeys({key: self._closed(key, value) for key, value in also.take.items()}, also.free)

    def _pair(self, kv: Any) -> KeyValue:
        key = self.relative(kv.key)
        return KeyValue(key, self.opened(key, kv.value) if kv.value else kv.value, kv.mod_revision)

    def _for(self, key: str) -> ResourceKeys | None:
        """Return the encryption keys for a storage key's resource, or None if that resource is not encrypted."""
        first, _, rest = key.partition("/")
        prefix = first if first in self._rows else f"{first}/{rest.partition('/')[0]}"
        if prefix not in self._by_prefix:
            row = self._rows.get(prefix)
            group, _, plural = prefix.partition("/")  # the key layout of custom resources
            resource, group = (row.plural, row.group) if row is not None else (plural, group)
            known = row is not None or "." in group
            self._by_prefix[prefix] = next((s for s in self._sealed if known and s.has(resource, group)), None)
        return self._by_prefix[prefix]

    # --- configuration reload and KMS health

    async def healthy(self) -> str | None:
        """Return the health problems of the KMS plugins, or None if all are healthy."""
        return await _health_problems(self.plugins)

    def begin_to_follow(self, file: str) -> None:
        """Start reloading the configuration file when it changes. A version that is invalid or has unhealthy plugins is
        ignored.
        """
        self._following = asyncio.create_task(self._follow(file), name="encryption configuration")

    async def _follow(self, file: str) -> None:
        seen = _stamp(file)
        last_error = ""
        while True:
            await asyncio.sleep(_LOOK_SECONDS)
            fresh: list[Any] = []
            try:
                found = _stamp(file)
                if found == seen:
                    continue
                sealed = read(file)
                fresh = [plugin for one in sealed for plugin in one.plugins]
                if wrong := await _health_problems(fresh):
                    raise ValueError(f"health check for new transformers failed: {wrong}")
            except (OSError, ValueError) as error:
                if str(error) != last_error:
                    log.error("error processing encryption config file %s: %s", file, error)
                last_error = str(error)
                old = fresh
            else:
                old = self.plugins
                seen = found
                last_error = ""
                self._use(sealed)
                log.info("reloaded the encryption configuration from %s", file)
                await asyncio.sleep(2 * sum(plugin.timeout for plugin in old))  # requests in flight may still use them
            for plugin in old:
                await plugin.close()


def _stamp(file: str) -> tuple[int, int]:
    found = os.stat(file)
    return found.st_mtime_ns, found.st_ino


async def _health_problems(plugins: Sequence[Any]) -> str | None:
    found = [f"kms-provider-{number}: {wrong}" for number, one in enumerate(plugins) if (wrong := await one.check())]
    return aggregate(found) if found else None


async def _retry_with_keys(call: Callable[[], Awaitable[_T]]) -> _T:
    """Run ``call``, fetching each KMS key that it lacks and retrying; such a failed attempt has no side effects."""
    while True:
        try:
            return await call()
        except KeyUnavailable as missing:
            await missing.bring()


class _Watch:
    """Wraps a store watch and decrypts the values in its events."""

    def __init__(self, watch: Any, store: EncryptedStore) -> None:
        self._watch = watch
        self._store = store

    async def __aenter__(self) -> "_Watch":
        await self._watch.__aenter__()
        return self

    async def __aexit__(self, *error: Any) -> None:
        await self._watch.__aexit__(*error)

    async def __aiter__(self) -> AsyncIterator[WatchBatch]:
        async for batch in self._watch:
            for event in batch.events:
                key = self._store.relative(event.kv.key)
                if event.prev_kv is not None:
                    event.prev_kv.value = await _retry_with_keys(partial(self._plain, key, event.prev_kv.value))
                if event.type == "PUT":
                    event.kv.value = await _retry_with_keys(partial(self._plain, key, event.kv.value))
                else:
                    self._store.forget(key)
            yield batch

    async def _plain(self, key: str, value: bytes) -> bytes:
        return self._store.opened(key, value)

    async def request_progress(self) -> None:
        await self._watch.request_progress()
