"""Encode and decode ``metadata.managedFields``: each manager's fields, operation and timestamp.

A manager has one Apply entry per subresource, and one Update entry per subresource and API version. Entries are
sorted in upstream's order. At most ten Update entries are kept: the oldest are merged into one.
"""

from dataclasses import dataclass, replace
from typing import Any, NamedTuple, override

from minik8s.apimachinery.apply import fieldset
from minik8s.apimachinery.apply.element import ElementError, json_text
from minik8s.apimachinery.apply.fieldset import FieldSet
from minik8s.apimachinery.errors import quote

APPLY = "Apply"
UPDATE = "Update"
MAX_UPDATERS = 10
ANCIENT = "ancient-changes"
BEFORE_FIRST_APPLY = "before-first-apply"


class ManagedFieldsError(ValueError):
    """The managedFields are malformed."""


class Manager(NamedTuple):
    """The identity of a managedFields entry. ``api_version`` is set only for Update operations, since a manager's Apply
    entry is shared by all API versions.
    """

    name: str
    operation: str
    api_version: str
    subresource: str

    def identifier(self) -> str:
        """Return the manager's JSON identifier, by which upstream sorts managers."""
        pairs = zip(_IDENTIFYING, self, strict=True)
        return "{" + ",".join(f"{quote(key)}:{json_text(value)}" for key, value in pairs if value) + "}"

    @override
    def __str__(self) -> str:
        """Format the manager for conflict messages: ``"kubectl" with subresource "status" using v1``."""
        text = quote(self.name)
        if self.subresource:
            text += f" with subresource {quote(self.subresource)}"
        return f"{text} using {self.api_version}" if self.operation == UPDATE else text


_IDENTIFYING = ("manager", "operation", "apiVersion", "subresource")


def manager_of(name: str, operation: str, api_version: str, subresource: str) -> Manager:
    return Manager(name or "unknown", operation, api_version if operation == UPDATE else "", subresource)


@dataclass(slots=True)
class Owned:
    """The fields that one manager owns, at the API version of its last write."""

    fields: FieldSet
    api_version: str
    time: str | None = None
    written: dict[str, Any] | None = None
    """The encoded entry, cached for as long as it is unchanged."""


type Managed = dict[Manager, Owned]


def with_fields(owned: Owned, fields: FieldSet) -> Owned:
    return owned if fields is owned.fields else replace(owned, fields=fields, written=None)


def decode(entries: list[dict[str, Any]], *, trusted: bool = False) -> Managed:
    """Decode managedFields entries into a map from each manager to the fields it owns. Raises ManagedFieldsError.

    ``trusted`` says that the entries come from storage, so their field sets need not be checked and normalized.
    """
    managed: Managed = {}
    for index, entry in enumerate(entries):
        operation = entry.get("operation")
        api_version = entry.get("apiVersion")
        if operation != UPDATE and operation != APPLY:
            raise ManagedFieldsError("operation must be `Apply` or `Update`")
        if not api_version:
            raise ManagedFieldsError("apiVersion must not be empty")
        if entry.get("fieldsType") != "FieldsV1":
            raise ManagedFieldsError(_fields_type_error(entry.get("fieldsType"), index))
        fields = entry.get("fieldsV1") or {}
        if not trusted:
            try:
                fields = fieldset.decode(fields)
            except ElementError as error:
                raise ManagedFieldsError(f"error decoding set: {error}") from None
        manager = Manager(
            entry.get("manager", ""),
            operation,
            api_version if operation == UPDATE else "",
            entry.get("subresource", ""),
        )
        managed[manager] = Owned(fields, api_version, entry.get("time"), entry if trusted else None)
    return managed


def _fields_type_error(fields_type: Any, index: int) -> str:
    if not fields_type:
        return f"missing fieldsType in managed fields entry {index}"
    return f"invalid fieldsType {quote(str(fields_type))} in managed fields entry {index}"


def encode(managed: Managed) -> list[dict[str, Any]]:
    """Encode managedFields entries, in upstream's order."""
    return [owned.written or _entry(manager, owned) for manager, owned in sorted(managed.items(), key=_entry_order)]


def _entry_order(item: tuple[Manager, Owned]) -> tuple[str, ...]:
    manager, owned = item
    return manager.operation, owned.time or "", manager.name, owned.api_version, manager.subresource


def _entry(manager: Manager, owned: Owned) -> dict[str, Any]:
    entry: dict[str, Any] = {"manager": manager.name} if manager.name else {}
    entry["operation"] = manager.operation
    entry["apiVersion"] = owned.api_version
    if owned.time is not None:
        entry["time"] = owned.time
    entry["fieldsType"] = "FieldsV1"
    entry["fieldsV1"] = owned.fields
    if manager.subresource:
        entry["subresource"] = manager.subresource
    return entry


def is_reset(entries: list[dict[str, Any]] | None) -> bool:
    """Report whether the client asks to clear all owners, by sending an empty list or one empty entry."""
    return entries is not None and (not entries or entries == [{}])


def capped(managed: Managed, limit: int = MAX_UPDATERS) -> Managed:
    """Return the managedFields with at most ``limit`` Update entries, by merging the oldest ones into one
    ``ancient-changes`` entry per API version.
    """
    if len(managed) <= limit:
        return managed
    updaters = [m for m in managed if m.operation == UPDATE]
    surplus = len(updaters) - limit
    if surplus <= 0:
        return managed

    updaters.sort(key=lambda m: (managed[m].time or "", m.identifier()))
    managed = dict(managed)
    oldest: dict[str, Manager] = {}
    merged_sets: dict[Manager, list[FieldSet]] = {}
    for updater in updaters:
        if surplus <= 0:
            break
        version = managed[updater].api_version
        time = managed[updater].time
        bucket = manager_of(ANCIENT, UPDATE, version, "")
        if updater == oldest.setdefault(version, updater):
            continue  # merging takes two entries
        if bucket in merged_sets:
            absorbed = {updater}
            surplus -= 1
        else:
            absorbed = {updater, oldest[version], bucket} & managed.keys()
            surplus -= len(absorbed) - 1  # the bucket itself is an entry
        merged_sets.setdefault(bucket, []).extend([managed.pop(manager).fields for manager in absorbed])
        managed[bucket] = Owned({}, version, time)
        oldest[version] = bucket

    for bucket, sets in merged_sets.items():
        managed[bucket].fields = fieldset.union_of(sets)
    return managed
