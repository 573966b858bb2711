"""Builds the API warnings for pods and pod templates that are valid but probably mistaken or use deprecated settings.
Upstream: ``pkg/api/pod/warnings.go``.
"""

from collections.abc import Iterator

from minik8s.apimachinery import names, quantity
from minik8s.apimachinery.errors import quote
from minik8s.apimachinery.meta import Object

#: Deprecated node label -> the version that deprecated it, and its replacement.
_DEPRECATED_LABELS = {
    "beta.kubernetes.io/arch": ("v1.14", "kubernetes.io/arch"),
    "beta.kubernetes.io/os": ("v1.14", "kubernetes.io/os"),
    "beta.kubernetes.io/instance-type": ("v1.17", "node.kubernetes.io/instance-type"),
    "failure-domain.beta.kubernetes.io/region": ("v1.17", "topology.kubernetes.io/region"),
    "failure-domain.beta.kubernetes.io/zone": ("v1.17", "topology.kubernetes.io/zone"),
}


def pod_warnings(spec: Object, path: str) -> list[str]:
    """Return the warnings for the pod spec at ``path``."""
    warnings: list[str] = []
    for check in (_placement_warnings, _list_warnings, _container_warnings):
        warnings += [f"{path}.{text}" for text in check(spec)]
    for volume in spec.get("volumes") or ():
        if "projected" in volume and not all(volume["projected"].get("sources") or ()):
            warnings.append(f"volume {quote(volume['name'])} (Projected) has no sources provided")
    for field, gate in _missing_features(spec):
        from minik8s.componentbase import upstream

        warnings.append(f"{path}.{field}: {upstream.limit(gate)}")
    if spec.get("terminationGracePeriodSeconds", 0) < 0:
        detail = "must be >= 0; negative values are invalid and will be treated as 1"
        warnings.append(f"{path}.terminationGracePeriodSeconds: {detail}")
    return warnings


def name_warnings(obj: Object, use: str) -> list[str]:
    """Return a warning if an object's name is not a DNS label, although host names are derived from it. ``use`` names
    them in the message, such as "the Pod's hostname".
    """
    problems = " ".join(names.dns1123_label(obj["metadata"].get("name", "")))
    text = f"this is used in {use}, which can result in surprising behavior; a DNS label is recommended"
    return [f"metadata.name: {text}: [{problems}]"] if problems else []


def _missing_features(spec: Object) -> Iterator[tuple[str, str]]:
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


def _placement_warnings(spec: Object) -> Iterator[str]:
    for label in spec.get("nodeSelector") or ():
        if label in _DEPRECATED_LABELS:
            since, replacement = _DEPRECATED_LABELS[label]
            yield f"nodeSelector[{label}]: deprecated since {since}; use {quote(replacement)} instead"
    for i, constraint in enumerate(spec.get("topologySpreadConstraints") or ()):
        if "labelSelector" not in constraint:
            yield f"topologySpreadConstraints[{i}].labelSelector: a null labelSelector results in matching no pod"


def _list_warnings(spec: Object) -> Iterator[str]:
    for field, key in (("hostAliases", "ip"), ("imagePullSecrets", "name")):
        for i, value in _repeated(spec.get(field), key):
            yield f"{field}[{i}].{key}: duplicate {key} {quote(value)}"
    for i, secret in enumerate(spec.get("imagePullSecrets") or ()):
        if not secret.get("name"):
            yield f'imagePullSecrets[{i}].name: invalid empty name ""'


def _container_warnings(spec: Object) -> Iterator[str]:
    for field in ("initContainers", "containers"):
        for i, container in enumerate(spec.get(field) or ()):
            for text in _fractional_byte_warnings(container.get("resources") or {}):
                yield f"{field}[{i}].resources.{text}"
            for j, name in _repeated(container.get("env"), "name"):
                detail = f"hides previous definition of {quote(name)}, which may be dropped when using apply"
                yield f"{field}[{i}].env[{j}]: {detail}"


def _fractional_byte_warnings(resources: Object) -> Iterator[str]:
    """Warn about fractional byte quantities: ``memory: 100m`` is a tenth of a byte, and usually a mistake for
    ``100Mi``.
    """
    for name in ("memory", "ephemeral-storage"):
        for field in ("limits", "requests"):
            amount = (resources.get(field) or {}).get(name)
            if amount is not None and quantity.milli(amount) % 1000:
                yield f"{field}[{name}]: fractional byte value {quote(amount)} is invalid, must be an integer"


def _repeated(items: list[Object] | None, key: str) -> Iterator[tuple[int, str]]:
    """Yield the index and value of each item whose ``key`` repeats an earlier item's."""
    seen = set()
    for i, item in enumerate(items or ()):
        value = item.get(key, "")
        if value in seen:
            yield i, value
        seen.add(value)
