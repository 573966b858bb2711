"""Computes a CRD's accepted names and conditions from it and the other CRDs of its group.

Upstream: the naming and condition controllers in ``k8s.io/apiextensions-apiserver/pkg/controller``.
"""

from collections.abc import Iterable

from minik8s.apimachinery import meta
from minik8s.apimachinery.errors import aggregate, quote
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.extensions.schema import validate_structural
from minik8s.apiserver.extensions.validation import approval, ca_bundle, ca_bundle_problem, is_protected

#: Field of ``spec.names`` -> the condition's reason when that name conflicts.
_NAMES = (("plural", "PluralConflict"), ("singular", "SingularConflict"), ("shortNames", "ShortNamesConflict"))
_KINDS = (("kind", "KindConflict"), ("listKind", "ListKindConflict"))


def condition(type_: str, status: bool, reason: str, message: str) -> Object:
    return {"type": type_, "status": str(status), "reason": reason, "message": message}


def accept(crd: Object, others: Iterable[Object]) -> tuple[Object, Object]:
    """Return a CRD's accepted names and its NamesAccepted condition. ``others`` holds the accepted names of the group's
    other CRDs.
    """
    requested = crd["spec"]["names"]
    accepted = (crd.get("status") or {}).get("acceptedNames") or {}
    resources: set[str | None] = set()
    kinds: set[str | None] = set()
    for names in (accepted, *others):  # one of its own names cannot be taken for another purpose either
        resources.update((names.get("plural"), names.get("singular")), names.get("shortNames") or ())
        kinds.update((names.get("kind"), names.get("listKind")))

    new = dict(accepted)
    names_accepted = condition("NamesAccepted", True, "NoConflicts", "no conflicts found")
    for fields, taken in ((_NAMES, resources), (_KINDS, kinds)):
        for field, reason in fields:
            if conflicts := _name_conflict(requested.get(field), accepted.get(field), taken):
                names_accepted = condition("NamesAccepted", False, reason, conflicts)
            elif requested.get(field):
                new[field] = requested[field]
            else:
                new.pop(field, None)
    new.pop("categories", None)
    if requested.get("categories"):
        new["categories"] = requested["categories"]
    return new, names_accepted


def _name_conflict(requested: str | list[str] | None, accepted: str | list[str] | None, taken: set[str | None]) -> str:
    """Return the conflict message if a requested name is already in use, else an empty string."""
    if isinstance(requested, list):
        new_names = [name for name in requested if name not in (accepted or ())]
    else:
        new_names = [requested] if requested and requested != accepted else []
    conflicts = [f"{quote(name)} is already in use" for name in new_names if name in taken]
    if len(conflicts) > 1:
        return f"[{', '.join(dict.fromkeys(conflicts))}]"
    return conflicts[0] if conflicts else ""


def status(crd: Object, others: Iterable[Object], now: str) -> Object:
    """Return a CRD's complete status, established if its names are free and its CA bundle is valid. ``others`` holds
    the accepted names of the group's other CRDs.
    """
    new_status: Object = {**(crd.get("status") or {})}
    new_status["conditions"] = [dict(c) for c in new_status.get("conditions") or ()]
    new_status["acceptedNames"], names_accepted = accept(crd, others)
    meta.set_condition(new_status, names_accepted, now)
    if not meta.condition_is_true(crd, "Established"):
        meta.set_condition(new_status, _established(crd["spec"], has_names=names_accepted["status"] == "True"), now)
    if is_protected(crd["spec"]["group"]):
        state, reason, text = approval(meta.annotations(crd))
        approval_condition = condition("KubernetesAPIApprovalPolicyConformant", state == "True", reason, text)
        meta.set_condition(new_status, approval_condition, now)
    if violations := _violations(crd["spec"]):
        meta.set_condition(new_status, condition("NonStructuralSchema", True, "Violations", aggregate(violations)), now)
    else:
        meta.remove_condition(new_status, "NonStructuralSchema")
    return new_status


def is_served(crd: Object) -> bool:
    """Return whether a CRD's custom resources can be used.

    A blank ``caBundle``, the placeholder of many manifests, keeps a CRD from being established. Upstream serves its
    resources nevertheless, and only leaves them out of discovery.
    """
    if meta.condition_is_true(crd, "Established"):
        return True
    bundle = ca_bundle(crd["spec"].get("conversion") or {})
    return bundle.isspace() and meta.condition_is_true(crd, "NamesAccepted")


def _established(spec: Object, *, has_names: bool) -> Object:
    if not has_names:
        return condition("Established", False, "NotAccepted", "not all names are accepted")
    if ca_bundle_problem(spec.get("conversion") or {}):
        return condition("Established", False, "InvalidCABundle", "The conversion webhook CABundle is invalid")
    return condition("Established", True, "InitialNamesAccepted", "the initial names have been accepted")


def _violations(spec: Object) -> list[str]:
    """Return a CRD's structural schema violations. Only legacy CRDs with ``preserveUnknownFields`` have any."""
    if not spec.get("preserveUnknownFields"):
        return []
    messages = ["spec.preserveUnknownFields: Invalid value: true: must be false"]
    for i, version in enumerate(spec["versions"]):
        schema = (version.get("schema") or {}).get("openAPIV3Schema") or {}
        messages += map(str, validate_structural(schema, f"spec.versions[{i}].schema.openAPIV3Schema"))
    return messages
