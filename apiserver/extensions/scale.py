"""The ``/scale`` subresource of a custom kind, using the replica paths in its CRD."""

from typing import Any, override

from minik8s.apimachinery import errors
from minik8s.apimachinery.errors import FieldError, StatusError, go_type, invalid_value
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.extensions.schema.reporting import format_value
from minik8s.apiserver.registry.scale import Scaling, scale_of

#: Marks unset replicas while a Scale is being updated.
_UNSET = -(1 << 31)
_MAX_REPLICAS = (1 << 31) - 1


class _AccessorError(Exception):
    """The value at a path, or one on the way to it, has the wrong type."""

    def __init__(self, names: list[str], value: Any, expected: str) -> None:
        found = f"{format_value(value)} is of the type {go_type(value)}"
        super().__init__(f".{'.'.join(names)} accessor error: {found}, expected {expected}")


class CustomScaling(Scaling):
    def __init__(self, scale: Object) -> None:
        self.spec_path = scale["specReplicasPath"]
        self.status_path = scale["statusReplicasPath"]
        self.selector_path = scale.get("labelSelectorPath") or ""
        self.replicas = tuple(f"f:{step}" for step in steps(self.spec_path))

    @override
    def show(self, obj: Object) -> Object:
        scale = self.before(obj)
        if at(obj, self.spec_path) is None:
            raise errors.internal(f"the spec replicas field {errors.quote(self.spec_path)} does not exist")
        return scale

    @override
    def before(self, obj: Object) -> Object:
        try:
            spec = {"replicas": _typed_at(obj, self.spec_path, _UNSET)}
            status = {"replicas": _typed_at(obj, self.status_path, 0)}
            selector = _typed_at(obj, self.selector_path, "") if self.selector_path else ""
        except _AccessorError as error:  # the object is older than the subresource
            raise StatusError(500, "", str(error)) from None
        scale = scale_of({"metadata": obj["metadata"], "spec": spec, "status": status})
        if selector:
            scale["status"]["selector"] = selector
        return scale

    def validate_spec(self, obj: Object) -> list[FieldError]:
        """Validate the desired replicas. Upstream: ``ValidateScaleSpec``."""
        return _validate_replicas(obj, self.spec_path)

    def validate_status(self, obj: Object) -> list[FieldError]:
        """Validate the observed replicas and the selector. Upstream: ``ValidateScaleStatus``."""
        field_errors = _validate_replicas(obj, self.status_path)
        if self.selector_path:
            try:
                _typed_at(obj, self.selector_path, "")
            except _AccessorError as error:
                field_errors.append(invalid_value(self.selector_path, "", str(error)))
        return field_errors

    @override
    def write(self, obj: Object, scale: Object) -> None:
        count = (scale.get("spec") or {}).get("replicas", 0)
        if count == _UNSET:
            raise errors.bad_request(f"the spec replicas field {errors.quote(self.spec_path)} cannot be empty")
        *parents, last = steps(self.spec_path)
        for i, name in enumerate(parents, 1):
            obj = obj.setdefault(name, {})
            if not isinstance(obj, dict):
                parent = ".".join(parents[:i])
                raise StatusError(500, "", f"value cannot be set because .{parent} is not a map[string]interface{{}}")
        obj[last] = count


def _validate_replicas(obj: Object, path: str) -> list[FieldError]:
    try:
        count = _typed_at(obj, path, 0)
    except _AccessorError as error:
        return [invalid_value(path, 0, str(error))]
    if count < 0:
        return [invalid_value(path, count, "should be a non-negative integer")]
    if count > _MAX_REPLICAS:
        return [invalid_value(path, count, f"should be less than or equal to {_MAX_REPLICAS}")]
    return []


def _typed_at[T: (int, str)](obj: Object, path: str, missing: T) -> T:
    """Return the value at a path, or ``missing``. Raise _AccessorError unless it has the type of ``missing``."""
    names = steps(path)
    value: Any = obj
    for i, name in enumerate(names, 1):
        if value is not None and not isinstance(value, dict):
            raise _AccessorError(names[:i], value, "map[string]interface{}")
        if value is None or name not in value:
            return missing
        value = value[name]
    if type(value) is not type(missing):
        raise _AccessorError(names, value, go_type(missing))
    typed: T = value
    return typed


def steps(path: str) -> list[str]:
    return path.removeprefix(".").split(".")


def at(obj: Any, path: str) -> Any:
    """Return the value at a path such as ``.spec.replicas``, or None."""
    for name in steps(path):
        if not isinstance(obj, dict) or name not in obj:
            return None
        obj = obj[name]
    return obj
