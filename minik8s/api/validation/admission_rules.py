"""Validation of webhook configurations and admission policies. Upstream: ``pkg/apis/admissionregistration/validation``.

CEL expressions are only checked for presence here; ``admission.compilation`` compiles them.
"""

import re
from urllib.parse import urlsplit

from minik8s.api.validation.duplicates import repeated
from minik8s.api.validation.rules import Field, Items, Rule, Table
from minik8s.apimachinery import names, v1
from minik8s.apimachinery.errors import (
    FieldError,
    duplicate,
    forbidden_field,
    invalid_value,
    not_supported,
    required,
    too_many,
)
from minik8s.apimachinery.meta import ReadOnlyObject
from minik8s.apimachinery.selectors import validate_label_selector

_NO_SIDE_EFFECTS = ("None", "NoneOnDryRun")
_SIDE_EFFECTS = ("None", "NoneOnDryRun", "Some", "Unknown")
_VERSIONS = ("v1", "v1beta1")
_MAX_CONDITIONS = 64
_URL_FORM = "; desired format: https://host[/path]"
_FAILURE_POLICY = Field("failurePolicy", choices=("Fail", "Ignore"))


# --- match rules -----------------------------------------------------------------------------------------------------


def _wildcard_list_rule(field: str, noun: str) -> Rule:
    """Return a rule that requires a non-empty list in which ``*``, if present, is the only entry."""

    def rule(holder: ReadOnlyObject, path: str) -> list[FieldError]:
        values = holder.get(field)
        if not values:
            return [required(f"{path}.{field}")]
        if len(values) > 1 and "*" in values:
            return [invalid_value(f"{path}.{field}", values, f"if '*' is present, must not specify other {noun}")]
        return []

    return rule


def _validate_resources(resources: list[str], path: str) -> list[FieldError]:
    """Validate a rule's ``resources``, in which no entry may overlap with a wildcard."""
    errors = [] if resources else [required(path)]
    with_all_subresources: set[str] = set()
    of_all_resources: set[str] = set()
    has_plain_resource = False
    for i, resource in enumerate(resources):
        item_path = f"{path}[{i}]"
        if not resource:
            errors.append(required(item_path))
            continue
        parent, slash, subresource = resource.partition("/")
        if not slash:
            has_plain_resource = resource != "*"
            continue
        if parent in with_all_subresources:
            detail = f"if '{parent}/*' is present, must not specify {resource}"
            errors.append(invalid_value(item_path, resource, detail))
        if subresource in of_all_resources:
            detail = f"if '*/{subresource}' is present, must not specify {resource}"
            errors.append(invalid_value(item_path, resource, detail))
        if subresource == "*":
            with_all_subresources.add(parent)
        if parent == "*":
            of_all_resources.add(subresource)
    if len(resources) > 1 and "*/*" in resources:
        errors.append(invalid_value(path, resources, "if '*/*' is present, must not specify other resources"))
    if "*" in resources and has_plain_resource:
        detail = "if '*' is present, must not specify other resources without subresources"
        errors.append(invalid_value(path, resources, detail))
    return errors


def _validate_match_conditions(conditions: list[v1.MatchCondition], path: str) -> list[FieldError]:
    errors = [too_many(path, len(conditions), _MAX_CONDITIONS)] if len(conditions) > _MAX_CONDITIONS else []
    seen: set[str] = set()
    for i, condition in enumerate(conditions):
        item_path = f"{path}[{i}]"
        name = condition.get("name", "")
        if not condition.get("expression", "").strip():
            errors.append(required(f"{item_path}.expression"))
        errors += _CONDITION(condition, item_path)
        if name and name in seen:
            errors.append(duplicate(f"{item_path}.name", name))
        seen.add(name)
    return errors


_CONDITION = Table(Field("name", need=True, form=names.qualified_name))
_RULE = Table(
    _wildcard_list_rule("operations", "operations"),
    Items("operations", choices=("*", "CONNECT", "CREATE", "DELETE", "UPDATE")),
    _wildcard_list_rule("apiGroups", "API groups"),
    _wildcard_list_rule("apiVersions", "API versions"),
    Items("apiVersions", rule=lambda version, path: [] if version else [required(path)]),
    Field("resources", rule=_validate_resources, unset=()),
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
_MATCH_CONDITIONS = Field("matchConditions", rule=_validate_match_conditions)


# --- webhooks --------------------------------------------------------------------------------------------------------


def validate_webhooks(
    webhooks: list[v1.MutatingWebhook], old: list[v1.MutatingWebhook] | None = None
) -> list[FieldError]:
    """Validate a configuration's webhooks. An update may keep the violations that the ``old`` webhooks already had."""
    stored = old or []
    had_side_effects = any(hook.get("sideEffects") not in _NO_SIDE_EFFECTS for hook in stored)
    side_effects = _SIDE_EFFECTS if had_side_effects else _NO_SIDE_EFFECTS
    require_known_version = all(
        set(_VERSIONS) & set(hook.get("admissionReviewVersions") or _VERSIONS) for hook in stored
    )
    require_unique_names = not any(repeated(hook.get("name", "") for hook in stored))
    errors: list[FieldError] = []
    seen: set[str] = set()
    for i, webhook in enumerate(webhooks):
        item_path = f"webhooks[{i}]"
        name = webhook.get("name", "")
        errors += _WEBHOOK[side_effects](webhook, item_path)
        errors += _validate_review_versions(
            webhook.get("admissionReviewVersions") or [], item_path, require_known_version
        )
        if require_unique_names and name and name in seen:
            errors.append(duplicate(f"{item_path}.name", name))
        seen.add(name)
    return errors


def _validate_qualified_webhook_name(name: str, path: str) -> list[FieldError]:
    if problems := names.dns1123_subdomain(name):
        return [invalid_value(path, name, ",".join(problems))]
    if name.count(".") < 2:
        return [invalid_value(path, name, "should be a domain with at least three segments separated by dots")]
    return []


def _validate_url(url: str, path: str) -> list[FieldError]:
    """Validate a webhook's URL: HTTPS, with a host, and without user, query or fragment."""
    try:
        parts = urlsplit(url)
    except ValueError as error:
        return [required(path, f"url must be a valid URL: {error}{_URL_FORM}")]
    user, _, host = parts.netloc.rpartition("@")
    errors: list[FieldError] = []
    if parts.scheme != "https":
        detail = f"'https' is the only allowed URL scheme{_URL_FORM}"
        errors.append(invalid_value(path, parts.scheme, detail))
    if not host:
        errors.append(invalid_value(path, host, f"host must be specified{_URL_FORM}"))
    if user:
        errors.append(invalid_value(path, user, "user information is not permitted in the URL"))
    if parts.fragment:
        errors.append(invalid_value(path, parts.fragment, "fragments are not permitted in the URL"))
    if parts.query:
        errors.append(invalid_value(path, parts.query, "query parameters are not permitted in the URL"))
    return errors


def _validate_service(service: v1.ServiceReference, path: str) -> list[FieldError]:
    """Validate a webhook's Service reference. Each segment of its path must be a DNS subdomain."""
    errors = [
        required(f"{path}.{field}", f"service {field} is required")
        for field in ("name", "namespace")
        if not service.get(field)
    ]
    port = service.get("port", 443)
    url_path = service.get("path", "")
    if problems := names.port_number(port):
        errors.append(invalid_value(f"{path}.port", port, f"port is not valid: {', '.join(problems)}"))
    if url_path in ("", "/"):
        return errors

    path_path = f"{path}.path"
    if not url_path.startswith("/"):
        errors.append(invalid_value(path_path, url_path, "must start with a '/'"))
    segments = [""] if url_path == "//" else url_path[1:].removesuffix("/").split("/")
    for i, segment in enumerate(segments):
        if not segment:
            errors.append(invalid_value(path_path, url_path, f"segment[{i}] may not be empty"))
        else:
            for problem in names.dns1123_subdomain(segment):
                errors.append(invalid_value(path_path, url_path, f"segment[{i}]: {problem}"))
    return errors


def _validate_review_versions(versions: list[str], path: str, require_known_version: bool) -> list[FieldError]:
    field_path = f"{path}.admissionReviewVersions"
    supported = ", ".join(_VERSIONS)
    if not versions:
        return [required(field_path, f"must specify one of {supported}")]
    errors: list[FieldError] = []
    for i, (version, is_duplicate) in enumerate(zip(versions, repeated(versions), strict=True)):
        if is_duplicate:
            errors.append(invalid_value(f"{field_path}[{i}]", version, "duplicate version"))
        else:
            for problem in names.dns1035_label(version):
                errors.append(invalid_value(f"{field_path}[{i}]", version, problem))
    if require_known_version and not set(versions) & set(_VERSIONS):
        errors.append(invalid_value(field_path, versions, f"must include at least one of {supported}"))
    return errors


def validate_client(client: v1.WebhookClientConfig, path: str) -> list[FieldError]:
    """Validate a webhook's ``clientConfig``, which has either a URL or a Service reference."""
    if ("url" in client) == ("service" in client):
        return [required(path, "exactly one of url or service is required")]
    if "url" in client:
        return _validate_url(client["url"], f"{path}.url")
    return _validate_service(client["service"], f"{path}.service")


def _side_effects_rule(choices: tuple[str, ...]) -> Rule:
    """Return a validation rule that reports a webhook without ``sideEffects`` as missing a required field; the message
    lists ``choices``. An empty string counts as present, and is rejected by a separate rule.
    """
    why = f"must specify one of {', '.join(choices)}"

    def rule(webhook: v1.MutatingWebhook, path: str) -> list[FieldError]:
        return [] if "sideEffects" in webhook else [required(f"{path}.sideEffects", why)]

    return rule


#: The webhook rules, by the allowed values of ``sideEffects``.
_WEBHOOK = {
    side_effects: Table(
        Field("name", need=True, rule=_validate_qualified_webhook_name),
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
_NOTHING_TO_EVALUATE = "validations or auditAnnotations must contain at least one item"


def validate_policy(spec: v1.ValidatingAdmissionPolicySpec, name: str, path: str) -> list[FieldError]:
    """Validate the spec of the ValidatingAdmissionPolicy called ``name``."""
    errors = POLICY(spec, path)
    annotations = spec.get("auditAnnotations") or []
    if not spec.get("validations") and not annotations:
        return [
            *errors,
            *(required(f"{path}.{field}", _NOTHING_TO_EVALUATE) for field in ("validations", "auditAnnotations")),
        ]
    errors += _VALIDATIONS(spec, path)
    if len(annotations) > _MAX_AUDIT_ANNOTATIONS:
        detail = f"must not have more than {_MAX_AUDIT_ANNOTATIONS} auditAnnotations"
        errors.append(invalid_value(f"{path}.auditAnnotations", annotations, detail))
    validate_annotations = Items(
        "auditAnnotations",
        rule=lambda annotation, field_path: _validate_audit_annotation(annotation, name, field_path),
        unique="key",
    )
    return errors + validate_annotations(spec, path)


def _validate_constraints(match: v1.MatchResources, path: str) -> list[FieldError]:
    errors = MATCH_RESOURCES(match, path)
    if not match.get("resourceRules"):
        errors.append(required(f"{path}.resourceRules"))
    return errors


def _validate_param_kind(kind: v1.ParamKind, path: str) -> list[FieldError]:
    api_version_path = f"{path}.apiVersion"
    api_version = kind.get("apiVersion", "")
    name = kind.get("kind", "")
    group, _, version = api_version.rpartition("/")
    errors: list[FieldError] = []
    if not api_version:
        errors.append(required(api_version_path))
    elif api_version.count("/") > 1:
        errors.append(invalid_value(api_version_path, api_version, f"unexpected GroupVersion string: {api_version}"))
    else:
        if problems := names.dns1123_subdomain(group) if group else []:
            errors.append(invalid_value(api_version_path, group, ",".join(problems)))
        if not version:
            errors.append(invalid_value(api_version_path, api_version, "version must be specified"))
        elif problems := names.dns1035_label(version):
            errors.append(invalid_value(api_version_path, version, ",".join(problems)))

    if not name:
        errors.append(required(f"{path}.kind"))
    elif problems := names.dns1035_label(name.lower()):
        detail = "may have mixed case, but should otherwise match: " + ",".join(problems)
        errors.append(invalid_value(f"{path}.kind", name, detail))
    return errors


def _validate_expression(holder: v1.Validation | v1.Variable, path: str) -> list[FieldError]:
    expression = holder.get("expression", "").strip()
    return [] if expression else [required(f"{path}.expression", "expression is not specified")]


def _validate_variable(variable: v1.Variable, path: str) -> list[FieldError]:
    name = variable.get("name", "")
    errors: list[FieldError] = []
    if not name.strip():
        errors.append(required(f"{path}.name", "name is not specified"))
    elif not _CEL_IDENTIFIER.fullmatch(name) or name in _CEL_RESERVED:
        errors.append(invalid_value(f"{path}.name", name, "must be a valid CEL identifier"))
    return errors + _validate_expression(variable, path)


def _validate_message_fields(validation: v1.Validation, path: str) -> list[FieldError]:
    message = validation.get("message", "")
    expression = validation.get("messageExpression", "")
    errors: list[FieldError] = []
    if expression and not expression.strip():
        errors.append(invalid_value(f"{path}.messageExpression", expression, "must be non-empty if specified"))
    if message and not message.strip():
        errors.append(invalid_value(f"{path}.message", message, "must be non-empty if specified"))
    elif "\n" in message.strip() or "\r" in message.strip():
        errors.append(invalid_value(f"{path}.message", message, "must not contain line breaks"))
    return errors


def _validate_audit_annotation(annotation: v1.AuditAnnotation, policy: str, path: str) -> list[FieldError]:
    key = annotation.get("key", "")
    expression = annotation.get("valueExpression", "")
    key_path = f"{path}.key"
    # The audit event's key is prefixed with the policy's name.
    prefixed_key = f"{policy}/{key}" if policy else key
    errors = [invalid_value(key_path, prefixed_key, problem) for problem in names.qualified_name(prefixed_key)]
    if not expression.strip():
        errors.append(required(f"{path}.valueExpression", "valueExpression is not specified"))
    elif len(expression.strip().encode()) > _MAX_VALUE_EXPRESSION:
        detail = f"must not exceed {_MAX_VALUE_EXPRESSION} bytes in length"
        errors.append(required(f"{path}.valueExpression", detail))
    return errors


def validate_param_ref(reference: v1.ParamRef, path: str) -> list[FieldError]:
    """Validate a binding's ``paramRef``, which has either a name or a selector."""
    name = reference.get("name", "")
    selector = reference.get("selector")
    detail = "name and selector are mutually exclusive"
    errors = [invalid_value(f"{path}.name", name, problem) for problem in names.path_segment_name(name) if name]
    if name and selector is not None:
        errors.append(forbidden_field(f"{path}.name", detail))
    errors += validate_label_selector(selector, f"{path}.selector")
    if name and selector is not None:
        errors.append(forbidden_field(f"{path}.selector", detail))
    if not name and selector is None:
        errors.append(required(path, "one of name or selector must be specified"))
    field_path = f"{path}.parameterNotFoundAction"
    action = reference.get("parameterNotFoundAction", "")
    if not action:
        errors.append(required(field_path))
    elif action not in ("Allow", "Deny"):
        errors.append(not_supported(field_path, action, ("Deny", "Allow")))
    return errors


def _validate_actions(actions: list[str], path: str) -> list[FieldError]:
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
    Field("paramKind", rule=_validate_param_kind),
    Field("matchConstraints", need=True, rule=_validate_constraints),
    _MATCH_CONDITIONS,
    Items("variables", rule=_validate_variable),
)
_REASON = Field("reason", choices=("Forbidden", "Invalid", "RequestEntityTooLarge"))
_VALIDATIONS = Items("validations", rule=Table(_validate_expression, _validate_message_fields, _REASON))
validate_policy_binding = Table(
    Field("policyName", need=True, form=names.dns1123_subdomain),
    Field("paramRef", rule=validate_param_ref),
    # The misspelt path is upstream's.
    Field("matchResources", rule=MATCH_RESOURCES),
    Items("validationActions", choices=("Audit", "Deny", "Warn"), unique=True),
    Field("validationActions", rule=_validate_actions, unset=()),
)
