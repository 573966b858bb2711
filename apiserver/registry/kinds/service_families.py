"""Defaults and validates a Service's IP families against the cluster's Service ranges.

Unset fields are derived from the fields that are set, the old Service, and the cluster's ranges. A Service that is
not headless has one address for each of its families. Upstream: ``initIPFamilyFields``, whose rules and order this
follows.
"""

from collections.abc import Sequence

from minik8s.apimachinery.errors import FieldError, invalid_value
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.registry.kinds.service_rules import validate_cluster_ips

_OTHER = {"IPv4": "IPv6", "IPv6": "IPv4"}
_PREFER = "PreferDualStack"
_REQUIRE = "RequireDualStack"
_SINGLE = "SingleStack"


def family_of(address: str) -> str:
    return "IPv6" if ":" in address else "IPv4"


def init_ip_families(spec: Object, before: Object | None, cluster: Sequence[str]) -> list[FieldError]:
    """Fill in ``ipFamilyPolicy`` and ``ipFamilies``, and drop the second address of a single-stack Service.

    ``cluster`` lists the available families, the primary first. Return the errors; if there are any, fields may
    remain unset.
    """
    if spec.get("type") == "ExternalName" or (before is not None and _still_prefers_both(spec, before)):
        return []
    # its endpoints are managed externally, so any family is allowed
    anyhow = spec.get("clusterIP") == "None" and not spec.get("selector")
    if not spec.get("ipFamilyPolicy"):
        spec["ipFamilyPolicy"] = (before or {}).get("ipFamilyPolicy") or (_REQUIRE if anyhow else _SINGLE)
    if found := validate_cluster_ips(spec):
        return found
    found = _against_policy(spec, before) + _infer(spec, cluster)
    if not found and not anyhow:
        found = _not_configured(spec, cluster)
    if found:
        return found
    families = spec.get("ipFamilies") or [cluster[0]]
    if spec["ipFamilyPolicy"] != _SINGLE and len(families) == 1 and (anyhow or len(cluster) > 1):
        families = [*families, _OTHER[families[0]]]
    spec["ipFamilies"] = families
    return []


def _still_prefers_both(spec: Object, before: Object) -> bool:
    """Return whether an update leaves a PreferDualStack Service's policy, type, ``clusterIPs`` and ``ipFamilies``
    unchanged. Such a Service keeps its families even if the cluster's have changed.
    """
    policies = {spec.get("ipFamilyPolicy"), before.get("ipFamilyPolicy") or _PREFER}
    return policies == {_PREFER} and all(
        (spec.get(field) or None) == (before.get(field) or None) for field in ("type", "clusterIPs", "ipFamilies")
    )


def _against_policy(spec: Object, before: Object | None) -> list[FieldError]:
    """Validate a Service's ``clusterIPs`` and ``ipFamilies`` against its ``ipFamilyPolicy``, and return the errors.

    Two entries need a dual-stack policy, and removing the second needs SingleStack. If an update sets SingleStack
    and leaves both entries unchanged, the second is dropped in place.
    """
    policy = spec["ipFamilyPolicy"]
    found = []
    for field, released, several in (
        ("clusterIPs", "secondary cluster IP", "cluster IPs"),
        ("ipFamilies", "secondary IP family", "IP families"),
    ):
        now = spec.get(field) or []
        had = (before or {}).get(field) or []
        if policy == _SINGLE and now == had and len(now) > 1:
            spec[field] = now[:1]
        elif policy == _SINGLE and len(now) > 1:
            detail = f"must be 'RequireDualStack' or 'PreferDualStack' when multiple {several} are specified"
            found.append(invalid_value("spec.ipFamilyPolicy", policy, detail))
        elif policy != _SINGLE and 0 < len(now) < len(had):
            found.append(
                invalid_value("spec.ipFamilyPolicy", policy, f"must be 'SingleStack' to release the {released}")
            )
    return found


def _infer(spec: Object, cluster: Sequence[str]) -> list[FieldError]:
    """Derive missing ``ipFamilies`` entries from the Service's ClusterIPs."""
    addresses = spec.get("clusterIPs") or []
    families = list(spec.get("ipFamilies") or [])
    found = []
    for i, address in enumerate(addresses):
        if address == "None" or i < len(families):
            continue
        if family_of(address) in cluster:
            families.append(family_of(address))
        else:
            detail = f"{family_of(address)} is not configured on this cluster"
            found.append(invalid_value(f"spec.clusterIPs[{i}]", addresses, detail))
    if families:
        spec["ipFamilies"] = families
    return found


def _not_configured(spec: Object, cluster: Sequence[str]) -> list[FieldError]:
    found = []
    if spec["ipFamilyPolicy"] == _REQUIRE and len(cluster) < len(_OTHER):
        detail = "this cluster is not configured for dual-stack services"
        found.append(invalid_value("spec.ipFamilyPolicy", _REQUIRE, detail))
    for i, family in enumerate(spec.get("ipFamilies") or ()):
        if family not in cluster:
            found.append(invalid_value(f"spec.ipFamilies[{i}]", family, "not configured on this cluster"))
    return found
