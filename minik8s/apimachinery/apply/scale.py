"""Translate ownership of ``spec.replicas`` between an object and its Scale. Upstream: ``managedfields.ScaleHandler``.

A manager that writes the scale subresource owns the parent's replicas field, and managers that lose the field in the
Scale lose it in the parent too.
"""

from collections.abc import Collection, Mapping
from typing import Any

from minik8s.apimachinery.apply import fieldset, managed
from minik8s.apimachinery.apply.fieldset import Path
from minik8s.apimachinery.apply.managed import Managed, Owned

SCALE_VERSION = "autoscaling/v1"
REPLICAS: Path = ("f:spec", "f:replicas")

type Entries = list[dict[str, Any]]
#: The parent's API versions. A mapping gives the path of each one's replicas, or None if it has no scale subresource.
type _Versions = Collection[str] | Mapping[str, Path | None]


def _paths(api_version: str, path: Path, versions: _Versions) -> dict[str, Path | None]:
    """Return the path of the replicas field in each API version of the parent."""
    others = versions if isinstance(versions, Mapping) else dict.fromkeys(versions, path)
    return {**others, api_version: path}


def to_scale(entries: Entries, api_version: str, path: Path = REPLICAS, versions: _Versions = ()) -> Entries:
    """Derive the managedFields of a Scale from its parent's. Raises ManagedFieldsError.

    ``versions`` are the parent's other API versions, whose managers count too.
    """
    in_scale = fieldset.from_paths([REPLICAS])
    paths = _paths(api_version, path, versions)
    scale_owners = {
        manager: Owned(in_scale, SCALE_VERSION, owned.time)
        for manager, owned in managed.decode(entries, trusted=True).items()
        if (replicas_path := paths.get(owned.api_version)) and fieldset.has(owned.fields, replicas_path)
    }
    return managed.encode(scale_owners)


def to_object(
    entries: Entries, scale_entries: Entries, api_version: str, path: Path = REPLICAS, versions: _Versions = ()
) -> Entries:
    """Return the parent's managedFields after a write to its Scale. Raises ManagedFieldsError."""
    scalers = {
        manager._replace(api_version=api_version if manager.api_version else ""): owned
        for manager, owned in managed.decode(scale_entries, trusted=True).items()
    }
    replicas = fieldset.from_paths([path])
    paths = _paths(api_version, path, versions)
    updated: Managed = {}
    parent_owners = managed.decode(entries, trusted=True)
    for manager, owned in parent_owners.items():
        if owned.api_version not in paths:
            continue
        replicas_path = paths[owned.api_version]
        if replicas_path and fieldset.has(owned.fields, replicas_path):
            still_owns_replicas = scalers.pop(manager, None) is not None
            if not still_owns_replicas:
                remaining = fieldset.difference(owned.fields, fieldset.from_paths([replicas_path]))
                owned = managed.with_fields(owned, remaining)
        if owned.fields:
            updated[manager] = owned

    for manager, owned in scalers.items():
        if fieldset.has(owned.fields, REPLICAS):
            # Upstream sets no timestamp for a new manager.
            time = parent_owners[manager].time if manager in parent_owners else None
            updated[manager] = Owned(replicas, api_version, time)
    return managed.encode(updated)
