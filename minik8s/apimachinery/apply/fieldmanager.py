"""Track field ownership on every write and implement server-side apply. Upstream: ``managedfields.FieldManager``.

The steps follow structured-merge-diff's ``merge.Updater``. An update takes the fields it changes from all other
managers. An apply owns the fields in its configuration, shared with managers that set the same value, and conflicts
with managers that set a different one. Fields dropped from the configuration are removed unless another manager owns
them.
"""

import contextlib
from collections.abc import Callable

import orjson

from minik8s.apimachinery import errors
from minik8s.apimachinery.apply import fieldset, lastapplied, managed, validate
from minik8s.apimachinery.apply.compare import compare, same
from minik8s.apimachinery.apply.conflict import Conflicts
from minik8s.apimachinery.apply.element import ElementError
from minik8s.apimachinery.apply.fieldset import FieldSet
from minik8s.apimachinery.apply.managed import APPLY, UPDATE, Managed, ManagedFieldsError, Manager, Owned
from minik8s.apimachinery.apply.merge import fields_of, merge, reconciled, remove, with_named
from minik8s.apimachinery.apply.shape import Shape, shape_of
from minik8s.apimachinery.meta import Object, now_rfc3339
from minik8s.apimachinery.schema import decode
from minik8s.apimachinery.schema.definitions import Schema

#: Converts an object to another API version and returns it with that version's schema; None if the version is not
#: served.
Converter = Callable[[Object, str], tuple[Object, Schema | None] | None]

_NEVER_OWNED_METADATA = frozenset(
    {"name", "namespace", "creationTimestamp", "selfLink", "uid", "clusterName", "generation", "managedFields"}
    | {"resourceVersion"}
)
_METADATA = "f:metadata"


class FieldManager:
    """Manages field ownership for one resource or subresource at one API version.

    - ``schema`` is the kind's schema, or None if it has none.
    - ``reset`` is the set of fields that this endpoint does not write: status or, on the status subresource,
      everything else. It may also be a dict of such sets by API version.
    - ``only``, if given, restricts a narrow subresource to the fields that match this pattern.
    - ``convert`` converts objects to the API versions that other managers used.

    The attribute ``zero`` is the kind's empty object, against which a create is compared. Arguments are never
    mutated, and results share structure with them.
    """

    _is_redefined = False
    """Whether stored managedFields may follow an earlier schema, so that updates too must adapt them."""

    def __init__(
        self,
        schema: Schema | None,
        group: str,
        version: str,
        kind: str,
        *,
        subresource: str = "",
        reset: FieldSet | dict[str, FieldSet] | None = None,
        only: FieldSet | None = None,
        convert: Converter | None = None,
    ) -> None:
        self.api_version = f"{group}/{version}" if group else version
        self.gvk = f"{group}/{version}, Kind={kind}"
        self.kind = kind
        self.schema = schema
        self.shape = shape_of(schema)
        self.subresource = subresource
        per_version = reset is not None and not any(step.startswith("f:") for step in reset)
        self.reset: dict[str, FieldSet] = (reset or {}) if per_version else {self.api_version: reset or {}}
        self.only = only or {}
        self.convert = convert
        self.zero: Object = decode(schema, {})[0] if schema is not None else {}

    def written(self, fields: FieldSet, version: str) -> FieldSet:
        """Filter a field set down to the fields that this endpoint may write."""
        if fields and self.only:
            fields = fieldset.matching(fields, self.only)
        reset = self.reset.get(version)
        return fieldset.recursive_difference(fields, reset) if fields and reset else fields

    # --- create, update, patch ------------------------------------------------------------------------------------

    def update(self, live: Object | None, new: Object, manager: str, *, now: str | None = None) -> Object:
        """Return ``new`` with managedFields updated for its changes against ``live`` (None on create).

        Valid managedFields sent by the client are accepted, and an empty list clears all owners. If they are absent
        or invalid, the live object's are used.
        """
        try:
            owners = self._owners_before(live, new)
            if not owners and (live or {}).get("metadata", {}).get("uid"):
                return _with_entries(new, [])  # ownership is not tracked again until the next apply
            if self._is_redefined and live is not None:
                owners = self._reconciled(owners, live)
            owners = self._updated(live or self.zero, new, owners, manager, now)
        except (ElementError, ManagedFieldsError):
            # An object with malformed lists is still written, with its owners unchanged.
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

    def _updated(self, live: Object, new: Object, owners: Managed, manager: str, now: str | None) -> Managed:
        changes = _Changes(self, live, new)
        changed, removed = changes.at(self.api_version)
        if not changed and not removed:
            return {identity: owned for identity, owned in owners.items() if changes.known(owned.api_version)}
        identity = managed.manager_of(manager, UPDATE, self.api_version, self.subresource)
        owners = self._take_ownership(
            owners, changes, fieldset.union(changed, removed) if removed else changed, identity
        )
        mine = fieldset.difference(changed, _STRIPPED)
        fields = fieldset.difference(owners[identity].fields, removed) if identity in owners else {}
        if not fields:
            fields = mine
        elif not fieldset.covers(fields, mine):
            fields = fieldset.union(fields, mine)
        if fields:
            # Repeated writes to the same fields reuse the existing set.
            owners[identity] = Owned(fields, self.api_version, now or now_rfc3339())
        else:
            owners.pop(identity, None)
        return managed.capped(owners)

    def _take_ownership(
        self, owners: Managed, changes: "_Changes", touched: FieldSet, spared: Manager | None
    ) -> Managed:
        """Return ``owners`` with the fields that a write changed or removed taken from every manager except ``spared``,
        the writer. Managers left without fields are dropped.

        ``touched`` is those fields at this endpoint's API version; ``changes`` computes them for managers that used
        another version.
        """
        left: Managed = {}
        for manager, owned in owners.items():
            if manager != spared:
                if owned.api_version == self.api_version:
                    taken = touched
                elif changes.known(owned.api_version):
                    taken = fieldset.union(*changes.at(owned.api_version))
                else:
                    continue  # its API version is no longer served
                owned = managed.with_fields(owned, fieldset.difference(owned.fields, taken))
            if owned.fields:
                left[manager] = owned
        return left

    # --- apply ----------------------------------------------------------------------------------------------------

    def apply(
        self, live: Object | None, config: Object, manager: str, *, force: bool = False, now: str | None = None
    ) -> Object:
        """Apply ``config`` to ``live`` (None if the object does not exist) and return the merged object.

        The result is not yet decoded, defaulted or validated, and has nulls for emptied fields. Raises
        ``StatusError``: 409 for conflicts, 400 for the wrong kind or a configuration with managedFields, 500 (like
        upstream) for a schema mismatch.
        """
        self._check(config)
        start = live or self.zero
        try:
            owners = managed.decode(start.get("metadata", {}).get("managedFields") or [], trusted=True)
        except ManagedFieldsError as e:
            raise errors.StatusError(500, "", f"failed to decode managed fields: {e}") from None
        try:
            if not owners and live is not None:
                owners = self._updated(self.zero, live, {}, managed.BEFORE_FIRST_APPLY, now)
            merged, owners = self._applied(start, config, owners, manager, force, now)
        except Conflicts as conflicts:
            raise conflicts.status() from None
        except ElementError as e:
            self._fit(start, "live", duplicates=True)
            raise errors.StatusError(500, "", f"failed to merge config: {e}") from None
        if manager == lastapplied.KUBECTL:
            merged = lastapplied.refreshed(merged, config)
        return _with_entries(merged, managed.encode(owners))

    def _check(self, config: Object) -> None:
        given_version = str(config.get("apiVersion") or "")
        given_kind = str(config.get("kind") or "")
        if (given_version, given_kind) != (self.api_version, self.kind):
            gvk = f"{given_version if '/' in given_version else '/' + given_version}, Kind={given_kind}"
            raise errors.bad_request(f"invalid object type: {gvk}")
        metadata = config.get("metadata")
        if isinstance(metadata, dict) and metadata.get("managedFields") is not None:
            raise errors.bad_request("metadata.managedFields must be nil")
        self._fit(config, "patch")

    def _fit(self, obj: Object, which: str, *, duplicates: bool = False) -> None:
        try:
            validate.check(obj, self.schema, duplicates=duplicates)
        except validate.TypedError as e:
            metadata = obj.get("metadata")
            names = metadata if isinstance(metadata, dict) else {}
            where = f"{names.get('namespace') or ''}/{names.get('name') or ''}; {self.gvk}"
            raise errors.StatusError(500, "", f"failed to create typed {which} object ({where}): {e}") from None

    def _applied(
        self, live: Object, config: Object, owners: Managed, manager: str, force: bool, now: str | None
    ) -> tuple[Object, Managed]:
        try:
            return self._apply_once(live, config, owners, manager, force, now)
        except Conflicts as conflicts:
            # Upgrade from client-side apply: fields that kubectl itself had set cause no conflict.
            if manager != lastapplied.KUBECTL:
                raise
            allowed = lastapplied.owned_by_client(live, self.api_version, self.shape)
            if allowed is None:
                raise
            left = conflicts.without(allowed)
            if left is not None:
                raise left from None
        return self._apply_once(live, config, owners, manager, True, now)

    def _apply_once(
        self, live: Object, config: Object, owners: Managed, manager: str, force: bool, now: str | None
    ) -> tuple[Object, Managed]:
        owners = self._reconciled(owners, live)
        identity = managed.manager_of(manager, APPLY, self.api_version, self.subresource)
        last = owners.get(identity)
        mine = self.written(fields_of(_ownable(config), self.shape), self.api_version)
        owners[identity] = Owned(mine, self.api_version, last.time if last else None)
        merged = merge(live, config, self.shape)
        if last is not None and not self._retains_all_fields(last, mine):
            merged = self._pruned(merged, owners, identity, last)
        changes = _Changes(self, live, merged)
        changed, removed = changes.at(self.api_version)
        if not force:
            self._conflicts(owners, changes, identity)
        owners = self._take_ownership(owners, changes, fieldset.union(changed, removed), identity)
        left = owners.pop(identity, None)
        fields = fieldset.difference(left.fields, _STRIPPED) if left else {}
        noop = _same_content(live, merged)
        if fields:
            unchanged = last is not None and fields == last.fields and last.api_version == self.api_version
            if noop and unchanged and last is not None:
                owners[identity] = last
            else:
                time = last.time if noop and last else None if noop else now or now_rfc3339()
                owners[identity] = Owned(fields, self.api_version, time)
        return (live if noop else merged), owners

    def _retains_all_fields(self, last: Owned, mine: FieldSet) -> bool:
        """Report whether the new configuration has every field of the previous one, so that nothing needs pruning."""
        return not last.fields or (last.api_version == self.api_version and not fieldset.difference(last.fields, mine))

    def _reconciled(self, owners: Managed, live: Object) -> Managed:
        """Adapt each manager's fields to the current schema of its API version."""
        adapted = dict(owners)
        for manager, owned in owners.items():
            if owned.api_version != self.api_version and not self._is_redefined:
                continue
            if found := self._at(live, owned.api_version):
                adapted[manager] = managed.with_fields(owned, reconciled(owned.fields, found[1]))
        return adapted

    def _conflicts(self, owners: Managed, changes: "_Changes", spared: Manager) -> None:
        """Raise Conflicts if the change touches fields that other managers own."""
        found: dict[Manager, FieldSet] = {}
        for manager, owned in owners.items():
            if manager != spared and changes.known(owned.api_version):
                fields = fieldset.intersection(owned.fields, changes.at(owned.api_version)[0])
                if fields:
                    found[manager] = fields
        if found:
            raise Conflicts(found)

    # --- pruning ----------------------------------------------------------------------------------------------------

    def _pruned(self, merged: Object, owners: Managed, identity: Manager, last: Owned) -> Object:
        """Remove from the merged object the previously applied fields that no manager owns any more."""
        found = self._at(merged, last.api_version)
        if found is None:
            return merged
        there, shape = found
        named = with_named(last.fields, shape)
        pruned = self._add_back_owned(there, remove(there, named, shape) or {}, last.api_version, owners)
        kept = _named_fields(pruned, shape)
        gone = fieldset.intersection(fieldset.difference(_named_fields(there, shape), kept), named)
        if not gone:
            return merged
        back = self._back(remove(there, gone, shape) or {}, last.api_version)
        return back if back is not None else merged

    def _add_back_owned(self, merged: Object, pruned: Object, version: str, owners: Managed) -> Object:
        """Restore fields that were pruned along with their parent but still have an owner."""
        by_version: dict[str, list[FieldSet]] = {version: []}
        for owned in owners.values():
            by_version.setdefault(owned.api_version, []).append(owned.fields)
        for at, sets in by_version.items():
            there = self._between(merged, version, at)
            rest = self._between(pruned, version, at)
            if there is None or rest is None:
                continue
            shape = there[1]
            wanted = fieldset.union(_named_fields(rest[0], shape), with_named(fieldset.union_of(sets), shape))
            wanted = fieldset.union(
                wanted, {_METADATA: {}}
            )  # keep metadata for the name, which the applier sets but does not own
            surplus = fieldset.difference(_named_fields(there[0], shape), wanted)
            restored = remove(there[0], surplus, shape) or {}
            converted = self._between(restored, at, version)
            pruned = converted[0] if converted is not None else pruned
        return pruned

    def _at(self, obj: Object, version: str) -> tuple[Object, Shape] | None:
        """Convert an object from this endpoint's API version to ``version``. Return the converted object and the merge
        semantics (``Shape``) of that version, or None if it cannot be converted.
        """
        return self._between(obj, self.api_version, version)

    def _back(self, obj: Object, version: str) -> Object | None:
        found = self._between(obj, version, self.api_version)
        return found[0] if found is not None else None

    def _between(self, obj: Object, version: str, wanted: str) -> tuple[Object, Shape] | None:
        if version == wanted == self.api_version:
            return obj, self.shape
        if self.convert is None:
            return None
        converted = self.convert({**obj, "apiVersion": version}, wanted)
        return None if converted is None else (converted[0], shape_of(converted[1]))


class _Changes:
    """The diff between two objects, computed lazily for each API version."""

    def __init__(self, fields: FieldManager, old: Object, new: Object) -> None:
        self._manager = fields
        self._old = old
        self._new = new
        self._found: dict[str, tuple[FieldSet, FieldSet] | None] = {}

    def known(self, version: str) -> bool:
        if version not in self._found:
            self._found[version] = self._compare(version)
        return self._found[version] is not None

    def at(self, version: str) -> tuple[FieldSet, FieldSet]:
        """Return the changed and the removed fields at an API version."""
        assert self.known(version), f"asked for {version}, which is not served"
        found = self._found[version]
        assert found is not None
        return found

    def _compare(self, version: str) -> tuple[FieldSet, FieldSet] | None:
        manager = self._manager
        old = manager._between(self._old, manager.api_version, version)
        new = manager._between(self._new, manager.api_version, version)
        if old is None or new is None:
            return None
        changed, removed = compare(_ownable(old[0]), _ownable(new[0]), old[1])
        return manager.written(changed, version), manager.written(removed, version)


_STRIPPED: FieldSet = {_METADATA: {fieldset.SELF: {}, **{"f:" + name: {} for name in sorted(_NEVER_OWNED_METADATA)}}}


def _ownable(obj: Object) -> Object:
    """Return the object without the fields that never have an owner: type, identity and server-set metadata."""
    out = dict(obj)
    out.pop("apiVersion", None)
    out.pop("kind", None)
    metadata = out.get("metadata")
    if metadata:
        out["metadata"] = {k: v for k, v in metadata.items() if k not in _NEVER_OWNED_METADATA}
    return out


def _named_fields(obj: Object, shape: Shape) -> FieldSet:
    return with_named(fields_of(_ownable(obj), shape), shape)


def _without_owners(obj: Object) -> Object:
    metadata = obj.get("metadata")
    if not metadata or "managedFields" not in metadata:
        return obj
    return _with_entries(obj, [])


def _same_content(old: Object, new: Object) -> bool:
    """Report whether two objects are equal apart from managedFields. Unlike ``==``, this distinguishes 1 from true."""
    old = _without_owners(old)
    new = _without_owners(new)
    return old == new and (orjson.dumps(old) == orjson.dumps(new) or same(old, new))


def _with_entries(obj: Object, entries: list[Object]) -> Object:
    metadata = dict(obj.get("metadata", {}))
    metadata.pop("managedFields", None)
    if entries:
        metadata["managedFields"] = entries
    return {**obj, "metadata": metadata}


def equal_ignoring_timestamps(old: Object, new: Object) -> bool:
    """Report whether two objects are equal apart from the timestamps in their managedFields. An update from one to the
    other is a no-op and must not be stored.
    """
    ours, theirs = ((o.get("metadata") or {}).get("managedFields") or [] for o in (old, new))
    if len(ours) != len(theirs):
        return False
    pairs = zip(ours, theirs, strict=True)
    # Entries are sorted by time, so a new timestamp may also have moved one.
    if any(a != b and all({**a, "time": 0} != {**c, "time": 0} for c in theirs) for a, b in pairs):
        return False
    return _same_content(old, new)
