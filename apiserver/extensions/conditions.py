"""Computes a CRD's accepted names and conditions from it and the other CRDs of its group.

Upstream: the naming and condition controllers in ``k8s.io/apiextensions-apiserver/pkg/controller``.
"""

from collections.abc import Iterable

from minik8s.apimachinery import meta
from minik8s.apimachinery.errors import aggregate, quote
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.extensions.schema import validate_structural
from minik8s.apiserver.extensions.validation import approval, is_protected

#: Field of ``spec.names`` -> the condition's reason when that name conflicts.
_NAMES = (("plural", "PluralConflict"), ("singular", "SingularConflict"), ("shortNames", "ShortNamesConflict"))
_KINDS = (("kind", "KindConflict"), ("listKind", "ListKindConflict"))


def condition(type_: str, status: bool, reason: str, message: str) -> Object:
    return {"type": type_, "status": str(status), "reason": reason, "message": message}


def accept(crd: Object, others: Iterable[Object]) -> tuple[Object, Object]:
    """Return a CRD's accepted names and its NamesAccepted condition. ``others`` holds the accepted names of the group's
    other CRDs.
    """
    wanted = crd["spec"]["names"]
    accepted = (crd.get("status") or {}).get("acceptedNames") or {}
    others = list(others)
    resources = {
        name
        for names in others
        for name in (names.get("plural"), names.get("singular"), *(names.get("shortNames") or ()))
    }
    kinds = {name for names in others for name in (names.get("kind"), names.get("listKind"))}
    new = dict(accepted)
    verdict = condition("NamesAccepted", True, "NoConflicts", "no conflicts found")
    for fields, taken in ((_NAMES, resources), (_KINDS, kinds)):
        for field, reason in fields:
            if conflicts := _name_conflict(wanted.get(field), accepted.get(field), taken):
                verdict = condition("NamesAccepted", False, reason, conflicts)
            elif wanted.get(field):
                new[field] = wanted[field]
            else:
                new.pop(field, None)
    new.pop("categories", None)
    return new | ({"categories": wanted["categories"]} if wanted.get("categories") else {}), verdict


def _name_conflict(wanted: str | list[str] | None, accepted: str | list[str] | None, taken: set[str | None]) -> str:
    """Return the conflict message if a requested name is already in use, else an empty string."""
    if isinstance(wanted, list):
        found = [
            f"{quote(name)} is already in use" for name in wanted if name not in (accepted or ()) and name in taken
        ]
        return found[0] if len(found) == 1 else f"[{', '.join(dict.fromkeys(found))}]" if found else ""
    return f"{quote(wanted)} is already in use" if wanted and wanted != accepted and wanted in taken else ""


def status(crd: Object, others: Iterable[Object], now: str) -> Object:
    """Return a CRD's complete status, established if its names are free. ``others`` holds the accepted names of the
    group's other CRDs.
    """
    found: Object = {**(crd.get("status") or {})}
    found["conditions"] = [dict(c) for c in found.get("conditions") or ()]
    found["acceptedNames"], named = accept(crd, others)
    meta.set_condition(found, named, now)
    if not meta.condition_is_true(crd, "Established"):
        if named["status"] == "True":
            reason = "InitialNamesAccepted"
            text = "the initial names have been accepted"
        else:
            reason = "NotAccepted"
            text = "not all names are accepted"
        meta.set_condition(found, condition("Established", named["status"] == "True", reason, text), now)
    if is_protected(crd["spec"]["group"]):
        state, reason, text = approval(meta.annotations(crd))
        about = condition("KubernetesAPIApprovalPolicyConformant", state == "True", reason, text)
        meta.set_condition(found, about, now)
    if violations := _violations(crd["spec"]):
        meta.set_condition(found, condition("NonStructuralSchema", True, "Violations", aggregate(violations)), now)
    else:
        meta.remove_condition(found, "NonStructuralSchema")
    return found


def _violations(spec: Object) -> list[str]:
    """Return the structural schema violations of a CRD. Only legacy CRDs with ``preserveUnknownFields`` can have any."""
    if not spec.get("preserveUnknownFields"):
        return []
    found = ["spec.preserveUnknownFields: Invalid value: true: must be false"]
    for i, version in enumerate(spec["versions"]):
        schema = (version.get("schema") or {}).get("openAPIV3Schema") or {}
        found += map(str, validate_structural(schema, f"spec.versions[{i}].schema.openAPIV3Schema"))
    return found
