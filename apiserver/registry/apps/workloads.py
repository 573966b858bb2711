"""The strategies of Deployments, ReplicaSets, StatefulSets, DaemonSets, ReplicationControllers, ControllerRevisions and
PodTemplates.
"""

from typing import Any, Final, override

from minik8s.api.poddefaults import default_template
from minik8s.api.validation.objectmeta import NON_NEGATIVE
from minik8s.api.validation.pod_annotations import validate_profile_annotations
from minik8s.api.validation.pod_rules import validate_template, validate_template_metadata
from minik8s.api.validation.pvc_rules import validate_claim_spec
from minik8s.api.validation.rules import struct, unchanged, validate_non_negative
from minik8s.apimachinery import meta, names, v1
from minik8s.apimachinery.errors import (
    FieldError,
    forbidden_field,
    invalid_value,
    not_supported,
    required,
)
from minik8s.apimachinery.meta import ObjectT, ReadOnlyObject
from minik8s.apimachinery.schema import UndecodableKindError
from minik8s.apimachinery.table import Column, at
from minik8s.apiserver.migrations import keep_stored_pod_defaults, validate_unless_controlled
from minik8s.apiserver.registry.apps.annotations import (
    ROLLBACK_TO,
    check_rollback_is_number,
    parse_int_error,
    set_rollback,
)
from minik8s.apiserver.registry.apps.rolling import (
    validate_rolling_daemon_set,
    validate_rolling_stateful_set,
    validate_rolling_update,
)
from minik8s.apiserver.registry.apps.workload_status import (
    validate_at_most_replicas,
    validate_available_replicas,
    validate_collision_count,
)
from minik8s.apiserver.registry.core.apparmor import apparmor_warnings
from minik8s.apiserver.registry.core.pod_warnings import annotation_warnings, name_warnings, pod_warnings
from minik8s.apiserver.registry.core.volume_warnings import claim_warnings
from minik8s.apiserver.registry.strategy import AGE, NAME, Strategy
from minik8s.apiserver.registry.templated import (
    CONTAINERS,
    IMAGES,
    SELECTOR,
    each_container,
    labels_cell,
    selector_mismatch_error,
    validate_long_running,
    validate_selector,
    validate_selector_unchanged,
    validate_workload_template,
)
from minik8s.util.strconv import parse_int64


class Workload(Strategy[ObjectT]):
    """The base of kinds with a pod template, a status subresource, and a generation that counts spec changes."""

    has_status = True
    has_generation = True
    counts_annotations = False
    template_path = "spec.template"

    def template(self, obj: ObjectT) -> v1.PodTemplateSpec:
        """Return the pod template, or an empty one if a client left it out."""
        value: Any = obj
        for name in self.template_path.split("."):
            value = value.get(name) or {}
        return value

    @override
    def keep_stored_defaults(self, new: ObjectT, old: ObjectT) -> None:
        keep_stored_pod_defaults(self.template(new).get("spec") or {}, self.template(old).get("spec") or {})

    def _uncontrolled_errors(self, obj: ObjectT) -> list[FieldError]:
        return validate_unless_controlled(obj, self.template(obj), self.template_path)

    @override
    def prepare_for_update(self, new: ObjectT, old: ObjectT) -> None:
        super().prepare_for_update(new, old)
        # Deployments also count a change of annotations: rollback information used to live there.
        if self.counts_annotations and new["metadata"].get("annotations") != old["metadata"].get("annotations"):
            new["metadata"]["generation"] = old["metadata"].get("generation", 0) + 1

    @override
    def warnings(self, obj: ObjectT, old: ObjectT | None = None) -> list[str]:
        if old is not None and old["metadata"].get("generation") == obj["metadata"].get("generation"):
            return []
        check_name = old is None and self.resource.kind != "DaemonSet"
        warnings = name_warnings(obj, "Pod names and hostnames") if check_name else []
        return warnings + _template_warnings(self.template(obj), self.template_path)


def _template_warnings(template: v1.PodTemplateSpec, path: str) -> list[str]:
    warnings = pod_warnings(template.get("spec") or {}, f"{path}.spec")
    warnings += annotation_warnings(template, f"{path}.metadata")
    return warnings + apparmor_warnings(template, f"{path}.metadata")


def _ready_cell(obj: v1.Deployment | v1.StatefulSet, now: float) -> str:
    return f"{(obj.get('status') or {}).get('readyReplicas', 0)}/{(obj.get('spec') or {}).get('replicas', 0)}"


# --- Deployment -------------------------------------------------------------------------------------------------


class DeploymentStrategy(Workload[v1.Deployment]):
    counts_annotations = True
    columns = (
        NAME,
        Column("Ready", _ready_cell, description="Ready and desired replicas."),
        Column("Up-to-date", at("status.updatedReplicas", 0), description="Replicas with the latest template."),
        Column(
            "Available", at("status.availableReplicas", 0), description="Replicas that have been ready long enough."
        ),
        AGE,
        CONTAINERS,
        IMAGES,
        SELECTOR,
    )

    @override
    def default(self, obj: v1.Deployment) -> None:
        if (text := meta.annotations(obj).get(ROLLBACK_TO)) is not None:
            revision = parse_int64(text)
            set_rollback(obj, text if revision is None else str(revision))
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

    @override
    def prepare_for_create(self, obj: v1.Deployment) -> None:
        check_rollback_is_number(obj)
        super().prepare_for_create(obj)

    @override
    def prepare_for_update(self, new: v1.Deployment, old: v1.Deployment) -> None:
        check_rollback_is_number(new, meta.annotations(old).get(ROLLBACK_TO))
        super().prepare_for_update(new, old)

    @override
    def prepare_for_status_update(self, new: v1.Deployment, old: v1.Deployment) -> None:
        stored = meta.annotations(old).get(ROLLBACK_TO)
        check_rollback_is_number(new, stored)
        set_rollback(new, stored)
        super().prepare_for_status_update(new, old)
        if "labels" in old["metadata"]:
            new["metadata"]["labels"] = old["metadata"]["labels"]
        else:
            new["metadata"].pop("labels", None)

    @override
    def rules(self, obj: v1.Deployment) -> list[FieldError]:
        spec = obj["spec"]
        errors = validate_non_negative(spec, "spec", "replicas")
        errors += validate_selector(spec, "spec", what="deployment")
        errors += validate_workload_template(spec, "spec", "ReplicaSet") + self._uncontrolled_errors(obj)
        errors += _validate_deployment_strategy(spec["strategy"])
        errors += validate_non_negative(
            spec, "spec", "minReadySeconds", "revisionHistoryLimit", "progressDeadlineSeconds"
        )
        if (revision := parse_int64(meta.annotations(obj).get(ROLLBACK_TO, "")) or 0) < 0:
            errors.append(invalid_value("spec.rollback.version", revision, NON_NEGATIVE))
        deadline = spec.get("progressDeadlineSeconds")
        if deadline is not None and deadline <= spec.get("minReadySeconds", 0):
            detail = "must be greater than minReadySeconds"
            errors.append(invalid_value("spec.progressDeadlineSeconds", deadline, detail))
        return errors

    @override
    def update_rules(self, new: v1.Deployment, old: v1.Deployment) -> list[FieldError]:
        return validate_selector_unchanged(new, old)

    @override
    def status_rules(self, new: v1.Deployment, old: v1.Deployment) -> list[FieldError]:
        status = new.get("status") or {}
        fields: Final = ("observedGeneration", "replicas", "updatedReplicas", "readyReplicas", "availableReplicas")
        errors = validate_non_negative(
            status, "status", *fields, "unavailableReplicas", "terminatingReplicas", "collisionCount"
        )
        errors += validate_at_most_replicas(status, "updatedReplicas", "readyReplicas", "availableReplicas")
        return errors + validate_available_replicas(status, "readyReplicas") + validate_collision_count(new, old)


def _validate_deployment_strategy(strategy: v1.DeploymentStrategy) -> list[FieldError]:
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
    bad_value = struct(strategy, type="", rollingUpdate=None)
    return [not_supported("spec.strategy", bad_value, ("Recreate", "RollingUpdate"))]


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
)


def _validate_replica_counts(status: v1.ReplicaSetStatus | v1.ReplicationControllerStatus) -> list[FieldError]:
    fields: Final = ("replicas", "fullyLabeledReplicas", "readyReplicas", "availableReplicas", "observedGeneration")
    errors = validate_non_negative(status, "status", *fields, "terminatingReplicas")
    errors += validate_at_most_replicas(status, "fullyLabeledReplicas", "readyReplicas", "availableReplicas")
    return errors + validate_available_replicas(status, "readyReplicas")


def _replica_fields(obj: v1.ReplicaSet | v1.ReplicationController) -> dict[str, str]:
    return {"status.replicas": str((obj.get("status") or {}).get("replicas", 0))}


class ReplicaSetStrategy(Workload[v1.ReplicaSet]):
    columns = _REPLICA_COLUMNS
    selectable = ("status.replicas",)
    field_complaint = None

    @override
    def default(self, obj: v1.ReplicaSet) -> None:
        _default_replicated(obj.setdefault("spec", {}))

    @override
    def rules(self, obj: v1.ReplicaSet) -> list[FieldError]:
        spec = obj["spec"]
        errors = validate_non_negative(spec, "spec", "replicas", "minReadySeconds")
        errors += validate_selector(spec, "spec", what="deployment")
        return errors + validate_workload_template(spec, "spec", "ReplicaSet") + self._uncontrolled_errors(obj)

    @override
    def update_rules(self, new: v1.ReplicaSet, old: v1.ReplicaSet) -> list[FieldError]:
        return validate_selector_unchanged(new, old)

    @override
    def status_rules(self, new: v1.ReplicaSet, old: v1.ReplicaSet) -> list[FieldError]:
        return _validate_replica_counts(new.get("status") or {})

    @override
    def selectable_fields(self, obj: v1.ReplicaSet) -> dict[str, str]:
        return super().selectable_fields(obj) | _replica_fields(obj)


def _default_replicated(spec: v1.ReplicaSetSpec | v1.ReplicationControllerSpec) -> None:
    spec.setdefault("replicas", 1)
    if "template" in spec:
        default_template(spec["template"])


class ReplicationControllerStrategy(Workload[v1.ReplicationController]):
    """The strategy of ReplicationControllers, whose selector is a plain map that defaults to the template's labels."""

    selectable = ("status.replicas",)
    columns = (*_REPLICA_COLUMNS[:-1], SELECTOR._replace(cell=at("spec.selector", None, labels_cell)))

    @override
    def default(self, obj: v1.ReplicationController) -> None:
        _default_replicated(obj.setdefault("spec", {}))
        labels = ((obj["spec"].get("template") or {}).get("metadata") or {}).get("labels")
        if labels:
            obj["spec"].setdefault("selector", dict(labels))
            obj["metadata"].setdefault("labels", dict(labels))

    @override
    def rules(self, obj: v1.ReplicationController) -> list[FieldError]:
        spec = obj["spec"]
        errors = validate_non_negative(spec, "spec", "minReadySeconds", "replicas")
        selector = spec.get("selector") or {}
        if not selector:
            errors.append(required("spec.selector"))
        template = spec.get("template")
        if template is None:
            return [*errors, required("spec.template")]
        labels = (template.get("metadata") or {}).get("labels") or {}
        if any(labels.get(k) != v for k, v in selector.items()):
            errors.append(selector_mismatch_error(labels, "spec.template.metadata.labels"))
        errors += validate_template(template, "spec.template") + self._uncontrolled_errors(obj)
        return errors + validate_long_running(template, "spec.template.spec", "ReplicationController")

    @override
    def status_rules(self, new: v1.ReplicationController, old: v1.ReplicationController) -> list[FieldError]:
        return _validate_replica_counts(new.get("status") or {})

    @override
    def selectable_fields(self, obj: v1.ReplicationController) -> dict[str, str]:
        return super().selectable_fields(obj) | _replica_fields(obj)


# --- StatefulSet ------------------------------------------------------------------------------------------------

_STATEFUL_MUTABLE: Final = (
    "replicas", "ordinals", "template", "updateStrategy", "revisionHistoryLimit",
    "persistentVolumeClaimRetentionPolicy", "minReadySeconds",
)  # fmt: skip
_STATEFUL_IMMUTABLE = (
    "updates to statefulset spec for fields other than 'replicas', 'ordinals', 'template', 'updateStrategy', "
    "'revisionHistoryLimit', 'persistentVolumeClaimRetentionPolicy' and 'minReadySeconds' are forbidden"
)


class StatefulSetStrategy(Workload[v1.StatefulSet]):
    columns = (NAME, Column("Ready", _ready_cell, description="Ready and desired replicas."), AGE, CONTAINERS, IMAGES)

    @override
    def validate_name(self, name: str, prefix: bool) -> list[str]:
        """Require a DNS label, because the pods' host names derive from the StatefulSet's name."""
        return names.dns1123_label(names.mask_trailing_dash(name) if prefix else name)

    @override
    def validate(self, obj: v1.StatefulSet) -> list[FieldError]:
        # Checked only on creation: existing objects may have any service name.
        service = obj["spec"].get("serviceName", "")
        problems = names.dns1123_label(service) if service else []
        errors = super().validate(obj) + [invalid_value("spec.serviceName", service, problem) for problem in problems]
        for i, claim in enumerate(obj["spec"].get("volumeClaimTemplates") or ()):
            errors += validate_claim_spec(claim["spec"], f"spec.volumeClaimTemplates[{i}].spec")
        return errors + _validate_stateful_set_pod(obj["spec"])

    @override
    def default(self, obj: v1.StatefulSet) -> None:
        spec = obj.setdefault("spec", {})
        if not spec.get("podManagementPolicy"):
            spec["podManagementPolicy"] = "OrderedReady"
        strategy = spec.setdefault("updateStrategy", {})
        if not strategy.get("type"):
            strategy["type"] = "RollingUpdate"
            # Only here: a manifest that names the type must be able to change just that, to OnDelete.
            strategy.setdefault("rollingUpdate", {})
        if strategy["type"] == "RollingUpdate" and "rollingUpdate" in strategy:
            strategy["rollingUpdate"].setdefault("partition", 0)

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

    @override
    def rules(self, obj: v1.StatefulSet) -> list[FieldError]:
        spec = obj["spec"]
        errors: list[FieldError] = []
        policy = spec.get("podManagementPolicy", "")
        if policy not in ("OrderedReady", "Parallel"):
            detail = "must be 'OrderedReady' or 'Parallel'"
            errors.append(invalid_value("spec.podManagementPolicy", policy, detail))
        errors += _validate_stateful_set_strategy(spec["updateStrategy"])
        for field in ("whenDeleted", "whenScaled"):
            value = spec["persistentVolumeClaimRetentionPolicy"][field]
            if value not in ("Retain", "Delete"):
                field_path = f"spec.persistentVolumeClaimRetentionPolicy.{field}"
                errors.append(not_supported(field_path, value, ("Retain", "Delete")))
        errors += validate_non_negative(spec, "spec", "replicas", "minReadySeconds")
        errors += validate_non_negative(spec.get("ordinals") or {}, "spec.ordinals", "start")
        errors += validate_selector(spec, "spec", what="statefulset") + self._uncontrolled_errors(obj)
        return errors + validate_workload_template(spec, "spec", "StatefulSet", validate_template_metadata)

    @override
    def update_rules(self, new: v1.StatefulSet, old: v1.StatefulSet) -> list[FieldError]:
        spec: ReadOnlyObject = meta.omit(new["spec"], *_STATEFUL_MUTABLE)
        old_spec: ReadOnlyObject = meta.omit(old["spec"], *_STATEFUL_MUTABLE)
        errors = _validate_stateful_set_pod(new["spec"])
        if errors and _validate_stateful_set_pod(old["spec"]):
            errors = []  # stored by <= 0.6.0: it can still be scaled and repaired
        if any(self.differs(spec.get(f), old_spec.get(f), f"spec.{f}") for f in spec.keys() | old_spec.keys()):
            errors.append(forbidden_field("spec", _STATEFUL_IMMUTABLE))
        return errors

    @override
    def warnings(self, obj: v1.StatefulSet, old: v1.StatefulSet | None = None) -> list[str]:
        warnings = super().warnings(obj, old)
        for i, claim in enumerate(obj["spec"].get("volumeClaimTemplates") or ()):
            warnings += claim_warnings(claim["spec"], f"spec.volumeClaimTemplates[{i}]{'.Spec' if old else ''}")
        if obj["spec"]["revisionHistoryLimit"] < 0:
            effect = "a negative value retains all historical revisions; a value >= 0 is recommended"
            warnings.append(f"spec.revisionHistoryLimit: {effect}")
        return warnings

    @override
    def status_rules(self, new: v1.StatefulSet, old: v1.StatefulSet) -> list[FieldError]:
        status = new.get("status") or {}
        counts: Final = ("readyReplicas", "currentReplicas", "updatedReplicas", "availableReplicas")
        errors = validate_non_negative(status, "status", "replicas", *counts, "observedGeneration", "collisionCount")
        errors += validate_at_most_replicas(status, *counts)
        return errors + validate_available_replicas(status, "status.readyReplicas") + validate_collision_count(new, old)


def _validate_stateful_set_pod(spec: v1.StatefulSetSpec) -> list[FieldError]:
    """Validate a StatefulSet's pod template as the controller will use it: with a volume added for each
    ``volumeClaimTemplates`` entry, and without ``hostname`` and ``subdomain``, which the controller sets.
    """
    pod = meta.omit(spec["template"]["spec"], "hostname", "subdomain")
    claims = dict.fromkeys((c.get("metadata") or {}).get("name", "") for c in spec.get("volumeClaimTemplates") or ())
    volumes: list[v1.Volume] = [{"name": name, "persistentVolumeClaim": {"claimName": name}} for name in claims]
    volumes += [volume for volume in pod.get("volumes") or () if volume.get("name") not in claims]
    annotations = (spec["template"].get("metadata") or {}).get("annotations") or {}
    errors = validate_template({"spec": {**pod, "volumes": volumes}}, "spec.template")
    return errors + validate_profile_annotations(annotations, pod, "spec.template.spec")


def _validate_stateful_set_strategy(strategy: v1.StatefulSetUpdateStrategy) -> list[FieldError]:
    path = "spec.updateStrategy"
    kind = strategy.get("type", "")
    rolling = strategy.get("rollingUpdate")
    if kind == "OnDelete":
        if rolling is None:
            return []
        bad_value = struct(rolling, partition=0, maxUnavailable=None)
        return [invalid_value(f"{path}.rollingUpdate", bad_value, "only allowed for updateStrategy 'RollingUpdate'")]
    if kind == "RollingUpdate":
        return validate_rolling_stateful_set(rolling or {}, f"{path}.rollingUpdate")
    bad_value = struct(strategy, type="", rollingUpdate=None)
    return [invalid_value(path, bad_value, "must be 'RollingUpdate' or 'OnDelete'")]


# --- DaemonSet --------------------------------------------------------------------------------------------------


_DAEMON_COUNTS: Final = (
    "currentNumberScheduled", "numberMisscheduled", "desiredNumberScheduled", "numberReady", "observedGeneration",
    "updatedNumberScheduled", "numberAvailable", "numberUnavailable", "collisionCount",
)  # fmt: skip


#: Counts changes of the template. A client can set it only on creation, as a restore from a backup does.
_TEMPLATE_GENERATION = "deprecated.daemonset.template.generation"
_INT64_DIGITS = 19


def _template_generation(daemon_set: v1.DaemonSet) -> int:
    text = meta.annotations(daemon_set).get(_TEMPLATE_GENERATION, "")
    return max(int(text), 1) if text.isdecimal() and len(text) < _INT64_DIGITS else 1


class DaemonSetStrategy(Workload[v1.DaemonSet]):
    columns = (
        NAME,
        Column("Desired", at("status.desiredNumberScheduled", 0), "integer", description="Nodes that need the pod."),
        Column(
            "Current",
            at("status.currentNumberScheduled", 0),
            "integer",
            description="Nodes that need the pod and have it.",
        ),
        Column("Ready", at("status.numberReady", 0), "integer", description="Nodes on which the pod is ready."),
        Column(
            "Up-to-date",
            at("status.updatedNumberScheduled", 0),
            "integer",
            description="Nodes with the latest template.",
        ),
        Column(
            "Available",
            at("status.numberAvailable", 0),
            "integer",
            description="Nodes on which the pod has been ready long enough.",
        ),
        Column(
            "Node Selector",
            at("spec.template.spec.nodeSelector", None, labels_cell),
            description="The labels that a node needs to get the pod.",
        ),
        AGE,
        CONTAINERS,
        IMAGES,
        SELECTOR,
    )

    @override
    def default(self, obj: v1.DaemonSet) -> None:
        if parse_int64(generation := meta.annotations(obj).get(_TEMPLATE_GENERATION, "0")) is None:
            raise UndecodableKindError("DaemonSet", "v1", "DaemonSet", parse_int_error(generation))
        spec = obj.setdefault("spec", {})
        strategy = spec.setdefault("updateStrategy", {})
        if not strategy.get("type"):
            strategy["type"] = "RollingUpdate"
        if strategy["type"] == "RollingUpdate":
            rolling = strategy.setdefault("rollingUpdate", {})
            rolling.setdefault("maxUnavailable", 1)
            rolling.setdefault("maxSurge", 0)
        elif "rollingUpdate" in strategy:  # upstream's conversion writes both fields
            strategy["rollingUpdate"] = {"maxUnavailable": 0, "maxSurge": 0} | strategy["rollingUpdate"]
        spec.setdefault("revisionHistoryLimit", 10)
        default_template(spec.setdefault("template", {}))

    @override
    def prepare_for_create(self, obj: v1.DaemonSet) -> None:
        super().prepare_for_create(obj)
        obj["metadata"].setdefault("annotations", {})[_TEMPLATE_GENERATION] = str(_template_generation(obj))

    @override
    def prepare_for_update(self, new: v1.DaemonSet, old: v1.DaemonSet) -> None:
        super().prepare_for_update(new, old)
        old_generation = _template_generation(old)
        changed = self.differs(new["spec"].get("template"), old["spec"].get("template"), "spec.template")
        new["metadata"].setdefault("annotations", {})[_TEMPLATE_GENERATION] = str(old_generation + changed)

    @override
    def prepare_for_status_update(self, new: v1.DaemonSet, old: v1.DaemonSet) -> None:
        super().prepare_for_status_update(new, old)
        if generation := meta.annotations(old).get(_TEMPLATE_GENERATION):  # upstream keeps it in the spec
            new["metadata"].setdefault("annotations", {})[_TEMPLATE_GENERATION] = generation

    @override
    def rules(self, obj: v1.DaemonSet) -> list[FieldError]:
        spec = obj["spec"]
        # A missing selector is reported only as a mismatch with the template's labels.
        errors = validate_selector(spec, "spec", what="daemonset") if "selector" in spec else []
        errors += validate_workload_template(spec, "spec", "DaemonSet") + self._uncontrolled_errors(obj)
        errors += validate_non_negative(spec, "spec", "minReadySeconds")
        errors += _validate_daemon_set_strategy(spec["updateStrategy"])
        return errors + validate_non_negative(spec, "spec", "revisionHistoryLimit")

    @override
    def update_rules(self, new: v1.DaemonSet, old: v1.DaemonSet) -> list[FieldError]:
        return validate_selector_unchanged(new, old)

    @override
    def status_rules(self, new: v1.DaemonSet, old: v1.DaemonSet) -> list[FieldError]:
        return validate_non_negative(new.get("status") or {}, "status", *_DAEMON_COUNTS) + validate_collision_count(
            new, old
        )


def _validate_daemon_set_strategy(strategy: v1.DaemonSetUpdateStrategy) -> list[FieldError]:
    path = "spec.updateStrategy"
    kind = strategy.get("type", "")
    if kind == "OnDelete":
        return []
    if kind != "RollingUpdate":
        bad_value = struct(strategy, type="", rollingUpdate=None)
        return [not_supported(path, bad_value, ("RollingUpdate", "OnDelete"))]
    if "rollingUpdate" not in strategy:
        return [required(f"{path}.rollingUpdate")]
    return validate_rolling_daemon_set(strategy["rollingUpdate"], f"{path}.rollingUpdate")


# --- ControllerRevision and PodTemplate -------------------------------------------------------------------------


def _controller_cell(obj: v1.ControllerRevision, now: float) -> str:
    owner = meta.controller_of(obj)
    if owner is None:
        return "<none>"
    group = owner.get("apiVersion", "").rpartition("/")[0]
    return f"{owner.get('kind', '').lower()}{'.' if group else ''}{group}/{owner['name']}"


class ControllerRevisionStrategy(Strategy[v1.ControllerRevision]):
    columns = (
        NAME,
        Column("Controller", _controller_cell, description="The workload that owns the revision."),
        Column("Revision", at("revision", 0), description="The revision number."),
        AGE,
    )

    @override
    def rules(self, obj: v1.ControllerRevision) -> list[FieldError]:
        errors = [] if obj.get("data") is not None else [required("data", "data is mandatory")]
        if not errors and not isinstance(obj["data"], dict):
            errors.append(required("data", "data must be a valid JSON object"))
        if obj.get("revision", 0) < 0:
            errors.append(invalid_value("revision", obj["revision"], NON_NEGATIVE))
        return errors

    @override
    def update_rules(self, new: v1.ControllerRevision, old: v1.ControllerRevision) -> list[FieldError]:
        return unchanged(new, old, "", "data")


class PodTemplateStrategy(Strategy[v1.PodTemplate]):
    has_generation = True
    columns = (
        NAME,
        Column("Containers", each_container("name", "template"), description="The template's container names."),
        Column("Images", each_container("image", "template"), description="The template's container images."),
        Column("Pod Labels", at("template.metadata.labels", None, labels_cell), description="The template's labels."),
    )

    @override
    def default(self, obj: v1.PodTemplate) -> None:
        default_template(obj.setdefault("template", {}))

    @override
    def keep_stored_defaults(self, new: v1.PodTemplate, old: v1.PodTemplate) -> None:
        if spec := (new.get("template") or {}).get("spec"):
            keep_stored_pod_defaults(spec, old["template"]["spec"])

    @override
    def prepare_for_update(self, new: v1.PodTemplate, old: v1.PodTemplate) -> None:
        if self.differs(new.get("template"), old.get("template"), "template"):
            new["metadata"]["generation"] = old["metadata"].get("generation", 0) + 1

    @override
    def rules(self, obj: v1.PodTemplate) -> list[FieldError]:
        errors = validate_template(obj["template"], "template")
        return errors + validate_unless_controlled(obj, obj["template"], "template")

    @override
    def warnings(self, obj: v1.PodTemplate, old: v1.PodTemplate | None = None) -> list[str]:
        is_unchanged = old is not None and old["metadata"].get("generation") == obj["metadata"].get("generation")
        return [] if is_unchanged else _template_warnings(obj["template"], "template")
