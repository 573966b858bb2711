"""The ``/scale`` subresource, which presents any kind with replicas as an ``autoscaling/v1`` Scale."""

from collections.abc import Mapping

from minik8s.api.validation.objectmeta import NON_NEGATIVE
from minik8s.apimachinery.apply.fieldset import Path
from minik8s.apimachinery.apply.scale import REPLICAS
from minik8s.apimachinery.errors import FieldError, invalid_value
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.selectors import from_label_selector, from_set

_METADATA = ("name", "namespace", "uid", "resourceVersion", "creationTimestamp")


def scale_of(obj: Object) -> Object:
    """Build the Scale object of a workload."""
    spec = obj.get("spec") or {}
    status = obj.get("status") or {}

    replicas = spec.get("replicas", 0)
    scale_status: Object = {"replicas": status.get("replicas", 0)}
    if selector := _format_selector(spec.get("selector")):
        scale_status["selector"] = selector
    return {
        "kind": "Scale",
        "apiVersion": "autoscaling/v1",
        "metadata": {f: obj["metadata"][f] for f in _METADATA if f in obj["metadata"]},
        "spec": {"replicas": replicas} if replicas else {},
        "status": scale_status,
    }


def _format_selector(selector: Object | None) -> str:
    if selector is None:
        return ""
    # ReplicationControllers still have the old form of selectors, a plain map.
    is_plain_map = bool(selector) and "matchLabels" not in selector and "matchExpressions" not in selector
    return str(from_set(selector) if is_plain_map else from_label_selector(selector))


def apply_scale(obj: Object, scale: Object) -> None:
    """Set the workload's replicas from a Scale. The caller must have validated the Scale and its resourceVersion."""
    obj.setdefault("spec", {})["replicas"] = (scale.get("spec") or {}).get("replicas", 0)


def validate_scale(scale: Object) -> list[FieldError]:
    replicas = (scale.get("spec") or {}).get("replicas", 0)
    return [] if replicas >= 0 else [invalid_value("spec.replicas", replicas, NON_NEGATIVE)]


class Scaling:
    """Converts between a kind and its Scale. The default uses ``spec.replicas``; custom kinds override it."""

    replicas: Path = REPLICAS
    replicas_by_version: Mapping[str, Path | None] = {}
    """For a custom kind, ``replicas`` in each API version of its CRD; None in one without the subresource."""

    def show(self, obj: Object) -> Object:
        """Return the Scale that a GET of ``/scale`` responds with."""
        return scale_of(obj)

    def before(self, obj: Object) -> Object:
        """Return the current Scale, to which an update or patch of ``/scale`` is applied."""
        return scale_of(obj)

    def write(self, obj: Object, scale: Object) -> None:
        apply_scale(obj, scale)
