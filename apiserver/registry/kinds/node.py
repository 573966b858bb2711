"""The strategy of Nodes. Upstream: ``pkg/registry/core/node``."""

from minik8s.apimachinery import meta
from minik8s.apimachinery.errors import FieldError, duplicate, forbidden_field, invalid_value
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.poddefaults import round_resources
from minik8s.apimachinery.table import Column, at
from minik8s.apiserver.registry.address_rules import validate_cidr
from minik8s.apiserver.registry.kinds.resource_rules import validate_amount
from minik8s.apiserver.registry.kinds.scheduling_rules import validate_taints
from minik8s.apiserver.registry.rules import struct
from minik8s.apiserver.registry.strategy import AGE, NAME, Strategy

_ROLE_PREFIX = "node-role.kubernetes.io/"
_ROLE_LABEL = "kubernetes.io/role"


class NodeStrategy(Strategy):
    has_status = True
    selectable = ("spec.unschedulable",)
    columns = (
        NAME,
        Column("Status", lambda obj, now: _status(obj), description="Whether the node is ready and schedulable."),
        Column("Roles", lambda obj, now: ",".join(roles(obj)) or "<none>", description="The roles in the node's labels."),
        AGE,
        Column("Version", at("status.nodeInfo.kubeletVersion"), description="The kubelet's version."),
        Column("Internal-IP", lambda obj, now: _address(obj, "InternalIP"),
               description="The node's address inside the cluster.", priority=1),
        Column("External-IP", lambda obj, now: _address(obj, "ExternalIP"), description="The node's public address.", priority=1),
        Column("OS-Image", at("status.nodeInfo.osImage", "<unknown>"), description="The node's operating system.", priority=1),
        Column("Kernel-Version", at("status.nodeInfo.kernelVersion", "<unknown>"), description="The node's kernel release.", priority=1),
        Column("Container-Runtime", at("status.nodeInfo.containerRuntimeVersion", "<unknown>"),
               description="The container runtime and its version.", priority=1),
    )  # fmt: skip

    def default(self, obj: Object) -> None:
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

    def prepare_for_create(self, obj: Object) -> None:
        """Keep the status of a new Node, because a kubelet registers with it."""
        obj.setdefault("status", {})

    def rules(self, obj: Object) -> list[FieldError]:
        spec = obj.get("spec") or {}
        return _taints(spec) + _amounts(obj) + _pod_cidrs(spec)

    def update_rules(self, new: Object, old: Object) -> list[FieldError]:
        spec = new.get("spec") or {}
        before = old.get("spec") or {}
        # Upstream's update validation repeats some of the checks for new objects.
        found = _amounts(new) + _addresses(new.get("status") or {})
        if before.get("podCIDRs") and spec.get("podCIDRs") != before["podCIDRs"]:
            detail = 'node updates may not change podCIDR except from "" to valid'
            found.append(forbidden_field("spec.podCIDRs", detail))
        if before.get("providerID") and spec.get("providerID") != before["providerID"]:
            detail = 'node updates may not change providerID except from "" to valid'
            found.append(forbidden_field("spec.providerID", detail))
        if spec.get("externalID") != before.get("externalID"):
            found.append(forbidden_field("spec.externalID", "may not be updated"))
        return found + _taints(spec)

    def status_rules(self, new: Object, old: Object) -> list[FieldError]:
        return self.update_rules(new, old)

    def warnings(self, obj: Object, old: Object | None = None) -> list[str]:
        unused = (obj.get("spec") or {}).get("externalID")
        return ["spec.externalID: this field is deprecated, and is unused by Kubernetes"] if unused else []

    def selectable_fields(self, obj: Object) -> dict[str, str]:
        unschedulable = "true" if (obj.get("spec") or {}).get("unschedulable") else "false"
        return {**super().selectable_fields(obj), "spec.unschedulable": unschedulable}


def _taints(spec: Object) -> list[FieldError]:
    """Validate a Node's taints. As upstream, errors are reported under ``metadata.taints``."""
    return validate_taints(spec.get("taints") or [], "metadata.taints")


def _amounts(node: Object) -> list[FieldError]:
    status = node.get("status") or {}
    return [
        error
        for field in ("capacity", "allocatable")
        for name, amount in (status.get(field) or {}).items()
        for error in validate_amount(name, amount, f"status.{field}.{name}")
    ]


def _pod_cidrs(spec: Object) -> list[FieldError]:
    cidrs = spec.get("podCIDRs") or []
    found = [error for i, cidr in enumerate(cidrs) for error in validate_cidr(cidr, f"spec.podCIDRs[{i}]")]
    if len(cidrs) > 1 and (len(cidrs) > 2 or len({":" in c for c in cidrs}) < 2):
        detail = "may specify no more than one CIDR for each IP family"
        found.append(invalid_value("spec.podCIDRs", cidrs, detail))
    return found


def _addresses(status: Object) -> list[FieldError]:
    found: list[FieldError] = []
    seen: set[tuple[str, str]] = set()
    for i, address in enumerate(status.get("addresses") or ()):
        pair = (address.get("type", ""), address.get("address", ""))
        if pair in seen:
            shown = struct(address, type="", address="")
            found.append(duplicate(f"status.addresses[{i}]", shown))
        seen.add(pair)
    return found


def _status(node: Object) -> str:
    ready = meta.get_condition(node, "Ready")
    status = "Unknown" if ready is None else "Ready" if ready.get("status") == "True" else "NotReady"
    return status + (",SchedulingDisabled" if (node.get("spec") or {}).get("unschedulable") else "")


def roles(node: Object) -> list[str]:
    found = set()
    for key, value in meta.labels(node).items():
        if key.startswith(_ROLE_PREFIX):
            found.add(key.removeprefix(_ROLE_PREFIX))
        elif key == _ROLE_LABEL:
            found.add(value)
    return sorted(found - {""})


def _address(node: Object, kind: str) -> str:
    addresses = (node.get("status") or {}).get("addresses") or ()
    return next((a.get("address", "") for a in addresses if a.get("type") == kind), "<none>")
