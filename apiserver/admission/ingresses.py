"""The DefaultIngressClass plugin: sets the default IngressClass on an Ingress that names none."""

from minik8s.apimachinery.classes import newest
from minik8s.apiserver.admission.lister import Lister
from minik8s.apiserver.admission_chain import Attributes, Plugin

_DEFAULT = "ingressclass.kubernetes.io/is-default-class"
#: The annotation that named an Ingress's class before the field existed.
_OLD = "kubernetes.io/ingress.class"


class DefaultIngressClass(Plugin):
    resources = frozenset({"ingresses"})
    handles = frozenset({"CREATE"})

    def __init__(self, classes: Lister) -> None:
        self._classes = classes

    async def admit(self, attributes: Attributes) -> None:
        resource = attributes.resource
        if (resource.group, attributes.resource_path) != ("networking.k8s.io", "ingresses") or attributes.obj is None:
            return
        spec = attributes.obj.setdefault("spec", {})
        if "ingressClassName" in spec or _OLD in (attributes.obj["metadata"].get("annotations") or {}):
            return
        defaults = [c for c in self._classes.list() if (c["metadata"].get("annotations") or {}).get(_DEFAULT) == "true"]
        if defaults:
            spec["ingressClassName"] = newest(defaults)["metadata"]["name"]
