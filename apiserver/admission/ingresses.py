"""The DefaultIngressClass plugin: sets the default IngressClass on an Ingress that names none."""

from typing import override

from minik8s.api.classes import newest
from minik8s.apimachinery import v1
from minik8s.apiserver.admission.chain import Attributes, Plugin
from minik8s.apiserver.admission.lister import Lister

_DEFAULT_ANNOTATION = "ingressclass.kubernetes.io/is-default-class"
#: The annotation that named an Ingress's class before the field existed.
_LEGACY_ANNOTATION = "kubernetes.io/ingress.class"


def _is_default(ingress_class: v1.IngressClass) -> bool:
    return (ingress_class["metadata"].get("annotations") or {}).get(_DEFAULT_ANNOTATION) == "true"


class DefaultIngressClass(Plugin):
    resources = frozenset({"ingresses"})
    handles = frozenset({"CREATE"})

    def __init__(self, classes: Lister[v1.IngressClass]) -> None:
        self._classes = classes

    @override
    async def admit(self, attributes: Attributes[v1.Ingress]) -> None:
        resource = attributes.resource
        if (resource.group, attributes.resource_path) != ("networking.k8s.io", "ingresses") or attributes.obj is None:
            return
        spec = attributes.obj.setdefault("spec", {})
        if "ingressClassName" in spec or _LEGACY_ANNOTATION in (attributes.obj["metadata"].get("annotations") or {}):
            return
        defaults = list(filter(_is_default, self._classes.list()))
        if defaults:
            spec["ingressClassName"] = newest(defaults)["metadata"]["name"]
