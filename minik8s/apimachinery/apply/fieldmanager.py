"""Track field ownership on every write and implement server-side apply. Upstream: ``managedfields.FieldManager``.

The steps follow structured-merge-diff's ``merge.Updater``. An update takes the fields it changes from all other
managers. An apply owns the fields in its configuration, shared with managers that set the same value, and conflicts
with managers that set a different one. Fields dropped from the configuration are removed unless another manager owns
them.
"""

import contextlib
import copy
from collections.abc import Callable, Iterator

from minik8s.apimachinery import errors
from minik8s.apimachinery.apply import fieldset, lastapplied, managed, validate
from minik8s.apimachinery.apply.compare import compare
from minik8s.apimachinery.apply.conflict import Conflicts
from minik8s.apimachinery.apply.element import ElementError
from minik8s.apimachinery.apply.fieldset import FieldSet
from minik8s.apimachinery.apply.managed import APPLY, UPDATE, Managed, ManagedFieldsError, Manager, Owned
from minik8s.apimachinery.apply.merge import fields_of, merge, reconciled, remove, with_ancestors
from minik8s.apimachinery.apply.shape import Shape, shape_of
from minik8s.apimachinery.apply.unstorable import with_null_lists
from minik8s.apimachinery.meta import Object, now_rfc3339
from minik8s.apimachinery.schema import decode
from minik8s.apimachinery.schema.definitions import Schema
from minik8s.util.formats import jsonvalue

#: Converts an object to another API version and returns it with that version's schema; None if the version is not
#: served, so that its managers are dropped. May raise ``ConversionError``.
type Converter = Callable[[Object, str], tuple[Object, Schema | None] | None]

_NEVER_OWNED_METADATA = frozenset(
    {"name", "namespace", "creationTimestamp", "selfLink", "uid", "clusterName", "generation", "managedFields"}
    | {"resourceVersion"}
)
_METADATA = "f:metadata"
#: Never pruned, because of the name, which an applier sets but does not own.
_METADATA_ITSELF: FieldSet = {_METADATA: {}}


class ConversionError(Exception):
    """An object cannot be converted to a manager's API version. An apply then fails; an update changes no owner."""


class FieldManager:
    """Manages field ownership for one resource or subresource at one API version.

    - ``schema`` is the kind's schema, or None if it has none.
    - ``reset`` is the set of fields that this endpoint does not write: status or, on the status subresource,
      everything else. It may also be a dict of such sets by API version.
    - ``convert`` converts objects to the API versions that other managers used.
    - ``is_redefined`` says that stored objects and their managedFields may follow an earlier schema.

    The attribute ``zero`` is the kind's empty object, against which a create is compared. Arguments are never
    mutated, and results share structure with them.
    """

    def __init__(
        self,
        schema: Schema | None,
        group: str,
        version: str,
        kind: str,
        *,
        subresource: str = "",
        reset: FieldSet | dict[str, FieldSet] | None = None,
        convert: Converter | None = None,
        is_redefined: bool = False,
    ) -> None:
        self.api_version = f"{group}/{version}" if group else version
        self.gvk = f"{group}/{version}, Kind={kind}"
        self.kind = kind
        self.schema = schema
        self.shape = shape_of(schema)
        self.subresource = subresource
        per_version = reset is not None and not any(step.startswith("f:") for step in reset)
        self.reset: dict[str, FieldSet] = (reset or {}) if per_version else {self.api_version: reset or {}}
        self.convert = convert
        self._is_redefined = is_redefined
        self.zero: Object = decode(schema, {})[0] if schema is not None else {}
        self._shapes = {self.api_version: self.shape}

    def with_converter(self, convert: Converter) -> FieldManager:
        """Return a field manager that differs only in its converter."""
        other = copy.copy(self)
        other.convert = convert
        return other

    def written(self, fields: FieldSet, version: str) -> FieldSet:
        """Filter a field set down to the fields that this endpoint may write."""
        reset = self.reset.get(version)
        return fieldset.recursive_difference(fields, reset) if fields and reset else fields

    # --- create, update, patch ------------------------------------------------------------------------------------

    def update(
        self, live: Object | None, new: Object, manager: str, *, taken: FieldSet | None = None, now: str | None = None
    ) -> Object:
        """Return ``new`` with managedFields updated for its changes against ``live`` (None on create).

        Valid managedFields sent by the client are accepted, and an empty list clears all owners. If they are absent
        or invalid, the live object's are used. As upstream, an update never fails here: if its changes cannot be
        determined, the live object's owners stay. The fields in ``taken`` count as changed, whatever their values.
        """
        try:
            owners = self._owners_before(live, new)
            if not owners and (live or {}).get("metadata", {}).get("uid"):
                return _with_entries(new, [])  # ownership is not tracked again until the next apply
            if self._is_redefined and live is not None:
                owners = self._reconciled(owners, live)
            owners = self._updated(_Changes(self, live or self.zero, new, taken), owners, manager, now)
        except ManagedFieldsError:
            return _with_entries(new, [])
        except ElementError, ConversionError:
            return _with_entries(new, (live or {}).get("metadata", {}).get("managedFields") or [])
        return _with_entries(new, managed.encode(owners))

    def _owners_before(self, live: Object | None, new: Object) -> Managed:
        """Return the owners that an update starts from: the client's if it sent valid, changed managedFields, none if
        it asked for a reset, else the live object's. On a subresource, the client's are ignored.
        """
        stored = (live or {}).get("metadata", {}).get("managedFields") or []
        sent = new.get("metadata", {}).get("managedFields")
        if not self.subresource and sent is not None and sent != stored:
            if managed.is_reset(sent):
                return {}
            with contextlib.suppress(ManagedFieldsError):
                return managed.decode(sent)
        return managed.decode(stored, trusted=True)

    def _updated(self, changes: _Changes, owners: Managed, manager: str, now: str | None) -> Managed:
        """Return the owners after ``manager`` has made the changes by an update."""
        changed, removed = changes.at(self.api_version)
        if not changed and not removed:
            return managed.capped(self._take_ownership(owners, changes, {}, None))
        identity = managed.manager_of(manager, UPDATE, self.api_version, self.subresource)
        owners = self._take_ownership(
            owners, changes, fieldset.union(changed, removed) if removed else changed, identity
        )
        claimed = fieldset.difference(changed, _STRIPPED)
        fields = fieldset.difference(owners[identity].fields, removed) if identity in owners else {}
        if not fields:
            fields = claimed
        elif not fieldset.covers(fields, claimed):
            fields = fieldset.union(fields, claimed)
        if fields:
            # Repeated writes to the same fields reuse the existing set. A write that only removes keeps the time.
            time = (now or now_rfc3339()) if claimed else owners[identity].time
            owners[identity] = Owned(fields, self.api_version, time)
        else:
            owners.pop(identity, None)
        return managed.capped(owners)

    def _take_ownership(self, owners: Managed, changes: _Changes, touched: FieldSet, writer: Manager | None) -> Managed:
        """Return ``owners`` with the fields that a write changed or removed taken from every manager except
        ``writer``. Managers left without fields are dropped.

        ``touched`` is those fields at this endpoint's API version; ``changes`` computes them for managers that used
        another version.
        """
        remaining: Managed = {}
        for manager, owned in owners.items():
            if manager != writer:
                if owned.api_version == self.api_version:
                    taken = touched
                elif changes.is_served(owned.api_version):
                    taken = fieldset.union(*changes.at(owned.api_version))
                else:
                    continue  # its API version is no longer served
                owned = managed.with_fields(owned, fieldset.difference(owned.fields, taken))
            if owned.fields:
                remaining[manager] = owned
        return remaining

    # --- apply ----------------------------------------------------------------------------------------------------

    def apply(
        self, live: Object | None, config: Object, manager: str, *, force: bool = False, now: str | None = None
    ) -> Object:
        """Apply ``config`` to ``live`` (None if the object does not exist) and return the merged object.

        The result is not yet decoded, defaulted or validated, and has nulls for emptied fields. Raises
        ``StatusError``: 409 for conflicts, 400 for the wrong kind or a configuration with managedFields, 500 (like
        upstream) for a schema mismatch or a failed conversion.
        """
        self._validate_config(config)
        if self._is_redefined and live is not None:
            self._validate(_without_owners(live), "live", duplicates=True)
        start = live or self.zero
        try:
            owners = managed.decode(start.get("metadata", {}).get("managedFields") or [], trusted=True)
        except ManagedFieldsError as error:
            raise errors.StatusError(500, "", f"failed to decode managed fields: {error}") from None
        if _has_repeated_finalizer(start) and set(_api_versions(owners)) - {self.api_version}:
            self._validate(_without_owners(start), "live")  # upstream converts no object with a repeated item
        try:
            if not owners and live is not None:
                owners = self._updated(_Changes(self, self.zero, live), {}, managed.BEFORE_FIRST_APPLY, now)
            if self.schema is not None and self.schema.name:  # only built-in types have names
                start = with_null_lists(start, config, self.schema)
            merged, owners = self._apply_with_migration(start, config, owners, manager, force, now)
        except Conflicts as conflicts:
            raise conflicts.status() from None
        except ConversionError as error:
            raise errors.StatusError(500, "", str(error)) from None
        except ElementError as error:
            self._validate(start, "live", duplicates=True)
            raise errors.StatusError(500, "", f"failed to merge config: {error}") from None
        if manager == lastapplied.KUBECTL:
            merged = lastapplied.refreshed(merged, config)
        return _with_entries(merged, managed.encode(owners))

    def _validate_config(self, config: Object) -> None:
        given_version = str(config.get("apiVersion") or "")
        given_kind = str(config.get("kind") or "")
        if (given_version, given_kind) != (self.api_version, self.kind):
            gvk = f"{given_version if '/' in given_version else '/' + given_version}, Kind={given_kind}"
            raise errors.bad_request(f"invalid object type: {gvk}")
        metadata = config.get("metadata")
        if isinstance(metadata, dict) and metadata.get("managedFields") is not None:
            raise errors.bad_request("metadata.managedFields must be nil")
        self._validate(config, "patch")

    def _validate(self, obj: Object, role: str, *, duplicates: bool = False) -> None:
        """Raise upstream's 500 error if ``obj`` does not match the schema. ``role`` names it in the message."""
        try:
            validate.check(obj, self.schema, duplicates=duplicates)
        except validate.TypedError as error:
            metadata = obj.get("metadata")
            names = metadata if isinstance(metadata, dict) else {}
            description = f"{names.get('namespace') or ''}/{names.get('name') or ''}; {self.gvk}"
            raise errors.StatusError(
                500, "", f"failed to create typed {role} object ({description}): {error}"
            ) from None

    def _apply_with_migration(
        self, live: Object, config: Object, owners: Managed, manager: str, force: bool, now: str | None
    ) -> tuple[Object, Managed]:
        """Apply a configuration, and force kubectl's if it conflicts only with its own client-side apply."""
        try:
            return self._apply_once(live, config, owners, manager, force, now)
        except Conflicts as conflicts:
            # Upgrade from client-side apply: fields that kubectl itself had set cause no conflict.
            if manager != lastapplied.KUBECTL:
                raise
            allowed = lastapplied.owned_by_client(live, self.api_version, self.shape)
            if allowed is None:
                raise
            remaining = conflicts.without(allowed)
            if remaining is not None:
                raise remaining from None
        return self._apply_once(live, config, owners, manager, True, now)

    def _apply_once(
        self, live: Object, config: Object, owners: Managed, manager: str, force: bool, now: str | None
    ) -> tuple[Object, Managed]:
        """Merge, prune and check for conflicts. Return the resulting object and its owners."""
        owners = self._reconciled(owners, live)
        identity = managed.manager_of(manager, APPLY, self.api_version, self.subresource)
        previous = owners.get(identity)
        claimed = self.written(fields_of(_ownable(config), self.shape), self.api_version)
        owners[identity] = Owned(claimed, self.api_version, previous.time if previous else None)

        merged = merge(live, config, self.shape)
        if previous is not None and not self._retains_all_fields(previous, claimed):
            with _failing_as("failed to prune fields"):
                merged = self._pruned(merged, owners, identity, previous)

        changes = _Changes(self, live, merged)
        changed, removed = changes.at(self.api_version)
        if not force:
            self._check_conflicts(owners, changes, identity)
        owners = self._take_ownership(owners, changes, fieldset.union(changed, removed), identity)

        applied = owners.pop(identity, None)
        fields = fieldset.difference(applied.fields, _STRIPPED) if applied else {}
        is_noop = _same_content(live, merged)
        if fields and is_noop:
            owners[identity] = self._entry_after_noop(previous, fields)
        elif fields:
            owners[identity] = Owned(fields, self.api_version, now or now_rfc3339())
        return (live if is_noop else merged), owners

    def _entry_after_noop(self, previous: Owned | None, fields: FieldSet) -> Owned:
        """Return the applier's entry after an apply that changed no value, which keeps its timestamp."""
        if previous is None:
            return Owned(fields, self.api_version)
        if fields == previous.fields and previous.api_version == self.api_version:
            return previous
        return Owned(fields, self.api_version, previous.time)

    def _retains_all_fields(self, previous: Owned, claimed: FieldSet) -> bool:
        """Report whether the new configuration has every field of the previous one, so that nothing needs pruning."""
        return not previous.fields or (
            previous.api_version == self.api_version and not fieldset.difference(previous.fields, claimed)
        )

    def _reconciled(self, owners: Managed, live: Object) -> Managed:
        """Adapt each manager's fields to the current schema of its API version, to which ``live`` must convert. Drop
        the managers whose version is no longer served.
        """
        adapted: Managed = {}
        by_version = {version: self._at(live, version) for version in _api_versions(owners)}
        for manager, owned in owners.items():
            if converted := by_version[owned.api_version]:
                _, shape = converted
                adapted[manager] = managed.with_fields(owned, reconciled(owned.fields, shape))
        return adapted

    def _check_conflicts(self, owners: Managed, changes: _Changes, writer: Manager) -> None:
        """Raise Conflicts if the change touches fields that other managers own."""
        conflicts: dict[Manager, FieldSet] = {}
        for manager, owned in owners.items():
            if manager != writer and changes.is_served(owned.api_version):
                changed, _ = changes.at(owned.api_version)
                fields = fieldset.intersection(owned.fields, changed)
                if fields:
                    conflicts[manager] = fields
        if conflicts:
            raise Conflicts(conflicts)

    # --- pruning ----------------------------------------------------------------------------------------------------

    def _pruned(self, merged: Object, owners: Managed, identity: Manager, previous: Owned) -> Object:
        """Remove from the merged object the previously applied fields that no manager owns any more."""
        version = previous.api_version
        with _failing_as("failed to convert merged object to last applied version"):
            converted = self._at(merged, version)
        if converted is None:
            return merged
        obj, shape = converted

        applied_before = with_ancestors(previous.fields, shape)
        with _failing_as("failed add back owned items"):
            unapplied = remove(obj, applied_before, shape, keep_keyless=False) or {}
            pruned = self._add_back_owned(obj, unapplied, version, owners)
        unowned = fieldset.difference(_named_fields(obj, shape), _named_fields(pruned, shape))
        dropped = fieldset.difference(fieldset.intersection(unowned, applied_before), _METADATA_ITSELF)
        remainder = (remove(obj, dropped, shape) or {}) if dropped else obj
        converted = self._convert_between(remainder, version, self.api_version)
        return converted[0] if converted is not None else merged

    def _add_back_owned(self, merged: Object, pruned: Object, version: str, owners: Managed) -> Object:
        """Restore fields that were pruned along with their parent but still have an owner. The arguments and the
        result are in ``version``.

        Both objects pass through each version that has managers. So a converter sees what upstream's sees: objects
        that may lack their spec or metadata.
        """
        # Upstream takes all but the first in a random order. In this one, the metadata is back before it can turn null.
        by_version: dict[str, list[FieldSet]] = {version: [], self.api_version: []}
        for owned in owners.values():
            by_version.setdefault(owned.api_version, []).append(owned.fields)

        current = version
        for target, owned_sets in by_version.items():
            if not owned_sets:
                continue
            with _failing_as(f"failed to convert merged object at version {target}"):
                converted_merged = self._convert_between(merged, current, target)
            with _failing_as(f"failed to convert pruned object at version {target}"):
                converted_pruned = self._convert_between(pruned, current, target)
            if converted_merged is None or converted_pruned is None:
                continue
            merged, shape = converted_merged
            remainder, _ = converted_pruned
            current = target

            keep = fieldset.union(_named_fields(remainder, shape), with_ancestors(fieldset.union_of(owned_sets), shape))
            if target == self.api_version:
                keep = fieldset.union(keep, _METADATA_ITSELF)
            unowned = fieldset.difference(_named_fields(merged, shape), keep)
            pruned = remove(merged, unowned, shape, keep_keyless=False) or {}
        restored = self._convert_between(pruned, current, version)
        assert restored is not None, "both versions have been converted to"
        return restored[0]

    def _at(self, obj: Object, version: str) -> tuple[Object, Shape] | None:
        """Convert an object from this endpoint's API version to ``version``. Return the converted object and the merge
        semantics (``Shape``) of that version, or None if it cannot be converted.
        """
        return self._convert_between(obj, self.api_version, version)

    def _convert_between(self, obj: Object, source: str, target: str) -> tuple[Object, Shape] | None:
        if source == target == self.api_version:
            return obj, self.shape
        if self.convert is None:
            return None
        if self.api_version not in (source, target) and source != target:  # as upstream, by way of this version
            hub = self._convert_between(obj, source, self.api_version)
            return hub and self._at(hub[0], target)
        converted = self.convert({**obj, "apiVersion": source}, target)
        if converted is None:
            return None
        obj, schema = converted
        if target not in self._shapes:
            self._shapes[target] = shape_of(schema)
        return obj, self._shapes[target]


class _Changes:
    """The diff between two objects, computed lazily for each API version. ``taken`` is added to it in their own."""

    def __init__(self, manager: FieldManager, old: Object, new: Object, taken: FieldSet | None = None) -> None:
        self._taken = taken
        self._manager = manager
        self._old = old
        self._new = new
        self._by_version: dict[str, tuple[FieldSet, FieldSet] | None] = {}

    def is_served(self, version: str) -> bool:
        if version not in self._by_version:
            self._by_version[version] = self._compare(version)
        return self._by_version[version] is not None

    def at(self, version: str) -> tuple[FieldSet, FieldSet]:
        """Return the changed and the removed fields at an API version."""
        assert self.is_served(version), f"asked for {version}, which is not served"
        diff = self._by_version[version]
        assert diff is not None
        return diff

    def _compare(self, version: str) -> tuple[FieldSet, FieldSet] | None:
        manager = self._manager
        old = manager._convert_between(self._old, manager.api_version, version)  # noqa: SLF001
        try:
            new = manager._convert_between(self._new, manager.api_version, version)  # noqa: SLF001
        except ConversionError as error:
            raise ConversionError(f"failed to convert new object: {error}") from None
        if old is None or new is None:
            return None
        old_object, shape = old
        new_object, _ = new
        changed, removed = compare(_ownable(old_object), _ownable(new_object), shape)
        if self._taken and version == manager.api_version:
            changed = fieldset.union(changed, self._taken)
        return manager.written(changed, version), manager.written(removed, version)


#: The fields that are removed from every manager's set.
_STRIPPED: FieldSet = {_METADATA: {fieldset.SELF: {}, **{"f:" + name: {} for name in sorted(_NEVER_OWNED_METADATA)}}}


@contextlib.contextmanager
def _failing_as(step: str) -> Iterator[None]:
    """Prefix the message of a ``ConversionError`` with the step that failed."""
    try:
        yield
    except ConversionError as error:
        raise ConversionError(f"{step}: {error}") from None


def _ownable(obj: Object) -> Object:
    """Return the object without the fields that never have an owner: type, identity and server-set metadata."""
    ownable = dict(obj)
    ownable.pop("apiVersion", None)
    ownable.pop("kind", None)
    metadata = ownable.get("metadata")
    if metadata:
        ownable["metadata"] = {k: v for k, v in metadata.items() if k not in _NEVER_OWNED_METADATA}
    return ownable


def _api_versions(owners: Managed) -> list[str]:
    return list(dict.fromkeys(owned.api_version for owned in owners.values()))


def _has_repeated_finalizer(obj: Object) -> bool:
    finalizers = obj.get("metadata", {}).get("finalizers") or ()
    return len(set(finalizers)) < len(finalizers)


def _named_fields(obj: Object, shape: Shape) -> FieldSet:
    return with_ancestors(fields_of(_ownable(obj), shape), shape)


def _without_owners(obj: Object) -> Object:
    metadata = obj.get("metadata")
    if not metadata or "managedFields" not in metadata:
        return obj
    return _with_entries(obj, [])


def _same_content(old: Object, new: Object) -> bool:
    """Report whether two objects are equal apart from managedFields."""
    return jsonvalue.equal(_without_owners(old), _without_owners(new))


def _with_entries(obj: Object, entries: list[Object]) -> Object:
    """Return a copy of the object with these managedFields entries."""
    metadata = dict(obj.get("metadata", {}))
    metadata.pop("managedFields", None)
    if entries:
        metadata["managedFields"] = entries
    return {**obj, "metadata": metadata}


def equal_ignoring_timestamps(old: Object, new: Object) -> bool:
    """Report whether two objects are equal apart from the timestamps in their managedFields. An update from one to the
    other is a no-op and must not be stored.
    """
    old_entries = (old.get("metadata") or {}).get("managedFields") or []
    new_entries = (new.get("metadata") or {}).get("managedFields") or []
    if len(old_entries) != len(new_entries):
        return False
    for old_entry, new_entry in zip(old_entries, new_entries, strict=True):
        if old_entry == new_entry:
            continue
        # Entries are sorted by time, so a new timestamp may also have moved one.
        timeless = {**old_entry, "time": 0}
        if all(timeless != {**entry, "time": 0} for entry in new_entries):
            return False
    return _same_content(old, new)
