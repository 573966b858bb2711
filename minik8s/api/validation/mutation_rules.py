"""Validation of MutatingAdmissionPolicies and their bindings. Rules shared with validating policies are in
``admission_rules``.
"""

from minik8s.api.validation.admission_rules import MATCH_RESOURCES, POLICY, validate_param_ref
from minik8s.api.validation.rules import Field, Items, Rule, Table
from minik8s.apimachinery import names, v1
from minik8s.apimachinery.errors import FieldError, invalid_value, not_supported, required

#: DELETE is excluded: there is no object to mutate.
_OPERATIONS = ("*", "CONNECT", "CREATE", "UPDATE")
#: ``patchType`` -> the field that holds the patch.
_PATCH_FIELDS = {"ApplyConfiguration": "applyConfiguration", "JSONPatch": "jsonPatch"}


def _operations_rule(field: str) -> Rule:
    """Return a validation rule that allows only CREATE, UPDATE, CONNECT and ``*`` in the ``resourceRules`` under
    ``field``; a DELETE has no object to mutate. As upstream, the error path omits the index of the resource rule.
    """

    def rule(
        spec: v1.MutatingAdmissionPolicySpec | v1.MutatingAdmissionPolicyBindingSpec, path: str
    ) -> list[FieldError]:
        operations_path = f"{path}.{field}.resourceRules.operations"
        errors: list[FieldError] = []
        for resource_rule in (spec.get(field) or {}).get("resourceRules") or ():
            for operation in resource_rule.get("operations") or ():
                if operation not in _OPERATIONS:
                    errors.append(not_supported(operations_path, operation, _OPERATIONS))
        return errors

    return rule


def _validate_patch(mutation: v1.Mutation, path: str) -> list[FieldError]:
    kind = mutation.get("patchType", "")
    if not kind:
        return [required(f"{path}.patchType")]
    if kind not in _PATCH_FIELDS:
        return [not_supported(f"{path}.patchType", kind, tuple(_PATCH_FIELDS))]
    field = _PATCH_FIELDS[kind]
    errors: list[FieldError] = []
    patch = mutation.get(field)
    if patch is None:
        errors.append(required(f"{path}.{field}", f"must be specified when patchType is {kind}"))
    elif not patch.get("expression", "").strip():
        errors.append(required(f"{path}.{field}.expression"))
    other_field = _PATCH_FIELDS["JSONPatch" if kind == "ApplyConfiguration" else "ApplyConfiguration"]
    if mutation.get(other_field) is not None:
        detail = f"must not be specified when patchType is {kind}"
        errors.append(invalid_value(f"{path}.{other_field}", f"{{{other_field}}}", detail))
    return errors


validate_mutating_policy = Table(
    POLICY,
    _operations_rule("matchConstraints"),
    Items("mutations", need="mutations must contain at least one item", rule=_validate_patch),
    Field("reinvocationPolicy", need=True, choices=("IfNeeded", "Never")),
)
validate_mutating_binding = Table(
    Field("policyName", need=True, form=names.dns1123_subdomain),
    Field("paramRef", rule=validate_param_ref),
    Field("matchResources", rule=MATCH_RESOURCES),
    _operations_rule("matchResources"),
)
