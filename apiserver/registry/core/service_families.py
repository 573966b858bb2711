"""Defaults and validates a Service's IP families against the cluster's Service ranges.

Unset fields are derived from the fields that are set, the old Service, and the cluster's ranges. A Service that is
not headless has one address for each of its families. Upstream: ``initIPFamilyFields``, whose rules and order this
follows.
"""

from collections.abc import Sequence

from minik8s.api.validation.service_rules import validate_cluster_ips
from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.errors import FieldError, invalid_value

_OTHER_FAMILY = {"IPv4": "IPv6", "IPv6": "IPv4"}
_PREFER = "PreferDualStack"
_REQUIRE = "RequireDualStack"
_SINGLE = "SingleStack"


def family_of(address: str) -> str:
    return "IPv6" if ":" in address else "IPv4"


def init_ip_families(spec: v1.ServiceSpec, before: v1.ServiceSpec | None, cluster: Sequence[str]) -> list[FieldError]:
    """Fill in ``ipFamilyPolicy`` and ``ipFamilies``, and drop the second address of a single-stack Service.

    ``cluster`` lists the available families, the primary first. Return the errors; if there are any, fields may
    remain unset.
    """
    if spec.get("type") == "ExternalName" or (before is not None and _still_prefers_both(spec, before)):
        return []
    # The endpoints of a headless Service without a selector are managed externally.
    allows_any_family = spec.get("clusterIP") == "None" and not spec.get("selector")
    if "ipFamilyPolicy" not in spec:
        spec["ipFamilyPolicy"] = (before or {}).get("ipFamilyPolicy") or (_REQUIRE if allows_any_family else _SINGLE)
    if errors := validate_cluster_ips(spec):
        return errors
    errors = _validate_against_policy(spec, before) + _validate_infer_families(spec, cluster)
    if not errors and not allows_any_family:
        errors = _validate_configured(spec, cluster)
    if errors:
        return errors
    families = spec.get("ipFamilies") or [cluster[0]]
    if spec["ipFamilyPolicy"] != _SINGLE and len(families) == 1 and (allows_any_family or len(cluster) > 1):
        families = [*families, _OTHER_FAMILY[families[0]]]
    spec["ipFamilies"] = families
    return []


def _still_prefers_both(spec: v1.ServiceSpec, old_spec: v1.ServiceSpec) -> bool:
    """Return whether an update leaves a PreferDualStack Service's policy, type, ``clusterIPs`` and ``ipFamilies``
    unchanged. Such a Service keeps its families even if the cluster's have changed.
    """
    policies = {spec.get("ipFamilyPolicy"), old_spec.get("ipFamilyPolicy") or _PREFER}
    return policies == {_PREFER} and all(
        (spec.get(field) or None) == (old_spec.get(field) or None) for field in ("type", "clusterIPs", "ipFamilies")
    )


def _validate_against_policy(spec: v1.ServiceSpec, old_spec: v1.ServiceSpec | None) -> list[FieldError]:
    """Validate a Service's ``clusterIPs`` and ``ipFamilies`` against its ``ipFamilyPolicy``, and return the errors.

    Two entries need a dual-stack policy, and removing the second needs SingleStack. If an update sets SingleStack
    and leaves both entries unchanged, the second is dropped in place.
    """
    policy = spec["ipFamilyPolicy"]
    errors = []
    for field, secondary, plural in (
        ("clusterIPs", "secondary cluster IP", "cluster IPs"),
        ("ipFamilies", "secondary IP family", "IP families"),
    ):
        values = spec.get(field) or []
        old_values = (old_spec or {}).get(field) or []
        if policy == _SINGLE and values == old_values and len(values) > 1:
            meta.untyped(spec)[field] = values[:1]
        elif policy == _SINGLE and len(values) > 1:
            detail = f"must be 'RequireDualStack' or 'PreferDualStack' when multiple {plural} are specified"
            errors.append(invalid_value("spec.ipFamilyPolicy", policy, detail))
        elif policy != _SINGLE and 0 < len(values) < len(old_values):
            detail = f"must be 'SingleStack' to release the {secondary}"
            errors.append(invalid_value("spec.ipFamilyPolicy", policy, detail))
    return errors


def _validate_infer_families(spec: v1.ServiceSpec, cluster: Sequence[str]) -> list[FieldError]:
    """Derive missing ``ipFamilies`` entries from the Service's ClusterIPs."""
    addresses = spec.get("clusterIPs") or []
    families = list(spec.get("ipFamilies") or [])
    errors = []
    for i, address in enumerate(addresses):
        if address == "None" or i < len(families):
            continue
        if family_of(address) in cluster:
            families.append(family_of(address))
        else:
            detail = f"{family_of(address)} is not configured on this cluster"
            errors.append(invalid_value(f"spec.clusterIPs[{i}]", addresses, detail))
    if families:
        spec["ipFamilies"] = families
    return errors


def _validate_configured(spec: v1.ServiceSpec, cluster: Sequence[str]) -> list[FieldError]:
    errors = []
    if spec["ipFamilyPolicy"] == _REQUIRE and len(cluster) < len(_OTHER_FAMILY):
        detail = "this cluster is not configured for dual-stack services"
        errors.append(invalid_value("spec.ipFamilyPolicy", _REQUIRE, detail))
    for i, family in enumerate(spec.get("ipFamilies") or ()):
        if family not in cluster:
            errors.append(invalid_value(f"spec.ipFamilies[{i}]", family, "not configured on this cluster"))
    return errors
