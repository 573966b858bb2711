"""Finds the objects that a workload needs beside it. Pure. Upstream: Karmada's ``pkg/dependenciesdistributor``."""

from collections.abc import Iterable, Iterator, Mapping

from minik8s.addons.federation.kinds import CLAIM, CONFIG_MAP, SECRET, SERVICE, SERVICE_ACCOUNT, Kind, pod_template
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object

#: Paths from a pod spec, and from a container, to the name of a dependency. Lists on the way are followed.
_IN_POD = {
    CONFIG_MAP: ("volumes.configMap.name", "volumes.projected.sources.configMap.name"),
    SECRET: (
        "volumes.secret.secretName",
        "volumes.projected.sources.secret.name",
        "volumes.csi.nodePublishSecretRef.name",
        "imagePullSecrets.name",
    ),
    CLAIM: ("volumes.persistentVolumeClaim.claimName",),
    SERVICE_ACCOUNT: ("serviceAccountName",),
}
_IN_CONTAINER = {
    CONFIG_MAP: ("env.valueFrom.configMapKeyRef.name", "envFrom.configMapRef.name"),
    SECRET: ("env.valueFrom.secretKeyRef.name", "envFrom.secretRef.name"),
}


def _follow(value: object, path: list[str]) -> Iterator[str]:
    """Yield the non-empty strings at a path, descending into every item of the lists on the way."""
    if isinstance(value, list):
        for item in value:
            yield from _follow(item, path)
    elif isinstance(value, dict) and path:
        yield from _follow(value.get(path[0]), path[1:])
    elif isinstance(value, str) and value and not path:
        yield value


def find(workload: Object, services: Iterable[Object]) -> set[tuple[Kind, str]]:
    """Return the kind and name of each object that a workload's pods refer to, whether or not it exists.

    Those of the ``services`` that select its pods are included.
    """
    template = pod_template(workload)
    if template is None:
        return set()
    spec = template["spec"]
    containers = [spec.get("initContainers"), spec.get("containers")]
    dependencies = {*_references(spec, _IN_POD), *_references(containers, _IN_CONTAINER)}
    dependencies.update(_references(workload, {SERVICE: ("spec.serviceName",)}))

    labels = (template.get("metadata") or {}).get("labels") or {}
    for service in services:
        selector = service["spec"].get("selector")
        if selector and selector.items() <= labels.items():
            dependencies.add((SERVICE, meta.name(service)))
    return dependencies


def _references(root: object, paths_by_kind: Mapping[Kind, Iterable[str]]) -> Iterator[tuple[Kind, str]]:
    for kind, paths in paths_by_kind.items():
        for path in paths:
            yield from ((kind, name) for name in _follow(root, path.split(".")))
