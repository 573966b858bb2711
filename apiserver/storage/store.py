"""The operations on the store, each one etcd call: get, list, create, replace, delete and watch.

Writes are transactions conditional on ``mod_revision``: the caller passes the revision that it read (0: absent) and
gets the current value after a conflict. Other keys can change in the same transaction (``also``), so a Service and
its ClusterIP are created atomically.

Keys are upstream's, such as ``/registry/pods/default/web-0``. Store failures become a ``StatusError`` with
upstream's code and message (``store_error``), which fails the request but not the process.
"""

import itertools
from collections.abc import Awaitable, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple, Protocol

import orjson

from minik8s.api.storekeys import PROGRESS_MARK
from minik8s.apimachinery.errors import StatusError
from minik8s.apiserver.metrics import RequestTerminated
from minik8s.apiserver.timeslice import forbid_interruption, run_to_completion
from minik8s.etcd_raft.client import (
    Compacted,
    Compare,
    DeadlineExceeded,
    EtcdClient,
    EtcdError,
    FutureRevision,
    RequestTooLarge,
    TxnResult,
    Unavailable,
    Watcher,
    op_delete,
    op_get,
    op_put,
    op_txn,
    prefix_end,
)
from minik8s.util.formats import jsonvalue

#: etcd's error for a value above its size limit.
REQUEST_TOO_LARGE = "etcdserver: request is too large"
_LARGER_THAN_MAX = "message larger than max"
#: The most extra keys on one level of a transaction. etcd adds up the levels of a nested one, and allows 128 operations
#: (``--max-txn-ops``). Three levels stay below that, and hold more keys than there are ports.
_WIDTH = 41


class KeyValue(NamedTuple):
    """A stored key with its value and the revision of its last change."""

    key: str
    value: bytes
    revision: int


class Page(NamedTuple):
    items: list[KeyValue]
    more: bool
    total: int
    """The number of keys from the requested start to the end of the range."""
    revision: int


class KeyExists(Exception):
    """Raised when a create finds its key taken. ``key`` may be one of the transaction's extra keys."""

    def __init__(self, key: str) -> None:
        super().__init__(key)
        self.key = key


class RevisionConflict(Exception):
    """Raised when a conditional write finds another revision. ``current`` is the stored value, or None if it was
    deleted.
    """

    def __init__(self, current: KeyValue | None) -> None:
        super().__init__(f"the object was {'deleted' if current is None else 'modified'} concurrently")
        self.current = current


@dataclass(slots=True)
class ExtraKeys:
    """Other keys that an object's transaction changes: ``take`` are created and must be new, ``free`` are deleted.

    ``checked`` is a prefix, and a revision at which the keys of ``take`` below it were free. A transaction with too
    many keys to compare requires instead that no key has been created there since.
    """

    take: dict[str, bytes] = field(default_factory=dict)
    free: list[str] = field(default_factory=list)
    checked: tuple[str, int] | None = None

    def __bool__(self) -> bool:
        return bool(self.take or self.free)


class _Transactions(Protocol):
    """Runs etcd transactions: the client, or tracing's wrapper around it."""

    def txn(self, compare: Sequence[Any], success: Sequence[Any], failure: Sequence[Any]) -> Awaitable[TxnResult]: ...


def store_error(error: EtcdError) -> StatusError:
    """Convert an etcd error to the Status error that the API client gets."""
    if isinstance(error, Compacted):
        text = "The provided resource version is too old. Please start a new list"
        return StatusError(410, "Expired", text)
    if isinstance(error, RequestTooLarge):
        # As upstream, the store's limit is the object size limit, and its error is passed to the client.
        return StatusError(500, "", REQUEST_TOO_LARGE)
    if _LARGER_THAN_MAX in error.details:
        # Upstream's etcd client rejects such a request before sending it.
        sizes = error.details.partition(_LARGER_THAN_MAX)[2]
        text = f"rpc error: code = ResourceExhausted desc = trying to send {_LARGER_THAN_MAX}{sizes}"
        return StatusError(500, "", text)
    if isinstance(error, DeadlineExceeded):
        text = "Timeout: request did not complete within requested timeout - context deadline exceeded"
        return RequestTerminated(504, "Timeout", text, {})
    if isinstance(error, Unavailable):
        return StatusError(500, "", "etcdserver: request timed out" if error.maybe_applied else error.details)
    return StatusError(500, "", error.details)


def is_too_large(error: StatusError) -> bool:
    """Return whether the error means that the store rejected a value as too large."""
    return error.message == REQUEST_TOO_LARGE or _LARGER_THAN_MAX in error.message


def _nested(operations: list[Any]) -> list[Any]:
    """Return operations with the same effect that etcd accepts in one transaction, however many they are."""
    while len(operations) > _WIDTH:
        operations = [op_txn(success=batch) for batch in itertools.batched(operations, _WIDTH, strict=False)]
    return operations


class Store:
    """Reads and writes etcd keys below one prefix. Keys in arguments and results are relative to that prefix."""

    def __init__(self, client: EtcdClient, prefix: str = "/registry") -> None:
        self.client = client
        self.prefix = "/" + prefix.strip("/") + "/"
        self.transactions: _Transactions = client
        self._encoded_prefix = self.prefix.encode()

    def full(self, key: str) -> bytes:
        return self._encoded_prefix + key.encode()

    def relative(self, key: bytes) -> str:
        return key[len(self._encoded_prefix) :].decode()

    async def get(self, key: str) -> KeyValue | None:
        """Return a key's latest committed value with a linearizable read, or None."""
        try:
            result = await self.client.get(self.full(key))
        except EtcdError as error:
            raise store_error(error) from error
        return self._pair(result.kvs[0]) if result.kvs else None

    async def revision(self, *, timeout: float | None = None) -> int:
        """Return the store's current revision with a linearizable read."""
        try:
            result = await self.client.get(self._encoded_prefix, limit=1, keys_only=True, timeout=timeout)
        except EtcdError as error:
            raise store_error(error) from error
        return result.revision

    async def range(self, prefix: str, *, start: str = "", revision: int = 0, limit: int = 0) -> Page:
        """List the keys that begin with ``prefix``, from ``start`` on, as of ``revision`` (0: now).

        Raise 410 if that revision has been compacted.
        """
        first = self.full(start or prefix)
        end = prefix_end(self.full(prefix))
        try:
            result = await self.client.get(first, range_end=end, limit=limit, revision=revision)
        except FutureRevision as error:
            raise StatusError(500, "", error.details) from error
        except EtcdError as error:
            raise store_error(error) from error
        items = [self._pair(kv) for kv in result.kvs]
        return Page(items, result.more, result.count, result.revision)

    async def create(self, key: str, value: bytes, *, lease: int = 0, also: ExtraKeys | None = None) -> int:
        """Create a key and return its revision. Raise ``KeyExists`` if it is taken."""
        full_key = self.full(key)
        compare = [Compare.mod_revision(full_key, "=", 0)]
        success = [op_put(full_key, value, lease=lease)]
        failure: list[Any] = []
        if also:
            failure.append(op_get(full_key, keys_only=True))
            self._add_extra_keys(also, compare, success, failure)
        result = await self._txn(compare, success, failure)
        if result.succeeded:
            return result.revision
        raise KeyExists(self._first_existing_key(result.responses) or key)

    async def replace(
        self, key: str, value: bytes, revision: int, *, lease: int = 0, also: ExtraKeys | None = None
    ) -> int:
        """Replace a key that is still at ``revision`` and return the new revision.

        Raise ``RevisionConflict``, or ``KeyExists`` for an extra key.
        """
        full_key = self.full(key)
        compare = [Compare.mod_revision(full_key, "=", revision)]
        success = [op_put(full_key, value, lease=lease)]
        failure = [op_get(full_key)]
        if also:
            self._add_extra_keys(also, compare, success, failure)
        result = await self._txn(compare, success, failure)
        if result.succeeded:
            return result.revision
        current = result.responses[0].kvs
        if not current or current[0].mod_revision != revision:
            raise RevisionConflict(self._pair(current[0]) if current else None)
        raise KeyExists(self._first_existing_key(result.responses[1:]) or key)

    async def delete(self, key: str, revision: int, *, also: Sequence[str] = ()) -> int:
        """Delete a key that is still at ``revision`` and return the revision of the deletion.

        Raise ``RevisionConflict`` if the key is at another revision.
        """
        full_key = self.full(key)
        deletes = [op_delete(full_key), *_nested([op_delete(self.full(extra)) for extra in also])]
        result = await self._txn([Compare.mod_revision(full_key, "=", revision)], deletes, [op_get(full_key)])
        if result.succeeded:
            return result.revision
        current = result.responses[0].kvs
        raise RevisionConflict(self._pair(current[0]) if current else None)

    async def lease(self, seconds: int) -> int:
        """Return a lease that expires after about ``seconds``, deleting the keys written with it."""
        try:
            return (await self.client.lease_grant(seconds)).id
        except EtcdError as error:
            raise store_error(error) from error

    async def mark_progress(self) -> int:
        """Write a key that means nothing, and return the revision, which its event then brings to every watch."""
        try:
            return (await self.client.put(self.full(PROGRESS_MARK), b"{}")).revision
        except EtcdError as error:
            raise store_error(error) from error

    def has_edited_keys(self) -> bool:
        """Return whether the file of the encryption configuration has an edit that waits for a restart."""
        return False

    async def check_edited_keys(self) -> str:
        """Return why a server could not run with that file as it is now, or an empty string."""
        return ""

    def is_stale(self, key: str) -> bool:
        """Return whether a key's value is stored in an outdated form, such as with an old encryption key, and needs
        rewriting even if unchanged.
        """
        return False

    async def version(self, key: str) -> str:
        """Return the ``apiVersion`` in which an object is stored, or an empty string if it does not exist."""
        stored = await self.get(key)
        return "" if stored is None else str(orjson.loads(stored.value).get("apiVersion", ""))

    async def holds(self, key: str, value: bytes) -> bool:
        """Return whether writing ``value`` would leave the stored object as it is."""
        stored = await self.get(key)
        if stored is None:
            return False
        both_are_json = stored.value.startswith(b"{") and value.startswith(b"{")
        return (
            jsonvalue.equal(orjson.loads(stored.value), orjson.loads(value)) if both_are_json else stored.value == value
        )

    def watch(self, start_revision: int) -> Watcher:
        """Watch all changes below the prefix from ``start_revision`` on, with progress notifications."""
        return self.client.watch(
            self._encoded_prefix, prefix_end(self._encoded_prefix), start_revision=start_revision, progress_notify=True
        )

    def history(self, start_revision: int) -> Watcher:
        """Watch like ``watch``, with each key's previous value in the event's ``prev_kv``."""
        return self.client.watch(
            self._encoded_prefix, prefix_end(self._encoded_prefix), start_revision=start_revision, prev_kv=True
        )

    def _add_extra_keys(self, extra: ExtraKeys, compare: list[Any], success: list[Any], failure: list[Any]) -> None:
        """Extend a transaction by the extra keys. If it fails, it reads the keys that were in its way."""
        compared = list(extra.take)
        if len(compared) > _WIDTH and extra.checked is not None:
            prefix, revision = extra.checked
            first = self.full(prefix)
            end = prefix_end(first)
            compare.append(Compare.create_revision(first, "<", revision + 1, end))
            failure.append(op_get(first, end, keys_only=True, limit=1, min_create_revision=revision + 1))
            compared = [key for key in compared if not key.startswith(prefix)]
        for full_key in map(self.full, compared):
            compare.append(Compare.mod_revision(full_key, "=", 0))
            failure.append(op_get(full_key, keys_only=True))
        puts = [op_put(self.full(key), value) for key, value in extra.take.items()]
        deletes = [op_delete(self.full(key)) for key in extra.free]
        success += _nested([*puts, *deletes])

    async def _txn(self, compare: list[Any], success: list[Any], failure: list[Any]) -> TxnResult:
        forbid_interruption()  # a client that disconnects must not cancel a write whose outcome we need to know
        try:
            result = await self.transactions.txn(compare, success, failure)
        except EtcdError as error:
            raise store_error(error) from error
        if result.succeeded:
            run_to_completion()  # the write must be audited as one, and an eviction has further writes to make
        return result

    def _pair(self, kv: Any) -> KeyValue:
        return KeyValue(self.relative(kv.key), kv.value, kv.mod_revision)

    def _first_existing_key(self, responses: Sequence[Any]) -> str | None:
        """Return the first key that the reads of a failed transaction found."""
        return next((self.relative(response.kvs[0].key) for response in responses if response.kvs), None)
