"""The ``Strategy`` interface, through which the generic handlers get a kind's specific behaviour. Upstream:
``RESTCreateStrategy`` and ``RESTUpdateStrategy``.

A strategy supplies defaults, fields that clients may not set, validation, table columns and selectable fields. The
base class does what upstream does for a plain kind, so most kinds override little.

Contract: objects are plain dicts that ``minik8s.apimachinery.schema`` has decoded (right types, no nulls, unknown
fields pruned). ``default`` and ``prepare_*`` modify their argument in place and never do I/O; ``validate*`` modify
nothing. A create runs ``default``, admission and ``before_create``; an update runs ``default``, admission and
``before_update`` (``before_status_update`` for ``/status``). The ``before_*`` methods raise ``StatusError``.
"""

from collections.abc import Sequence
from typing import Any, Generic, cast

from minik8s.api.validation import address_rules, objectmeta
from minik8s.api.validation.rules import Table
from minik8s.apimachinery import duration, errors, meta, names, v1
from minik8s.apimachinery.equality import semantic_equal
from minik8s.apimachinery.errors import FieldError, StatusError
from minik8s.apimachinery.meta import ObjectT, ReadOnlyObject
from minik8s.apimachinery.resources import Resource
from minik8s.apimachinery.schema import schema_for, schema_of_kind
from minik8s.apimachinery.schema.decoding import empty
from minik8s.apimachinery.table import Column, at
from minik8s.apiserver.migrations import GROUPS_WITH_STRICTER_RULES
from minik8s.apiserver.registry.scale import Scaling
from minik8s.util.formats import jsonvalue


def age(obj: ReadOnlyObject, now: float) -> str:
    return duration.age(obj["metadata"].get("creationTimestamp"), now)


NAME = Column("Name", at("metadata.name"), "string", "name", objectmeta.NAME_DESCRIPTION)
AGE = Column("Age", age, description=objectmeta.CREATED_DESCRIPTION)

#: Upstream validates updates of these resources like creates, so their rule for names applies to ``generateName``.
_REVALIDATED = frozenset({
    "configmaps", "endpoints", "limitranges", "namespaces", "nodes", "persistentvolumeclaims", "persistentvolumes",
    "pods", "replicationcontrollers", "secrets", "serviceaccounts", "controllerrevisions.apps", "jobs.batch",
    "endpointslices.discovery.k8s.io", "ingressclasses.networking.k8s.io", "ingresses.networking.k8s.io",
    "networkpolicies.networking.k8s.io", "runtimeclasses.node.k8s.io", "deviceclasses.resource.k8s.io",
    "resourceclaims.resource.k8s.io", "csinodes.storage.k8s.io", "storageclasses.storage.k8s.io",
    "volumeattachments.storage.k8s.io", "resourceclaimtemplates.resource.k8s.io",
    "mutatingwebhookconfigurations.admissionregistration.k8s.io",
    "validatingwebhookconfigurations.admissionregistration.k8s.io",
    "flowschemas.flowcontrol.apiserver.k8s.io", "prioritylevelconfigurations.flowcontrol.apiserver.k8s.io",
    "validatingadmissionpolicies.admissionregistration.k8s.io", "ipaddresses.networking.k8s.io",
    "validatingadmissionpolicybindings.admissionregistration.k8s.io",
})  # fmt: skip


class Strategy(Generic[ObjectT]):
    """The defaulting, validation and printing of one kind. ``STRATEGIES`` holds an instance for each resource.

    A built-in kind derives from ``Strategy[v1.Pod]`` or the like, so that mypy checks its fields. The handlers serve
    every kind, and see a plain ``Strategy``.
    """

    columns: tuple[Column, ...] = (NAME, AGE)
    allow_create_on_update = False
    """Whether a PUT to a name that does not exist creates the object, as for Leases and Events."""
    allow_unconditional_update = True
    """Whether a PUT without a resourceVersion is accepted and overwrites the stored object."""
    has_status = False
    """Whether the kind has a ``/status`` subresource, so that the main resource cannot change the status, nor
    ``/status`` the spec.
    """
    has_generation = False
    """Whether ``metadata.generation`` counts the changes of ``spec``."""
    has_versions = False
    """Whether objects may be stored in an older version than the current storage version."""
    is_redefined = False
    """For a custom kind, whether its CRD has changed, so that objects may be stored by an earlier schema."""
    scaling = Scaling()  # how the /scale subresource reads and writes this kind
    defined_versions: tuple[Resource, ...] = ()
    """For a custom kind, every version in its CRD, served or not."""

    def __init__(self, resource: Resource) -> None:
        self.resource = resource
        self._finalizers_have_domains = resource.group in objectmeta.FINALIZERS_HAVE_DOMAINS

    # --- names ---

    def validate_name(self, name: str, prefix: bool) -> list[str]:
        """Return the problems with a name, or with a ``generateName`` if ``prefix`` is set. By default it must be a DNS
        subdomain.
        """
        return names.dns1123_subdomain(names.mask_trailing_dash(name) if prefix else name)

    # --- defaults and preparation ---

    def default(self, obj: ObjectT) -> None:
        """Set the defaults of omitted fields, as upstream's decoder does on every read and write."""

    def keep_stored_defaults(self, new: ObjectT, old: ObjectT) -> None:
        """Before an update is defaulted, keep what an earlier release made of the same manifest, where this one would
        choose another default or refuse it. See :mod:`apiserver.migrations`.
        """

    def prepare_for_create(self, obj: ObjectT) -> None:
        if self.has_status:
            meta.untyped(obj)["status"] = self.empty_status()
        if self.has_generation:
            obj["metadata"]["generation"] = 1

    def empty_status(self) -> ReadOnlyObject:
        """Return the initial status of a new object, including the fields that are serialised even when empty."""
        return empty(schema_for(self.resource).fields["status"])

    def prepare_for_update(self, new: ObjectT, old: ObjectT) -> None:
        if self.has_status:
            meta.copy_fields(new, old, "status")
        if self.has_generation and self.differs(new.get("spec"), old.get("spec"), "spec"):
            new["metadata"]["generation"] = old["metadata"].get("generation", 0) + 1

    def differs(self, new: Any, old: Any, path: str) -> bool:
        """Return whether two values of the field at the dotted ``path`` differ in meaning, and not only in notation."""
        if jsonvalue.equal(new, old):
            return False
        group, _, version = self.resource.stored_api_version.rpartition("/")
        schema = schema_of_kind(group, version, self.resource.kind)
        return schema is None or not semantic_equal(new, old, schema.name, path)

    def immutable(self, new: ObjectT, old: ObjectT, *fields: str) -> list[FieldError]:
        """Return a "field is immutable" error for each dotted path at which two objects differ in meaning."""
        return [
            errors.invalid_value(path, _value_at(new, path), objectmeta.IMMUTABLE)
            for path in fields
            if self.differs(_value_at(new, path), _value_at(old, path), path)
        ]

    def prepare_for_status_update(self, new: ObjectT, old: ObjectT) -> None:
        """Reset the spec to the stored one, so that a status update changes only status and metadata. Some kinds also
        reset labels.
        """
        meta.copy_fields(new, old, "spec")

    # --- rules ---

    def validate(self, obj: ObjectT) -> list[FieldError]:
        """Return the validation errors of a new object, including its metadata."""
        return objectmeta.validate(obj["metadata"], self.resource.namespaced, self.validate_name) + self.rules(obj)

    def validate_update(self, new: ObjectT, old: ObjectT) -> list[FieldError]:
        """Return the validation errors of an update: those of the metadata, ``rules`` and ``update_rules``."""
        field_errors = objectmeta.validate_update(new["metadata"], old["metadata"])
        return field_errors + self.rules(new) + self.update_rules(new, old)

    def validate_status_update(self, new: ObjectT, old: ObjectT) -> list[FieldError]:
        return objectmeta.validate_update(new["metadata"], old["metadata"]) + self.status_rules(new, old)

    table = Table()
    """The declarative part of the kind's validation."""

    def rules(self, obj: ObjectT) -> list[FieldError]:
        """Return the kind-specific validation errors for everything outside the metadata."""
        return self.table(obj)

    def update_rules(self, new: ObjectT, old: ObjectT) -> list[FieldError]:
        """Return errors for changes that the kind forbids, such as those of immutable fields."""
        return []

    def status_rules(self, new: ObjectT, old: ObjectT) -> list[FieldError]:
        return []

    def warnings(self, obj: ObjectT, old: ObjectT | None = None) -> list[str]:
        """Return the messages to send as ``Warning`` headers for an accepted object."""
        return []

    def status_warnings(self, obj: ObjectT) -> list[str]:
        """Return the warnings for an accepted update of ``/status``."""
        return []

    def preparation_warnings(self, obj: ObjectT) -> list[str]:
        """Return the warnings for a new object that cannot be told any more after ``prepare_for_create``."""
        return []

    # --- the write path ---

    def before_create(self, obj: ObjectT, now: str | None = None) -> None:
        """Set the server-managed metadata of a new object and validate it, raising StatusError. Upstream:
        ``rest.BeforeCreate``.
        """
        metadata = obj["metadata"]
        for field in ("deletionTimestamp", "deletionGracePeriodSeconds", "selfLink"):
            metadata.pop(field, None)
        metadata["uid"] = meta.new_uid()
        metadata["creationTimestamp"] = now or meta.now_rfc3339()
        if metadata.get("generateName") and not metadata.get("name"):
            metadata["name"] = meta.generate_name(metadata["generateName"])
        self.prepare_for_create(obj)
        self._raise_if_invalid(obj, self.validate(obj))

    def before_update(self, new: ObjectT, old: ObjectT) -> None:
        """Restore the server-managed fields of an updated object and validate it, raising StatusError. Upstream:
        ``rest.BeforeUpdate``.
        """
        self._carry_over(new, old)
        self.prepare_for_update(new, old)
        field_errors = self._prefix_errors(new["metadata"], old["metadata"]) + self.validate_update(new, old)
        if field_errors:
            field_errors = self._without_stored_errors(field_errors, new, old)
        self._raise_if_invalid(new, field_errors)

    def _without_stored_errors(self, field_errors: list[FieldError], new: ObjectT, old: ObjectT) -> list[FieldError]:
        """Return the errors of an update, without those of values that were stored before a rule became strict."""
        field_errors = address_rules.without_existing_errors(field_errors, lambda: self.rules(old))
        if not field_errors or self.resource.group not in GROUPS_WITH_STRICTER_RULES:
            return field_errors
        # Some rules spare an object with a controller, which must still be able to release it.
        old = cast(ObjectT, {**old, "metadata": {**old["metadata"], "ownerReferences": meta.owner_references(new)}})
        stored = {(error.field, error.body) for error in self.rules(old)}
        stored_fields = {field for field, _ in stored}
        return [e for e in field_errors if e.field not in stored_fields or (e.field, e.body) not in stored]

    def _prefix_errors(self, new: v1.ObjectMeta, old: v1.ObjectMeta) -> list[FieldError]:
        prefix = new.get("generateName")
        if not prefix or prefix == old.get("generateName") or self.resource.group_resource not in _REVALIDATED:
            return []
        return [errors.invalid_value("metadata.generateName", prefix, p) for p in self.validate_name(prefix, True)]

    def before_status_update(self, new: ObjectT, old: ObjectT) -> None:
        self._carry_over(new, old)
        self.prepare_for_status_update(new, old)
        field_errors = self.validate_status_update(new, old)
        if self.resource.group_resource == "volumeattachments.storage.k8s.io":  # upstream reuses the update's checks
            field_errors += self._prefix_errors(new["metadata"], old["metadata"])
        if field_errors:
            field_errors = address_rules.without_existing_errors(field_errors, lambda: self.status_rules(old, old))
        self._raise_if_invalid(new, field_errors)

    def _carry_over(self, new: ObjectT, old: ObjectT) -> None:
        objectmeta.carry_over(new["metadata"], old["metadata"])
        if self.allow_unconditional_update and not new["metadata"].get("resourceVersion"):
            new["metadata"]["resourceVersion"] = old["metadata"].get("resourceVersion", "")

    def _raise_if_invalid(self, obj: ObjectT, field_errors: list[FieldError]) -> None:
        metadata: v1.ObjectMeta = obj["metadata"]
        if self._finalizers_have_domains and "finalizers" in metadata:
            field_errors = objectmeta.validate_finalizer_domains(metadata) + field_errors
        if field_errors:
            raise errors.invalid(self.resource, obj["metadata"].get("name") or "", field_errors)

    # --- reading ---

    def cells(self, obj: ObjectT, now: float) -> list[Any]:
        """Return an object's table cells, one for each of ``columns``. ``now`` is in seconds since the epoch."""
        return [column.cell(obj, now) for column in self.columns]

    def row_conditions(self, obj: ObjectT) -> Sequence[ReadOnlyObject]:
        """Return the conditions of an object's Table row; upstream uses them to mark completed pods."""
        return ()

    selectable: tuple[str, ...] = ()
    """Field labels beyond ``metadata.name`` and ``metadata.namespace`` that a field selector may name."""

    def selectable_fields(self, obj: ObjectT) -> dict[str, str]:
        """Return the field labels and values of an object that a ``fieldSelector`` is matched against."""
        fields = {"metadata.name": obj["metadata"].get("name", "")}
        if self.resource.namespaced:
            fields["metadata.namespace"] = obj["metadata"].get("namespace", "")
        return fields

    def check_field_label(self, label: str) -> str:
        """Return the canonical name of a field selector label, resolving aliases. Raise 400 if the label is not
        supported.
        """
        if label in self.selectable or label == "metadata.name":
            return label
        if label == "metadata.namespace" and (self.resource.namespaced or self._field_selector_error is None):
            return label
        raise self.unsupported_field_label(label)

    field_complaint: str | None = "field label not supported: {}"
    """The error message for an unsupported field label of a kind with selectable fields; None selects the generic
    message.
    """

    @property
    def _field_selector_error(self) -> str | None:
        return self.field_complaint if self.selectable else None

    def unsupported_field_label(self, label: str) -> StatusError:
        if self._field_selector_error is not None:
            return errors.bad_request(self._field_selector_error.format(label))
        supported = 'only "metadata.name", "metadata.namespace"'
        return errors.bad_request(f"{errors.quote(label)} is not a known field selector: {supported}")

    # --- deletion ---

    def before_delete(self, obj: ObjectT) -> None:
        """Modify an object when its deletion is requested, for example by adding a cleanup finalizer."""

    def grace_period(self, obj: ObjectT, requested: int | None) -> int | None:
        """Return the seconds between a delete request and the removal, or None if the kind is deleted immediately."""
        return None


def _value_at(obj: ReadOnlyObject, path: str) -> Any:
    value: Any = obj
    for name in path.split("."):
        value = (value or {}).get(name)
    return value
