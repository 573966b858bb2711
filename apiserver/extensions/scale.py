"""The ``/scale`` subresource of a custom kind, using the replica paths in its CRD."""

from typing import Any

from minik8s.apimachinery import errors
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.registry.scale import Scaling, scale_of

#: Marks unset replicas while a Scale is being updated.
_UNSET = -(1 << 31)
MAX_REPLICAS = (1 << 31) - 1


class CustomScaling(Scaling):
    def __init__(self, scale: Object) -> None:
        self.spec_path = scale["specReplicasPath"]
        self.status_path = scale["statusReplicasPath"]
        self.selector_path = scale.get("labelSelectorPath") or ""
        self.replicas = tuple(f"f:{step}" for step in steps(self.spec_path))

    def show(self, obj: Object) -> Object:
        if at(obj, self.spec_path) is None:
            raise errors.internal(f"the spec replicas field {errors.quote(self.spec_path)} does not exist")
        return self.before(obj)

    def before(self, obj: Object) -> Object:
        status = {"replicas": at(obj, self.status_path) or 0}
        spec = {"replicas": at(obj, self.spec_path, _UNSET)}
        scale = scale_of({"metadata": obj["metadata"], "spec": spec, "status": status})
        if selector := self.selector_path and at(obj, self.selector_path):
            scale["status"]["selector"] = selector
        return scale

    def write(self, obj: Object, scale: Object) -> None:
        count = (scale.get("spec") or {}).get("replicas", 0)
        if count == _UNSET:
            raise errors.bad_request(f"the spec replicas field {errors.quote(self.spec_path)} cannot be empty")
        *parents, last = steps(self.spec_path)
        for name in parents:
            obj = obj.setdefault(name, {})
        obj[last] = count


def steps(path: str) -> list[str]:
    return path.removeprefix(".").split(".")


def at(obj: Any, path: str, missing: Any = None) -> Any:
    """Return the value at a path such as ``.spec.replicas``, or ``missing``."""
    for name in steps(path):
        if not isinstance(obj, dict) or name not in obj:
            return missing
        obj = obj[name]
    return obj
