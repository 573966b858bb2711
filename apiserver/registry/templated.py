"""Validation and table columns shared by all workloads: pod template, selector and replicas."""

from collections.abc import Callable

from minik8s.api.validation.objectmeta import IMMUTABLE
from minik8s.api.validation.pod_rules import validate_template
from minik8s.apimachinery import v1
from minik8s.apimachinery.equality import semantic_equal
from minik8s.apimachinery.errors import (
    FieldError,
    forbidden_field,
    invalid_value,
    not_supported,
    required,
)
from minik8s.apimachinery.selectors import SelectorError, from_label_selector, validate_label_selector
from minik8s.apimachinery.table import Cell, Column, at

type _Workload = v1.Deployment | v1.ReplicaSet | v1.DaemonSet
type _WorkloadSpec = v1.DeploymentSpec | v1.ReplicaSetSpec | v1.StatefulSetSpec | v1.DaemonSetSpec


def each_container(field: str, template: str = "spec.template") -> Cell:
    """Return a cell function that joins one field, such as name or image, of all containers in a template."""
    return at(f"{template}.spec.containers", (), lambda containers: ",".join([c.get(field, "") for c in containers]))


CONTAINERS = Column("Containers", each_container("name"), description="The template's container names.", priority=1)
IMAGES = Column("Images", each_container("image"), description="The template's container images.", priority=1)
SELECTOR_DESCRIPTION = "The label selector for the workload's pods."

MISMATCH = "`selector` does not match template `labels`"
#: The detail of the error that sums up a malformed selector, for the kinds that report one.
_INVALID_SELECTOR = {"deployment": "invalid label selector", "statefulset": ""}


def selector_cell(selector: v1.LabelSelector | None) -> str:
    """Format a label selector on one line. A missing selector prints upstream's placeholder."""
    if selector is None or not selector.get("matchExpressions"):
        return labels_cell((selector or {}).get("matchLabels"))
    try:
        return str(from_label_selector(selector)) or "<none>"
    except SelectorError:
        return "<error>"


def labels_cell(labels: dict[str, str] | None) -> str:
    return ",".join([f"{key}={labels[key]}" for key in sorted(labels)]) if labels else "<none>"


SELECTOR = Column("Selector", at("spec.selector", None, selector_cell), description=SELECTOR_DESCRIPTION, priority=1)


def validate_selector(spec: _WorkloadSpec, path: str, *, what: str) -> list[FieldError]:
    """Validate that a workload's selector is present, non-empty and well-formed. ``what`` names the kind in errors."""
    selector = spec.get("selector")
    if selector is None:
        return [required(f"{path}.selector")]
    errors = validate_label_selector(selector, f"{path}.selector")
    if errors and what in _INVALID_SELECTOR:
        errors.append(invalid_value(f"{path}.selector", selector, _INVALID_SELECTOR[what]))
    if not selector.get("matchLabels") and not selector.get("matchExpressions"):
        errors.append(invalid_value(f"{path}.selector", selector, f"empty selector is invalid for {what}"))
    return errors


def validate_workload_template(
    spec: _WorkloadSpec,
    path: str,
    kind: str,
    validate: Callable[[v1.PodTemplateSpec, str], list[FieldError]] = validate_template,
) -> list[FieldError]:
    """Validate a workload's pod template, that the selector matches its labels, and that it suits long-running pods."""
    template = spec.get("template") or {}
    selector = spec.get("selector")
    labels = (template.get("metadata") or {}).get("labels") or {}
    errors: list[FieldError] = []
    if not selects(selector, labels):
        errors.append(selector_mismatch_error(labels, f"{path}.template.metadata.labels"))
    errors += validate(template, f"{path}.template")
    return errors + validate_long_running(template, f"{path}.template.spec", kind)


def selects(selector: v1.LabelSelector | None, labels: dict[str, str]) -> bool:
    """Return whether a workload's selector matches the labels. A missing selector gives False. A malformed one gives
    True, because ``validate_selector`` already reports it.
    """
    if selector is None:
        return False
    return bool(validate_label_selector(selector, "")) or from_label_selector(selector).matches(labels)


def selector_mismatch_error(labels: dict[str, str], path: str) -> FieldError:
    return invalid_value(path, labels or None, MISMATCH)


def validate_long_running(template: v1.PodTemplateSpec, path: str, kind: str) -> list[FieldError]:
    """Validate that the pods of a long-running workload always restart and have no deadline."""
    errors = validate_restart_policy(template, f"{path}.restartPolicy", ("Always",))
    if "activeDeadlineSeconds" in (template.get("spec") or {}):
        detail = f"activeDeadlineSeconds in {kind} is not Supported"
        errors.append(forbidden_field(f"{path}.activeDeadlineSeconds", detail))
    return errors


def validate_restart_policy(template: v1.PodTemplateSpec, path: str, allowed: tuple[str, ...]) -> list[FieldError]:
    policy = (template.get("spec") or {}).get("restartPolicy", "")
    return [] if policy in allowed else [not_supported(path, policy, allowed)]


def validate_selector_unchanged(new: _Workload, old: _Workload) -> list[FieldError]:
    selector_value = (new.get("spec") or {}).get("selector")
    old_value = (old.get("spec") or {}).get("selector")
    is_same = semantic_equal(selector_value, old_value, "apps.v1.Deployment", "spec.selector")
    return [] if is_same else [invalid_value("spec.selector", selector_value, IMMUTABLE)]
