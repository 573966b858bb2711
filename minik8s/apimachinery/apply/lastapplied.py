"""Migration from client-side apply through the ``kubectl.kubernetes.io/last-applied-configuration`` annotation.

This applies only to the manager "kubectl". Its first server-side apply may take over the fields of its last
client-side apply without a conflict. After that the annotation is kept current for clients that read it.
"""

import orjson

from minik8s.apimachinery.apply import fieldset, validate
from minik8s.apimachinery.apply.compare import compare
from minik8s.apimachinery.apply.element import ElementError, json_text
from minik8s.apimachinery.apply.fieldset import FieldSet
from minik8s.apimachinery.apply.merge import fields_of
from minik8s.apimachinery.apply.shape import Shape
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.schema.depth import too_deep

ANNOTATION = "kubectl.kubernetes.io/last-applied-configuration"
KUBECTL = "kubectl"
_ANNOTATIONS_LIMIT = 256 * 1024


def _annotations(obj: Object) -> dict[str, str]:
    return (obj.get("metadata") or {}).get("annotations") or {}


def owned_by_client(live: Object, api_version: str, shape: Shape) -> FieldSet | None:
    """Return the fields set by the last client-side apply and unchanged since, or None without a valid annotation."""
    text = _annotations(live).get(ANNOTATION)
    if not text:
        return None
    try:
        applied = orjson.loads(text)
        is_same_version = isinstance(applied, dict) and applied.get("apiVersion") == api_version
        if not is_same_version or too_deep(applied, text.encode()):
            return None
        validate.check(live, shape.schema)
        validate.check(applied, shape.schema)
        changed, removed = compare(applied, live, shape)
        owned = fields_of(applied, shape)
    except orjson.JSONDecodeError, validate.TypedError, ElementError:
        return None  # upstream then reports the conflicts as they are
    return fieldset.difference(fieldset.difference(owned, changed), removed)


def refreshed(obj: Object, config: Object) -> Object:
    """Return the object with its last-applied annotation updated to ``config``, if it has that annotation."""
    annotations = _annotations(obj)
    if not annotations.get(ANNOTATION):
        return obj
    annotations = {**annotations, ANNOTATION: _encoded(config)}
    size = sum(len(key.encode()) + len(value.encode()) for key, value in annotations.items())
    if size > _ANNOTATIONS_LIMIT:
        del annotations[ANNOTATION]
    return {**obj, "metadata": {**obj["metadata"], "annotations": annotations}}


def _encoded(config: Object) -> str:
    """Encode a configuration as the annotation's value, which leaves out the annotation itself."""
    metadata = dict(config.get("metadata") or {})
    if isinstance(metadata.get("annotations"), dict):
        metadata["annotations"] = {k: v for k, v in metadata["annotations"].items() if k != ANNOTATION}
    return json_text({**config, "metadata": metadata}) + "\n"
