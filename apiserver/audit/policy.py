"""Reads and evaluates an ``audit.k8s.io/v1`` Policy: the first matching rule sets a request's audit level."""

from collections.abc import Sequence
from typing import Any, NamedTuple

from minik8s.apimachinery import errors, names
from minik8s.apimachinery.errors import FieldError
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.authorization.action import Action
from minik8s.apiserver.user import User
from minik8s.componentbase.formats import reader
from minik8s.componentbase.formats.shapes import mismatch

NONE, METADATA, REQUEST, REQUEST_RESPONSE = range(4)
LEVELS = ("None", "Metadata", "Request", "RequestResponse")
STAGES = ("RequestReceived", "ResponseStarted", "ResponseComplete", "Panic")
_LISTS = ("users", "userGroups", "verbs", "namespaces", "nonResourceURLs", "omitStages")


class Decision(NamedTuple):
    level: int
    omitted: frozenset[str] = frozenset()
    """The stages for which no event is written."""
    without_owners: bool = False
    """Whether ``managedFields`` are omitted from logged objects."""


class Policy:
    """An audit policy, built from a document that has passed ``check``."""

    def __init__(self, document: Object) -> None:
        everywhere = frozenset(document.get("omitStages") or ())
        bare = bool(document.get("omitManagedFields"))
        self._rules = [
            (
                rule,
                Decision(
                    LEVELS.index(rule["level"]),
                    everywhere | frozenset(rule.get("omitStages") or ()),
                    bare if rule.get("omitManagedFields") is None else rule["omitManagedFields"],
                ),
            )
            for rule in document["rules"]
        ]

    def decide(self, user: User, action: Action) -> Decision:
        return next((decision for rule, decision in self._rules if _matches(rule, user, action)), Decision(NONE))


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
    if wrong := mismatch(document, {"omitStages": [str]}):
        raise ValueError(f"--audit-policy-file: {path}: {wrong}")
    found = check(document)
    if found:
        raise ValueError(f"--audit-policy-file: {path}: {errors.explained(found)[0]}")
    return Policy(document)


# --- validation


def check(document: Object) -> list[FieldError]:
    """Return all validation errors of a policy, with upstream's messages."""
    rules = document.get("rules")
    if not isinstance(rules, list) or not rules:
        return [errors.required("rules", "a policy without rules writes nothing")]
    found = []
    for index, rule in enumerate(rules):
        path = f"rules[{index}]"
        found += _typed(rule, path) or _rule(rule, path)
    return found


def _typed(rule: Any, path: str) -> list[FieldError]:
    """Return the type errors in a rule's fields."""
    if not isinstance(rule, dict):
        return [errors.invalid_value(path, rule, "must be an object")]
    found = [
        errors.invalid_value(f"{path}.{field}", rule[field], "must be a list of strings")
        for field in _LISTS
        if not _strings(rule.get(field))
    ]
    resources = rule.get("resources") or []
    if not isinstance(resources, list) or not all(map(_is_group, resources)):
        found.append(errors.invalid_value(f"{path}.resources", resources, "must be a list of groups and resources"))
    return found


def _strings(value: Any) -> bool:
    return value is None or (isinstance(value, list) and all(isinstance(item, str) for item in value))


def _is_group(value: Any) -> bool:
    if not isinstance(value, dict) or not isinstance(value.get("group") or "", str):
        return False
    return _strings(value.get("resources")) and _strings(value.get("resourceNames"))


def _rule(rule: Object, path: str) -> list[FieldError]:
    found = []
    level = rule.get("level") or ""
    urls = rule.get("nonResourceURLs") or []
    if not level:
        found.append(errors.required(f"{path}.level"))
    elif level not in LEVELS:
        found.append(errors.not_supported(f"{path}.level", level, LEVELS))
    for index, url in enumerate(urls):
        where = f"{path}.nonResourceURLs[{index}]"
        if url != "*" and not url.startswith("/"):
            found.append(errors.invalid_value(where, url, "non-resource URL rules must begin with a '/' character"))
        if "*" in url[:-1]:
            why = "non-resource URL wildcards '*' must be the final character of the rule"
            found.append(errors.invalid_value(where, url, why))
    for group in rule.get("resources") or ():
        found += _group(group, f"{path}.resources")
    for index, stage in enumerate(rule.get("omitStages") or ()):
        if stage not in STAGES:
            why = f"allowed stages are {','.join(STAGES)}"
            found.append(errors.invalid_value(f"{path}.omitStages[{index}]", stage, why))
    if urls and (rule.get("resources") or rule.get("namespaces")):
        why = "rules cannot apply to both regular resources and non-resource URLs"
        found.append(errors.invalid_value(f"{path}.nonResourceURLs", urls, why))
    return found


def _group(group: Object, path: str) -> list[FieldError]:
    found = []
    name = group.get("group") or ""
    if name and (wrong := names.dns1123_subdomain(name)):
        found.append(errors.invalid_value(f"{path}.group", name, ",".join(wrong)))
    if group.get("resourceNames") and not group.get("resources"):
        why = "using resourceNames requires at least one resource"
        found.append(errors.invalid_value(f"{path}.resourceNames", group["resourceNames"], why))
    return found


# --- matching


def _matches(rule: Object, user: User, action: Action) -> bool:
    if rule.get("users") and user.name not in rule["users"]:
        return False
    if rule.get("userGroups") and not set(rule["userGroups"]).intersection(user.groups):
        return False
    if rule.get("verbs") and action.verb not in rule["verbs"]:
        return False
    if rule.get("namespaces") or rule.get("resources"):
        return not action.path and _is_about(rule, action)
    urls = rule.get("nonResourceURLs")
    return not urls or (bool(action.path) and any(_url_matches(url, action.path) for url in urls))


def _is_about(rule: Object, action: Action) -> bool:
    if rule.get("namespaces") and action.namespace not in rule["namespaces"]:
        return False
    groups: Sequence[Object] = rule.get("resources") or ()
    return not groups or any(_has(group, action) for group in groups)


def _has(group: Object, action: Action) -> bool:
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
    plain = action.resource
    part = action.subresource
    wanted = {"*", f"{plain}/*", f"{plain}/{part}" if part else plain}
    if part:
        wanted.add(f"*/{part}")
    return not wanted.isdisjoint(resources)


def _url_matches(url: str, path: str) -> bool:
    return path.startswith(url[:-1]) if url.endswith("*") else path == url
