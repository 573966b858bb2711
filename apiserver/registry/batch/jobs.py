"""The strategies of Jobs and CronJobs. Upstream: ``pkg/registry/batch``."""

import re
from typing import Final, override

from minik8s.api.poddefaults import default_template
from minik8s.api.validation import objectmeta
from minik8s.api.validation.job_rules import job_spec_warnings, validate_job_spec
from minik8s.api.validation.objectmeta import IMMUTABLE
from minik8s.api.validation.rules import Field, Table, validate_non_negative
from minik8s.apimachinery import cron, duration, meta, names, v1
from minik8s.apimachinery.errors import FieldError, invalid_value, not_supported, required
from minik8s.apimachinery.meta import condition_is_true
from minik8s.apimachinery.selectors import validate_label_selector
from minik8s.apimachinery.table import Column, at
from minik8s.apiserver.registry.apps.workloads import Workload
from minik8s.apiserver.registry.batch.job_status import validate_job_status
from minik8s.apiserver.registry.strategy import AGE, NAME
from minik8s.apiserver.registry.templated import (
    CONTAINERS,
    IMAGES,
    SELECTOR,
    each_container,
    selector_cell,
    selector_mismatch_error,
    selects,
)

_UID_LABEL = "batch.kubernetes.io/controller-uid"
_NAME_LABEL = "batch.kubernetes.io/job-name"
_LEGACY_UID_LABEL = "controller-uid"
_LEGACY_NAME_LABEL = "job-name"
_MAX_INT32 = 2**31 - 1
_DEFAULT_BACKOFF_LIMIT = 6
_MAX_CRONJOB_NAME = 52
_CONCURRENCY = Table(Field("concurrencyPolicy", choices=("Allow", "Forbid", "Replace")))


def _completions_cell(obj: v1.Job, now: float) -> str:
    spec = obj.get("spec") or {}
    succeeded = (obj.get("status") or {}).get("succeeded", 0)
    if "completions" in spec:
        return f"{succeeded}/{spec['completions']}"
    parallel = spec.get("parallelism", 0)
    return f"{succeeded}/1 of {parallel}" if parallel > 1 else f"{succeeded}/1"


class JobStrategy(Workload[v1.Job]):
    selectable = ("status.successful",)
    field_complaint = 'field label "{}" not supported for Job'
    columns = (
        NAME,
        Column("Status", lambda obj, now: _job_status(obj), description="The state of the Job."),
        Column("Completions", _completions_cell, description="Succeeded and required pods."),
        Column(
            "Duration",
            lambda obj, now: _job_duration(obj, now),
            description="How long the Job has run.",
        ),
        AGE,
        CONTAINERS,
        IMAGES,
        SELECTOR,
    )

    @override
    def default(self, obj: v1.Job) -> None:
        spec = obj.setdefault("spec", {})
        if "completions" not in spec and "parallelism" not in spec:
            spec["completions"] = 1
        spec.setdefault("parallelism", 1)
        spec.setdefault("manualSelector", False)
        spec.setdefault("backoffLimit", _MAX_INT32 if "backoffLimitPerIndex" in spec else _DEFAULT_BACKOFF_LIMIT)
        default_job_spec(spec)
        labels = (spec["template"].get("metadata") or {}).get("labels")
        if labels and not obj["metadata"].get("labels"):
            obj["metadata"]["labels"] = labels  # shared, so that a new Job gets the generated labels too

    @override
    def prepare_for_create(self, obj: v1.Job) -> None:
        super().prepare_for_create(obj)
        if not obj["spec"].get("manualSelector"):
            _generate_selector(obj)

    @override
    def warnings(self, obj: v1.Job, old: v1.Job | None = None) -> list[str]:
        return super().warnings(obj, old) + (job_spec_warnings(obj["spec"], "spec") if old is None else [])

    @override
    def rules(self, obj: v1.Job) -> list[FieldError]:
        spec = obj["spec"]
        selector = spec.get("selector")
        labels = (spec["template"].get("metadata") or {}).get("labels") or {}
        if selector is None or spec.get("manualSelector"):
            errors = []
        else:
            errors = _validate_generated_selector(obj, selector, labels)
        errors += validate_job_spec(spec, "spec") + self._uncontrolled_errors(obj)
        if selector is None:
            errors += [required("spec.selector")]
        else:
            errors += validate_label_selector(selector, "spec.selector")
        if not selects(selector, labels):
            errors.append(selector_mismatch_error(labels, "spec.template.metadata.labels"))

        # An indexed Job's name must leave room for the index in its pods' host names.
        name = obj["metadata"].get("name", "")
        if spec.get("completionMode") == "Indexed" and (spec.get("completions") or 0) > 0:
            longest = f"{name}-{spec['completions'] - 1}"
            if names.dns1123_label(longest):
                detail = f"will not able to create pod with invalid DNS label: {longest}"
                errors.append(invalid_value("metadata.name", name, detail))
        return errors

    @override
    def update_rules(self, new: v1.Job, old: v1.Job) -> list[FieldError]:
        spec = new["spec"]
        old_spec = old["spec"]
        errors = _validate_completions_update(spec, old_spec)
        errors += self.immutable(new, old, "spec.selector")
        template = old_spec["template"]
        if _is_at_rest(old):
            template = _with_scheduling_directives(template, spec["template"])
            template = _with_resources(template, spec["template"])
        if self.differs(spec["template"], template, "spec.template"):
            errors.append(invalid_value("spec.template", spec["template"], IMMUTABLE))
        fields: Final = (
            "spec.completionMode", "spec.podFailurePolicy", "spec.backoffLimitPerIndex", "spec.managedBy",
            "spec.successPolicy",
        )  # fmt: skip
        return errors + self.immutable(new, old, *fields)

    @override
    def status_rules(self, new: v1.Job, old: v1.Job) -> list[FieldError]:
        return validate_job_status(new, old)

    @override
    def selectable_fields(self, obj: v1.Job) -> dict[str, str]:
        succeeded = (obj.get("status") or {}).get("succeeded", 0)
        return {**super().selectable_fields(obj), "status.successful": str(succeeded)}


def _validate_completions_update(spec: v1.JobSpec, old_spec: v1.JobSpec) -> list[FieldError]:
    """Validate a change of ``completions``. Only an indexed Job allows one, together with ``parallelism``."""
    completions = spec.get("completions")
    if completions == old_spec.get("completions"):
        return []
    if spec.get("completionMode") != "Indexed":
        return [invalid_value("spec.completions", completions, IMMUTABLE)]
    if completions is None or completions == spec.get("parallelism"):
        return []
    return [invalid_value("spec.completions", completions, "can only be modified in tandem with spec.parallelism")]


def _is_at_rest(job: v1.Job) -> bool:
    """Return whether a Job is suspended and has no active pods, so that parts of its pod template may change."""
    status = job.get("status") or {}
    has_stopped = not status.get("startTime") or condition_is_true(job, "Suspended")
    return bool(job["spec"].get("suspend")) and has_stopped and not status.get("active")


def _with_resources(template: v1.PodTemplateSpec, new: v1.PodTemplateSpec) -> v1.PodTemplateSpec:
    """Return the stored pod ``template`` of a Job with the containers' resources taken from ``new``."""
    spec = template["spec"].copy()
    for field in ("containers", "initContainers"):
        wanted = (new.get("spec") or {}).get(field) or ()
        stored = spec.get(field) or ()
        if stored and len(wanted) == len(stored):
            pairs = zip(stored, wanted, strict=True)
            spec[field] = [{**old, "resources": container.get("resources") or {}} for old, container in pairs]
    return {**template, "spec": spec}


_SCHEDULING_FIELDS: Final = ("nodeSelector", "tolerations", "schedulingGates")


def _with_scheduling_directives(template: v1.PodTemplateSpec, new: v1.PodTemplateSpec) -> v1.PodTemplateSpec:
    """Return the stored pod ``template`` of a Job with those fields taken from ``new`` that may change while the Job is
    suspended.

    They are the node selector, node affinity, tolerations, scheduling gates, labels and annotations.
    """
    spec = meta.omit(template["spec"], *_SCHEDULING_FIELDS, "affinity")
    new_spec = new.get("spec") or {}
    meta.copy_fields(spec, new_spec, *_SCHEDULING_FIELDS)
    affinity = meta.omit(template["spec"].get("affinity") or {}, "nodeAffinity")
    if "nodeAffinity" in (new_spec.get("affinity") or {}):
        affinity["nodeAffinity"] = new_spec["affinity"]["nodeAffinity"]
    if affinity or new_spec.get("affinity") == {}:
        spec["affinity"] = affinity

    result = template.copy()
    metadata = meta.omit(template.get("metadata") or {}, "labels", "annotations")
    meta.copy_fields(metadata, new.get("metadata") or {}, "labels", "annotations")
    if metadata or "metadata" in new:
        result["metadata"] = metadata
    result["spec"] = spec
    return result


def default_job_spec(spec: v1.JobSpec) -> None:
    """Set the defaults of a Job's spec."""
    spec.setdefault("completionMode", "NonIndexed")
    spec.setdefault("suspend", False)
    spec.setdefault("podReplacementPolicy", "Failed" if "podFailurePolicy" in spec else "TerminatingOrFailed")
    _default_nested(spec)


def _default_nested(spec: v1.JobSpec) -> None:
    """Set the defaults of the types inside a Job's spec, which a CronJob's template gets too."""
    for rule in (spec.get("podFailurePolicy") or {}).get("rules") or ():
        for pattern in rule.get("onPodConditions") or ():
            pattern["status"] = pattern.get("status") or "True"
    default_template(spec.setdefault("template", {}))


def _generated_labels(job: v1.Job) -> dict[str, str]:
    uid = job["metadata"].get("uid", "")
    name = job["metadata"].get("name", "")
    return {_LEGACY_UID_LABEL: uid, _LEGACY_NAME_LABEL: name, _UID_LABEL: uid, _NAME_LABEL: name}


def _validate_generated_selector(job: v1.Job, selector: v1.LabelSelector, labels: dict[str, str]) -> list[FieldError]:
    """Validate that a Job without ``manualSelector`` has the pod template labels generated from its name and UID, and a
    selector that matches them.
    """
    errors = []
    path = "spec.template.metadata.labels"
    for key, value in _generated_labels(job).items():
        if key not in labels:
            errors.append(required(f"{path}[{key}]", f"must be '{value}'"))
        elif labels[key] != value:
            errors.append(invalid_value(f"{path}[{key}]", labels, f"must be '{value}'"))
    if not selects(selector, _generated_labels(job)):
        errors.append(invalid_value("spec.selector", selector, "`selector` not auto-generated"))
    return errors


def _generate_selector(job: v1.Job) -> None:
    """Add a selector and pod template labels based on the Job's UID, so that no two Jobs share pods. Values that the
    client set are not overwritten, so that validation can reject them.
    """
    labels = job["spec"]["template"].setdefault("metadata", {}).setdefault("labels", {})
    for key, value in _generated_labels(job).items():
        labels.setdefault(key, value)
    job["spec"].setdefault("selector", {}).setdefault("matchLabels", {}).setdefault(_UID_LABEL, job["metadata"]["uid"])
    if not job["metadata"].get("labels") or job["metadata"]["labels"] is labels:
        job["metadata"]["labels"] = dict(labels)  # defaulting ran before these labels existed


def _job_status(job: v1.Job) -> str:
    for condition in ("Complete", "Failed"):
        if meta.condition_is_true(job, condition):
            return condition
    if job["metadata"].get("deletionTimestamp"):
        return "Terminating"
    for condition in ("Suspended", "FailureTarget", "SuccessCriteriaMet"):
        if meta.condition_is_true(job, condition):
            return condition
    return "Running"


def _job_duration(job: v1.Job, now: float) -> str:
    status = job.get("status") or {}
    if not status.get("startTime"):
        return ""
    end = meta.parse_time(status["completionTime"]) if status.get("completionTime") else now
    return duration.human(end - meta.parse_time(status["startTime"]))


# --- CronJob ----------------------------------------------------------------------------------------------------

_ZONE_PART = re.compile(r"[A-Za-z.\-_0-9+]{1,14}")


def _last_schedule(obj: v1.CronJob, now: float) -> str:
    last = (obj.get("status") or {}).get("lastScheduleTime")
    return duration.age(last, now) if last else "<none>"


class CronJobStrategy(Workload[v1.CronJob]):
    template_path = "spec.jobTemplate.spec.template"
    columns = (
        NAME,
        Column("Schedule", at("spec.schedule"), description="When Jobs start, as a cron expression."),
        Column("Timezone", at("spec.timeZone", "<none>"), description="The time zone of the schedule."),
        Column("Suspend", at("spec.suspend", False, str), "boolean", description="Whether new Jobs are held back."),
        Column("Active", at("status.active", (), len), "integer", description="The number of running Jobs."),
        Column("Last Schedule", _last_schedule, description="Time since a Job was last started."),
        AGE,
        CONTAINERS._replace(cell=each_container("name", "spec.jobTemplate.spec.template")),
        IMAGES._replace(cell=each_container("image", "spec.jobTemplate.spec.template")),
        SELECTOR._replace(cell=at("spec.jobTemplate.spec.selector", None, selector_cell)),
    )

    @override
    def validate(self, obj: v1.CronJob) -> list[FieldError]:
        """Validate a new CronJob, whose name must leave room for the eleven characters appended to name each Job."""
        name = obj["metadata"].get("name", "")
        errors = super().validate(obj) + _validate_time_zone(obj["spec"], None)
        if len(name) > _MAX_CRONJOB_NAME:
            errors.append(invalid_value("metadata.name", name, names.max_length(_MAX_CRONJOB_NAME)))
        return errors

    @override
    def validate_update(self, new: v1.CronJob, old: v1.CronJob) -> list[FieldError]:
        errors = objectmeta.validate_update(new["metadata"], old["metadata"])
        return (
            errors
            + _validate_schedule(new["spec"], old["spec"])
            + _validate_time_zone(new["spec"], old["spec"])
            + self._validate_spec(new)
        )

    @override
    def default(self, obj: v1.CronJob) -> None:
        spec = obj.setdefault("spec", {})
        if not spec.get("concurrencyPolicy"):
            spec["concurrencyPolicy"] = "Allow"
        spec.setdefault("suspend", False)
        spec.setdefault("successfulJobsHistoryLimit", 3)
        spec.setdefault("failedJobsHistoryLimit", 1)
        _default_nested(spec.setdefault("jobTemplate", {}).setdefault("spec", {}))

    @override
    def rules(self, obj: v1.CronJob) -> list[FieldError]:
        return _validate_schedule(obj["spec"], None) + self._validate_spec(obj)

    def _validate_spec(self, obj: v1.CronJob) -> list[FieldError]:
        spec = obj["spec"]
        path = "spec.jobTemplate.spec"
        errors = validate_non_negative(spec, "spec", "startingDeadlineSeconds")
        errors += _CONCURRENCY(spec, "spec")
        template = spec["jobTemplate"].get("spec") or {}
        errors += validate_job_spec(template, path) + self._uncontrolled_errors(obj)
        if "selector" in template:
            errors.append(invalid_value(f"{path}.selector", template["selector"], "`selector` will be auto-generated"))
        if template.get("manualSelector"):
            errors.append(not_supported(f"{path}.manualSelector", True, ("nil", "false")))
        return errors + validate_non_negative(spec, "spec", "successfulJobsHistoryLimit", "failedJobsHistoryLimit")


def _validate_schedule(spec: v1.CronJobSpec, old_spec: v1.CronJobSpec | None) -> list[FieldError]:
    schedule = spec.get("schedule", "")
    if not schedule:
        return [required("spec.schedule")]
    errors: list[FieldError] = []
    if problem := cron.problem(schedule):
        errors.append(invalid_value("spec.schedule", schedule, problem))
    # CronJobs that predate ``timeZone`` may keep a zone in their schedule.
    had_zone = old_spec is not None and "TZ" in old_spec.get("schedule", "")
    if "TZ" in schedule and not had_zone:
        detail = "cannot use TZ or CRON_TZ in schedule, use timeZone field instead"
        errors.append(invalid_value("spec.schedule", schedule, detail))
    elif "TZ" in schedule and "timeZone" in spec:
        detail = "cannot use both timeZone field and TZ or CRON_TZ in schedule"
        errors.append(invalid_value("spec.schedule", schedule, detail))
    return errors


def _validate_time_zone(spec: v1.CronJobSpec, old_spec: v1.CronJobSpec | None) -> list[FieldError]:
    """Validate a CronJob's ``timeZone`` against the IANA database, unless it is unchanged."""
    zone = spec.get("timeZone")
    path = "spec.timeZone"
    if zone is None or (old_spec is not None and old_spec.get("timeZone") == zone):
        return []
    if not zone:
        return [invalid_value(path, zone, "timeZone must be nil or non-empty string")]
    parts = zone.split("/")
    if any(part in (".", "..") or part.startswith("-") or not _ZONE_PART.fullmatch(part) for part in parts):
        return [invalid_value(path, zone, f"unknown time zone {zone}")]
    if zone.lower() == "local":
        detail = "timeZone must be an explicit time zone as defined in https://www.iana.org/time-zones"
        return [invalid_value(path, zone, detail)]
    try:
        cron.load_zone(zone)
    except cron.ScheduleError:
        return [invalid_value(path, zone, f"unknown time zone {zone}")]
    return []
