"""Reads and evaluates an ``audit.k8s.io/v1`` Policy: the first matching rule sets a request's audit level."""

from collections.abc import Sequence
from typing import Any, NamedTuple

from minik8s.apimachinery import errors, names
from minik8s.apimachinery.errors import FieldError
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.authentication.user import User
from minik8s.apiserver.authorization.action import Action
from minik8s.util.formats import reader
from minik8s.util.formats.shapes import mismatch

NONE, METADATA, REQUEST, REQUEST_RESPONSE = range(4)
LEVELS = ("None", "Metadata", "Request", "RequestResponse")
STAGES = ("RequestReceived", "ResponseStarted", "ResponseComplete", "Panic")
_STRING_LIST_FIELDS = ("users", "userGroups", "verbs", "namespaces", "nonResourceURLs", "omitStages")


class Decision(NamedTuple):
    level: int
    omitted: frozenset[str] = frozenset()
    """The stages for which no event is written."""
    omit_managed_fields: bool = False
    """Whether ``managedFields`` are omitted from logged objects."""


class Policy:
    """An audit policy, built from a document that has passed ``check``."""

    def __init__(self, document: Object) -> None:
        self._rules = [(rule, _decision_of(rule, document)) for rule in document["rules"]]

    def decide(self, user: User, action: Action) -> Decision:
        return next((decision for rule, decision in self._rules if _matches(rule, user, action)), Decision(NONE))


def _decision_of(rule: Object, policy: Object) -> Decision:
    """Combine a rule's settings with the policy's defaults."""
    omitted_stages = frozenset((*(policy.get("omitStages") or ()), *(rule.get("omitStages") or ())))
    omit_managed_fields = rule.get("omitManagedFields")
    if omit_managed_fields is None:
        omit_managed_fields = bool(policy.get("omitManagedFields"))
    return Decision(LEVELS.index(rule["level"]), omitted_stages, omit_managed_fields)


def read(path: str) -> Policy:
    """Load and validate a policy file. Raises ValueError, naming the file and the fault."""
    try:
        document = reader.load_file(path)
    except reader.ReadError as error:
        raise ValueError(f"--audit-policy-file: {error}") from None
    if not isinstance(document, dict) or document.get("kind") != "Policy":
        raise ValueError(f"--audit-policy-file: {path} is not an audit.k8s.io/v1 Policy")
    if document.get("apiVersion") != "audit.k8s.io/v1":
        raise ValueError(f"--audit-policy-file: {path}: apiVersion must be audit.k8s.io/v1")
    if problem := mismatch(document, {"omitStages": [str]}):
        raise ValueError(f"--audit-policy-file: {path}: {problem}")
    field_errors = check(document)
    if field_errors:
        raise ValueError(f"--audit-policy-file: {path}: {errors.explained(field_errors)[0]}")
    return Policy(document)


# --- validation


def check(document: Object) -> list[FieldError]:
    """Return all validation errors of a policy, with upstream's messages."""
    rules = document.get("rules")
    if not isinstance(rules, list) or not rules:
        return [errors.required("rules", "a policy without rules writes nothing")]
    field_errors = []
    for index, rule in enumerate(rules):
        path = f"rules[{index}]"
        field_errors += _validate_types(rule, path) or _validate_rule(rule, path)
    return field_errors


def _validate_types(rule: Any, path: str) -> list[FieldError]:
    """Return the type errors in a rule's fields."""
    if not isinstance(rule, dict):
        return [errors.invalid_value(path, rule, "must be an object")]
    field_errors = [
        errors.invalid_value(f"{path}.{field}", rule[field], "must be a list of strings")
        for field in _STRING_LIST_FIELDS
        if not _is_string_list(rule.get(field))
    ]
    resources = rule.get("resources") or []
    if not isinstance(resources, list) or not all(map(_is_group, resources)):
        field_errors.append(
            errors.invalid_value(f"{path}.resources", resources, "must be a list of groups and resources")
        )
    return field_errors


def _is_string_list(value: Any) -> bool:
    return value is None or (isinstance(value, list) and all(isinstance(item, str) for item in value))


def _is_group(value: Any) -> bool:
    if not isinstance(value, dict) or not isinstance(value.get("group") or "", str):
        return False
    return _is_string_list(value.get("resources")) and _is_string_list(value.get("resourceNames"))


def _validate_rule(rule: Object, path: str) -> list[FieldError]:
    field_errors = []
    level = rule.get("level") or ""
    urls = rule.get("nonResourceURLs") or []
    if not level:
        field_errors.append(errors.required(f"{path}.level"))
    elif level not in LEVELS:
        field_errors.append(errors.not_supported(f"{path}.level", level, LEVELS))
    for index, url in enumerate(urls):
        url_path = f"{path}.nonResourceURLs[{index}]"
        if url != "*" and not url.startswith("/"):
            field_errors.append(
                errors.invalid_value(url_path, url, "non-resource URL rules must begin with a '/' character")
            )
        if "*" in url[:-1]:
            detail = "non-resource URL wildcards '*' must be the final character of the rule"
            field_errors.append(errors.invalid_value(url_path, url, detail))
    for group in rule.get("resources") or ():
        field_errors += _validate_group(group, f"{path}.resources")
    for index, stage in enumerate(rule.get("omitStages") or ()):
        if stage not in STAGES:
            detail = f"allowed stages are {','.join(STAGES)}"
            field_errors.append(errors.invalid_value(f"{path}.omitStages[{index}]", stage, detail))
    if urls and (rule.get("resources") or rule.get("namespaces")):
        detail = "rules cannot apply to both regular resources and non-resource URLs"
        field_errors.append(errors.invalid_value(f"{path}.nonResourceURLs", urls, detail))
    return field_errors


def _validate_group(group: Object, path: str) -> list[FieldError]:
    field_errors = []
    name = group.get("group") or ""
    if name and (problem := names.dns1123_subdomain(name)):
        field_errors.append(errors.invalid_value(f"{path}.group", name, ",".join(problem)))
    if group.get("resourceNames") and not group.get("resources"):
        detail = "using resourceNames requires at least one resource"
        field_errors.append(errors.invalid_value(f"{path}.resourceNames", group["resourceNames"], detail))
    return field_errors


# --- matching


def _matches(rule: Object, user: User, action: Action) -> bool:
    if rule.get("users") and user.name not in rule["users"]:
        return False
    if rule.get("userGroups") and not set(rule["userGroups"]).intersection(user.groups):
        return False
    if rule.get("verbs") and action.verb not in rule["verbs"]:
        return False
    if rule.get("namespaces") or rule.get("resources"):
        return not action.path and _matches_resource(rule, action)
    urls = rule.get("nonResourceURLs")
    return not urls or (bool(action.path) and any(_url_matches(url, action.path) for url in urls))


def _matches_resource(rule: Object, action: Action) -> bool:
    if rule.get("namespaces") and action.namespace not in rule["namespaces"]:
        return False
    groups: Sequence[Object] = rule.get("resources") or ()
    return not groups or any(_group_matches(group, action) for group in groups)


def _group_matches(group: Object, action: Action) -> bool:
    """Return whether a rule's group entry matches the action, with the patterns ``pods/log``, ``pods/*``, ``*/log`` and
    ``*``.

    A create has no name yet, so it never matches ``resourceNames``.
    """
    if (group.get("group") or "") != action.group:
        return False
    resources = group.get("resources")
    if not resources:
        return True
    if group.get("resourceNames") and action.name not in group["resourceNames"]:
        return False
    resource = action.resource
    subresource = action.subresource
    patterns = {"*", f"{resource}/*", f"{resource}/{subresource}" if subresource else resource}
    if subresource:
        patterns.add(f"*/{subresource}")
    return not patterns.isdisjoint(resources)


def _url_matches(url: str, path: str) -> bool:
    return path.startswith(url[:-1]) if url.endswith("*") else path == url
