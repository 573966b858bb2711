"""Validation of pod specs and templates; ``pod_update`` validates updates. Upstream: ``ValidatePodSpec``."""

import re
from typing import Final

from minik8s.api.validation import objectmeta
from minik8s.api.validation.address_rules import validate_ip
from minik8s.api.validation.containers import (
    validate_containers,
    validate_ephemeral_containers,
    validate_image_whitespace,
)
from minik8s.api.validation.pod_annotations import MIRROR, validate_annotations, validate_profile_annotations
from minik8s.api.validation.resource_rules import validate_pod_resources, validate_resources
from minik8s.api.validation.rules import Field, Items, Table
from minik8s.api.validation.scheduling_rules import validate_affinity, validate_tolerations, validate_topology_spread
from minik8s.api.validation.security import (
    validate_host_process,
    validate_host_users,
    validate_os,
    validate_pod_security,
)
from minik8s.api.validation.volumes import validate_volumes
from minik8s.apimachinery import names, v1
from minik8s.apimachinery.errors import (
    FieldError,
    duplicate,
    forbidden_field,
    invalid_value,
    not_supported,
    required,
    too_long,
)

_PREEMPTION = ("PreemptLowerPriority", "Never")
_MAX_INT32 = 0x7FFFFFFF
_MAX_SEARCH_LENGTH = 2048
_MAX_HOST_NAME = 64
_MAX_NAMESERVERS = 3
_MAX_SEARCHES = 32


def validate_template(template: v1.PodTemplateSpec, path: str) -> list[FieldError]:
    """Validate a ``PodTemplateSpec``."""
    metadata = template.get("metadata") or {}
    spec = template.get("spec") or {}
    errors = validate_template_metadata(template, path)
    errors += validate_pod_spec(spec, f"{path}.spec")
    errors += validate_profile_annotations(metadata.get("annotations") or {}, spec, f"{path}.spec")
    if spec.get("ephemeralContainers"):
        detail = "ephemeral containers not allowed in pod template"
        errors.append(forbidden_field(f"{path}.spec.ephemeralContainers", detail))
    return errors


def validate_template_metadata(template: v1.PodTemplateSpec, path: str) -> list[FieldError]:
    """Validate a template's labels and annotations. As upstream, the error paths omit ``metadata``."""
    metadata = template.get("metadata") or {}
    annotations = metadata.get("annotations") or {}
    errors = objectmeta.validate_labels(metadata.get("labels") or {}, f"{path}.labels")
    errors += objectmeta.validate_annotations(annotations, f"{path}.annotations")
    return errors + validate_annotations(annotations, template.get("spec") or {}, f"{path}.annotations")


def validate_pod(pod: v1.Pod) -> list[FieldError]:
    """Validate a pod on create and update, including checks that templates are exempt from."""
    metadata = pod["metadata"]
    spec = pod["spec"]
    errors = validate_annotations(metadata.get("annotations") or {}, spec, "metadata.annotations")
    errors += validate_pod_spec(spec, "spec", metadata.get("name", ""), is_pod=True)
    if not spec.get("serviceAccountName"):
        for i, volume in enumerate(spec.get("volumes") or ()):
            for j, source in enumerate((volume.get("projected") or {}).get("sources") or ()):
                if "serviceAccountToken" in source:
                    field_path = f"spec.volumes[{i}].projected.sources[{j}].serviceAccountToken"
                    detail = "must not be specified when serviceAccountName is not set"
                    errors.append(forbidden_field(field_path, detail))
    for i, volume in enumerate(spec.get("volumes") or ()):
        if "image" in volume and not volume["image"].get("reference"):
            errors.append(required(f"spec.volumes[{i}].image.reference"))
    for field in ("containers", "initContainers"):
        for i, container in enumerate(spec.get(field) or ()):
            errors += validate_image_whitespace(container, f"spec.{field}[{i}]")
    return errors


def validate_new_pod(pod: v1.Pod) -> list[FieldError]:
    """Validate what is checked only when a pod is created: it has no ephemeral containers, it does not have both
    ``nodeName`` and scheduling gates, a mirror pod has no resource claims, and its security profile annotations agree
    with its fields.
    """
    spec = pod["spec"]
    errors: list[FieldError] = []
    if spec.get("ephemeralContainers"):
        errors.append(forbidden_field("spec.ephemeralContainers", "cannot be set on create"))
    if spec.get("nodeName") and spec.get("schedulingGates"):
        errors.append(forbidden_field("spec.nodeName", "cannot be set until all schedulingGates have been cleared"))
    annotations = pod["metadata"].get("annotations") or {}
    if MIRROR in annotations and spec.get("resourceClaims"):
        errors.append(forbidden_field("spec.resourceClaims", "static pods do not support resource claims"))
    return errors + validate_profile_annotations(annotations, spec, "spec")


_POLICIES = Table(
    Field("restartPolicy", need=True, choices=("Always", "OnFailure", "Never")),
    Field("dnsPolicy", need=True, choices=("ClusterFirstWithHostNet", "ClusterFirst", "Default", "None")),
)
_READINESS_GATES = Items("readinessGates", rule=Table(Field("conditionType", form=names.qualified_name, unset="")))


def validate_pod_spec(
    spec: v1.PodSpec, path: str = "spec", pod_name: str = "", *, is_pod: bool = False
) -> list[FieldError]:
    """Validate a pod spec. ``is_pod`` is false for a template, which may leave host ports unset."""
    volumes, errors = validate_volumes(spec.get("volumes") or [], f"{path}.volumes", pod_name)
    if claims := spec.get("resourceClaims"):
        errors += _validate_resource_claims(claims, f"{path}.resourceClaims")
    if spec.get("resources"):
        errors += validate_pod_resources(spec, f"{path}.resources")
    errors += validate_containers(spec, volumes, path)
    errors += validate_ephemeral_containers(spec, volumes, path)
    errors += _validate_host_network(spec, path, is_pod)
    errors += _POLICIES(spec, path)
    if selector := spec.get("nodeSelector"):
        errors += objectmeta.validate_labels(selector, f"{path}.nodeSelector")
    errors += validate_pod_security(spec, path)
    if affinity := spec.get("affinity"):
        errors += validate_affinity(affinity, f"{path}.affinity")
    errors += _validate_dns_config(spec, f"{path}.dnsConfig")
    if "readinessGates" in spec:
        errors += _READINESS_GATES(spec, path)
    if gates := spec.get("schedulingGates"):
        errors += _validate_scheduling_gates(gates, f"{path}.schedulingGates")
    if constraints := spec.get("topologySpreadConstraints"):
        errors += validate_topology_spread(constraints, f"{path}.topologySpreadConstraints")
    errors += validate_host_process(spec, path)
    errors += validate_host_users(spec, path)
    if "hostnameOverride" in spec:
        errors += _validate_hostname_override(spec["hostnameOverride"], spec, f"{path}.hostnameOverride")
    return errors + _INDEPENDENT_FIELDS(spec, path)


def _validate_hostname_override(name: str, spec: v1.PodSpec, path: str) -> list[FieldError]:
    """Validate ``hostnameOverride``, and reject the other settings that conflict with it."""
    errors = [
        forbidden_field(path, f"may not be specified when {field} is true")
        for field in ("setHostnameAsFQDN", "hostNetwork")
        if spec.get(field)
    ]
    if len(name) > _MAX_HOST_NAME:
        errors.append(too_long(path, _MAX_HOST_NAME))
    return errors + [invalid_value(path, name, problem) for problem in names.dns1123_subdomain(name)]


def _validate_preemption(policy: str, path: str) -> list[FieldError]:
    if not policy:
        return [required(path)]
    return [] if policy in _PREEMPTION else [not_supported(path, policy, _PREEMPTION)]


def _validate_resource_claims(claims: list[v1.PodResourceClaim], path: str) -> list[FieldError]:
    """Validate a pod's ``resourceClaims``. Each names either a claim or a template."""
    errors: list[FieldError] = []
    seen: set[str] = set()
    sources: Final = ("resourceClaimName", "resourceClaimTemplateName")
    for i, claim in enumerate(claims):
        item_path = f"{path}[{i}]"
        name = claim.get("name", "")
        if not name:
            errors.append(required(f"{item_path}.name"))
        elif name in seen:
            errors.append(duplicate(f"{item_path}.name", name))
        else:
            errors += [invalid_value(f"{item_path}.name", name, problem) for problem in names.dns1123_label(name)]
        seen.add(name)
        present = [source for source in sources if source in claim]
        if len(present) > 1:
            detail = "at most one of `resourceClaimName` or `resourceClaimTemplateName` may be specified"
            errors.append(invalid_value(item_path, claim, detail))
        elif not present:
            detail = "must specify one of: `resourceClaimName`, `resourceClaimTemplateName`"
            errors.append(invalid_value(item_path, claim, detail))
        for source in present:
            problems = names.dns1123_subdomain(claim[source])
            errors += [invalid_value(f"{item_path}.{source}", claim[source], problem) for problem in problems]
    return errors


def _validate_host_network(spec: v1.PodSpec, path: str, is_pod: bool) -> list[FieldError]:
    """Validate that a host-network pod's ``hostPort`` equals its ``containerPort``; a template may leave it unset."""
    if not spec.get("hostNetwork"):
        return []
    errors: list[FieldError] = []
    for i, container in enumerate(spec.get("containers") or ()):
        for j, port in enumerate(container.get("ports") or ()):
            host_port = port.get("hostPort", 0)
            if (is_pod or host_port) and host_port != port.get("containerPort", 0):
                host_port_path = f"{path}.containers[{i}].ports[{j}].hostPort"
                detail = "must match `containerPort` when `hostNetwork` is true"
                errors.append(invalid_value(host_port_path, host_port, detail))
    return errors


def _validate_dns_config(spec: v1.PodSpec, path: str) -> list[FieldError]:
    config = spec.get("dnsConfig")
    if spec.get("dnsPolicy") == "None":
        if config is None:
            return [required(path, "must provide `dnsConfig` when `dnsPolicy` is None")]
        if not config.get("nameservers"):
            detail = "must provide at least one DNS nameserver when `dnsPolicy` is None"
            return [required(f"{path}.nameservers", detail)]
    if not config:
        return []

    servers = config.get("nameservers") or []
    searches = config.get("searches") or []
    errors: list[FieldError] = []
    if len(servers) > _MAX_NAMESERVERS:
        detail = f"must not have more than {_MAX_NAMESERVERS} nameservers"
        errors.append(invalid_value(f"{path}.nameservers", servers, detail))
    for i, server in enumerate(servers):
        errors += validate_ip(server, f"{path}.nameservers[{i}]")
    if len(searches) > _MAX_SEARCHES:
        detail = f"must not have more than {_MAX_SEARCHES} search paths"
        errors.append(invalid_value(f"{path}.searches", searches, detail))
    if len(" ".join(searches)) > _MAX_SEARCH_LENGTH:
        detail = f"must not have more than {_MAX_SEARCH_LENGTH} characters (including spaces) in the search list"
        errors.append(invalid_value(f"{path}.searches", searches, detail))

    for i, search in enumerate(searches):
        if search != ".":
            errors += _validate_search_domain(search.removesuffix("."), f"{path}.searches[{i}]")
    for i, option in enumerate(config.get("options") or ()):
        if not option.get("name"):
            errors.append(required(f"{path}.options[{i}]", "must not be empty"))
    return errors


def _validate_search_domain(domain: str, path: str) -> list[FieldError]:
    """Validate a DNS search domain: a subdomain whose labels may also contain or start with an underscore."""
    without_underscores = re.sub(r"(^|\.)_", r"\1", domain).replace("_", "-")
    problems = names.dns1123_subdomain(without_underscores)
    return [invalid_value(path, domain, problem.replace("'-' or", "'_', '-' or")) for problem in problems]


def _validate_scheduling_gates(gates: list[v1.PodSchedulingGate], path: str) -> list[FieldError]:
    errors: list[FieldError] = []
    seen: set[str] = set()
    for i, gate in enumerate(gates):
        name = gate.get("name", "")
        errors += [invalid_value(f"{path}[{i}]", name, problem) for problem in names.qualified_name(name)]
        if name in seen:
            errors.append(duplicate(f"{path}[{i}]", name))
        seen.add(name)
    return errors


#: Rules for pod spec fields that are validated independently.
_INDEPENDENT_FIELDS = Table(
    Field("serviceAccountName", form=names.dns1123_subdomain),
    Field("nodeName", form=names.dns1123_subdomain),
    Field("activeDeadlineSeconds", within=(1, _MAX_INT32), why=names.between(1, _MAX_INT32)),
    Field("hostname", form=names.dns1123_label),
    Field("subdomain", form=names.dns1123_label),
    Field("tolerations", rule=validate_tolerations),
    Items(
        "hostAliases",
        rule=Table(Field("ip", rule=validate_ip, unset=""), Items("hostnames", form=names.dns1123_subdomain)),
    ),
    Field("priorityClassName", form=names.dns1123_subdomain),
    Field("runtimeClassName", form=names.dns1123_subdomain),
    Field("preemptionPolicy", rule=_validate_preemption),
    Field("overhead", rule=lambda amounts, path: validate_resources({"limits": amounts}, path)),
    validate_os,
)
