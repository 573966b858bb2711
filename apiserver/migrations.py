"""Keeps what earlier releases stored usable, where a default has changed or a rule has become stricter.

Objects are not rewritten, since that would roll workloads out. Tolerant reads that must stay in place have the mark
``stored by <=``.

Releases up to 0.7.0 ran workloads that break the rules of :func:`validate_unless_controlled`. Their controllers must
still be able to create ReplicaSets, Jobs and pods, while a new workload is refused as upstream refuses it.
"""

from collections.abc import Iterator

from minik8s.api import podresources
from minik8s.api.poddefaults import containers_of, drop_empty_overhead
from minik8s.api.validation.alpha_annotations import validate_pod_tolerations
from minik8s.api.validation.certificate_rules import validate_signer_domain
from minik8s.api.validation.resource_rules import is_huge_pages
from minik8s.api.validation.security import containers_with_path
from minik8s.apimachinery import meta, quantity, v1
from minik8s.apimachinery.errors import FieldError, forbidden_field, invalid_value
from minik8s.apimachinery.meta import Object, ReadOnlyObject

#: The groups in which releases up to 0.7.0 stored objects that are invalid now. An update may keep their faults.
GROUPS_WITH_STRICTER_RULES = frozenset({
    "", "apps", "autoscaling", "batch", "discovery.k8s.io", "node.k8s.io", "storage.k8s.io",
})  # fmt: skip


def validate_unless_controlled(
    obj: ReadOnlyObject, template: v1.PodTemplateSpec | v1.Pod, path: str
) -> list[FieldError]:
    """Validate the pod template of ``obj`` at ``path``. A pod is its own template, with an empty path."""
    if meta.controller_of(obj) is not None:
        return []
    spec = template.get("spec") or {}
    spec_path = f"{path}.spec" if path else "spec"
    annotations = (template.get("metadata") or {}).get("annotations") or {}
    return [
        *_validate_init_resizes(spec, spec_path),
        *_validate_devices(spec, spec_path),
        *_validate_pod_resources(spec, spec_path),
        *_validate_signers(spec, spec_path),
        *validate_pod_tolerations(annotations, f"{path or 'metadata'}.annotations"),
    ]


def _validate_signers(spec: v1.PodSpec, path: str) -> Iterator[FieldError]:
    for i, volume in enumerate(spec.get("volumes") or ()):
        for j, source in enumerate((volume.get("projected") or {}).get("sources") or ()):
            for kind in ("clusterTrustBundle", "podCertificate"):
                if kind in source and "name" not in source[kind]:
                    yield from validate_signer_domain(
                        source[kind], f"{path}.volumes[{i}].projected.sources[{j}].{kind}"
                    )


def _validate_init_resizes(spec: v1.PodSpec, path: str) -> list[FieldError]:
    errors: list[FieldError] = []
    for i, container in enumerate(spec.get("initContainers") or ()):
        for j, policy in enumerate(container.get("resizePolicy") or ()):
            if policy.get("restartPolicy") == "RestartContainer" and not podresources.is_sidecar(container):
                field = f"{path}.initContainers[{i}].resizePolicy[{j}].restartPolicy"
                detail = "must not be set to 'RestartContainer' for non-sidecar initContainers"
                errors.append(invalid_value(field, "RestartContainer", detail))
    return errors


def _validate_devices(spec: v1.PodSpec, path: str) -> list[FieldError]:
    if spec.get("hostUsers") is not False:
        return []
    return [
        forbidden_field(f"{container_path}.volumeDevices", "when `hostUsers` is false")
        for container, container_path in containers_with_path(spec, path)
        if container.get("volumeDevices")
    ]


def _validate_pod_resources(spec: v1.PodSpec, path: str) -> list[FieldError]:
    if "resources" not in spec:
        return []
    if (spec.get("os") or {}).get("name") == "windows":
        return [forbidden_field(f"{path}.resources", "may not be set for a windows pod")]
    limits = spec["resources"].get("limits") or {}
    errors: list[FieldError] = []
    for name, total in podresources.of_containers(spec, "limits").items():
        if is_huge_pages(name) and name in limits and quantity.parse(limits[name]) < total:
            detail = f"must be greater than or equal to aggregate container limits of {total}"
            errors.append(invalid_value(f"{path}.resources.limits[{name}]", limits[name], detail))
    return errors


def keep_stored_pod_defaults(spec: v1.PodSpec, old_spec: v1.PodSpec) -> None:
    """Before an updated pod spec is defaulted, keep the pull policies that 0.6.0 and earlier chose for its images.

    Another policy would roll out a workload whose manifest has not changed.
    """
    drop_empty_overhead(spec)
    stored = {(name, holder.get(image)): holder.get(policy) for name, holder, image, policy in _image_users(old_spec)}
    for name, holder, image, policy in _image_users(spec):
        if holder.get(policy):
            continue
        former_default = _former_pull_policy(holder.get(image, ""))
        if stored.get((name, holder.get(image))) == former_default:
            holder[policy] = former_default


def _image_users(spec: v1.PodSpec) -> Iterator[tuple[str | None, Object, str, str]]:
    """Yield each container and image volume: its name, its object, and the fields of its image and pull policy."""
    for container in containers_of(spec):
        yield container.get("name"), meta.untyped(container), "image", "imagePullPolicy"
    for volume in spec.get("volumes") or ():
        if "image" in volume:
            yield volume.get("name"), meta.untyped(volume["image"]), "reference", "pullPolicy"


def _former_pull_policy(image: str) -> str:
    """Return the default of 0.6.0, which differs for a malformed name and for ``latest`` with a digest."""
    if "@" in image:
        return "IfNotPresent"
    _, colon, tag = image.rpartition("/")[2].partition(":")
    return "Always" if not colon or tag == "latest" else "IfNotPresent"
