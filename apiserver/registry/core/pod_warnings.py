"""Builds the API warnings for pods and pod templates that are valid but probably mistaken or use deprecated settings.
Upstream: ``pkg/api/pod/warnings.go``.
"""

from collections.abc import Iterator, Sequence
from itertools import islice
from typing import Final

from minik8s.api.poddefaults import containers_of
from minik8s.api.validation.address_rules import warn_of_ip
from minik8s.api.validation.security import containers_with_path
from minik8s.apimachinery import names, v1
from minik8s.apimachinery.errors import quote
from minik8s.apimachinery.meta import ReadOnlyObject
from minik8s.apiserver.registry.core.node_labels import DEPRECATIONS, selector_warnings, term_warnings
from minik8s.apiserver.registry.core.volume_warnings import fractional_byte_warnings, volume_warnings
from minik8s.componentbase import upstream

_REQUIRED: Final = "requiredDuringSchedulingIgnoredDuringExecution"
_PREFERRED: Final = "preferredDuringSchedulingIgnoredDuringExecution"
_NULL_SELECTOR = "labelSelector: a null labelSelector results in matching no pod"
_SECCOMP_POD = "seccomp.security.alpha.kubernetes.io/pod"
_SECCOMP_PREFIX = "container.seccomp.security.alpha.kubernetes.io/"
#: Annotation without effect -> the version that ended it, and the field that replaced it.
_DEAD_ANNOTATIONS = {
    "scheduler.alpha.kubernetes.io/critical-pod": ("v1.16", "priorityClassName"),
    "security.alpha.kubernetes.io/sysctls": ("v1.11", "sysctls"),
    "security.alpha.kubernetes.io/unsafe-sysctls": ("v1.11", "sysctls"),
}
#: A port is compared with at most this many earlier ones of the same number.
_MAX_PORTS = 16
#: The most warnings of one check; a response has room for far fewer.
_MAX_WARNINGS = 1000


def pod_warnings(spec: v1.PodSpec, path: str) -> list[str]:
    """Return the warnings for the pod spec at ``path``."""
    warnings: list[str] = []
    for check in (_placement_warnings, _volume_warnings, _list_warnings, _container_warnings, _port_warnings):
        warnings += islice(check(spec, path), _MAX_WARNINGS)
    for field, gate in _missing_features(spec):
        warnings.append(f"{path}.{field}: {upstream.limit(gate)}")
    for name in ("memory", "ephemeral-storage") if "overhead" in spec else ():
        warnings += fractional_byte_warnings(spec["overhead"], name, f"{path}.overhead")
    if spec.get("terminationGracePeriodSeconds", 0) < 0:
        detail = "must be >= 0; negative values are invalid and will be treated as 1"
        warnings.append(f"{path}.terminationGracePeriodSeconds: {detail}")
    return warnings


def annotation_warnings(pod: v1.Pod | v1.PodTemplateSpec, path: str) -> list[str]:
    """Return warnings for the annotations of a pod or template that have no effect. ``path`` is its metadata's."""
    annotations = (pod.get("metadata") or {}).get("annotations")
    if not annotations:
        return []
    dead = {key: end for key, end in _DEAD_ANNOTATIONS.items() if key in annotations}
    holders = {_SECCOMP_POD: pod["spec"]} | {_SECCOMP_PREFIX + c["name"]: c for c in containers_of(pod["spec"])}
    for key, holder in holders.items():
        if key in annotations and "seccompProfile" not in (holder.get("securityContext") or {}):
            dead[key] = ("v1.27", "seccompProfile")
    return [
        f'{path}.annotations[{key}]: non-functional in {version}+; use the "{field}" field instead'
        for key, (version, field) in dead.items()
    ]


def name_warnings(obj: ReadOnlyObject, use: str) -> list[str]:
    """Return a warning if an object's name is not a DNS label, although host names are derived from it. ``use`` names
    them in the message, such as "the Pod's hostname".
    """
    problems = " ".join(names.dns1123_label(obj["metadata"].get("name", "")))
    text = f"this is used in {use}, which can result in surprising behavior; a DNS label is recommended"
    return [f"metadata.name: {text}: [{problems}]"] if problems else []


def _missing_features(spec: v1.PodSpec) -> Iterator[tuple[str, str]]:
    """Yield each field whose value relies on a feature that is missing here, and that feature's gate."""
    for i, volume in enumerate(spec.get("volumes") or ()):
        if "hostPath" in volume and "/kubelet/pods-api" in volume["hostPath"].get("path", ""):
            yield f"volumes[{i}].hostPath", "PodsAPI"
        for source in volume.get("projected", {}).get("sources") or ():
            if source.get("clusterTrustBundle", {}).get("signerName") == "kubernetes.io/kube-apiserver-serving":
                yield f"volumes[{i}].projected", "ClusterTrustBundle"
    for field in ("initContainers", "containers"):
        for i, container in enumerate(spec.get(field) or ()):
            for name in (container.get("resources") or {}).get("limits") or ():
                if name.startswith("deviceclass.resource.kubernetes.io/"):
                    yield f"{field}[{i}].resources.limits[{name}]", "DRAExtendedResource"


def _placement_warnings(spec: v1.PodSpec, path: str) -> Iterator[str]:
    for label in spec.get("nodeSelector") or ():
        if label in DEPRECATIONS:
            yield f"{path}.nodeSelector[{label}]: {DEPRECATIONS[label]}"
    if affinity := spec.get("affinity"):
        yield from _node_affinity_warnings(affinity.get("nodeAffinity") or {}, f"{path}.affinity.nodeAffinity")
        for kind in ("podAffinity", "podAntiAffinity"):
            yield from _pod_affinity_warnings(affinity.get(kind) or {}, f"{path}.affinity.{kind}")
    for i, constraint in enumerate(spec.get("topologySpreadConstraints") or ()):
        if (key := constraint.get("topologyKey", "")) in DEPRECATIONS:
            yield f"{path}.topologySpreadConstraints[{i}].topologyKey: {key} is {DEPRECATIONS[key]}"
        if "labelSelector" not in constraint:
            yield f"{path}.topologySpreadConstraints[{i}].{_NULL_SELECTOR}"


def _node_affinity_warnings(affinity: v1.NodeAffinity, path: str) -> Iterator[str]:
    yield from selector_warnings(affinity.get(_REQUIRED), f"{path}.{_REQUIRED}")
    for i, weighted in enumerate(affinity.get(_PREFERRED) or ()):
        term = weighted.get("preference") or {}
        term_path = f"{path}.{_PREFERRED}[{i}].preference"
        yield from term_warnings(term, term_path)
        for j, expression in enumerate(term.get("matchExpressions") or ()):
            for k, value in enumerate(expression.get("values") or ()):
                for problem in names.label_value(value):
                    yield f"{term_path}.matchExpressions[{j}].values[{k}]: {value} is invalid, {problem}"


def _pod_affinity_warnings(affinity: v1.PodAffinity | v1.PodAntiAffinity, path: str) -> Iterator[str]:
    for i, term in enumerate(affinity.get(_REQUIRED) or ()):
        if "labelSelector" not in term:
            yield f"{path}.{_REQUIRED}[{i}].{_NULL_SELECTOR}"
    for i, weighted in enumerate(affinity.get(_PREFERRED) or ()):
        if "labelSelector" not in (weighted.get("podAffinityTerm") or {}):
            yield f"{path}.{_PREFERRED}[{i}].podAffinityTerm.{_NULL_SELECTOR}"


def _volume_warnings(spec: v1.PodSpec, path: str) -> Iterator[str]:
    for i, volume in enumerate(spec.get("volumes") or ()):
        yield from volume_warnings(volume, f"{path}.volumes[{i}]")


def _list_warnings(spec: v1.PodSpec, path: str) -> Iterator[str]:
    for field, key in (("hostAliases", "ip"), ("imagePullSecrets", "name")):
        for i, value in _repeated(spec.get(field), key):
            yield f"{path}.{field}[{i}].{key}: duplicate {key} {quote(value)}"
    for i, secret in enumerate(spec.get("imagePullSecrets") or ()):
        if not secret.get("name"):
            yield f'{path}.imagePullSecrets[{i}].name: invalid empty name ""'
    for i, address in enumerate((spec.get("dnsConfig") or {}).get("nameservers") or ()):
        yield from warn_of_ip(address, f"{path}.dnsConfig.nameservers[{i}]")
    for i, alias in enumerate(spec.get("hostAliases") or ()):
        yield from warn_of_ip(alias.get("ip", ""), f"{path}.hostAliases[{i}].ip")


def _container_warnings(spec: v1.PodSpec, path: str) -> Iterator[str]:
    for container, container_path in containers_with_path(spec, path):
        resources = container.get("resources") or {}
        for name in ("memory", "ephemeral-storage") if resources else ():
            for field in ("limits", "requests"):
                amounts = resources.get(field) or {}
                yield from fractional_byte_warnings(amounts, name, f"{container_path}.resources.{field}")
        for i, name in _repeated(container.get("env"), "name"):
            value = container["env"][i].get("value", "")
            extends_previous = f"$({name})" in value and value != f"$({name})"
            if not extends_previous:
                detail = f"hides previous definition of {quote(name)}, which may be dropped when using apply"
                yield f"{container_path}.env[{i}]: {detail}"


def _port_warnings(spec: v1.PodSpec, path: str) -> Iterator[str]:
    by_number: dict[tuple[int, str], list[tuple[v1.ContainerPort, str]]] = {}
    by_name: dict[str, str] = {}
    for container, container_path in containers_with_path(spec, path):
        for i, port in enumerate(container.get("ports") or ()):
            port_path = f"{container_path}.ports[{i}]"
            name = port.get("name", "")
            number = port.get("containerPort", 0)
            protocol = port.get("protocol", "")
            if port.get("hostIP") and not port.get("hostPort"):
                fields = f"Name:{name} HostPort:0 ContainerPort:{number} Protocol:{protocol} HostIP:{port['hostIP']}"
                yield f"{port_path}: hostIP set without hostPort: {{{fields}}}"
            earlier = by_number.setdefault((number, protocol), [])
            for other, other_path in earlier[:_MAX_PORTS]:
                if conflict := _port_conflict(port, other):
                    yield f"{port_path}: {conflict} port definition with {other_path}"
            earlier.append((port, port_path))
            if name and (first := by_name.setdefault(name, port_path)) != port_path:
                effect = f"services and probes that select ports by name will use {first}"
                yield f"{port_path}: duplicate port name {quote(name)} with {first}, {effect}"


def _port_conflict(port: v1.ContainerPort, other: v1.ContainerPort) -> str:
    """Return the word for how two definitions of one container port conflict, or "" if they do not."""
    has_same_host_port = port.get("hostPort") == other.get("hostPort")
    if has_same_host_port and port.get("hostIP") == other.get("hostIP"):
        return "duplicate"
    if not (port.get("hostPort") and other.get("hostPort")):
        return "overlapping"
    return "dangerously ambiguous" if has_same_host_port and ("hostIP" in port) != ("hostIP" in other) else ""


def _repeated(items: Sequence[ReadOnlyObject] | None, field: str) -> Iterator[tuple[int, str]]:
    """Yield the index and value of each item whose ``key`` repeats an earlier item's."""
    seen = set()
    for i, item in enumerate(items or ()):
        value = item.get(field, "")
        if value in seen:
            yield i, value
        seen.add(value)
