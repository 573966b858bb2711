"""Validation of a pod's scheduling constraints: affinity, tolerations and topology spread."""

from dataclasses import replace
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
from minik8s.apimachinery.selectors import validate_label_selector

EFFECTS = ("NoSchedule", "PreferNoSchedule", "NoExecute")
# --- affinity ---------------------------------------------------------------------------------------------------


def validate_affinity(affinity: v1.Affinity, path: str) -> list[FieldError]:
    errors: list[FieldError] = []
    if node := affinity.get("nodeAffinity"):
        errors += _validate_node_affinity(node, f"{path}.nodeAffinity")
    for kind in ("podAffinity", "podAntiAffinity"):
        if terms := affinity.get(kind):
            errors += _validate_pod_affinity(terms, f"{path}.{kind}")
    return errors


def _validate_node_affinity(affinity: v1.NodeAffinity, path: str) -> list[FieldError]:
    errors: list[FieldError] = []
    if "requiredDuringSchedulingIgnoredDuringExecution" in affinity:
        selector = affinity["requiredDuringSchedulingIgnoredDuringExecution"]
        errors += validate_node_selector(selector, f"{path}.requiredDuringSchedulingIgnoredDuringExecution")
    for i, term in enumerate(affinity.get("preferredDuringSchedulingIgnoredDuringExecution") or ()):
        item_path = f"{path}.preferredDuringSchedulingIgnoredDuringExecution[{i}]"
        errors += _WEIGHT(term, item_path)
        errors += _validate_node_term(term.get("preference") or {}, f"{item_path}.preference", strict=False)
    return errors


def validate_node_selector(selector: v1.NodeSelector, path: str) -> list[FieldError]:
    terms = selector.get("nodeSelectorTerms")
    if not terms:
        return [required(f"{path}.nodeSelectorTerms", "must have at least one node selector term")]
    errors: list[FieldError] = []
    for i, term in enumerate(terms):
        errors += _validate_node_term(term, f"{path}.nodeSelectorTerms[{i}]", strict=True)
    return errors


def _validate_node_term(term: v1.NodeSelectorTerm, path: str, *, strict: bool) -> list[FieldError]:
    """Validate a node selector term. ``strict`` requires valid label values, which preferred terms need not have."""
    errors: list[FieldError] = []
    for i, expression in enumerate(term.get("matchExpressions") or ()):
        item_path = f"{path}.matchExpressions[{i}]"
        errors += _validate_node_expression(expression, item_path)
        if not strict:
            continue
        for j, value in enumerate(expression.get("values") or ()):
            for problem in names.label_value(value):
                errors.append(invalid_value(f"{item_path}.values[{j}]", value, problem))
    for i, expression in enumerate(term.get("matchFields") or ()):
        errors += _validate_node_field(expression, f"{path}.matchFields[{i}]")
    return errors


def _validate_node_expression(expression: v1.NodeSelectorRequirement, path: str) -> list[FieldError]:
    operator = expression.get("operator", "")
    values = expression.get("values") or []
    key = expression.get("key", "")
    errors: list[FieldError] = []
    if operator in ("In", "NotIn"):
        if not values:
            errors.append(required(f"{path}.values", "must be specified when `operator` is 'In' or 'NotIn'"))
    elif operator in ("Exists", "DoesNotExist"):
        if values:
            detail = "may not be specified when `operator` is 'Exists' or 'DoesNotExist'"
            errors.append(forbidden_field(f"{path}.values", detail))
    elif operator in ("Gt", "Lt"):
        if len(values) != 1:
            errors.append(required(f"{path}.values", "must be specified single value when `operator` is 'Lt' or 'Gt'"))
    else:
        errors.append(invalid_value(f"{path}.operator", operator, "not a valid selector operator"))
    errors += [invalid_value(f"{path}.key", key, problem) for problem in names.qualified_name(key)]
    return errors


def _validate_node_field(expression: v1.NodeSelectorRequirement, path: str) -> list[FieldError]:
    errors: list[FieldError] = []
    if expression.get("operator") in ("In", "NotIn"):
        if len(expression.get("values") or ()) != 1:
            detail = "must be only one value when `operator` is 'In' or 'NotIn' for node field selector"
            errors.append(required(f"{path}.values", detail))
    else:
        detail = "not a valid selector operator"
        errors.append(invalid_value(f"{path}.operator", expression.get("operator", ""), detail))
    if expression.get("key") != "metadata.name":
        errors.append(invalid_value(f"{path}.key", expression.get("key", ""), "not a valid field selector key"))
        return errors
    for i, value in enumerate(expression.get("values") or ()):
        errors += [invalid_value(f"{path}.values[{i}]", value, problem) for problem in names.dns1123_subdomain(value)]
    return errors


_WEIGHT = Table(Field("weight", within=(1, 100), why="must be in the range 1-100", unset=0))


def _validate_pod_affinity(affinity: v1.PodAffinity | v1.PodAntiAffinity, path: str) -> list[FieldError]:
    errors: list[FieldError] = []
    for i, term in enumerate(affinity.get("requiredDuringSchedulingIgnoredDuringExecution") or ()):
        errors += _validate_pod_term(term, f"{path}.requiredDuringSchedulingIgnoredDuringExecution[{i}]")
    for i, weighted in enumerate(affinity.get("preferredDuringSchedulingIgnoredDuringExecution") or ()):
        item_path = f"{path}.preferredDuringSchedulingIgnoredDuringExecution[{i}]"
        errors += _WEIGHT(weighted, item_path)
        errors += _validate_pod_term(weighted.get("podAffinityTerm") or {}, f"{item_path}.podAffinityTerm")
    return errors


def _validate_pod_term(term: v1.PodAffinityTerm, path: str) -> list[FieldError]:
    errors = validate_label_selector(term.get("labelSelector"), f"{path}.labelSelector")
    errors += validate_label_selector(term.get("namespaceSelector"), f"{path}.namespaceSelector")
    for namespace in term.get("namespaces") or ():
        errors += [invalid_value(f"{path}.namespace", namespace, problem) for problem in names.dns1123_label(namespace)]
    errors += _validate_label_keys(term, path)
    key = term.get("topologyKey", "")
    if not key:
        errors.append(required(f"{path}.topologyKey", "can not be empty"))
    return errors + [invalid_value(f"{path}.topologyKey", key, problem) for problem in names.qualified_name(key)]


def _validate_label_keys(term: v1.PodAffinityTerm | v1.TopologySpreadConstraint, path: str) -> list[FieldError]:
    """Validate the ``matchLabelKeys`` and ``mismatchLabelKeys`` of a pod affinity term or a spread constraint."""
    match = term.get("matchLabelKeys") or []
    mismatch = term.get("mismatchLabelKeys") or []
    selector = term.get("labelSelector") or {}
    errors: list[FieldError] = []
    for field, keys in (("matchLabelKeys", match), ("mismatchLabelKeys", mismatch)):
        if keys and "labelSelector" not in term:
            errors.append(forbidden_field(f"{path}.{field}", "must not be specified when labelSelector is not set"))
            continue
        for i, key in enumerate(keys):
            errors += [invalid_value(f"{path}.{field}[{i}]", key, problem) for problem in names.qualified_name(key)]

    last_index = {key: i for i, key in enumerate(match)}
    seen = set(selector.get("matchLabels") or ())
    for expression in selector.get("matchExpressions") or ():
        key = expression.get("key", "")
        if key in last_index and key in seen:
            detail = "exists in both matchLabelKeys and labelSelector"
            errors.append(invalid_value(f"{path}[{last_index[key]}]", key, detail))
        seen.add(key)

    excluded = set(mismatch)
    for i, key in enumerate(match):
        if key in excluded:
            detail = "exists in both matchLabelKeys and mismatchLabelKeys"
            errors.append(invalid_value(f"{path}.matchLabelKeys[{i}]", key, detail))
    return errors


# --- tolerations and taints -------------------------------------------------------------------------------------


def validate_tolerations(tolerations: list[v1.Toleration], path: str) -> list[FieldError]:
    errors: list[FieldError] = []
    for i, toleration in enumerate(tolerations):
        item_path = f"{path}[{i}]"
        key = toleration.get("key", "")
        operator = toleration.get("operator", "")
        if key:
            errors += [invalid_value(f"{item_path}.key", key, problem) for problem in names.qualified_name(key)]
        elif operator != "Exists":
            detail = 'operator must be Exists when `key` is empty, which means "match all values and all keys"'
            errors.append(invalid_value(f"{item_path}.operator", operator, detail))
        if "tolerationSeconds" in toleration and toleration.get("effect") != "NoExecute":
            detail = "effect must be 'NoExecute' when `tolerationSeconds` is set"
            errors.append(invalid_value(f"{item_path}.effect", toleration.get("effect", ""), detail))

        value = toleration.get("value", "")
        if operator in ("", "Equal"):
            if problems := names.label_value(value):
                errors.append(invalid_value(f"{item_path}.operator", value, ";".join(problems)))
        elif operator == "Exists":
            if value:
                detail = "value must be empty when `operator` is 'Exists'"
                errors.append(invalid_value(f"{item_path}.operator", value, detail))
        else:
            errors.append(not_supported(f"{item_path}.operator", operator, ("Equal", "Exists")))
        if toleration.get("effect") and toleration["effect"] not in EFFECTS:
            errors.append(not_supported(f"{item_path}.effect", toleration["effect"], EFFECTS))
    return errors


def validate_taints(taints: list[v1.Taint], path: str) -> list[FieldError]:
    errors: list[FieldError] = []
    seen: set[tuple[str, str]] = set()
    for i, taint in enumerate(taints):
        item_path = f"{path}[{i}]"
        key = taint.get("key", "")
        value = taint.get("value", "")
        effect = taint.get("effect", "")
        errors += [invalid_value(f"{item_path}.key", key, problem) for problem in names.qualified_name(key)]
        if problems := names.label_value(value):
            errors.append(invalid_value(f"{item_path}.value", value, ";".join(problems)))
        if not effect:
            errors.append(required(f"{item_path}.effect"))
        elif effect not in EFFECTS:
            errors.append(not_supported(f"{item_path}.effect", effect, EFFECTS))
        if (key, effect) in seen:
            error = duplicate(item_path, struct(taint, key="", value="", effect="", timeAdded=None))
            errors.append(replace(error, detail="taints must be unique by key and effect pair"))
        seen.add((key, effect))
    return errors


# --- spreading --------------------------------------------------------------------------------------------------


_CONSTRAINT = Table(
    Field("maxSkew", within=(1, inf), why="must be greater than zero", unset=0),
    Field("topologyKey", need="can not be empty"),
    Field("whenUnsatisfiable", choices=("DoNotSchedule", "ScheduleAnyway"), unset=""),
)
_INCLUSION = Table(
    Field("nodeAffinityPolicy", choices=("Honor", "Ignore")),
    Field("nodeTaintsPolicy", choices=("Honor", "Ignore")),
)


def validate_topology_spread(constraints: list[v1.TopologySpreadConstraint], path: str) -> list[FieldError]:
    errors: list[FieldError] = []
    pairs = [(c.get("topologyKey", ""), c.get("whenUnsatisfiable", "")) for c in constraints]
    has_later_duplicate = repeated(reversed(pairs))[::-1]
    for i, constraint in enumerate(constraints):
        item_path = f"{path}[{i}]"
        errors += _CONSTRAINT(constraint, item_path)
        if has_later_duplicate[i]:
            errors.append(duplicate(f"{item_path}.{{topologyKey, whenUnsatisfiable}}", f"{{{', '.join(pairs[i])}}}"))
        errors += _validate_min_domains(constraint, item_path)
        errors += _INCLUSION(constraint, item_path)
        errors += _validate_label_keys(constraint, item_path)
        errors += validate_label_selector(constraint.get("labelSelector"), f"{item_path}.labelSelector")
    return errors


def _validate_min_domains(constraint: v1.TopologySpreadConstraint, path: str) -> list[FieldError]:
    domains = constraint.get("minDomains")
    action = constraint.get("whenUnsatisfiable", "")
    if domains is None:
        return []
    errors = [] if domains > 0 else [invalid_value(f"{path}.minDomains", domains, "must be greater than zero")]
    if action != "DoNotSchedule":
        detail = f"can only use minDomains if whenUnsatisfiable=DoNotSchedule, not {action}"
        errors.append(invalid_value(f"{path}.minDomains", domains, detail))
    return errors
