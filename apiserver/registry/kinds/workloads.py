"""The strategies of Deployments, ReplicaSets, StatefulSets, DaemonSets, ReplicationControllers, ControllerRevisions and
PodTemplates.
"""

from minik8s.apimachinery import meta, names
from minik8s.apimachinery.errors import (
    FieldError,
    forbidden_field,
    invalid_value,
    not_supported,
    required,
)
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.poddefaults import default_template
from minik8s.apimachinery.table import Column, at
from minik8s.apiserver.registry.kinds.pod_rules import validate_pod_spec, validate_template, validate_template_metadata
from minik8s.apiserver.registry.kinds.pod_warnings import name_warnings, pod_warnings
from minik8s.apiserver.registry.kinds.pvc_rules import validate_claim_spec
from minik8s.apiserver.registry.kinds.rolling import (
    validate_rolling_daemons,
    validate_rolling_ordinals,
    validate_rolling_update,
)
from minik8s.apiserver.registry.kinds.templated import (
    CONTAINERS,
    IMAGES,
    SELECTOR,
    each_container,
    labels_cell,
    mismatch,
    non_negative,
    selector_is_immutable,
    validate_long_running,
    validate_selector,
    validate_workload_template,
)
from minik8s.apiserver.registry.kinds.workload_status import (
    collisions_only_grow,
    no_more_than_ready,
    no_more_than_replicas,
)
from minik8s.apiserver.registry.objectmeta import NON_NEGATIVE
from minik8s.apiserver.registry.rules import struct, unchanged
from minik8s.apiserver.registry.strategy import AGE, NAME, Strategy


class Workload(Strategy):
    """The base strategy of kinds with a pod template, a status subresource, and a generation that counts spec changes."""

    has_status = True
    has_generation = True

    def prepare_for_update(self, new: Object, old: Object) -> None:
        super().prepare_for_update(new, old)
        # Deployments also count a change of annotations: rollback information used to live there.
        if self.counts_annotations and new["metadata"].get("annotations") != old["metadata"].get("annotations"):
            new["metadata"]["generation"] = old["metadata"].get("generation", 0) + 1

    counts_annotations = False

    def warnings(self, obj: Object, old: Object | None = None) -> list[str]:
        if old is not None and old["metadata"].get("generation") == obj["metadata"].get("generation"):
            return []
        named = old is None and self.resource.kind != "DaemonSet"
        found = name_warnings(obj, "Pod names and hostnames") if named else []
        template = (obj.get("spec") or {}).get("template") or {}
        return found + pod_warnings(template.get("spec") or {}, "spec.template.spec")


def _ready(obj: Object, now: float) -> str:
    return f"{(obj.get('status') or {}).get('readyReplicas', 0)}/{(obj.get('spec') or {}).get('replicas', 0)}"


# --- Deployment -------------------------------------------------------------------------------------------------


class DeploymentStrategy(Workload):
    counts_annotations = True
    columns = (
        NAME,
        Column("Ready", _ready, description="Ready and desired replicas."),
        Column("Up-to-date", at("status.updatedReplicas", 0), description="Replicas with the latest template."),
        Column("Available", at("status.availableReplicas", 0), description="Replicas that have been ready long enough."),
        AGE,
        CONTAINERS,
        IMAGES,
        SELECTOR,
    )  # fmt: skip

    def default(self, obj: Object) -> None:
        spec = obj.setdefault("spec", {})
        spec.setdefault("replicas", 1)
        strategy = spec.setdefault("strategy", {})
        if not strategy.get("type"):
            strategy["type"] = "RollingUpdate"
        if strategy["type"] == "RollingUpdate":
            rolling = strategy.setdefault("rollingUpdate", {})
            rolling.setdefault("maxUnavailable", "25%")
            rolling.setdefault("maxSurge", "25%")
        spec.setdefault("revisionHistoryLimit", 10)
        spec.setdefault("progressDeadlineSeconds", 600)
        default_template(spec.setdefault("template", {}))

    def prepare_for_status_update(self, new: Object, old: Object) -> None:
        super().prepare_for_status_update(new, old)
        if "labels" in old["metadata"]:
            new["metadata"]["labels"] = old["metadata"]["labels"]
        else:
            new["metadata"].pop("labels", None)

    def rules(self, obj: Object) -> list[FieldError]:
        spec = obj["spec"]
        found = non_negative(spec, "spec", "replicas")
        found += validate_selector(spec, "spec", what="deployment")
        found += validate_workload_template(spec, "spec", "ReplicaSet")
        found += _deployment_strategy(spec["strategy"])
        found += non_negative(spec, "spec", "minReadySeconds", "revisionHistoryLimit", "progressDeadlineSeconds")
        deadline = spec.get("progressDeadlineSeconds")
        if deadline is not None and deadline <= spec.get("minReadySeconds", 0):
            found.append(
                invalid_value("spec.progressDeadlineSeconds", deadline, "must be greater than minReadySeconds")
            )
        return found

    def update_rules(self, new: Object, old: Object) -> list[FieldError]:
        return selector_is_immutable(new, old)

    def status_rules(self, new: Object, old: Object) -> list[FieldError]:
        status = new.get("status") or {}
        fields = ("observedGeneration", "replicas", "updatedReplicas", "readyReplicas", "availableReplicas")
        found = non_negative(status, "status", *fields, "unavailableReplicas", "collisionCount")
        found += no_more_than_replicas(status, "updatedReplicas", "readyReplicas", "availableReplicas")
        return found + no_more_than_ready(status, "readyReplicas") + collisions_only_grow(new, old)


def _deployment_strategy(strategy: Object) -> list[FieldError]:
    kind = strategy.get("type", "")
    if kind == "Recreate":
        if "rollingUpdate" in strategy:
            detail = "may not be specified when strategy `type` is 'Recreate'"
            return [forbidden_field("spec.strategy.rollingUpdate", detail)]
        return []
    if kind == "RollingUpdate":
        if "rollingUpdate" not in strategy:
            return [required("spec.strategy.rollingUpdate", "this should be defaulted and never be nil")]
        return validate_rolling_update(strategy["rollingUpdate"], "spec.strategy.rollingUpdate")
    shown = struct(strategy, type="", rollingUpdate=None)
    return [not_supported("spec.strategy", shown, ("Recreate", "RollingUpdate"))]


# --- ReplicaSet -------------------------------------------------------------------------------------------------

_REPLICA_COLUMNS = (
    NAME,
    Column("Desired", at("spec.replicas", 0), "integer", description="The desired number of replicas."),
    Column("Current", at("status.replicas", 0), "integer", description="The number of replicas now."),
    Column("Ready", at("status.readyReplicas", 0), "integer", description="The number of ready replicas."),
    AGE,
    CONTAINERS,
    IMAGES,
    SELECTOR,
)  # fmt: skip


class ReplicaSetStrategy(Workload):
    columns = _REPLICA_COLUMNS
    selectable = ("status.replicas",)
    field_complaint: str | None = None

    def default(self, obj: Object) -> None:
        spec = obj.setdefault("spec", {})
        spec.setdefault("replicas", 1)
        if "template" in spec:
            default_template(spec["template"])

    def rules(self, obj: Object) -> list[FieldError]:
        spec = obj["spec"]
        found = non_negative(spec, "spec", "replicas", "minReadySeconds")
        found += validate_selector(spec, "spec", what="deployment")
        return found + validate_workload_template(spec, "spec", "ReplicaSet")

    def update_rules(self, new: Object, old: Object) -> list[FieldError]:
        return selector_is_immutable(new, old)

    def status_rules(self, new: Object, old: Object) -> list[FieldError]:
        status = new.get("status") or {}
        fields = ("replicas", "fullyLabeledReplicas", "readyReplicas", "availableReplicas", "observedGeneration")
        found = non_negative(status, "status", *fields)
        found += no_more_than_replicas(status, "fullyLabeledReplicas", "readyReplicas", "availableReplicas")
        return found + no_more_than_ready(status, "readyReplicas")

    def selectable_fields(self, obj: Object) -> dict[str, str]:
        replicas = (obj.get("status") or {}).get("replicas", 0)
        return {**super().selectable_fields(obj), "status.replicas": str(replicas)}


class ReplicationControllerStrategy(ReplicaSetStrategy):
    """The strategy of ReplicationControllers, whose selector is a plain map that defaults to the template's labels."""

    field_complaint = Strategy.field_complaint

    columns = (*_REPLICA_COLUMNS[:-1], SELECTOR._replace(cell=at("spec.selector", None, labels_cell)))

    def default(self, obj: Object) -> None:
        super().default(obj)
        labels = ((obj["spec"].get("template") or {}).get("metadata") or {}).get("labels")
        if labels:
            obj["spec"].setdefault("selector", dict(labels))
            obj["metadata"].setdefault("labels", dict(labels))

    def rules(self, obj: Object) -> list[FieldError]:
        spec = obj["spec"]
        found = non_negative(spec, "spec", "minReadySeconds", "replicas")
        selector = spec.get("selector") or {}
        if not selector:
            found.append(required("spec.selector"))
        template = spec.get("template")
        if template is None:
            return [*found, required("spec.template")]
        labels = (template.get("metadata") or {}).get("labels") or {}
        if any(labels.get(k) != v for k, v in selector.items()):
            found.append(mismatch(labels, "spec.template.metadata.labels"))
        found += validate_template(template, "spec.template")
        return found + validate_long_running(template, "spec.template.spec", "ReplicationController")

    def update_rules(self, new: Object, old: Object) -> list[FieldError]:
        return []


# --- StatefulSet ------------------------------------------------------------------------------------------------

_STATEFUL_MUTABLE = (
    "replicas", "ordinals", "template", "updateStrategy", "revisionHistoryLimit",
    "persistentVolumeClaimRetentionPolicy", "minReadySeconds",
)  # fmt: skip
_STATEFUL_IMMUTABLE = (
    "updates to statefulset spec for fields other than 'replicas', 'ordinals', 'template', 'updateStrategy', "
    "'revisionHistoryLimit', 'persistentVolumeClaimRetentionPolicy' and 'minReadySeconds' are forbidden"
)


class StatefulSetStrategy(Workload):
    columns = (NAME, Column("Ready", _ready, description="Ready and desired replicas."), AGE, CONTAINERS, IMAGES)

    def validate_name(self, name: str, prefix: bool) -> list[str]:
        """Require a DNS label, because the pods' host names derive from the StatefulSet's name."""
        return names.dns1123_label(names.mask_trailing_dash(name) if prefix else name)

    def validate(self, obj: Object) -> list[FieldError]:
        # Checked only on creation: existing objects may have any service name.
        service = obj["spec"].get("serviceName", "")
        problems = names.dns1123_label(service) if service else []
        found = super().validate(obj) + [invalid_value("spec.serviceName", service, p) for p in problems]
        for i, claim in enumerate(obj["spec"].get("volumeClaimTemplates") or ()):
            found += validate_claim_spec(claim["spec"], f"spec.volumeClaimTemplates[{i}].spec")
        return found + _stateful_pod(obj["spec"])

    def default(self, obj: Object) -> None:
        spec = obj.setdefault("spec", {})
        if not spec.get("podManagementPolicy"):
            spec["podManagementPolicy"] = "OrderedReady"
        strategy = spec.setdefault("updateStrategy", {})
        if not strategy.get("type"):
            strategy["type"] = "RollingUpdate"
        if strategy["type"] == "RollingUpdate":
            strategy.setdefault("rollingUpdate", {}).setdefault("partition", 0)
        retention = spec.setdefault("persistentVolumeClaimRetentionPolicy", {})
        for field in ("whenDeleted", "whenScaled"):
            if not retention.get(field):
                retention[field] = "Retain"
        spec.setdefault("replicas", 1)
        spec.setdefault("revisionHistoryLimit", 10)
        for claim in spec.get("volumeClaimTemplates") or ():
            claim["apiVersion"] = "v1"
            claim["kind"] = "PersistentVolumeClaim"
            claim.setdefault("spec", {}).setdefault("volumeMode", "Filesystem")
            claim.setdefault("status", {}).setdefault("phase", "Pending")
        default_template(spec.setdefault("template", {}))

    def rules(self, obj: Object) -> list[FieldError]:
        spec = obj["spec"]
        found: list[FieldError] = []
        policy = spec.get("podManagementPolicy", "")
        if policy not in ("OrderedReady", "Parallel"):
            detail = "must be 'OrderedReady' or 'Parallel'"
            found.append(invalid_value("spec.podManagementPolicy", policy, detail))
        found += _stateful_update(spec["updateStrategy"])
        for field in ("whenDeleted", "whenScaled"):
            value = spec["persistentVolumeClaimRetentionPolicy"][field]
            if value not in ("Retain", "Delete"):
                where = f"spec.persistentVolumeClaimRetentionPolicy.{field}"
                found.append(not_supported(where, value, ("Retain", "Delete")))
        found += non_negative(spec, "spec", "replicas", "minReadySeconds")
        found += non_negative(spec.get("ordinals") or {}, "spec.ordinals", "start")
        found += validate_selector(spec, "spec", what="statefulset")
        return found + validate_workload_template(spec, "spec", "StatefulSet", validate_template_metadata)

    def update_rules(self, new: Object, old: Object) -> list[FieldError]:
        fields = (new["spec"].keys() | old["spec"].keys()) - set(_STATEFUL_MUTABLE)
        found = _stateful_pod(new["spec"])
        if found and _stateful_pod(old["spec"]):
            found = []  # stored before templates were validated: it can still be scaled and repaired
        if any(new["spec"].get(f) != old["spec"].get(f) for f in fields):
            found.append(forbidden_field("spec", _STATEFUL_IMMUTABLE))
        return found

    def status_rules(self, new: Object, old: Object) -> list[FieldError]:
        status = new.get("status") or {}
        counts = ("readyReplicas", "currentReplicas", "updatedReplicas", "availableReplicas")
        found = non_negative(status, "status", "replicas", *counts, "observedGeneration", "collisionCount")
        found += no_more_than_replicas(status, *counts)
        return found + no_more_than_ready(status, "status.readyReplicas") + collisions_only_grow(new, old)


def _stateful_pod(spec: Object) -> list[FieldError]:
    """Validate a StatefulSet's pod template as the controller will use it: with a volume added for each
    ``volumeClaimTemplates`` entry, and without ``hostname`` and ``subdomain``, which the controller sets.
    """
    pod = {k: v for k, v in spec["template"]["spec"].items() if k not in ("hostname", "subdomain")}
    claims = dict.fromkeys((c.get("metadata") or {}).get("name", "") for c in spec.get("volumeClaimTemplates") or ())
    volumes = [{"name": name, "persistentVolumeClaim": {"claimName": name}} for name in claims]
    volumes += [volume for volume in pod.get("volumes") or () if volume.get("name") not in claims]
    return validate_pod_spec({**pod, "volumes": volumes}, "spec.template.spec")


def _stateful_update(strategy: Object) -> list[FieldError]:
    path = "spec.updateStrategy"
    kind = strategy.get("type", "")
    rolling = strategy.get("rollingUpdate")
    if kind == "OnDelete":
        if rolling is None:
            return []
        shown = struct(rolling, partition=0, maxUnavailable=None)
        return [invalid_value(f"{path}.rollingUpdate", shown, "only allowed for updateStrategy 'RollingUpdate'")]
    if kind == "RollingUpdate":
        return validate_rolling_ordinals(rolling or {}, f"{path}.rollingUpdate")
    shown = struct(strategy, type="", rollingUpdate=None)
    return [invalid_value(path, shown, "must be 'RollingUpdate' or 'OnDelete'")]


# --- DaemonSet --------------------------------------------------------------------------------------------------


_DAEMON_COUNTS = (
    "currentNumberScheduled", "numberMisscheduled", "desiredNumberScheduled", "numberReady", "observedGeneration",
    "updatedNumberScheduled", "numberAvailable", "numberUnavailable", "collisionCount",
)  # fmt: skip


#: Counts changes of the template; only the server sets it.
_TEMPLATE_GENERATION = "deprecated.daemonset.template.generation"


class DaemonSetStrategy(Workload):
    columns = (
        NAME,
        Column("Desired", at("status.desiredNumberScheduled", 0), "integer", description="Nodes that need the pod."),
        Column("Current", at("status.currentNumberScheduled", 0), "integer", description="Nodes that need the pod and have it."),
        Column("Ready", at("status.numberReady", 0), "integer", description="Nodes on which the pod is ready."),
        Column("Up-to-date", at("status.updatedNumberScheduled", 0), "integer", description="Nodes with the latest template."),
        Column("Available", at("status.numberAvailable", 0), "integer", description="Nodes on which the pod has been ready long enough."),
        Column("Node Selector", at("spec.template.spec.nodeSelector", None, labels_cell),
               description="The labels that a node needs to get the pod."),
        AGE,
        CONTAINERS,
        IMAGES,
        SELECTOR,
    )  # fmt: skip

    def default(self, obj: Object) -> None:
        spec = obj.setdefault("spec", {})
        strategy = spec.setdefault("updateStrategy", {})
        if not strategy.get("type"):
            strategy["type"] = "RollingUpdate"
        if strategy["type"] == "RollingUpdate":
            rolling = strategy.setdefault("rollingUpdate", {})
            rolling.setdefault("maxUnavailable", 1)
            rolling.setdefault("maxSurge", 0)
        spec.setdefault("revisionHistoryLimit", 10)
        default_template(spec.setdefault("template", {}))

    def prepare_for_create(self, obj: Object) -> None:
        super().prepare_for_create(obj)
        obj["metadata"].setdefault("annotations", {})[_TEMPLATE_GENERATION] = "1"

    def prepare_for_update(self, new: Object, old: Object) -> None:
        super().prepare_for_update(new, old)
        text = meta.annotations(old).get(_TEMPLATE_GENERATION, "")
        before = int(text) if text.isdecimal() and len(text) < 19 else 1
        changed = new["spec"].get("template") != old["spec"].get("template")
        new["metadata"].setdefault("annotations", {})[_TEMPLATE_GENERATION] = str(before + changed)

    def prepare_for_status_update(self, new: Object, old: Object) -> None:
        super().prepare_for_status_update(new, old)
        if generation := meta.annotations(old).get(_TEMPLATE_GENERATION):  # upstream keeps it in the spec
            new["metadata"].setdefault("annotations", {})[_TEMPLATE_GENERATION] = generation

    def rules(self, obj: Object) -> list[FieldError]:
        spec = obj["spec"]
        # A missing selector is reported only as a mismatch with the template's labels.
        found = validate_selector(spec, "spec", what="daemonset") if "selector" in spec else []
        found += validate_workload_template(spec, "spec", "DaemonSet")
        found += non_negative(spec, "spec", "minReadySeconds")
        found += _daemon_update(spec["updateStrategy"])
        return found + non_negative(spec, "spec", "revisionHistoryLimit")

    def update_rules(self, new: Object, old: Object) -> list[FieldError]:
        return selector_is_immutable(new, old)

    def status_rules(self, new: Object, old: Object) -> list[FieldError]:
        return non_negative(new.get("status") or {}, "status", *_DAEMON_COUNTS) + collisions_only_grow(new, old)


def _daemon_update(strategy: Object) -> list[FieldError]:
    path = "spec.updateStrategy"
    kind = strategy.get("type", "")
    if kind == "OnDelete":
        return []
    if kind != "RollingUpdate":
        shown = struct(strategy, type="", rollingUpdate=None)
        return [not_supported(path, shown, ("RollingUpdate", "OnDelete"))]
    if "rollingUpdate" not in strategy:
        return [required(f"{path}.rollingUpdate")]
    return validate_rolling_daemons(strategy["rollingUpdate"], f"{path}.rollingUpdate")


# --- ControllerRevision and PodTemplate -------------------------------------------------------------------------


def _controller(obj: Object, now: float) -> str:
    owner = meta.controller_of(obj)
    if owner is None:
        return "<none>"
    group = owner.get("apiVersion", "").rpartition("/")[0]
    return f"{owner.get('kind', '').lower()}{'.' if group else ''}{group}/{owner['name']}"


class ControllerRevisionStrategy(Strategy):
    columns = (
        NAME,
        Column("Controller", _controller, description="The workload that owns the revision."),
        Column("Revision", at("revision", 0), description="The revision number."),
        AGE,
    )  # fmt: skip

    def rules(self, obj: Object) -> list[FieldError]:
        found = [] if obj.get("data") is not None else [required("data", "data is mandatory")]
        if obj.get("revision", 0) < 0:
            found.append(invalid_value("revision", obj["revision"], NON_NEGATIVE))
        return found

    def update_rules(self, new: Object, old: Object) -> list[FieldError]:
        return unchanged(new, old, "", "data")


class PodTemplateStrategy(Strategy):
    has_generation = True
    columns = (
        NAME,
        Column("Containers", each_container("name", "template"), description="The template's container names."),
        Column("Images", each_container("image", "template"), description="The template's container images."),
        Column("Pod Labels", at("template.metadata.labels", None, labels_cell), description="The template's labels."),
    )  # fmt: skip

    def default(self, obj: Object) -> None:
        default_template(obj.setdefault("template", {}))

    def prepare_for_update(self, new: Object, old: Object) -> None:
        if new.get("template") != old.get("template"):
            new["metadata"]["generation"] = old["metadata"].get("generation", 0) + 1

    def rules(self, obj: Object) -> list[FieldError]:
        return validate_template(obj.get("template") or {}, "template")
