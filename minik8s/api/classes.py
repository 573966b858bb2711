"""Select the default StorageClass: the newest one with the ``is-default-class`` annotation."""

from collections.abc import Sequence

from minik8s.apimachinery.meta import ObjectT, ReadOnlyObject

_DEFAULT_ANNOTATIONS = (
    "storageclass.kubernetes.io/is-default-class",
    "storageclass.beta.kubernetes.io/is-default-class",
)


def default_storage_class(classes: Sequence[ObjectT]) -> ObjectT | None:
    defaults = list(filter(_is_default, classes))
    return newest(defaults) if defaults else None


def _is_default(storage_class: ReadOnlyObject) -> bool:
    annotations = storage_class["metadata"].get("annotations") or {}
    return any(annotations.get(key) == "true" for key in _DEFAULT_ANNOTATIONS)


def newest(objects: Sequence[ObjectT]) -> ObjectT:
    """Return the most recently created object, breaking ties by name."""
    latest_time = max(obj["metadata"]["creationTimestamp"] for obj in objects)
    latest = (obj for obj in objects if obj["metadata"]["creationTimestamp"] == latest_time)
    return min(latest, key=lambda obj: str(obj["metadata"]["name"]))
