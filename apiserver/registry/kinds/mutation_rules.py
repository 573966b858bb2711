"""Validation of MutatingAdmissionPolicies and their bindings. Rules shared with validating policies are in
``admission_rules``.
"""

from minik8s.apimachinery import names
from minik8s.apimachinery.errors import FieldError, invalid_value, not_supported, required
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.registry.kinds.admission_rules import MATCH_RESOURCES, POLICY, param_reference
from minik8s.apiserver.registry.rules import Field, Items, Rule, Table

#: DELETE is excluded: there is no object to mutate.
_OPERATIONS = ("*", "CONNECT", "CREATE", "UPDATE")
#: ``patchType`` -> the field that holds the patch.
_PATCHES = {"ApplyConfiguration": "applyConfiguration", "JSONPatch": "jsonPatch"}


def _operations(field: str) -> Rule:
    """Return a validation rule that allows only CREATE, UPDATE, CONNECT and ``*`` in the ``resourceRules`` under
    ``field``; a DELETE has no object to mutate. As upstream, the error path omits the index of the resource rule.
    """

    def rule(spec: Object, path: str) -> list[FieldError]:
        rules = (spec.get(field) or {}).get("resourceRules") or ()
        given = (operation for each in rules for operation in each.get("operations") or ())
        where = f"{path}.{field}.resourceRules.operations"
        return [not_supported(where, operation, _OPERATIONS) for operation in given if operation not in _OPERATIONS]

    return rule


def _patch(mutation: Object, path: str) -> list[FieldError]:
    kind = mutation.get("patchType", "")
    if not kind:
        return [required(f"{path}.patchType")]
    if kind not in _PATCHES:
        return [not_supported(f"{path}.patchType", kind, tuple(_PATCHES))]
    field = _PATCHES[kind]
    found: list[FieldError] = []
    if mutation.get(field) is None:
        found.append(required(f"{path}.{field}", f"must be specified when patchType is {kind}"))
    elif not mutation[field].get("expression", "").strip():
        found.append(required(f"{path}.{field}.expression"))
    other = next(name for name in _PATCHES.values() if name != field)
    if mutation.get(other) is not None:
        detail = f"must not be specified when patchType is {kind}"
        found.append(invalid_value(f"{path}.{other}", f"{{{other}}}", detail))
    return found


validate_mutating_policy = Table(
    POLICY,
    _operations("matchConstraints"),
    Items("mutations", need="mutations must contain at least one item", rule=_patch),
    Field("reinvocationPolicy", need=True, choices=("IfNeeded", "Never")),
)
validate_mutating_binding = Table(
    Field("policyName", need=True, form=names.dns1123_subdomain),
    Field("paramRef", rule=param_reference),
    Field("matchResources", rule=MATCH_RESOURCES),
    _operations("matchResources"),
)
