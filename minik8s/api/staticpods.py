"""The rule that a static pod, and so its mirror pod, refers to no API object. Upstream: ``HasAPIObjectReference``.

A static pod must run without the API server, and a kubelet must gain no access through a pod that it wrote itself.
"""

from collections.abc import Iterator

from minik8s.apimachinery.meta import Object, ReadOnlyObject

#: Volume sources that need no API object, unless they have a ``secretRef``. Any other source counts as a reference.
_SELF_CONTAINED = frozenset((
    "awsElasticBlockStore", "azureDisk", "cephfs", "cinder", "downwardAPI", "emptyDir", "fc", "flexVolume", "flocker",
    "gcePersistentDisk", "gitRepo", "hostPath", "image", "iscsi", "nfs", "photonPersistentDisk", "portworxVolume",
    "quobyte", "rbd", "scaleIO", "storageos", "vsphereVolume",
))  # fmt: skip
#: The resource behind a source of a volume, of a projection or of an environment variable.
_RESOURCES = {
    "azureFile": "secrets",
    "clusterTrustBundle": "clustertrustbundles",
    "configMap": "configmaps",
    "configMapKeyRef": "configmaps",
    "configMapRef": "configmaps",
    "csi": "csidrivers",
    "ephemeral": "persistentvolumeclaims",
    "glusterfs": "endpoints",
    "persistentVolumeClaim": "persistentvolumeclaims",
    "podCertificate": "podcertificates",
    "secret": "secrets",
    "secretKeyRef": "secrets",
    "secretRef": "secrets",
    "serviceAccountToken": "serviceaccounts",
}


def referenced_resource(spec: ReadOnlyObject) -> str:
    """Return a resource that a pod's spec refers to, such as ``secrets``, or "" if it refers to none."""
    return next(_referenced_resources(spec), "")


def _referenced_resources(spec: ReadOnlyObject) -> Iterator[str]:
    if spec.get("serviceAccountName"):
        yield "serviceaccounts"
    if any(secret.get("name") for secret in spec.get("imagePullSecrets") or ()):
        yield "secrets"
    for field in ("initContainers", "containers", "ephemeralContainers"):
        for container in spec.get(field) or ():
            sources = [variable.get("valueFrom") or {} for variable in container.get("env") or ()]
            for source in (*sources, *(container.get("envFrom") or ())):
                yield from (_RESOURCES[kind] for kind in source if kind in _RESOURCES)
    if spec.get("resourceClaims"):
        yield "resourceclaims"
    for volume in spec.get("volumes") or ():
        yield from _of_sources({kind: source for kind, source in volume.items() if kind != "name"})


def _of_sources(sources: Object) -> Iterator[str]:
    for kind, source in sources.items():
        if kind == "projected":
            for projection in source.get("sources") or ():
                yield from _of_sources(projection)
        elif kind not in _SELF_CONTAINED:
            yield _RESOURCES.get(kind, f"{kind} volumes")
        elif "secretRef" in source:
            yield "secrets"
