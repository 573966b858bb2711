"""Select the default StorageClass: the one with the ``is-default-class`` annotation, or the newest if several have it.
"""

from collections.abc import Sequence

from minik8s.apimachinery.meta import Object

_DEFAULT = ("storageclass.kubernetes.io/is-default-class", "storageclass.beta.kubernetes.io/is-default-class")


def default_storage_class(classes: Sequence[Object]) -> Object | None:
    defaults = [c for c in classes if _is_default(c)]
    return newest(defaults) if defaults else None


def _is_default(storage_class: Object) -> bool:
    annotations = storage_class["metadata"].get("annotations") or {}
    return any(annotations.get(key) == "true" for key in _DEFAULT)


def newest(objects: Sequence[Object]) -> Object:
    """Return the most recently created object, breaking ties by name."""
    made = max(obj["metadata"]["creationTimestamp"] for obj in objects)
    last = (obj for obj in objects if obj["metadata"]["creationTimestamp"] == made)
    return min(last, key=lambda obj: str(obj["metadata"]["name"]))
