"""The registry strategy of custom resources, configured by their CRD. Upstream: ``pkg/registry/customresource`` in
apiextensions-apiserver.
"""

from typing import Any, override

from minik8s.api.validation import objectmeta
from minik8s.apimachinery import errors, names
from minik8s.apimachinery.errors import FieldError, StatusError, invalid_value
from minik8s.apimachinery.meta import FOREGROUND_FINALIZER, ORPHAN_FINALIZER, Object
from minik8s.apimachinery.resources import Resource
from minik8s.apiserver.encoding.numbers import has_whole_floats, without_whole_floats
from minik8s.apiserver.extensions.columns import columns
from minik8s.apiserver.extensions.scale import CustomScaling, at
from minik8s.apiserver.extensions.schema.reporting import format_value
from minik8s.apiserver.extensions.version import Version
from minik8s.apiserver.registry.strategy import Strategy
from minik8s.util.formats import jsonvalue

_KNOWN_FINALIZERS = (ORPHAN_FINALIZER, FOREGROUND_FINALIZER, "kubernetes")
TERMINATING = "create not allowed while custom resource definition is terminating"


class CustomStrategy(Strategy):
    allow_unconditional_update = False

    def __init__(self, resource: Resource, version: Version, *, terminating: bool, has_versions: bool = False) -> None:
        super().__init__(resource)
        self.has_versions = has_versions
        self._version = version
        self._terminating = terminating
        self.has_status = "status" in version.subresources
        self.columns = columns(version.facts)
        self.selectable = tuple(f["jsonPath"].removeprefix(".") for f in version.facts.get("selectableFields") or ())
        if scale := version.subresources.get("scale"):
            self.scaling = CustomScaling(scale)

    def set_versions(self, resources: list[Resource], versions: list[Version]) -> None:
        """Record every version of the CRD. An object's ``managedFields`` may name any of them."""
        self.defined_versions = tuple(resources)
        if isinstance(self.scaling, CustomScaling):
            scales = {version.api_version: version.subresources.get("scale") for version in versions}
            paths = {name: CustomScaling(scale).replicas if scale else None for name, scale in scales.items()}
            self.scaling.replicas_by_version = paths

    # --- writing ---

    @override
    def default(self, obj: Object) -> None:
        metadata = obj.pop("metadata")  # metadata is never defaulted, whatever the schema says
        self._version.structural.default(obj)
        obj["metadata"] = metadata

    @override
    def before_create(self, obj: Object, now: str | None = None) -> None:
        if self._terminating:
            raise errors.forbidden(self.resource, obj["metadata"].get("name") or "", TERMINATING)
        super().before_create(obj, now)
        _canonicalize(obj)

    @override
    def before_update(self, new: Object, old: Object) -> None:
        super().before_update(new, old)
        _canonicalize(new)

    @override
    def before_status_update(self, new: Object, old: Object) -> None:
        super().before_status_update(new, old)
        _canonicalize(new)

    @override
    def prepare_for_create(self, obj: Object) -> None:
        if self.has_status:
            obj.pop("status", None)
        obj["metadata"]["generation"] = 1

    @override
    def prepare_for_update(self, new: Object, old: Object) -> None:
        super().prepare_for_update(new, old)
        content = _content(new)
        # Upstream compares Go values, so ``3.0`` differs from the ``3`` that is stored.
        if not jsonvalue.equal(content, _content(old)) or has_whole_floats(content):
            new["metadata"]["generation"] = old["metadata"].get("generation", 0) + 1

    @override
    def prepare_for_status_update(self, new: Object, old: Object) -> None:
        """Reset everything except the status to the stored object."""
        status = {"status": new["status"]} if "status" in new else {}
        objectmeta.keep_for_status(new["metadata"], old["metadata"], reset_uid=True)
        stored = {k: v for k, v in old.items() if k not in ("metadata", "status")}
        for field in [f for f in new if f != "metadata"]:
            del new[field]
        new.update(stored | status)

    # --- rules ---

    @override
    def validate(self, obj: Object) -> list[FieldError]:
        field_errors = objectmeta.validate(obj["metadata"], self.resource.namespaced, self.validate_name)
        return self._kind_errors(obj) or field_errors + self._version.structural.validate(obj) + self._scale_rules(obj)

    @override
    def validate_update(self, new: Object, old: Object) -> list[FieldError]:
        field_errors = objectmeta.validate_update(new["metadata"], old["metadata"])
        return self._kind_errors(new) or field_errors + self._version.structural.validate(new, old) + self._scale_rules(
            new
        )

    @override
    def validate_status_update(self, new: Object, old: Object) -> list[FieldError]:
        """Validate only the status; errors elsewhere in the object do not block a status update."""
        field_errors = objectmeta.validate_update(new["metadata"], old["metadata"])
        field_errors += self._version.structural.validate_status(new, old)
        if isinstance(self.scaling, CustomScaling):
            field_errors += self.scaling.validate_status(new)
        return self._kind_errors(new) or field_errors

    def _kind_errors(self, obj: Object) -> list[FieldError]:
        expected = self.resource.kind
        kind = obj.get("kind", "")
        return [] if kind == expected else [invalid_value("kind", kind, f"must be {expected}")]

    def _scale_rules(self, obj: Object) -> list[FieldError]:
        """Validate the fields that the ``scale`` subresource reads: two replica counts and a selector."""
        scaling = self.scaling
        return scaling.validate_spec(obj) + scaling.validate_status(obj) if isinstance(scaling, CustomScaling) else []

    @override
    def warnings(self, obj: Object, old: Object | None = None) -> list[str]:
        old_finalizers = ((old or {}).get("metadata") or {}).get("finalizers") or ()
        warnings = self._version.structural.take_warnings(obj)
        for finalizer in sorted(set(obj["metadata"].get("finalizers") or ()).difference(old_finalizers)):
            prefix = f"metadata.finalizers: {errors.quote(finalizer)}: "
            warnings += [prefix + problem for problem in names.qualified_name(finalizer)]
            if "/" not in finalizer and finalizer not in _KNOWN_FINALIZERS:
                form = " including a path (/)" if "." in finalizer else ""
                advice = f"prefer a domain-qualified finalizer name{form} to avoid accidental conflicts"
                warnings.append(f"{prefix}{advice} with other finalizer writers")
        return warnings

    @override
    def status_warnings(self, obj: Object) -> list[str]:
        return self._version.structural.take_warnings(obj)

    # --- reading ---

    @override
    def selectable_fields(self, obj: Object) -> dict[str, str]:
        return super().selectable_fields(obj) | {label: _selectable_value(at(obj, label)) for label in self.selectable}

    @override
    def check_field_label(self, label: str) -> str:
        if label == "metadata.namespace" and not self.resource.namespaced:
            raise self.unsupported_field_label(label)
        return super().check_field_label(label)

    @override
    def unsupported_field_label(self, label: str) -> StatusError:
        return errors.bad_request(f"field label not supported: {label}")


def _canonicalize(obj: Object) -> None:
    """Turn ``3.0`` into ``3``, as Go does when it writes an object. Validation comes first: it tells the two apart."""
    obj.update(without_whole_floats(_content(obj)))


def _content(obj: Object) -> Object:
    return {k: v for k, v in obj.items() if k not in ("metadata", "apiVersion", "kind")}


def _selectable_value(value: Any) -> str:
    return "" if value is None else format_value(value)
