"""Admission of PersistentVolumes and their claims: the default StorageClass, in-use protection finalizers, and resize
checks.

Upstream: ``plugin/pkg/admission/storage``.
"""

from typing import override

from minik8s.api.classes import default_storage_class
from minik8s.apimachinery import quantity, v1
from minik8s.apimachinery.meta import ReadOnlyObject
from minik8s.apiserver.admission.chain import Attributes, Plugin
from minik8s.apiserver.admission.lister import Lister

CLASS_ANNOTATION = "volume.beta.kubernetes.io/storage-class"
#: These finalizers keep an object that is in use from being removed; the protection controllers remove them.
FINALIZERS = {
    "persistentvolumes": "kubernetes.io/pv-protection",
    "persistentvolumeclaims": "kubernetes.io/pvc-protection",
    "volumeattributesclasses": "kubernetes.io/vac-protection",
}


class DefaultStorageClass(Plugin):
    """Sets the default StorageClass on a PersistentVolumeClaim that names none. An empty class name is kept and means
    no class.
    """

    resources = frozenset({"persistentvolumeclaims"})
    handles = frozenset({"CREATE"})

    def __init__(self, classes: Lister[v1.StorageClass]) -> None:
        self._classes = classes

    @override
    async def admit(self, attributes: Attributes[v1.PersistentVolumeClaim]) -> None:
        if attributes.resource_path != "persistentvolumeclaims" or attributes.obj is None:
            return
        spec = attributes.obj.setdefault("spec", {})
        annotations = attributes.obj["metadata"].get("annotations") or {}
        if CLASS_ANNOTATION in annotations or "storageClassName" in spec:
            return
        default = default_storage_class(self._classes.list())
        if default is not None:
            spec["storageClassName"] = default["metadata"]["name"]


class StorageObjectInUseProtection(Plugin):
    resources = frozenset(FINALIZERS)
    handles = frozenset({"CREATE"})

    @override
    async def admit(self, attributes: Attributes[ReadOnlyObject]) -> None:
        finalizer = FINALIZERS.get(attributes.resource_path)
        if finalizer is None or attributes.obj is None:
            return
        finalizers = attributes.obj["metadata"].setdefault("finalizers", [])
        if finalizer not in finalizers:
            finalizers.append(finalizer)


class PersistentVolumeClaimResize(Plugin):
    """Allows a PersistentVolumeClaim to grow only if it is bound and its StorageClass allows expansion."""

    resources = frozenset({"persistentvolumeclaims"})
    handles = frozenset({"UPDATE"})

    def __init__(self, classes: Lister[v1.StorageClass]) -> None:
        self._classes = classes

    @override
    async def validate(self, attributes: Attributes[v1.PersistentVolumeClaim]) -> None:
        new = attributes.obj
        old = attributes.old
        if attributes.resource_path != "persistentvolumeclaims" or new is None or old is None:
            return
        if quantity.compare(_size(new), _size(old)) <= 0:
            return
        if (old.get("status") or {}).get("phase") != "Bound":
            raise attributes.forbidden("Only bound persistent volume claims can be expanded")
        name = class_of(new)
        storage_class = self._classes.get(name) if name and name == class_of(old) else None
        if storage_class is None or not storage_class.get("allowVolumeExpansion"):
            raise attributes.forbidden(
                "only dynamically provisioned pvc can be resized and the storageclass that provisions the pvc must "
                "support resize"
            )


def class_of(claim: v1.PersistentVolumeClaim) -> str:
    annotations = claim["metadata"].get("annotations") or {}
    name = annotations.get(CLASS_ANNOTATION)
    return name if name is not None else claim["spec"].get("storageClassName") or ""


def _size(claim: v1.PersistentVolumeClaim) -> str:
    size: str = ((claim["spec"].get("resources") or {}).get("requests") or {}).get("storage", "0")
    return size
