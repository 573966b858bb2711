"""Writes changes to the store: create, and compare-and-swap update with retry. Upstream: ``GuaranteedUpdate``.

An update starts from the cached object, which may be stale. If the swap fails, the change is recomputed from the
stored object. An error computed from the cached object is raised only after the store has confirmed that it is
current.
"""

from collections.abc import Awaitable, Callable
from functools import partial

from minik8s.apimachinery import errors
from minik8s.apimachinery.apply import equal_ignoring_timestamps
from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.endpoint import Endpoint, copy_of
from minik8s.apiserver.storage.store import ExtraKeys, KeyExists, RevisionConflict, is_too_large
from minik8s.apiserver.timeslice import sliced
from minik8s.util.formats import jsonvalue

#: Computes the new object from the current one, which it must not change.
type Modify = Callable[[Object], Awaitable[Object]]
#: Runs validating admission on the object to store, once it has its addresses and ports. It may prune the object.
type Validate = Callable[[Object], Awaitable[None]]

#: A write that loses this many races in a row fails with 409.
MAX_RACES = 100
#: The most attempts of an apply or an update that may create its object, if others create and delete it meanwhile.
MAX_CREATE_RACES = 5
#: The most attempts to allocate an address or port that others may take concurrently.
MAX_ALLOCATIONS = 16


class Missing(StatusError):
    """The 404 for the object to update. Admission can give 404 too, which does not mean that it may be created."""

    def __init__(self, endpoint: Endpoint, name: str) -> None:
        error = endpoint.not_found(name)
        super().__init__(error.code, error.reason, error.message, error.details)


async def create(
    endpoint: Endpoint,
    key: str,
    obj: Object,
    *,
    validate: Validate | None = None,
    lease: int = 0,
    dry_run: bool = False,
    shed: bool = True,
) -> Object:
    """Write a new object and return it with its resourceVersion. Raises 409 if it already exists.

    ``shed`` is as for :func:`update`.
    """
    name = obj["metadata"]["name"]
    storage_key = endpoint.storage_key(key)
    extra_keys: ExtraKeys | None = None
    unallocated = copy_of(obj) if endpoint.allocate is not None else obj
    for _ in range(MAX_ALLOCATIONS):
        if endpoint.allocate is not None:
            obj = copy_of(unallocated)  # discard the allocation of an earlier attempt
            extra_keys = await endpoint.allocate(obj, None)
        if validate is not None:
            await validate(obj)
        if dry_run:
            if await endpoint.read_from_store(key) is not None:
                raise errors.already_exists(endpoint.resource, name)
            return await _as_stored(endpoint, obj)
        try:
            revision = await _create(endpoint, storage_key, obj, lease, extra_keys, shed=shed)
        except KeyExists as error:
            if error.key == storage_key:
                raise errors.already_exists(endpoint.resource, name) from None
            continue
        obj["metadata"]["resourceVersion"] = str(revision)
        return await _as_stored(endpoint, obj)
    raise errors.server_timeout(endpoint.resource, "create", 1)


async def _create(
    endpoint: Endpoint, key: str, obj: Object, lease: int, extra_keys: ExtraKeys | None, *, shed: bool
) -> int:
    try:
        return await endpoint.store.create(key, await _encoded(endpoint, obj), lease=lease, also=extra_keys)
    except StatusError as error:
        if not shed or not _drop_managed_fields(obj, error):
            raise
    return await endpoint.store.create(key, await _encoded(endpoint, obj), lease=lease, also=extra_keys)


def _encoded(endpoint: Endpoint, obj: Object) -> Awaitable[bytes]:
    return sliced(endpoint.codec.encode_for_write, obj)


def _drop_managed_fields(obj: Object, error: StatusError) -> bool:
    """Remove the object's ``managedFields`` if ``error`` says that it is too large to store, as upstream does. Return
    True if they were removed, so that the write is worth retrying.
    """
    return is_too_large(error) and obj["metadata"].pop("managedFields", None) is not None


async def update(
    endpoint: Endpoint,
    key: str,
    name: str,
    modify: Modify,
    *,
    validate: Validate | None = None,
    dry_run: bool = False,
    lease: int = 0,
    shed: bool = True,
    min_revision: int = 0,
) -> Object:
    """Update an object with ``modify`` and return the result. Raises ``Missing`` if it does not exist.

    ``modify`` and ``validate`` may run several times. If nothing changes, nothing is written. A terminating object that
    loses its last finalizer is deleted instead. With ``shed``, an object that is too large is retried without
    ``managedFields``. A cached object older than ``min_revision`` is known to be stale, and is not tried.
    """
    entry = None if dry_run else endpoint.cached(key)  # no swap would show a dry run that the cache is stale
    if entry is not None and entry.revision < min_revision:
        entry = None
    if entry is not None:
        current = await sliced(endpoint.decode_entry, entry)
        revision = entry.revision
    else:
        current, revision = await _read_existing(endpoint, key, name)
    is_from_store = entry is None
    for _ in range(MAX_RACES):
        rejection: StatusError | None = None
        extra_keys: ExtraKeys | None = None
        try:
            new = await modify(current)
            if endpoint.allocate is not None and new is not current:
                extra_keys = await endpoint.allocate(new, current)
            if validate is not None:
                await validate(new)
            is_unchanged = _is_unchanged(new, current)
        except StatusError as error:
            rejection = error
            is_unchanged = True
        if is_unchanged and not is_from_store:
            cached_revision = revision
            current, revision = await _read_existing(endpoint, key, name)
            is_from_store = True
            if revision != cached_revision:
                continue
        if rejection is not None:
            raise rejection
        is_noop = is_unchanged and not should_delete_during_update(endpoint, new, current)
        if is_noop and not await is_outdated(endpoint, key, new):
            return new
        try:
            return await _write(
                endpoint, key, new, current, revision, extra_keys, dry_run=dry_run, lease=lease, shed=shed
            )
        except RevisionConflict as conflict:
            if conflict.current is None:
                raise Missing(endpoint, name) from None
            revision = conflict.current.revision
            current = await sliced(endpoint.decode_value, conflict.current.value, revision)
            is_from_store = True
        except KeyExists:  # another write took the address or port, so allocate again
            continue
    raise errors.conflict(endpoint.resource, name)


async def _write(
    endpoint: Endpoint,
    key: str,
    new: Object,
    old: Object,
    revision: int,
    extra_keys: ExtraKeys | None,
    *,
    dry_run: bool,
    lease: int,
    shed: bool,
) -> Object:
    if should_delete_during_update(endpoint, new, old):
        if not dry_run:
            # What the update has allocated is shown in the response, as upstream does, but never taken.
            released_keys = endpoint.release(old) if endpoint.release is not None else ()
            revision = await endpoint.store.delete(endpoint.storage_key(key), revision, also=released_keys)
            new["metadata"]["resourceVersion"] = str(revision)
        return new
    if dry_run:
        return await _as_stored(endpoint, new)
    storage_key = endpoint.storage_key(key)
    replace = partial(endpoint.store.replace, storage_key, revision=revision, lease=lease, also=extra_keys)
    try:
        new_revision = await replace(await _encoded(endpoint, new))
    except StatusError as error:
        if not shed or not _drop_managed_fields(new, error):
            raise
        new_revision = await replace(await _encoded(endpoint, new))
    new["metadata"]["resourceVersion"] = str(new_revision)
    return await _as_stored(endpoint, new)


async def _as_stored(endpoint: Endpoint, obj: Object) -> Object:
    return obj if endpoint.read_back is None else await endpoint.read_back(obj)


def should_delete_during_update(endpoint: Endpoint, new: Object, old: Object) -> bool:
    """Return whether an update completes a pending deletion (upstream's ``ShouldDeleteDuringUpdate``)."""
    if not old["metadata"].get("deletionTimestamp") or new["metadata"].get("finalizers"):
        return False
    if endpoint.resource.storage_prefix == "namespaces" and (new.get("spec") or {}).get("finalizers"):
        return False
    return not old["metadata"].get("deletionGracePeriodSeconds")


async def is_outdated(endpoint: Endpoint, key: str, obj: Object) -> bool:
    """Return whether an unchanged object must be rewritten, because its stored value has an old version or encryption
    key, or was pruned and defaulted by another schema.
    """
    storage_key = endpoint.storage_key(key)
    if endpoint.store.is_stale(storage_key):
        return True
    if not (endpoint.strategy.has_versions or endpoint.strategy.is_redefined):
        return False
    return not await endpoint.store.holds(storage_key, endpoint.encode(copy_of(obj)))  # encoding may prune


async def _read_existing(endpoint: Endpoint, key: str, name: str) -> tuple[Object, int]:
    stored = await endpoint.read_from_store(key)
    if stored is None:
        raise Missing(endpoint, name)
    return stored


def _is_unchanged(new: Object, current: Object) -> bool:
    """Return whether two objects are equal, ignoring an omitted resourceVersion and the timestamps in
    ``managedFields``.
    """
    metadata = new["metadata"]
    current_metadata = current["metadata"]
    if metadata.get("resourceVersion") != current_metadata.get("resourceVersion"):
        metadata["resourceVersion"] = current_metadata["resourceVersion"]
    if jsonvalue.equal(new, current):
        return True
    if "managedFields" not in current_metadata or not equal_ignoring_timestamps(current, new):
        return False
    metadata["managedFields"] = current_metadata["managedFields"]
    return True
