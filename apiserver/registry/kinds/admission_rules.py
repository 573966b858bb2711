"""Validation of webhook configurations and admission policies. Upstream: ``pkg/apis/admissionregistration/validation``.

CEL expressions are only checked for presence here; ``admission.compilation`` compiles them.
"""

import re
from collections import Counter
from urllib.parse import urlsplit

from minik8s.apimachinery import names
from minik8s.apimachinery.errors import (
    FieldError,
    duplicate,
    forbidden_field,
    invalid_value,
    not_supported,
    required,
    too_many,
)
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.selectors import validate_label_selector
from minik8s.apiserver.registry.duplicates import repeated
from minik8s.apiserver.registry.rules import Field, Items, Rule, Table

_NO_SIDE_EFFECTS = ("None", "NoneOnDryRun")
_SIDE_EFFECTS = ("None", "NoneOnDryRun", "Some", "Unknown")
_VERSIONS = ("v1", "v1beta1")
_URL_FORM = "; desired format: https://host[/path]"
_FAILURE_POLICY = Field("failurePolicy", choices=("Fail", "Ignore"))


# --- match rules -----------------------------------------------------------------------------------------------------


def _wildcard_list_rule(field: str, what: str) -> Rule:
    """Return a rule that requires a non-empty list in which ``*``, if present, is the only entry."""

    def rule(holder: Object, path: str) -> list[FieldError]:
        values = holder.get(field)
        if not values:
            return [required(f"{path}.{field}")]
        if len(values) > 1 and "*" in values:
            return [invalid_value(f"{path}.{field}", values, f"if '*' is present, must not specify other {what}")]
        return []

    return rule


def _resources(resources: list[str], path: str) -> list[FieldError]:
    found = [] if resources else [required(path)]
    every_part: set[str] = set()
    every_owner: set[str] = set()
    plain = False
    for i, resource in enumerate(resources):
        where = f"{path}[{i}]"
        if not resource:
            found.append(required(where))
            continue
        owner, slash, part = resource.partition("/")
        if not slash:
            plain = resource != "*"
            continue
        if owner in every_part:
            detail = f"if '{owner}/*' is present, must not specify {resource}"
            found.append(invalid_value(where, resource, detail))
        if part in every_owner:
            detail = f"if '*/{part}' is present, must not specify {resource}"
            found.append(invalid_value(where, resource, detail))
        if part == "*":
            every_part.add(owner)
        if owner == "*":
            every_owner.add(part)
    if len(resources) > 1 and "*/*" in resources:
        found.append(invalid_value(path, resources, "if '*/*' is present, must not specify other resources"))
    if "*" in resources and plain:
        detail = "if '*' is present, must not specify other resources without subresources"
        found.append(invalid_value(path, resources, detail))
    return found


def _match_conditions(conditions: list[Object], path: str) -> list[FieldError]:
    found = [too_many(path, len(conditions), 64)] if len(conditions) > 64 else []
    seen: set[str] = set()
    for i, condition in enumerate(conditions):
        where = f"{path}[{i}]"
        name = condition.get("name", "")
        if not condition.get("expression", "").strip():
            found.append(required(f"{where}.expression"))
        found += _CONDITION(condition, where)
        if name and name in seen:
            found.append(duplicate(f"{where}.name", name))
        seen.add(name)
    return found


_CONDITION = Table(Field("name", need=True, form=names.qualified_name))
_RULE = Table(
    _wildcard_list_rule("operations", "operations"),
    Items("operations", choices=("*", "CONNECT", "CREATE", "DELETE", "UPDATE")),
    _wildcard_list_rule("apiGroups", "API groups"),
    _wildcard_list_rule("apiVersions", "API versions"),
    Items("apiVersions", rule=lambda version, path: [] if version else [required(path)]),
    Field("resources", rule=_resources, unset=()),
    Field("scope", choices=("*", "Cluster", "Namespaced")),
)
_RESOURCE_RULE = Table(Items("resourceNames", form=names.path_segment_name, unique=True), _RULE)
_MATCHING = (
    Field("matchPolicy", choices=("Equivalent", "Exact")),
    Field("namespaceSelector", rule=validate_label_selector),
    Field("objectSelector", rule=validate_label_selector),
)
MATCH_RESOURCES = Table(
    *_MATCHING,
    Items("resourceRules", rule=_RESOURCE_RULE),
    Items("excludeResourceRules", rule=_RESOURCE_RULE),
)
_MATCH_CONDITIONS = Field("matchConditions", rule=_match_conditions)


# --- webhooks --------------------------------------------------------------------------------------------------------


def validate_webhooks(webhooks: list[Object], old: list[Object] | None = None) -> list[FieldError]:
    """Validate a configuration's webhooks. An update may keep the violations that the ``old`` webhooks already had."""
    stored = old or []
    side_effects = _NO_SIDE_EFFECTS if all(w.get("sideEffects") in _NO_SIDE_EFFECTS for w in stored) else _SIDE_EFFECTS
    recognized = all(set(_VERSIONS) & set(w.get("admissionReviewVersions") or _VERSIONS) for w in stored)
    unique = all(n == 1 for n in Counter(w.get("name", "") for w in stored).values())
    found: list[FieldError] = []
    seen: set[str] = set()
    for i, webhook in enumerate(webhooks):
        where = f"webhooks[{i}]"
        name = webhook.get("name", "")
        found += _WEBHOOK[side_effects](webhook, where)
        found += _review_versions(webhook.get("admissionReviewVersions") or [], where, recognized)
        if unique and name and name in seen:
            found.append(duplicate(f"{where}.name", name))
        seen.add(name)
    return found


def _full_name(name: str, path: str) -> list[FieldError]:
    if problems := names.dns1123_subdomain(name):
        return [invalid_value(path, name, ",".join(problems))]
    if name.count(".") < 2:
        return [invalid_value(path, name, "should be a domain with at least three segments separated by dots")]
    return []


def _url(url: str, path: str) -> list[FieldError]:
    try:
        parts = urlsplit(url)
    except ValueError as e:
        return [required(path, f"url must be a valid URL: {e}{_URL_FORM}")]
    user, _, host = parts.netloc.rpartition("@")
    found: list[FieldError] = []
    if parts.scheme != "https":
        detail = f"'https' is the only allowed URL scheme{_URL_FORM}"
        found.append(invalid_value(path, parts.scheme, detail))
    if not host:
        found.append(invalid_value(path, host, f"host must be specified{_URL_FORM}"))
    if user:
        found.append(invalid_value(path, user, "user information is not permitted in the URL"))
    if parts.fragment:
        found.append(invalid_value(path, parts.fragment, "fragments are not permitted in the URL"))
    if parts.query:
        found.append(invalid_value(path, parts.query, "query parameters are not permitted in the URL"))
    return found


def _service(service: Object, path: str) -> list[FieldError]:
    found = [required(f"{path}.{f}", f"service {f} is required") for f in ("name", "namespace") if not service.get(f)]
    port = service.get("port", 443)
    url_path = service.get("path", "")
    if problems := names.port_number(port):
        found.append(invalid_value(f"{path}.port", port, f"port is not valid: {', '.join(problems)}"))
    if url_path in ("", "/"):
        return found
    where = f"{path}.path"
    if not url_path.startswith("/"):
        found.append(invalid_value(where, url_path, "must start with a '/'"))
    steps = [""] if url_path == "//" else url_path[1:].removesuffix("/").split("/")
    for i, step in enumerate(steps):
        problems = [f"segment[{i}]: {p}" for p in names.dns1123_subdomain(step)]
        problems = problems if step else [f"segment[{i}] may not be empty"]
        found += [invalid_value(where, url_path, p) for p in problems]
    return found


def _review_versions(versions: list[str], path: str, recognized: bool) -> list[FieldError]:
    where = f"{path}.admissionReviewVersions"
    known = ", ".join(_VERSIONS)
    if not versions:
        return [required(where, f"must specify one of {known}")]
    found: list[FieldError] = []
    for i, (version, again) in enumerate(zip(versions, repeated(versions), strict=True)):
        if again:
            found.append(invalid_value(f"{where}[{i}]", version, "duplicate version"))
        else:
            found += [invalid_value(f"{where}[{i}]", version, p) for p in names.dns1035_label(version)]
    if recognized and not set(versions) & set(_VERSIONS):
        found.append(invalid_value(where, versions, f"must include at least one of {known}"))
    return found


def validate_client(client: Object, path: str) -> list[FieldError]:
    if ("url" in client) == ("service" in client):
        return [required(path, "exactly one of url or service is required")]
    return _url(client["url"], f"{path}.url") if "url" in client else _service(client["service"], f"{path}.service")


def _side_effects_rule(choices: tuple[str, ...]) -> Rule:
    """Return a validation rule that reports a webhook without ``sideEffects`` as missing a required field; the message
    lists ``choices``. An empty string counts as present, and is rejected by a separate rule.
    """
    why = f"must specify one of {', '.join(choices)}"
    return lambda webhook, path: [] if "sideEffects" in webhook else [required(f"{path}.sideEffects", why)]


#: The webhook rules, by the allowed values of ``sideEffects``.
_WEBHOOK = {
    side_effects: Table(
        Field("name", need=True, rule=_full_name),
        Items("rules", rule=_RULE),
        _FAILURE_POLICY,
        _MATCHING[0],
        _side_effects_rule(side_effects),
        Field("sideEffects", choices=side_effects),
        Field("timeoutSeconds", within=(1, 30), why="the timeout value must be between 1 and 30 seconds"),
        *_MATCHING[1:],
        Field("reinvocationPolicy", choices=("IfNeeded", "Never")),
        Field("clientConfig", rule=validate_client, unset={}),
        _MATCH_CONDITIONS,
    )
    for side_effects in (_NO_SIDE_EFFECTS, _SIDE_EFFECTS)
}


# --- policies --------------------------------------------------------------------------------------------------------

_MAX_AUDIT_ANNOTATIONS = 20
_MAX_VALUE_EXPRESSION = 5 * 1024
_CEL_IDENTIFIER = re.compile(r"[_a-zA-Z][_a-zA-Z0-9]*")
_CEL_RESERVED = frozenset(
    (
        "true", "false", "null", "in", "as", "break", "const", "continue", "else", "for", "function", "if", "import",
        "let", "loop", "package", "namespace", "return", "var", "void", "while",
    )
)  # fmt: skip
_ONE_OF_BOTH = "validations or auditAnnotations must contain at least one item"


def validate_policy(spec: Object, name: str, path: str) -> list[FieldError]:
    found = POLICY(spec, path)
    annotations = spec.get("auditAnnotations") or []
    if not spec.get("validations") and not annotations:
        return [*found, *(required(f"{path}.{f}", _ONE_OF_BOTH) for f in ("validations", "auditAnnotations"))]
    found += _VALIDATIONS(spec, path)
    if len(annotations) > _MAX_AUDIT_ANNOTATIONS:
        detail = f"must not have more than {_MAX_AUDIT_ANNOTATIONS} auditAnnotations"
        found.append(invalid_value(f"{path}.auditAnnotations", annotations, detail))
    each = Items("auditAnnotations", rule=lambda a, where: _audit_annotation(a, name, where), unique="key")
    return found + each(spec, path)


def _constraints(match: Object, path: str) -> list[FieldError]:
    found = MATCH_RESOURCES(match, path)
    return found if match.get("resourceRules") else [*found, required(f"{path}.resourceRules")]


def _param_kind(kind: Object, path: str) -> list[FieldError]:
    where = f"{path}.apiVersion"
    api_version = kind.get("apiVersion", "")
    name = kind.get("kind", "")
    group, _, version = api_version.rpartition("/")
    found: list[FieldError] = []
    if not api_version:
        found.append(required(where))
    elif api_version.count("/") > 1:
        found.append(invalid_value(where, api_version, f"unexpected GroupVersion string: {api_version}"))
    else:
        if problems := names.dns1123_subdomain(group) if group else []:
            found.append(invalid_value(where, group, ",".join(problems)))
        if not version:
            found.append(invalid_value(where, api_version, "version must be specified"))
        elif problems := names.dns1035_label(version):
            found.append(invalid_value(where, version, ",".join(problems)))
    if not name:
        found.append(required(f"{path}.kind"))
    elif problems := names.dns1035_label(name.lower()):
        detail = "may have mixed case, but should otherwise match: " + ",".join(problems)
        found.append(invalid_value(f"{path}.kind", name, detail))
    return found


def _expression(holder: Object, path: str) -> list[FieldError]:
    given = holder.get("expression", "").strip()
    return [] if given else [required(f"{path}.expression", "expression is not specified")]


def _variable(variable: Object, path: str) -> list[FieldError]:
    name = variable.get("name", "")
    found = list[FieldError]()
    if not name.strip():
        found.append(required(f"{path}.name", "name is not specified"))
    elif not _CEL_IDENTIFIER.fullmatch(name) or name in _CEL_RESERVED:
        found.append(invalid_value(f"{path}.name", name, "must be a valid CEL identifier"))
    return found + _expression(variable, path)


def _messages(validation: Object, path: str) -> list[FieldError]:
    message = validation.get("message", "")
    computed = validation.get("messageExpression", "")
    found: list[FieldError] = []
    if computed and not computed.strip():
        found.append(invalid_value(f"{path}.messageExpression", computed, "must be non-empty if specified"))
    if message and not message.strip():
        found.append(invalid_value(f"{path}.message", message, "must be non-empty if specified"))
    elif "\n" in message.strip() or "\r" in message.strip():
        found.append(invalid_value(f"{path}.message", message, "must not contain line breaks"))
    return found


def _audit_annotation(annotation: Object, policy: str, path: str) -> list[FieldError]:
    key = annotation.get("key", "")
    expression = annotation.get("valueExpression", "")
    where = f"{path}.key"
    # The audit event's key is prefixed with the policy's name.
    shown = f"{policy}/{key}" if policy else key
    found = [invalid_value(where, shown, p) for p in names.qualified_name(shown)]
    if not expression.strip():
        found.append(required(f"{path}.valueExpression", "valueExpression is not specified"))
    elif len(expression.strip()) > _MAX_VALUE_EXPRESSION:
        detail = f"must not exceed {_MAX_VALUE_EXPRESSION} bytes in length"
        found.append(required(f"{path}.valueExpression", detail))
    return found


def param_reference(reference: Object, path: str) -> list[FieldError]:
    name = reference.get("name", "")
    selector = reference.get("selector")
    detail = "name and selector are mutually exclusive"
    found = [invalid_value(f"{path}.name", name, p) for p in names.path_segment_name(name) if name]
    if name and selector is not None:
        found.append(forbidden_field(f"{path}.name", detail))
    found += validate_label_selector(selector, f"{path}.selector")
    if name and selector is not None:
        found.append(forbidden_field(f"{path}.selector", detail))
    if not name and selector is None:
        found.append(required(path, "one of name or selector must be specified"))
    where = f"{path}.parameterNotFoundAction"
    action = reference.get("parameterNotFoundAction", "")
    if not action:
        found.append(required(where))
    elif action not in ("Allow", "Deny"):
        found.append(not_supported(where, action, ("Deny", "Allow")))
    return found


def _deny_or_warn(actions: list[str], path: str) -> list[FieldError]:
    if not actions:
        return [required(path, "at least one validation action is required")]
    if "Deny" in actions and "Warn" in actions:
        detail = (
            "must not contain both Deny and Warn (repeating the same validation failure information in the API "
            "response and headers serves no purpose)"
        )
        return [invalid_value(path, actions, detail)]
    return []


POLICY = Table(
    _FAILURE_POLICY,
    Field("paramKind", rule=_param_kind),
    Field("matchConstraints", need=True, rule=_constraints),
    _MATCH_CONDITIONS,
    Items("variables", rule=_variable),
)
_REASON = Field("reason", choices=("Forbidden", "Invalid", "RequestEntityTooLarge"))
_VALIDATIONS = Items("validations", rule=Table(_expression, _messages, _REASON))
validate_policy_binding = Table(
    Field("policyName", need=True, form=names.dns1123_subdomain),
    Field("paramRef", rule=param_reference),
    # The misspelt path is upstream's.
    lambda spec, path: MATCH_RESOURCES(spec.get("matchResources") or {}, f"{path}.matchResouces"),
    Items("validationActions", choices=("Audit", "Deny", "Warn"), unique=True),
    Field("validationActions", rule=_deny_or_warn, unset=()),
)
