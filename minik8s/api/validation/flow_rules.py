"""Validation of FlowSchemas and PriorityLevelConfigurations. Upstream: ``pkg/apis/flowcontrol/validation``."""

import math
from math import inf

from minik8s.api.validation.duplicates import repeated
from minik8s.api.validation.rules import Field, Table, struct
from minik8s.apimachinery import names, v1
from minik8s.apimachinery.errors import (
    FieldError,
    duplicate,
    forbidden_field,
    invalid_value,
    not_supported,
    required,
)

_VERBS = ("create", "delete", "deletecollection", "get", "list", "patch", "proxy", "update", "watch")
_SUBJECTS = {"Group": "group", "ServiceAccount": "serviceAccount", "User": "user"}
_MAX_PRECEDENCE = 10_000
_MAX_QUEUES = 10_000_000
_HASH_BITS = 60


# --- FlowSchema -------------------------------------------------------------------------------------------------


def validate_flow_schema(spec: v1.FlowSchemaSpec, name: str, path: str) -> list[FieldError]:
    field_path = f"{path}.matchingPrecedence"
    precedence = spec["matchingPrecedence"]
    errors: list[FieldError] = []
    if precedence <= 0:
        errors.append(invalid_value(field_path, precedence, "must be a positive value"))
    if precedence > _MAX_PRECEDENCE:
        errors.append(invalid_value(field_path, precedence, f"must not be greater than {_MAX_PRECEDENCE}"))
    if precedence == 1 and name != "exempt":
        detail = "only the schema named 'exempt' may have matchingPrecedence 1"
        errors.append(invalid_value(field_path, precedence, detail))

    method = spec.get("distinguisherMethod")
    if method is not None and method.get("type") not in ("ByNamespace", "ByUser"):
        bad_value = struct(method, type="")
        errors.append(not_supported(f"{path}.distinguisherMethod.type", bad_value, ("ByNamespace", "ByUser")))
    level = (spec.get("priorityLevelConfiguration") or {}).get("name", "")
    field_path = f"{path}.priorityLevelConfiguration.name"
    if not level:
        errors.append(required(field_path, "must reference a priority level"))
    else:
        errors += [invalid_value(field_path, level, problem) for problem in names.dns1123_subdomain(level)]
    for i, rule in enumerate(spec.get("rules") or ()):
        errors += _validate_rule(rule, f"{path}.rules[{i}]")
    return errors


def _validate_rule(rule: v1.PolicyRulesWithSubjects, path: str) -> list[FieldError]:
    errors: list[FieldError] = []
    if not rule.get("subjects"):
        errors.append(required(f"{path}.subjects", "subjects must contain at least one value"))
    for i, subject in enumerate(rule.get("subjects") or ()):
        errors += _validate_subject(subject, f"{path}.subjects[{i}]")
    if not rule.get("resourceRules") and not rule.get("nonResourceRules"):
        errors.append(required(path, "at least one of resourceRules and nonResourceRules has to be non-empty"))
    for i, resources in enumerate(rule.get("resourceRules") or ()):
        errors += _validate_resource_rule(resources, f"{path}.resourceRules[{i}]")
    for i, urls in enumerate(rule.get("nonResourceRules") or ()):
        errors += _validate_url_rule(urls, f"{path}.nonResourceRules[{i}]")
    return errors


def _validate_subject(subject: v1.FlowSubject, path: str) -> list[FieldError]:
    """Validate a rule's subject, which must set only the field that its ``kind`` names."""
    kind = subject.get("kind", "")
    if kind not in _SUBJECTS:
        return [not_supported(f"{path}.kind", kind, tuple(_SUBJECTS))]
    field = _SUBJECTS[kind]
    details = subject.get(field)
    field_path = f"{path}.{field}"
    if details is None:
        errors = [required(field_path, f"{field} is required when subject kind is '{kind}'")]
    else:
        errors = [] if details.get("name") else [required(f"{field_path}.name")]
        if kind == "ServiceAccount":
            errors += _validate_service_account(subject["serviceAccount"], field_path)
    # Upstream's order: the account, then the user, then the group.
    for other, name in (("ServiceAccount", "serviceAccount"), ("User", "user"), ("Group", "group")):
        if other != kind and name in subject:
            errors.append(forbidden_field(f"{path}.{name}", f"{name} is forbidden when subject kind is not '{other}'"))
    return errors


def _validate_service_account(account: v1.ServiceAccountSubject, path: str) -> list[FieldError]:
    name = account.get("name", "")
    namespace = account.get("namespace", "")
    problems = names.dns1123_subdomain(name) if name not in ("", "*") else []
    errors = [invalid_value(f"{path}.name", name, problem) for problem in problems]
    if not namespace:
        return [*errors, required(f"{path}.namespace", "must specify namespace for service account")]
    return errors + [
        invalid_value(f"{path}.namespace", namespace, problem) for problem in names.dns1123_label(namespace)
    ]


def _validate_verbs(verbs: list[str], path: str) -> list[FieldError]:
    errors = _validate_wildcard_list(verbs, path, "verbs", "verbs must contain at least one value")
    if verbs and "*" not in verbs and not set(verbs) <= set(_VERBS):
        errors.append(not_supported(path, verbs, _VERBS))
    return errors


def _validate_wildcard_list(values: list[str], path: str, plural: str, empty_detail: str) -> list[FieldError]:
    """Validate that a list is not empty, and that ``*``, if present, is its only entry."""
    if not values:
        return [required(path, empty_detail)]
    if len(values) > 1 and "*" in values:
        return [invalid_value(path, values, f"if '*' is present, must not specify other {plural}")]
    return []


def _validate_resource_rule(rule: v1.ResourcePolicyRule, path: str) -> list[FieldError]:
    errors = _validate_verbs(rule.get("verbs") or [], f"{path}.verbs")
    for field, plural, singular in (("apiGroups", "api groups", "api group"), ("resources", "resources", "resource")):
        empty_detail = f"resource rules must supply at least one {singular}"
        errors += _validate_wildcard_list(rule.get(field) or [], f"{path}.{field}", plural, empty_detail)
    namespaces = rule.get("namespaces") or []
    namespaces_path = f"{path}.namespaces"
    if namespaces or not rule.get("clusterScope"):
        empty_detail = "resource rules that are not cluster scoped must supply at least one namespace"
        errors += _validate_wildcard_list(namespaces, namespaces_path, "namespaces", empty_detail)
    if "*" not in namespaces:
        prefix = "each member of this list must be '*' or a DNS-1123 label; "
        for i, namespace in enumerate(namespaces):
            problems = names.dns1123_label(namespace)
            errors += [invalid_value(f"{namespaces_path}[{i}]", namespace, prefix + problem) for problem in problems]
    return errors


def _validate_url_rule(rule: v1.NonResourcePolicyRule, path: str) -> list[FieldError]:
    urls = rule.get("nonResourceURLs") or []
    field_path = f"{path}.nonResourceURLs"
    errors = _validate_verbs(rule.get("verbs") or [], f"{path}.verbs")
    errors += _validate_wildcard_list(
        urls, field_path, "non-resource URLs", "nonResourceURLs must contain at least one value"
    )
    if "*" not in urls:
        for i, url in enumerate(urls):
            if problem := _url_problem(url):
                errors.append(invalid_value(f"{field_path}[{i}]", url, problem))
    return errors


def _url_problem(url: str) -> str:
    if not url:
        return "must not be empty"
    if url[0] != "/":
        return "must start with slash"
    if " " in url:
        return "must not contain white-space"
    if "//" in url:
        return "must not contain double slash"
    if "*" in url and (url.count("*") > 1 or not url.endswith("/*")):
        return "wildcard can only do suffix matching"
    return ""


# --- PriorityLevelConfiguration ---------------------------------------------------------------------------------


def validate_priority_level(spec: v1.PriorityLevelConfigurationSpec, name: str, path: str) -> list[FieldError]:
    """Validate a priority level's spec. Only the level named ``exempt`` has the type Exempt."""
    kind = spec.get("type", "")
    errors: list[FieldError] = []
    if (name == "exempt") != (kind == "Exempt"):
        detail = "must be 'Exempt' if and only if `name` is 'exempt'"
        errors.append(invalid_value(f"{path}.type", kind, detail))
    if kind == "Exempt":
        if "limited" in spec:
            errors.append(forbidden_field(f"{path}.limited", "must be nil if the type is not Limited"))
        errors += Table(_SHARES, _LENDABLE)(spec.get("exempt") or {}, f"{path}.exempt")
    elif kind == "Limited":
        if "exempt" in spec:
            errors.append(forbidden_field(f"{path}.exempt", "must be nil if the type is Limited"))
        if "limited" not in spec:
            errors.append(required(f"{path}.limited", "must not be empty when type is Limited"))
        else:
            errors += _validate_limited(spec["limited"], f"{path}.limited")
    else:
        errors.append(not_supported(f"{path}.type", kind, ("Exempt", "Limited")))
    return errors


_SHARES = Table(Field("nominalConcurrencyShares", within=(0, inf), why="must be a non-negative integer"))
_LENDABLE = Table(Field("lendablePercent", within=(0, 100), why="must be between 0 and 100, inclusive"))
_LENDING = Table(
    _LENDABLE,
    Field("borrowingLimitPercent", within=(0, inf), why="if specified, must be a non-negative integer"),
)


def _validate_limited(limited: v1.LimitedPriorityLevelConfiguration, path: str) -> list[FieldError]:
    errors = _SHARES(limited, path)
    response = limited.get("limitResponse") or {}
    limit_response_path = f"{path}.limitResponse"
    if response.get("type") == "Reject":
        if "queuing" in response:
            detail = "must be nil if limited.limitResponse.type is not Limited"
            errors.append(forbidden_field(f"{limit_response_path}.queuing", detail))
    elif response.get("type") == "Queue":
        if "queuing" not in response:
            detail = "must not be empty if limited.limitResponse.type is Limited"
            errors.append(required(f"{limit_response_path}.queuing", detail))
        else:
            errors += _validate_queuing(response["queuing"], f"{limit_response_path}.queuing")
    else:
        errors.append(not_supported(f"{limit_response_path}.type", response.get("type", ""), ("Queue", "Reject")))
    return errors + _LENDING(limited, path)


def _validate_queuing(queuing: v1.QueuingConfiguration, path: str) -> list[FieldError]:
    """Validate the shuffle sharding parameters. Dealing a hand must not need more bits than the hash has."""
    queues = queuing.get("queues", 0)
    hand_size = queuing.get("handSize", 0)
    limit = queuing.get("queueLengthLimit", 0)
    errors: list[FieldError] = []
    if limit <= 0:
        errors.append(invalid_value(f"{path}.queueLengthLimit", limit, "must be positive"))
    if queues <= 0:
        errors.append(invalid_value(f"{path}.queues", queues, "must be positive"))
    elif queues > _MAX_QUEUES:
        errors.append(invalid_value(f"{path}.queues", queues, f"must not be greater than {_MAX_QUEUES}"))

    hand_size_path = f"{path}.handSize"
    if hand_size <= 0:
        errors.append(invalid_value(hand_size_path, hand_size, "must be positive"))
    elif hand_size > queues:
        errors.append(invalid_value(hand_size_path, hand_size, f"should not be greater than queues ({queues})"))
    elif math.ceil(math.log2(queues) * hand_size) > _HASH_BITS:
        detail = (
            f"required entropy bits of deckSize {queues} and handSize {hand_size} "
            f"should not be greater than {_HASH_BITS}"
        )
        errors.append(invalid_value(hand_size_path, hand_size, detail))
    return errors


def validate_flow_status(obj: v1.FlowSchema | v1.PriorityLevelConfiguration) -> list[FieldError]:
    """Validate that the conditions of a FlowSchema or PriorityLevelConfiguration have unique, non-empty types."""
    kinds = [c.get("type", "") for c in (obj.get("status") or {}).get("conditions") or ()]
    errors: list[FieldError] = []
    for i, (kind, is_duplicate) in enumerate(zip(kinds, repeated(kinds), strict=True)):
        type_path = f"status.conditions[{i}].type"
        if is_duplicate:
            errors.append(duplicate(type_path, kind))
        if not kind:
            errors.append(required(type_path))
    return errors
