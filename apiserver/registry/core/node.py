"""The strategy of Nodes. Upstream: ``pkg/registry/core/node``."""

import re
from typing import override

from minik8s.api.poddefaults import round_resources
from minik8s.api.validation.address_rules import validate_cidr, warn_of_cidr
from minik8s.api.validation.alpha_annotations import validate_node_annotations
from minik8s.api.validation.resource_rules import validate_amount
from minik8s.api.validation.rules import struct
from minik8s.api.validation.scheduling_rules import validate_taints
from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.errors import FieldError, duplicate, forbidden_field, invalid_value
from minik8s.apimachinery.table import Column, at
from minik8s.apiserver.registry.strategy import AGE, NAME, Strategy

_ROLE_PREFIX = "node-role.kubernetes.io/"
_ROLE_LABEL = "kubernetes.io/role"
_FEATURE = re.compile(r"[A-Z][a-zA-Z0-9]*(/[a-zA-Z][a-zA-Z0-9]*)*")
_MAX_FEATURE_LENGTH = 253


class NodeStrategy(Strategy[v1.Node]):
    has_status = True
    selectable = ("spec.unschedulable",)
    columns = (
        NAME,
        Column("Status", lambda obj, now: _status_cell(obj), description="Whether the node is ready and schedulable."),
        Column(
            "Roles", lambda obj, now: ",".join(roles(obj)) or "<none>", description="The roles in the node's labels."
        ),
        AGE,
        Column("Version", at("status.nodeInfo.kubeletVersion"), description="The kubelet's version."),
        Column(
            "Internal-IP",
            lambda obj, now: _address_cell(obj, "InternalIP"),
            description="The node's address inside the cluster.",
            priority=1,
        ),
        Column(
            "External-IP",
            lambda obj, now: _address_cell(obj, "ExternalIP"),
            description="The node's public address.",
            priority=1,
        ),
        Column(
            "OS-Image",
            at("status.nodeInfo.osImage", "<unknown>"),
            description="The node's operating system.",
            priority=1,
        ),
        Column(
            "Kernel-Version",
            at("status.nodeInfo.kernelVersion", "<unknown>"),
            description="The node's kernel release.",
            priority=1,
        ),
        Column(
            "Container-Runtime",
            at("status.nodeInfo.containerRuntimeVersion", "<unknown>"),
            description="The container runtime and its version.",
            priority=1,
        ),
    )

    @override
    def default(self, obj: v1.Node) -> None:
        spec = obj.setdefault("spec", {})
        status = obj.get("status") or {}
        # ``podCIDR`` and the first of ``podCIDRs`` are one value; the older field wins.
        if spec.get("podCIDR") and (spec.get("podCIDRs") or [""])[0] != spec["podCIDR"]:
            spec["podCIDRs"] = [spec["podCIDR"]]
        elif spec.get("podCIDRs") and not spec.get("podCIDR"):
            spec["podCIDR"] = spec["podCIDRs"][0]
        for field in ("capacity", "allocatable"):
            if amounts := status.get(field):
                round_resources(amounts)
        if status.get("capacity") and not status.get("allocatable"):
            status["allocatable"] = dict(status["capacity"])

    @override
    def prepare_for_create(self, obj: v1.Node) -> None:
        """Keep the status of a new Node, because a kubelet registers with it."""
        obj.setdefault("status", {})
        _drop_dynamic_config(obj, {"metadata": {}})

    @override
    def prepare_for_update(self, new: v1.Node, old: v1.Node) -> None:
        super().prepare_for_update(new, old)
        _drop_dynamic_config(new, old)

    @override
    def prepare_for_status_update(self, new: v1.Node, old: v1.Node) -> None:
        super().prepare_for_status_update(new, old)
        _drop_dynamic_config(new, old)

    @override
    def rules(self, obj: v1.Node) -> list[FieldError]:
        spec = obj.get("spec") or {}
        errors = validate_node_annotations(meta.annotations(obj), "metadata.annotations") + _validate_taints(spec)
        return errors + _validate_resources(obj) + _validate_features(obj) + _validate_pod_cidrs(spec)

    @override
    def update_rules(self, new: v1.Node, old: v1.Node) -> list[FieldError]:
        spec = new.get("spec") or {}
        old_spec = old.get("spec") or {}
        # Upstream's update validation repeats some of the checks for new objects.
        errors = _validate_resources(new) + _validate_features(new) + _validate_addresses(new.get("status") or {})
        if old_spec.get("podCIDRs") and spec.get("podCIDRs") != old_spec["podCIDRs"]:
            detail = 'node updates may not change podCIDR except from "" to valid'
            errors.append(forbidden_field("spec.podCIDRs", detail))
        if old_spec.get("providerID") and spec.get("providerID") != old_spec["providerID"]:
            detail = 'node updates may not change providerID except from "" to valid'
            errors.append(forbidden_field("spec.providerID", detail))
        if spec.get("externalID") != old_spec.get("externalID"):
            errors.append(forbidden_field("spec.externalID", "may not be updated"))
        return errors + _validate_taints(spec)

    @override
    def status_rules(self, new: v1.Node, old: v1.Node) -> list[FieldError]:
        return self.update_rules(new, old)

    @override
    def warnings(self, obj: v1.Node, old: v1.Node | None = None) -> list[str]:
        spec = obj.get("spec") or {}
        warnings = []
        if spec.get("externalID"):
            warnings.append("spec.externalID: this field is deprecated, and is unused by Kubernetes")
        for i, cidr in enumerate(spec.get("podCIDRs") or ()):
            warnings += warn_of_cidr(cidr, f"spec.podCIDRs[{i}]")
        return warnings

    @override
    def selectable_fields(self, obj: v1.Node) -> dict[str, str]:
        unschedulable = "true" if (obj.get("spec") or {}).get("unschedulable") else "false"
        return {**super().selectable_fields(obj), "spec.unschedulable": unschedulable}


def _drop_dynamic_config(new: v1.Node, old: v1.Node) -> None:
    """Drop the fields of dynamic kubelet configuration, which upstream has removed, unless the Node has them."""
    if "configSource" not in (old.get("spec") or {}):
        (new.get("spec") or {}).pop("configSource", None)
    if "config" not in (old.get("status") or {}):
        (new.get("status") or {}).pop("config", None)


def _validate_taints(spec: v1.NodeSpec) -> list[FieldError]:
    """Validate a Node's taints. As upstream, errors are reported under ``metadata.taints``."""
    return validate_taints(spec.get("taints") or [], "metadata.taints")


def _validate_resources(node: v1.Node) -> list[FieldError]:
    status = node.get("status") or {}
    errors: list[FieldError] = []
    for field in ("capacity", "allocatable"):
        for name, amount in (status.get(field) or {}).items():
            errors += validate_amount(name, amount, f"status.{field}.{name}")
    return errors


def _validate_features(node: v1.Node) -> list[FieldError]:
    """Validate a Node's ``declaredFeatures``, which are distinct and sorted."""
    features = (node.get("status") or {}).get("declaredFeatures") or ()
    errors: list[FieldError] = []
    for i, feature in enumerate(features):
        path = f"status.declaredFeatures[{i}]"
        if len(feature) > _MAX_FEATURE_LENGTH or not _FEATURE.fullmatch(feature):
            detail = f"must look like MyFeature or MyFeature/mySubFeature, in at most {_MAX_FEATURE_LENGTH} characters"
            errors.append(invalid_value(path, feature, detail))
        if i and feature == features[i - 1]:
            errors.append(duplicate(path, feature))
        elif i and feature < features[i - 1]:
            errors.append(invalid_value(path, feature, "list must be sorted alphabetically"))
    return errors


def _validate_pod_cidrs(spec: v1.NodeSpec) -> list[FieldError]:
    cidrs = spec.get("podCIDRs") or []
    errors: list[FieldError] = []
    for i, cidr in enumerate(cidrs):
        errors += validate_cidr(cidr, f"spec.podCIDRs[{i}]")
    families = {":" in cidr for cidr in cidrs}
    if len(cidrs) > len(families):
        detail = "may specify no more than one CIDR for each IP family"
        errors.append(invalid_value("spec.podCIDRs", cidrs, detail))
    return errors


def _validate_addresses(status: v1.NodeStatus) -> list[FieldError]:
    errors: list[FieldError] = []
    seen: set[tuple[str, str]] = set()
    for i, address in enumerate(status.get("addresses") or ()):
        pair = (address.get("type", ""), address.get("address", ""))
        if pair in seen:
            bad_value = struct(address, type="", address="")
            errors.append(duplicate(f"status.addresses[{i}]", bad_value))
        seen.add(pair)
    return errors


def _status_cell(node: v1.Node) -> str:
    ready = meta.get_condition(node, "Ready")
    status = "Unknown"
    if ready is not None:
        status = "Ready" if ready.get("status") == "True" else "NotReady"
    return status + (",SchedulingDisabled" if (node.get("spec") or {}).get("unschedulable") else "")


def roles(node: v1.Node) -> list[str]:
    """Return the roles in a node's labels, sorted."""
    role_names = set()
    for key, value in meta.labels(node).items():
        if key.startswith(_ROLE_PREFIX):
            role_names.add(key.removeprefix(_ROLE_PREFIX))
        elif key == _ROLE_LABEL:
            role_names.add(value)
    return sorted(role_names - {""})


def _address_cell(node: v1.Node, kind: str) -> str:
    addresses = (node.get("status") or {}).get("addresses") or ()
    return next((a.get("address", "") for a in addresses if a.get("type") == kind), "<none>")
