"""Validation of Job specs: completions, parallelism, and failure and success policies. Upstream:
``pkg/apis/batch/validation``.
"""

import re
from typing import Final

from minik8s.api.validation.duplicates import repeated
from minik8s.api.validation.pod_rules import validate_template
from minik8s.api.validation.rules import Field, Items, Table, validate_non_negative
from minik8s.apimachinery import names, v1
from minik8s.apimachinery.errors import (
    OMITTED,
    FieldError,
    duplicate,
    invalid_value,
    not_supported,
    quote,
    required,
    too_long,
    too_many,
)

_NON_NEGATIVE_FIELDS: Final = (
    "parallelism", "completions", "activeDeadlineSeconds", "backoffLimit", "ttlSecondsAfterFinished",
    "backoffLimitPerIndex", "maxFailedIndexes",
)  # fmt: skip
_MAX_INDEXED_PARALLELISM = 100_000
#: Above this many completions, Jobs with per-index limits have tighter bounds.
_MANY_COMPLETIONS = 100_000
_MAX_PARALLELISM_WITH_MANY = 10_000
_MAX_FAILED_WITH_MANY = 10_000
_MAX_FAILED_INDEXES = 100_000
_MAX_RULES = 20
_MAX_EXIT_CODES = 255
_MAX_CONDITIONS = 20
_MAX_SUCCESS_RULES = 20
_MAX_INDEXES_LENGTH = 64 * 1024
_MANAGED_BY_LENGTH = 63
_ACTIONS = ("Count", "FailIndex", "FailJob", "Ignore")
_OPERATORS = ("In", "NotIn")
_STATUSES = ("False", "True", "Unknown")
_INTEGER = re.compile(r"[+-]?\d{1,19}", re.ASCII)
_PATH = re.compile(r"[A-Za-z0-9/\-._~%!$&'()*+,;=:]+")


def job_spec_warnings(spec: v1.JobSpec, path: str) -> list[str]:
    """Warn of an indexed Job whose completed indexes may not fit into its status."""
    is_many = spec.get("completions", 0) > _MANY_COMPLETIONS and spec.get("parallelism", 0) > _MAX_PARALLELISM_WITH_MANY
    if not is_many or spec.get("completionMode") != "Indexed":
        return []
    return [
        f"{path}: In Indexed Jobs with a number of completions higher than 10^5 and a parallelism higher than 10^4, "
        "Kubernetes might not be able to track completedIndexes when a big number of indexes fail"
    ]


def validate_job_spec(spec: v1.JobSpec, path: str) -> list[FieldError]:
    """Validate the spec of a Job, or of a CronJob's template. The caller validates the selector."""
    errors = validate_non_negative(spec, path, *_NON_NEGATIVE_FIELDS)
    if "maxFailedIndexes" in spec and "backoffLimitPerIndex" not in spec:
        errors.append(required(f"{path}.backoffLimitPerIndex", "when maxFailedIndexes is specified"))
    if "managedBy" in spec:
        errors += validate_domain_prefixed_path(spec["managedBy"], f"{path}.managedBy")
        if len(spec["managedBy"]) > _MANAGED_BY_LENGTH:
            errors.append(too_long(f"{path}.managedBy", _MANAGED_BY_LENGTH))

    mode = spec.get("completionMode", "NonIndexed")
    if mode not in ("NonIndexed", "Indexed"):
        errors.append(not_supported(f"{path}.completionMode", mode, ("NonIndexed", "Indexed")))
    elif mode == "Indexed":
        errors += _validate_indexed_job(spec, path)
    else:
        for field in ("backoffLimitPerIndex", "maxFailedIndexes"):
            if field in spec:
                errors.append(invalid_value(f"{path}.{field}", spec[field], "requires indexed completion mode"))

    template = spec.get("template") or {}
    if "podFailurePolicy" in spec:
        errors += _validate_failure_policy(spec, template.get("spec") or {}, f"{path}.podFailurePolicy")
    if "successPolicy" in spec:
        errors += _validate_success_policy(spec, mode, f"{path}.successPolicy")
    validate_replacement = _REPLACE_ONLY_FAILED if "podFailurePolicy" in spec else _REPLACE_ANY
    errors += validate_replacement(spec, path)
    errors += validate_template(template, f"{path}.template")
    return errors + _validate_restart_policy(spec, template, f"{path}.template.spec.restartPolicy")


_REPLACE_ANY = Table(Field("podReplacementPolicy", choices=("Failed", "TerminatingOrFailed")))
#: A failure policy must see a pod fail before the pod is replaced.
_REPLACE_ONLY_FAILED = Table(Field("podReplacementPolicy", choices=("Failed",)))


def _validate_restart_policy(spec: v1.JobSpec, template: v1.PodTemplateSpec, path: str) -> list[FieldError]:
    policy = (template.get("spec") or {}).get("restartPolicy", "")
    if policy in ("", "Always"):
        return [required(path, 'valid values: "OnFailure", "Never"')]
    if policy not in ("OnFailure", "Never"):
        return [not_supported(path, policy, ("OnFailure", "Never"))]
    if "podFailurePolicy" in spec and policy != "Never":
        return [invalid_value(path, policy, 'only "Never" is supported when podFailurePolicy is specified')]
    return []


def validate_domain_prefixed_path(value: str, path: str) -> list[FieldError]:
    """Validate a domain-prefixed path such as ``example.com/name``."""
    if not value:
        return [required(path)]
    domain, slash, rest = value.partition("/")
    if not slash or not domain or not rest:
        detail = 'must be a domain-prefixed path (such as "acme.io/foo")'
        return [invalid_value(path, value, detail)]
    errors = [invalid_value(path, domain, problem) for problem in names.dns1123_subdomain(domain)]
    if not _PATH.fullmatch(rest):
        detail = f"Invalid path (e.g. '/path' or '/path/subpath', regex used for validation is '{_PATH.pattern}')"
        errors.append(invalid_value(path, rest, detail))
    return errors


def _validate_indexed_job(spec: v1.JobSpec, path: str) -> list[FieldError]:
    """Validate the bounds on an indexed Job's completions, parallelism and failed indexes."""
    completions = spec.get("completions")
    parallelism = spec.get("parallelism")
    max_failed = spec.get("maxFailedIndexes")
    errors: list[FieldError] = []
    if completions is None:
        errors.append(required(f"{path}.completions", "when completion mode is Indexed"))
    if parallelism is not None and parallelism > _MAX_INDEXED_PARALLELISM:
        detail = f"must be less than or equal to {_MAX_INDEXED_PARALLELISM} when completion mode is Indexed"
        errors.append(invalid_value(f"{path}.parallelism", parallelism, detail))
    if completions is not None and max_failed is not None and max_failed > completions:
        detail = "must be less than or equal to completions"
        errors.append(invalid_value(f"{path}.maxFailedIndexes", max_failed, detail))
    if max_failed is not None and max_failed > _MAX_FAILED_INDEXES:
        detail = f"must be less than or equal to {_MAX_FAILED_INDEXES}"
        errors.append(invalid_value(f"{path}.maxFailedIndexes", max_failed, detail))
    if completions is None or completions <= _MANY_COMPLETIONS or "backoffLimitPerIndex" not in spec:
        return errors

    when = f"when completions are above {_MANY_COMPLETIONS} and used with backoff limit per index"
    if max_failed is None:
        detail = f"must be specified when completions is above {_MANY_COMPLETIONS}"
        errors.append(required(f"{path}.maxFailedIndexes", detail))
    if parallelism is not None and parallelism > _MAX_PARALLELISM_WITH_MANY:
        detail = f"must be less than or equal to {_MAX_PARALLELISM_WITH_MANY} {when}"
        errors.append(invalid_value(f"{path}.parallelism", parallelism, detail))
    if max_failed is not None and max_failed > _MAX_FAILED_WITH_MANY:
        detail = f"must be less than or equal to {_MAX_FAILED_WITH_MANY} {when}"
        errors.append(invalid_value(f"{path}.maxFailedIndexes", max_failed, detail))
    return errors


# --- podFailurePolicy -------------------------------------------------------------------------------------------


def _valid_values(values: tuple[str, ...]) -> str:
    return "valid values: [" + " ".join(map(quote, values)) + "]"


def _validate_failure_policy(spec: v1.JobSpec, pod: v1.PodSpec, path: str) -> list[FieldError]:
    """Validate a ``podFailurePolicy``. Each rule matches either exit codes or pod conditions."""
    rules = spec["podFailurePolicy"].get("rules") or []
    errors = [too_many(f"{path}.rules", len(rules), _MAX_RULES)] if len(rules) > _MAX_RULES else []
    containers = (*(pod.get("containers") or ()), *(pod.get("initContainers") or ()))
    container_names = {container.get("name") for container in containers}
    for i, rule in enumerate(rules):
        item_path = f"{path}.rules[{i}]"
        action = rule.get("action", "")
        if not action:
            errors.append(required(f"{item_path}.action", _valid_values(_ACTIONS)))
        elif action == "FailIndex" and "backoffLimitPerIndex" not in spec:
            errors.append(invalid_value(f"{item_path}.action", action, "requires the backoffLimitPerIndex to be set"))
        elif action not in _ACTIONS:
            errors.append(not_supported(f"{item_path}.action", action, _ACTIONS))
        if "onExitCodes" in rule:
            errors += _validate_exit_codes(rule["onExitCodes"], container_names, f"{item_path}.onExitCodes")

        conditions = rule.get("onPodConditions") or []
        if len(conditions) > _MAX_CONDITIONS:
            errors.append(too_many(f"{item_path}.onPodConditions", len(conditions), _MAX_CONDITIONS))
        errors += _PATTERNS(rule, item_path)
        if "onExitCodes" in rule and conditions:
            detail = "specifying both OnExitCodes and OnPodConditions is not supported"
            errors.append(invalid_value(item_path, OMITTED, detail))
        elif "onExitCodes" not in rule and not conditions:
            detail = "specifying one of OnExitCodes and OnPodConditions is required"
            errors.append(invalid_value(item_path, OMITTED, detail))
    return errors


_PATTERN = Table(
    Field("type", form=names.qualified_name, unset=""),
    Field("status", need=_valid_values(_STATUSES), choices=_STATUSES),
)


_PATTERNS = Items("onPodConditions", rule=_PATTERN)
_OPERATOR = Table(Field("operator", need=_valid_values(_OPERATORS), choices=_OPERATORS))


def _validate_exit_codes(
    requirement: v1.PodFailurePolicyOnExitCodesRequirement, container_names: set[str | None], path: str
) -> list[FieldError]:
    """Validate an ``onExitCodes`` requirement, whose values must be distinct and sorted."""
    operator = requirement.get("operator", "")
    values = requirement.get("values") or []
    errors = _OPERATOR(requirement, path)
    name = requirement.get("containerName")
    if name is not None and name not in container_names:
        detail = "must be one of the container or initContainer names in the pod template"
        errors.append(invalid_value(f"{path}.containerName", name, detail))
    if not values:
        errors.append(invalid_value(f"{path}.values", values, "at least one value is required"))
    elif len(values) > _MAX_EXIT_CODES:
        errors.append(too_many(f"{path}.values", len(values), _MAX_EXIT_CODES))
    for i, (value, is_duplicate) in enumerate(zip(values, repeated(values), strict=True)):
        if operator == "In" and value == 0:
            errors.append(invalid_value(f"{path}.values[{i}]", value, "must not be 0 for the In operator"))
        if is_duplicate:
            errors.append(duplicate(f"{path}.values[{i}]", value))
    if values != sorted(values):
        errors.append(invalid_value(f"{path}.values", values, "must be ordered"))
    return errors


# --- successPolicy ----------------------------------------------------------------------------------------------


def _validate_success_policy(spec: v1.JobSpec, mode: str, path: str) -> list[FieldError]:
    policy = spec["successPolicy"]
    completions = spec.get("completions")
    if mode != "Indexed":
        return [invalid_value(path, policy, "requires indexed completion mode")]
    rules = policy.get("rules") or []
    errors: list[FieldError] = []
    if not rules:
        detail = "at least one rules must be specified when the successPolicy is specified"
        errors.append(required(f"{path}.rules", detail))
    if len(rules) > _MAX_SUCCESS_RULES:
        errors.append(too_many(f"{path}.rules", len(rules), _MAX_SUCCESS_RULES))
    if completions is not None:
        for i, rule in enumerate(rules):
            errors += _validate_success_rule(rule, completions, f"{path}.rules[{i}]")
    return errors


def _validate_success_rule(rule: v1.SuccessPolicyRule, completions: int, path: str) -> list[FieldError]:
    """Validate one rule of a ``successPolicy``, whose count must be reachable with its indexes."""
    count = rule.get("succeededCount")
    indexes = rule.get("succeededIndexes")
    errors: list[FieldError] = []
    if count is None and indexes is None:
        errors.append(required(path, "at least one of succeededCount or succeededIndexes must be specified"))
    index_count = 0
    if indexes is not None:
        if len(indexes) > _MAX_INDEXES_LENGTH:
            errors.append(too_long(f"{path}.succeededIndexes", _MAX_INDEXES_LENGTH))
        try:
            index_count = count_indexes(indexes, completions)
        except ValueError as error:
            detail = f"error parsing succeededIndexes: {error}"
            errors.append(invalid_value(f"{path}.succeededIndexes", indexes, detail))

    if count is not None:
        errors += validate_non_negative(rule, path, "succeededCount")
        if count > completions:
            detail = f"must be less than or equal to {completions} (the number of specified completions)"
            errors.append(invalid_value(f"{path}.succeededCount", count, detail))
        if indexes is not None and count > index_count:
            detail = (
                f"must be less than or equal to {index_count} "
                "(the number of indexes in the specified succeededIndexes field)"
            )
            errors.append(invalid_value(f"{path}.succeededCount", count, detail))
    return errors


def count_indexes(text: str, completions: int) -> int:
    """Count the indexes in a list such as ``1,3-5``. Raise ValueError if it is malformed or has an index not below
    ``completions``.
    """
    total = 0
    last = None
    for interval in text.split(",") if text else ():
        low, *high = interval.split("-")
        if len(high) > 1:
            raise ValueError(
                f"the fragment {quote(interval)} violates the requirement that an index interval can have at most two "
                "parts separated by '-'"
            )
        start = _parse_index(low, completions)
        end = _parse_index(high[0], completions) if high else start
        if high and start >= end:
            raise ValueError(f"non-increasing order, previous: {start}, current: {end}")
        if last is not None and last >= start:
            raise ValueError(f"non-increasing order, previous: {last}, current: {start}")
        total += end - start + 1
        last = end
    return total


def _parse_index(text: str, completions: int) -> int:
    if not _INTEGER.fullmatch(text):
        raise ValueError(f"cannot convert string to integer for index: {quote(text)}")
    if int(text) >= completions:
        raise ValueError(f"too large index: {quote(text)}")
    return int(text)
