"""A store that encrypts on write and decrypts on read, so that the rest of the API server sees only plaintext."""

import asyncio
import logging
import sys
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from functools import partial
from pathlib import Path
from typing import Any, override

from minik8s.apimachinery.errors import StatusError, aggregate, internal
from minik8s.apimachinery.resources import RESOURCES
from minik8s.apiserver.encryption.configuration import ResourceKeys, read
from minik8s.apiserver.encryption.providers import ENCRYPTED, KeyUnavailable, unreadable
from minik8s.apiserver.storage.store import ExtraKeys, KeyValue, Page, Store
from minik8s.etcd_raft.client import EtcdClient, WatchBatch

log = logging.getLogger(__name__)
_RELOAD_POLL_SECONDS = 2.0
_SCAN_PAGE = 500
_ROWS = {row.storage_prefix: row for row in RESOURCES if row.stored}


def _resource_prefix(key: str) -> str:
    first, _, rest = key.partition("/")
    return first if first in _ROWS else f"{first}/{rest.partition('/')[0]}"


def keys_for(configuration: Sequence[ResourceKeys], key: str) -> ResourceKeys | None:
    """Return the encryption keys for a storage key's resource, or None if that resource is not encrypted."""
    prefix = _resource_prefix(key)
    if row := _ROWS.get(prefix):
        group = row.group
        plural = row.plural
    else:
        group, _, plural = prefix.partition("/")  # the key layout of custom resources
        if "." not in group:
            return None
    return next((keys for keys in configuration if keys.has(plural, group)), None)


class EncryptedStore(Store):
    """A ``Store`` that encrypts the configured resources. Values under an older key stay readable and are re-encrypted
    on their next write.
    """

    def __init__(self, client: EtcdClient, prefix: str, sealed: Sequence[ResourceKeys]) -> None:
        super().__init__(client, prefix)
        #: The provider and key fingerprint of each stored value; values stored before their resource was encrypted have
        #: no entry.
        self._forms: dict[str, str] = {}
        self._configure(sealed)
        self._file = ""
        self._loaded_content = b""
        #: The object over which an edit was last refused. Trying it first spares each retry a scan of the store.
        self._refused_key = ""
        self._reload_task: asyncio.Task[None] | None = None

    @classmethod
    def from_file(cls, client: EtcdClient, prefix: str, file: str) -> EncryptedStore:
        content = _content(file)
        store = cls(client, prefix, read(file))
        store._file = file
        store._loaded_content = content
        return store

    def _configure(self, configuration: Sequence[ResourceKeys]) -> None:
        self._configuration = configuration
        self._by_prefix: dict[str, ResourceKeys | None] = {}
        self.plugins = [plugin for keys in configuration for plugin in keys.plugins]

    @override
    async def get(self, key: str) -> KeyValue | None:
        return await _retry_with_keys(partial(super().get, key))

    @override
    async def range(self, prefix: str, *, start: str = "", revision: int = 0, limit: int = 0) -> Page:
        return await _retry_with_keys(partial(super().range, prefix, start=start, revision=revision, limit=limit))

    @override
    async def create(self, key: str, value: bytes, *, lease: int = 0, also: ExtraKeys | None = None) -> int:
        create = super().create
        return await _retry_with_keys(
            lambda: create(key, self._encrypt(key, value), lease=lease, also=self._encrypt_extra(also))
        )

    @override
    async def replace(
        self, key: str, value: bytes, revision: int, *, lease: int = 0, also: ExtraKeys | None = None
    ) -> int:
        replace = super().replace
        return await _retry_with_keys(
            lambda: replace(key, self._encrypt(key, value), revision, lease=lease, also=self._encrypt_extra(also))
        )

    @override
    async def delete(self, key: str, revision: int, *, also: Sequence[str] = ()) -> int:
        return await _retry_with_keys(partial(super().delete, key, revision, also=also))

    @override
    def is_stale(self, key: str) -> bool:
        keys = self._keys_for(key)
        return keys is not None and self._forms.get(key, "") != keys.form

    @override
    def watch(self, start_revision: int) -> Any:
        return _Watch(super().watch(start_revision), self)

    @override
    def history(self, start_revision: int) -> Any:
        # A store of its own, so that old values do not overwrite the record of each key's current form.
        return _Watch(super().history(start_revision), EncryptedStore(self.client, self.prefix, self._configuration))

    def decrypt(self, key: str, value: bytes) -> bytes:
        """Decrypt a stored value. Raise 500 if no key decrypts it, or KeyUnavailable if a KMS call is needed first."""
        keys = self._keys_for(key)
        if keys is None:
            return value
        try:
            plaintext, form = keys.open(value, self.full(key))
        except ValueError as error:
            raise unreadable(self.full(key), error) from None
        self._forms[key] = sys.intern(form)
        return plaintext

    def forget(self, key: str) -> None:
        self._forms.pop(key, None)

    def _encrypt(self, key: str, value: bytes) -> bytes:
        keys = self._keys_for(key)
        try:
            return value if keys is None else keys.seal(value, self.full(key))
        except ValueError as error:
            raise internal(str(error)) from None

    def _encrypt_extra(self, also: ExtraKeys | None) -> ExtraKeys | None:
        if also is None or not also.take:
            return also
        encrypted = {key: self._encrypt(key, value) for key, value in also.take.items()}
        return ExtraKeys(encrypted, also.free, also.checked)

    @override
    def _pair(self, kv: Any) -> KeyValue:
        key = self.relative(kv.key)
        return KeyValue(key, self.decrypt(key, kv.value) if kv.value else kv.value, kv.mod_revision)

    def _keys_for(self, key: str) -> ResourceKeys | None:
        prefix = _resource_prefix(key)
        if prefix not in self._by_prefix:
            self._by_prefix[prefix] = keys_for(self._configuration, key)
        return self._by_prefix[prefix]

    # --- configuration reload and KMS health

    async def healthy(self) -> str | None:
        """Return the health problems of the KMS plugins, or None if all are healthy."""
        return await _health_problems(self.plugins)

    @override
    def has_edited_keys(self) -> bool:
        return self._reload_task is None and _content(self._file) != self._loaded_content

    @override
    async def check_edited_keys(self) -> str:
        if _content(self._file) == self._loaded_content:
            return ""
        configuration: list[ResourceKeys] = []
        try:
            configuration = read(self._file)
            await self._require_readable(configuration)
        except ValueError as error:
            return str(error)
        except StatusError as error:
            return f"it was not checked, because the store failed: {error}"
        finally:
            for plugin in (plugin for keys in configuration for plugin in keys.plugins):
                await plugin.close()
        return ""

    async def _require_readable(self, configuration: Sequence[ResourceKeys]) -> None:
        """Raise ValueError for a stored value that this server can read, but could not with ``configuration``."""
        encrypted = Store(self.client, self.prefix)
        if self._refused_key and (item := await encrypted.get(self._refused_key)):
            await self._require_item_readable(configuration, item)
        start = ""
        while items := (await encrypted.range("", start=start, limit=_SCAN_PAGE)).items:
            for item in items:
                await self._require_item_readable(configuration, item)
            start = f"{items[-1].key}\0"

    async def _require_item_readable(self, configuration: Sequence[ResourceKeys], item: KeyValue) -> None:
        stored = (item.key, self.full(item.key), item.value)
        try:
            is_lost = not await is_readable(configuration, *stored) and await is_readable(self._configuration, *stored)
        except StatusError as error:  # of a KMS plugin
            raise ValueError(str(error)) from None
        if is_lost:
            self._refused_key = item.key
            raise ValueError(f"no provider in {self._file} can read {self.full(item.key).decode()}")

    def start_reloading(self, file: str) -> None:
        """Start reloading the configuration file when it changes. A version is ignored while it is invalid, has
        unhealthy plugins, or cannot read a stored object.
        """
        self._file = file
        self._reload_task = asyncio.create_task(self._reload_on_change(file), name="encryption configuration")

    async def _reload_on_change(self, file: str) -> None:
        last_error = ""
        while True:
            await asyncio.sleep(_RELOAD_POLL_SECONDS)
            new_plugins: list[Any] = []
            try:
                content = _content(file)
                if content == self._loaded_content:
                    continue
                configuration = read(file)
                new_plugins = [plugin for keys in configuration for plugin in keys.plugins]
                if problem := await _health_problems(new_plugins):
                    raise ValueError(f"health check for new transformers failed: {problem}")
                await self._require_readable(configuration)
            except (ValueError, StatusError) as error:
                if str(error) != last_error:
                    log.error("error processing encryption config file %s: %s", file, error)
                last_error = str(error)
                unused_plugins = new_plugins
            else:
                unused_plugins = self.plugins
                self._loaded_content = content
                last_error = ""
                self._configure(configuration)
                log.info("reloaded the encryption configuration from %s", file)
                await asyncio.sleep(
                    2 * sum(plugin.timeout for plugin in unused_plugins)
                )  # requests in flight may still use them
            for plugin in unused_plugins:
                await plugin.close()


def _content(file: str) -> bytes:
    try:
        return Path(file).read_bytes()
    except OSError:  # `read` explains it
        return b""


async def with_key[T](transform: Callable[[bytes, bytes], T], value: bytes, key: bytes) -> T:
    try:
        return transform(value, key)
    except KeyUnavailable as missing:
        await missing.fetch_key()
        return transform(value, key)


async def is_readable(configuration: Sequence[ResourceKeys], key: str, full_key: bytes, stored: bytes) -> bool:
    keys = keys_for(configuration, key)
    if keys is None:
        return not stored.startswith(ENCRYPTED)
    try:
        plaintext, _ = await with_key(keys.open, stored, full_key)
    except ValueError:
        return False
    return plaintext == stored or plaintext.startswith((b'{"', b"k8s"))  # AES-CBC may not notice a wrong key


async def _health_problems(plugins: Sequence[Any]) -> str | None:
    problems = []
    for number, plugin in enumerate(plugins):
        if problem := await plugin.check():
            problems.append(f"kms-provider-{number}: {problem}")
    return aggregate(problems) if problems else None


async def _retry_with_keys[T](call: Callable[[], Awaitable[T]]) -> T:
    """Run ``call``, fetching each KMS key that it lacks and retrying; such a failed attempt has no side effects."""
    while True:
        try:
            return await call()
        except KeyUnavailable as missing:
            await missing.fetch_key()


class _Watch:
    """Wraps a store watch and decrypts the values in its events."""

    def __init__(self, watch: Any, store: EncryptedStore) -> None:
        self._watch = watch
        self._store = store

    async def __aenter__(self) -> _Watch:
        await self._watch.__aenter__()
        return self

    async def __aexit__(self, *error: Any) -> None:
        await self._watch.__aexit__(*error)

    async def __aiter__(self) -> AsyncIterator[WatchBatch]:
        async for batch in self._watch:
            for event in batch.events:
                key = self._store.relative(event.kv.key)
                if event.prev_kv is not None:
                    event.prev_kv.value = await _retry_with_keys(partial(self._decrypt, key, event.prev_kv.value))
                if event.type == "PUT":
                    event.kv.value = await _retry_with_keys(partial(self._decrypt, key, event.kv.value))
                else:
                    self._store.forget(key)
            yield batch

    async def _decrypt(self, key: str, value: bytes) -> bytes:
        return self._store.decrypt(key, value)

    async def request_progress(self) -> bool:
        return await self._watch.request_progress()
