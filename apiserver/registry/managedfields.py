"""Builds each endpoint's ``FieldManager``, which tracks field ownership in ``managedFields``.

Clients cannot own fields that an endpoint resets (upstream's ``GetResetFields``): by default status on the main
resource, and spec on ``/status``. The tables here list the exceptions.

Each manager's fields are in the API version of its last write, so a write is compared in all those versions.
"""

from typing import override

from minik8s.apimachinery.apply import FieldManager, fields
from minik8s.apimachinery.apply.fieldmanager import Converter
from minik8s.apimachinery.apply.fieldset import FieldSet
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import Resource, versions_of
from minik8s.apimachinery.schema import Schema, schema_for
from minik8s.apiserver.registry import CONVERSIONS, Strategy

_NOT_WRITTEN: dict[tuple[str, str], FieldSet] = {
    ("APIService", "status"): fields("spec", "metadata"),
    ("CertificateSigningRequest", ""): fields("spec", "status"),
    ("CertificateSigningRequest", "approval"): fields("spec", "status.certificate"),
    ("CertificateSigningRequest", "status"): fields("spec", "status.conditions"),
    ("Deployment", "status"): fields("spec", "metadata.labels"),
    ("FlowSchema", "status"): fields("spec", "metadata"),
    ("Namespace", "finalize"): fields("status"),
    ("Pod", "status"): fields("spec", "metadata.deletionTimestamp", "metadata.ownerReferences"),
    ("PriorityLevelConfiguration", "status"): fields("spec", "metadata"),
    ("ServiceCIDR", "status"): fields("spec", "metadata"),
    ("ValidatingAdmissionPolicy", "status"): fields("spec", "metadata"),
    ("VolumeAttachment", "status"): fields("spec", "metadata"),
}
_TEMPLATE_GENERATION = "deprecated.daemonset.template.generation"


class _DaemonSetFieldManager(FieldManager):
    """Upstream holds the template generation in a field, so a write without that annotation counts as writing 0."""

    @override
    def update(
        self, live: Object | None, new: Object, manager: str, *, taken: FieldSet | None = None, now: str | None = None
    ) -> Object:
        metadata = new["metadata"]
        annotations = {_TEMPLATE_GENERATION: "0", **metadata.get("annotations", {})}
        new = {**new, "metadata": {**metadata, "annotations": annotations}}
        return super().update(live, new, manager, taken=taken, now=now)


def field_manager(
    resource: Resource, strategy: Strategy, subresource: str = "", convert: Converter | None = None
) -> FieldManager:
    """Build the field manager of a resource or subresource. ``Endpoint.fields`` caches it.

    ``convert`` is a custom kind's converter.
    """
    is_custom = resource.definition is not None
    key = ("" if is_custom else resource.kind, subresource)
    not_written = _NOT_WRITTEN.get(key)
    if not_written is None:
        status = fields("spec", "metadata") if is_custom else fields("spec")
        defaults = {"status": status, "": fields("status") if strategy.has_status else {}}
        not_written = defaults.get(subresource, {})
    if is_custom:
        reset_in = _custom_versions_with_reset(strategy, subresource)
    else:
        # Upstream does not know core Events in events.k8s.io, or the reverse.
        versions = {name: other for name, other in served_versions(resource).items() if other.group == resource.group}
        convert = _converter(versions) if len(versions) > 1 else None
        reset_in = list(versions)
    manager_type = _DaemonSetFieldManager if key[0] == "DaemonSet" else FieldManager
    return manager_type(
        schema_for(resource),
        resource.group,
        resource.version,
        resource.kind,
        subresource=subresource,
        reset=dict.fromkeys(reset_in, not_written),
        convert=convert,
        is_redefined=strategy.is_redefined,
    )


def served_versions(resource: Resource) -> dict[str, Resource]:
    """Return every served version of a resource, by API version."""
    return {other.api_version: other for other in versions_of(resource)}


def _custom_versions_with_reset(strategy: Strategy, subresource: str) -> list[str]:
    """Return the API versions whose managers keep the fields that a write to a custom resource discards.

    As upstream, managers in any other version lose them, or conflict.
    """
    names = [strategy.resource.api_version]
    if subresource == "status":
        for row in strategy.defined_versions:
            assert row.definition is not None
            facts = row.definition.facts
            if "status" in row.subresources and (facts["served"] or facts["storage"]):
                names.append(row.api_version)
    return names


def _converter(versions: dict[str, Resource]) -> Converter:
    def convert(obj: Object, api_version: str) -> tuple[Object, Schema | None] | None:
        source = versions.get(obj["apiVersion"])
        target = versions.get(api_version)
        if source is None or target is None:
            return None
        if source is not target:
            obj = {"metadata": {}, **obj}  # pruning may have removed it
            obj = CONVERSIONS[source].to_stored(obj) if source in CONVERSIONS else obj
            obj = CONVERSIONS[target].to_served(obj) if target in CONVERSIONS else obj
        return {**obj, "apiVersion": api_version}, schema_for(target)

    return convert
