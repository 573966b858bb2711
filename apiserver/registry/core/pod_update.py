"""Validation of pod updates. Upstream: ``ValidatePodUpdate``.

An update may change images, shorten ``activeDeadlineSeconds`` and add tolerations. While the pod has scheduling
gates, it may also narrow its node selector and node affinity.
"""

from typing import Final

from minik8s.api.validation.containers import validate_image_whitespace
from minik8s.api.validation.pod_annotations import validate_annotations_update
from minik8s.apimachinery import meta, names, v1
from minik8s.apimachinery.equality import semantic_equal
from minik8s.apimachinery.errors import FieldError, forbidden_field, invalid_value, required
from minik8s.apiserver.registry.diff import diff

_MAX_INT32 = 0x7FFFFFFF
_IMMUTABLE = (
    "pod updates may not change fields other than `spec.containers[*].image`,`spec.initContainers[*].image`,"
    "`spec.activeDeadlineSeconds`,`spec.tolerations` (only additions to existing tolerations),"
    "`spec.terminationGracePeriodSeconds` (allow it to be set to 1 if it was previously negative)"
)
_ADD_REMOVE = "pod updates may not add or remove containers"
_REQUIRED: Final = "requiredDuringSchedulingIgnoredDuringExecution"


def validate_pod_update(new: v1.Pod, old: v1.Pod) -> list[FieldError]:
    """Validate the changes that an update makes to a pod's spec and annotations."""
    spec = new.get("spec") or {}
    old_spec = old.get("spec") or {}
    annotations = new["metadata"].get("annotations") or {}
    old_annotations = old["metadata"].get("annotations") or {}
    errors = validate_annotations_update(annotations, old_annotations, "metadata.annotations")
    for field in ("containers", "initContainers"):
        containers = spec.get(field) or []
        old_containers = old_spec.get(field) or []
        if len(containers) != len(old_containers):
            return [*errors, forbidden_field(f"spec.{field}", _ADD_REMOVE)]
        for i, container in enumerate(containers):
            if not container.get("image"):
                errors.append(required(f"spec.{field}[{i}].image"))
            errors += validate_image_whitespace(container, f"spec.{field}[{i}]")

    deadline_errors = _validate_deadline(spec, old_spec)
    errors += deadline_errors
    if deadline_errors and spec.get("activeDeadlineSeconds") is not None:
        return errors
    if spec.get("tolerations") != old_spec.get("tolerations"):
        errors += _validate_tolerations(spec.get("tolerations") or [], old_spec.get("tolerations") or [])
    errors += _validate_scheduling_gates(spec, old_spec)
    if old_spec.get("schedulingGates"):
        errors += _validate_node_selector(spec.get("nodeSelector") or {}, old_spec.get("nodeSelector") or {})
        errors += _validate_node_affinity(_node_affinity_of(spec), _node_affinity_of(old_spec))

    reverted = _revert_mutable_fields(spec, old_spec)
    if not semantic_equal(reverted, old_spec, "core.v1.PodSpec"):
        detail = f"{_IMMUTABLE}\n{diff(old_spec, reverted, 'spec')}"
        errors.append(forbidden_field("spec", detail))
    return errors


def _revert_mutable_fields(spec: v1.PodSpec, old_spec: v1.PodSpec) -> v1.PodSpec:
    """Return a copy of the new pod spec in which every field that an update may change has its old value. If the result
    differs from the old spec, the update changed an immutable field.
    """
    reverted = spec.copy()
    for field in ("containers", "initContainers"):
        if spec.get(field):
            pairs = zip(spec[field], old_spec[field], strict=True)
            reverted[field] = [_with_image_of(new, old) for new, old in pairs]
    meta.copy_fields(reverted, old_spec, "activeDeadlineSeconds", "tolerations", "schedulingGates")
    if old_spec.get("schedulingGates"):
        meta.copy_fields(reverted, old_spec, "nodeSelector")
        if _node_affinity_of(spec) != _node_affinity_of(old_spec):
            reverted["affinity"] = _with_old_node_affinity(spec, old_spec)
            if not reverted["affinity"] and "affinity" not in old_spec:
                del reverted["affinity"]
    if old_spec.get("terminationGracePeriodSeconds", 0) < 0 and spec.get("terminationGracePeriodSeconds") == 1:
        reverted["terminationGracePeriodSeconds"] = old_spec["terminationGracePeriodSeconds"]
    return reverted


def _with_image_of(container: v1.Container, old: v1.Container) -> v1.Container:
    reverted = container.copy()
    meta.copy_fields(reverted, old, "image")
    return reverted


def _node_affinity_of(spec: v1.PodSpec) -> v1.NodeAffinity | None:
    node_affinity: v1.NodeAffinity | None = (spec.get("affinity") or {}).get("nodeAffinity")
    return node_affinity


def _with_old_node_affinity(spec: v1.PodSpec, old_spec: v1.PodSpec) -> v1.Affinity:
    affinity = meta.omit(spec.get("affinity") or {}, "nodeAffinity")
    if (node_affinity := _node_affinity_of(old_spec)) is not None:
        affinity["nodeAffinity"] = node_affinity
    return affinity


def _validate_deadline(spec: v1.PodSpec, old_spec: v1.PodSpec) -> list[FieldError]:
    new = spec.get("activeDeadlineSeconds")
    old = old_spec.get("activeDeadlineSeconds")
    path = "spec.activeDeadlineSeconds"
    if new is not None:
        if not 0 <= new <= _MAX_INT32:
            return [invalid_value(path, new, names.between(0, _MAX_INT32))]
        if old is not None and old < new:
            return [invalid_value(path, new, "must be less than or equal to previous value")]
    elif old is not None:
        return [invalid_value(path, None, "must not update from a positive integer to nil value")]
    return []


def _validate_scheduling_gates(spec: v1.PodSpec, old_spec: v1.PodSpec) -> list[FieldError]:
    old_names = {g.get("name") for g in old_spec.get("schedulingGates") or ()}
    return [
        forbidden_field(
            f"spec.schedulingGates[{i}].name",
            f"only deletion is allowed, but found new scheduling gate '{gate.get('name', '')}'",
        )
        for i, gate in enumerate(spec.get("schedulingGates") or ())
        if gate.get("name") not in old_names
    ]


def _validate_tolerations(new: list[v1.Toleration], old: list[v1.Toleration]) -> list[FieldError]:
    def identity(toleration: v1.Toleration) -> frozenset[tuple[str, object]]:
        """Return a toleration's identity without ``tolerationSeconds``, its only mutable field."""
        return frozenset(meta.omit(toleration, "tolerationSeconds").items())

    new_identities = {identity(toleration) for toleration in new}
    if all(identity(toleration) in new_identities for toleration in old):
        return []
    detail = "existing toleration can not be modified except its tolerationSeconds"
    return [forbidden_field("spec.tolerations", detail)]


# --- gated pods -------------------------------------------------------------------------------------------------


def _validate_node_selector(new: dict[str, str], old: dict[str, str]) -> list[FieldError]:
    if all(new.get(key) == value for key, value in old.items()):
        return []
    detail = "only additions to spec.nodeSelector are allowed (no mutations or deletions)"
    return [invalid_value("spec.nodeSelector", new, detail)]


def _validate_node_affinity(new: v1.NodeAffinity | None, old: v1.NodeAffinity | None) -> list[FieldError]:
    """Validate that an update of a pod with scheduling gates only adds requirements to its required node affinity."""
    old_terms = ((old or {}).get(_REQUIRED) or {}).get("nodeSelectorTerms") or []
    terms = ((new or {}).get(_REQUIRED) or {}).get("nodeSelectorTerms") or []
    path = f"spec.affinity.nodeAffinity.{_REQUIRED}.nodeSelectorTerms"
    if not old_terms:
        return []
    if len(old_terms) != len(terms):
        detail = "no additions/deletions to non-empty NodeSelectorTerms list are allowed"
        return [invalid_value(path, terms, detail)]
    detail = "only additions are allowed (no mutations or deletions)"
    pairs = enumerate(zip(terms, old_terms, strict=True))
    return [
        invalid_value(f"{path}[{i}]", term, detail) for i, (term, old_term) in pairs if not _narrows(term, old_term)
    ]


def _narrows(new: v1.NodeSelectorTerm, old: v1.NodeSelectorTerm) -> bool:
    """Return whether the ``new`` node selector term only appends requirements to the ``old`` one."""
    fields = ("matchExpressions", "matchFields")
    if not any(old.get(field) for field in fields):
        # An empty term selects nothing, so adding a requirement would widen it.
        return not any(new.get(field) for field in fields)
    for field in fields:
        old_requirements = old.get(field) or []
        kept = (new.get(field) or [])[: len(old_requirements)]
        if not semantic_equal(kept, old_requirements, "core.v1.NodeSelectorTerm", field):
            return False
    return True
