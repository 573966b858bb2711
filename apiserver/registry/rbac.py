"""The strategies of Roles, ClusterRoles and their bindings. Upstream: ``pkg/registry/rbac``."""

from typing import override

from minik8s.api.validation.rules import struct
from minik8s.apimachinery import names, v1
from minik8s.apimachinery.errors import FieldError, invalid_value, not_supported, required
from minik8s.apimachinery.meta import ObjectT
from minik8s.apimachinery.selectors import validate_label_selector
from minik8s.apimachinery.table import Cell, Column, at
from minik8s.apiserver.registry.strategy import AGE, NAME, Strategy

_GROUP = "rbac.authorization.k8s.io"
_CREATED = Column("Created At", at("metadata.creationTimestamp", None), "date", "", AGE.description)


class _RBACStrategy(Strategy[ObjectT]):
    allow_create_on_update = True

    @override
    def validate_name(self, name: str, prefix: bool) -> list[str]:
        """Accept any name that is a valid URL path segment; names with colons, such as ``system:node``, are common."""
        return names.path_segment_name(name)


class RoleStrategy(_RBACStrategy[v1.ClusterRole]):
    columns = (NAME, _CREATED)

    @override
    def rules(self, obj: v1.ClusterRole) -> list[FieldError]:
        namespaced = self.resource.namespaced
        errors: list[FieldError] = []
        for i, rule in enumerate(obj.get("rules") or ()):
            errors += _validate_policy_rule(rule, namespaced, f"rules[{i}]")
        aggregation = obj.get("aggregationRule")
        if aggregation is not None:
            selectors = aggregation.get("clusterRoleSelectors") or []
            if not selectors:
                detail = "at least one clusterRoleSelector required if aggregationRule is non-nil"
                errors.append(required("aggregationRule.clusterRoleSelectors", detail))
            for i, selector in enumerate(selectors):
                path = f"aggregationRule.clusterRoleSelectors[{i}]"
                if selector_errors := validate_label_selector(selector, path):
                    errors += [*selector_errors, invalid_value(path, None, "invalid label selector.")]
        return errors


def _validate_policy_rule(rule: v1.PolicyRule, namespaced: bool, path: str) -> list[FieldError]:
    errors: list[FieldError] = []
    if not rule.get("verbs"):
        errors.append(required(f"{path}.verbs", "verbs must contain at least one value"))
    if rule.get("nonResourceURLs"):
        if namespaced:
            detail = "namespaced rules cannot apply to non-resource URLs"
            errors.append(invalid_value(f"{path}.nonResourceURLs", rule["nonResourceURLs"], detail))
        if any(rule.get(f) for f in ("apiGroups", "resources", "resourceNames")):
            detail = "rules cannot apply to both regular resources and non-resource URLs"
            errors.append(invalid_value(f"{path}.nonResourceURLs", rule["nonResourceURLs"], detail))
        return errors
    if not rule.get("apiGroups"):
        errors.append(required(f"{path}.apiGroups", "resource rules must supply at least one api group"))
    if not rule.get("resources"):
        errors.append(required(f"{path}.resources", "resource rules must supply at least one resource"))
    return errors


def _subjects_cell(kind: str) -> Cell:
    def cell(obj: v1.RoleBinding, now: float) -> str:
        return ", ".join(s.get("name", "") for s in obj.get("subjects") or () if s.get("kind") == kind)

    return cell


def _accounts_cell(obj: v1.RoleBinding, now: float) -> str:
    accounts = (s for s in obj.get("subjects") or () if s.get("kind") == "ServiceAccount")
    return ", ".join(f"{a.get('namespace', '')}/{a.get('name', '')}" for a in accounts)


def _role_cell(obj: v1.RoleBinding, now: float) -> str:
    reference = obj.get("roleRef") or {}
    return f"{reference.get('kind', '')}/{reference.get('name', '')}"


class BindingStrategy(_RBACStrategy[v1.RoleBinding]):
    columns = (
        NAME,
        Column("Role", _role_cell, description="The role that is granted."),
        AGE,
        Column("Users", _subjects_cell("User"), description="The users who get the role.", priority=1),
        Column("Groups", _subjects_cell("Group"), description="The groups that get the role.", priority=1),
        Column("ServiceAccounts", _accounts_cell, description="The service accounts that get the role.", priority=1),
    )

    @override
    def default(self, obj: v1.RoleBinding) -> None:
        reference = obj.setdefault("roleRef", {})
        if not reference.get("apiGroup"):
            reference["apiGroup"] = _GROUP
        for subject in obj.get("subjects") or ():
            if not subject.get("apiGroup") and subject.get("kind") in ("User", "Group"):
                subject["apiGroup"] = _GROUP

    @override
    def rules(self, obj: v1.RoleBinding) -> list[FieldError]:
        reference = obj["roleRef"]
        kinds = ("Role", "ClusterRole") if self.resource.namespaced else ("ClusterRole",)
        errors: list[FieldError] = []
        if reference.get("apiGroup") != _GROUP:
            errors.append(not_supported("roleRef.apiGroup", reference.get("apiGroup"), (_GROUP,)))
        if reference.get("kind") not in kinds:
            errors.append(not_supported("roleRef.kind", reference.get("kind", ""), kinds))
        if not reference.get("name"):
            errors.append(required("roleRef.name"))
        else:
            problems = names.path_segment_name(reference["name"])
            errors += [invalid_value("roleRef.name", reference["name"], problem) for problem in problems]
        for i, subject in enumerate(obj.get("subjects") or ()):
            errors += _validate_subject(subject, self.resource.namespaced, f"subjects[{i}]")
        return errors

    @override
    def update_rules(self, new: v1.RoleBinding, old: v1.RoleBinding) -> list[FieldError]:
        if self.differs(new.get("roleRef"), old.get("roleRef"), "roleRef"):
            bad_value = struct(new["roleRef"], APIGroup=new["roleRef"]["apiGroup"], kind="", name="")
            return [invalid_value("roleRef", bad_value, "cannot change roleRef")]
        return []


def _validate_subject(subject: v1.Subject, namespaced: bool, path: str) -> list[FieldError]:
    kind = subject.get("kind", "")
    name = subject.get("name", "")
    group = subject.get("apiGroup", "")
    errors: list[FieldError] = []
    if not name:
        errors.append(required(f"{path}.name"))
    if kind == "ServiceAccount":
        if name:
            errors += [invalid_value(f"{path}.name", name, problem) for problem in names.dns1123_subdomain(name)]
        if group:
            errors.append(not_supported(f"{path}.apiGroup", group, ("",)))
        if not namespaced and not subject.get("namespace"):
            errors.append(required(f"{path}.namespace"))
    elif kind in ("User", "Group"):
        if group != _GROUP:
            errors.append(not_supported(f"{path}.apiGroup", group, (_GROUP,)))
    else:
        errors.append(not_supported(f"{path}.kind", kind, ("ServiceAccount", "User", "Group")))
    return errors
