"""Validation of pod specs and templates; ``pod_update`` validates updates. Upstream: ``ValidatePodSpec``."""

import re

from minik8s.apimachinery import names
from minik8s.apimachinery.errors import (
    FieldError,
    duplicate,
    forbidden_field,
    invalid_value,
    not_supported,
    required,
    too_long,
)
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.registry import objectmeta
from minik8s.apiserver.registry.address_rules import validate_ip
from minik8s.apiserver.registry.kinds.containers import (
    image_is_trimmed,
    validate_containers,
    validate_ephemeral_containers,
)
from minik8s.apiserver.registry.kinds.pod_annotations import validate_annotations, validate_profile_annotations
from minik8s.apiserver.registry.kinds.resource_rules import validate_pod_resources, validate_resources
from minik8s.apiserver.registry.kinds.scheduling_rules import (
    validate_affinity,
    validate_spreading,
    validate_tolerations,
)
from minik8s.apiserver.registry.kinds.security import (
    validate_host_process,
    validate_host_users,
    validate_os,
    validate_pod_security,
)
from minik8s.apiserver.registry.kinds.volumes import validate_volumes
from minik8s.apiserver.registry.rules import Field, Items, Table

_PREEMPTION = ("PreemptLowerPriority", "Never")
_MAX_INT32 = 0x7FFFFFFF
_MAX_SEARCH_LENGTH = 2048
_MAX_HOST_NAME = 64


def validate_template(template: Object, path: str) -> list[FieldError]:
    """Validate a ``PodTemplateSpec``."""
    metadata = template.get("metadata") or {}
    spec = template.get("spec") or {}
    found = validate_template_metadata(template, path)
    found += validate_pod_spec(spec, f"{path}.spec")
    found += validate_profile_annotations(metadata.get("annotations") or {}, spec, f"{path}.spec")
    if spec.get("ephemeralContainers"):
        detail = "ephemeral containers not allowed in pod template"
        found.append(forbidden_field(f"{path}.spec.ephemeralContainers", detail))
    return found


def validate_template_metadata(template: Object, path: str) -> list[FieldError]:
    """Validate a template's labels and annotations. As upstream, the error paths omit ``metadata``."""
    metadata = template.get("metadata") or {}
    annotations = metadata.get("annotations") or {}
    found = objectmeta.validate_labels(metadata.get("labels") or {}, f"{path}.labels")
    found += objectmeta.validate_annotations(annotations, f"{path}.annotations")
    return found + validate_annotations(annotations, template.get("spec") or {}, f"{path}.annotations")


def validate_pod(pod: Object) -> list[FieldError]:
    """Validate a pod on create and update, including checks that templates are exempt from."""
    metadata = pod["metadata"]
    spec = pod["spec"]
    found = validate_annotations(metadata.get("annotations") or {}, spec, "metadata.annotations")
    found += validate_pod_spec(spec, "spec", metadata.get("name", ""), is_pod=True)
    if not spec.get("serviceAccountName"):
        for i, volume in enumerate(spec.get("volumes") or ()):
            for j, source in enumerate((volume.get("projected") or {}).get("sources") or ()):
                if "serviceAccountToken" in source:
                    where = f"spec.volumes[{i}].projected.sources[{j}].serviceAccountToken"
                    found.append(forbidden_field(where, "must not be specified when serviceAccountName is not set"))
    for field in ("containers", "initContainers"):
        for i, container in enumerate(spec.get(field) or ()):
            found += image_is_trimmed(container, f"spec.{field}[{i}]")
    return found


def validate_new_pod(pod: Object) -> list[FieldError]:
    """Validate what is checked only when a pod is created: it has no ephemeral containers, it does not have both
    ``nodeName`` and scheduling gates, and its security profile annotations agree with its fields.
    """
    spec = pod["spec"]
    found: list[FieldError] = []
    if spec.get("ephemeralContainers"):
        found.append(forbidden_field("spec.ephemeralContainers", "cannot be set on create"))
    if spec.get("nodeName") and spec.get("schedulingGates"):
        found.append(forbidden_field("spec.nodeName", "cannot be set until all schedulingGates have been cleared"))
    return found + validate_profile_annotations(pod["metadata"].get("annotations") or {}, spec, "spec")


_POLICIES = Table(
    Field("restartPolicy", need=True, choices=("Always", "OnFailure", "Never")),
    Field("dnsPolicy", need=True, choices=("ClusterFirstWithHostNet", "ClusterFirst", "Default", "None")),
)
_READINESS_GATES = Items("readinessGates", rule=Table(Field("conditionType", form=names.qualified_name, unset="")))


def validate_pod_spec(
    spec: Object, path: str = "spec", pod_name: str = "", *, is_pod: bool = False
) -> list[FieldError]:
    volumes, found = validate_volumes(spec.get("volumes") or [], f"{path}.volumes", pod_name)
    if claims := spec.get("resourceClaims"):
        found += _resource_claims(claims, f"{path}.resourceClaims")
    if spec.get("resources"):
        found += validate_pod_resources(spec, f"{path}.resources")
    found += validate_containers(spec, volumes, path)
    found += validate_ephemeral_containers(spec, volumes, path)
    found += _host_network(spec, path, is_pod)
    found += _POLICIES(spec, path)
    if selector := spec.get("nodeSelector"):
        found += objectmeta.validate_labels(selector, f"{path}.nodeSelector")
    found += validate_pod_security(spec, path)
    if affinity := spec.get("affinity"):
        found += validate_affinity(affinity, f"{path}.affinity")
    found += _dns_config(spec, f"{path}.dnsConfig")
    if "readinessGates" in spec:
        found += _READINESS_GATES(spec, path)
    if gates := spec.get("schedulingGates"):
        found += _scheduling_gates(gates, f"{path}.schedulingGates")
    if constraints := spec.get("topologySpreadConstraints"):
        found += validate_spreading(constraints, f"{path}.topologySpreadConstraints")
    found += validate_host_process(spec, path)
    found += validate_host_users(spec, path)
    if "hostnameOverride" in spec:
        found += _host_name(spec["hostnameOverride"], spec, f"{path}.hostnameOverride")
    return found + _SINGLES(spec, path)


def _host_name(name: str, spec: Object, path: str) -> list[FieldError]:
    """Validate ``hostnameOverride``, and reject the other settings that conflict with it."""
    found = [
        forbidden_field(path, f"may not be specified when {field} is true")
        for field in ("setHostnameAsFQDN", "hostNetwork")
        if spec.get(field)
    ]
    if len(name) > _MAX_HOST_NAME:
        found.append(too_long(path, _MAX_HOST_NAME))
    return found + [invalid_value(path, name, p) for p in names.dns1123_subdomain(name)]


def _preemption(policy: str, path: str) -> list[FieldError]:
    if not policy:
        return [required(path)]
    return [] if policy in _PREEMPTION else [not_supported(path, policy, _PREEMPTION)]


def _resource_claims(claims: list[Object], path: str) -> list[FieldError]:
    found: list[FieldError] = []
    seen: set[str] = set()
    sources = ("resourceClaimName", "resourceClaimTemplateName")
    for i, claim in enumerate(claims):
        where = f"{path}[{i}]"
        name = claim.get("name", "")
        if not name:
            found.append(required(f"{where}.name"))
        elif name in seen:
            found.append(duplicate(f"{where}.name", name))
        else:
            found += [invalid_value(f"{where}.name", name, p) for p in names.dns1123_label(name)]
        seen.add(name)
        given = [source for source in sources if source in claim]
        if len(given) > 1:
            detail = "at most one of `resourceClaimName` or `resourceClaimTemplateName` may be specified"
            found.append(invalid_value(where, claim, detail))
        elif not given:
            detail = "must specify one of: `resourceClaimName`, `resourceClaimTemplateName`"
            found.append(invalid_value(where, claim, detail))
        for source in given:
            problems = names.dns1123_subdomain(claim[source])
            found += [invalid_value(f"{where}.{source}", claim[source], p) for p in problems]
    return found


def _host_network(spec: Object, path: str, is_pod: bool) -> list[FieldError]:
    """Validate that a host-network pod's ``hostPort`` equals its ``containerPort``; a template may leave it unset."""
    if not spec.get("hostNetwork"):
        return []
    found: list[FieldError] = []
    for i, container in enumerate(spec.get("containers") or ()):
        for j, port in enumerate(container.get("ports") or ()):
            host_port = port.get("hostPort", 0)
            if (is_pod or host_port) and host_port != port.get("containerPort", 0):
                where = f"{path}.containers[{i}].ports[{j}].hostPort"
                detail = "must match `containerPort` when `hostNetwork` is true"
                found.append(invalid_value(where, host_port, detail))
    return found


def _dns_config(spec: Object, path: str) -> list[FieldError]:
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
    found: list[FieldError] = []
    if len(servers) > 3:
        found.append(invalid_value(f"{path}.nameservers", servers, "must not have more than 3 nameservers"))
    for i, server in enumerate(servers):
        found += validate_ip(server, f"{path}.nameservers[{i}]")
    if len(searches) > 32:
        found.append(invalid_value(f"{path}.searches", searches, "must not have more than 32 search paths"))
    if len(" ".join(searches)) > _MAX_SEARCH_LENGTH:
        detail = f"must not have more than {_MAX_SEARCH_LENGTH} characters (including spaces) in the search list"
        found.append(invalid_value(f"{path}.searches", searches, detail))
    for i, search in enumerate(searches):
        if search != ".":
            bare = search.removesuffix(".")
            problems = names.dns1123_subdomain(re.sub(r"(^|\.)_", r"\1", bare).replace("_", "-"))
            problems = [p.replace("'-' or", "'_', '-' or") for p in problems]
            found += [invalid_value(f"{path}.searches[{i}]", bare, p) for p in problems]
    for i, option in enumerate(config.get("options") or ()):
        if not option.get("name"):
            found.append(required(f"{path}.options[{i}]", "must not be empty"))
    return found


def _scheduling_gates(gates: list[Object], path: str) -> list[FieldError]:
    found: list[FieldError] = []
    seen: set[str] = set()
    for i, gate in enumerate(gates):
        name = gate.get("name", "")
        found += [invalid_value(f"{path}[{i}]", name, p) for p in names.qualified_name(name)]
        if name in seen:
            found.append(duplicate(f"{path}[{i}]", name))
        seen.add(name)
    return found


#: Rules for pod spec fields that are validated independently.
_SINGLES = Table(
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
    Field("preemptionPolicy", rule=_preemption),
    Field("overhead", rule=lambda amounts, path: validate_resources({"limits": amounts}, path)),
    validate_os,
)
