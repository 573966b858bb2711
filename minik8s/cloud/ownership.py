"""Reads from a Service's ``managedFields`` whether this or another controller, such as MetalLB, serves it."""

from minik8s.apimachinery.meta import Object
from minik8s.kubeclient.informer import without_managed_fields

MANAGER = "cloud-controller-manager"


def trim(obj: Object) -> Object:
    """Drop ``managedFields`` from what an informer caches, except where this module reads them."""
    is_balancer = (obj.get("spec") or {}).get("type") == "LoadBalancer"
    return obj if is_balancer else without_managed_fields(obj)


def other_publisher(service: Object) -> str:
    """Return the manager that wrote the Service's address, or "" if we did or nobody is known to have."""
    managers = _managers(service, "f:status", "f:loadBalancer", "f:ingress")
    return "" if MANAGER in managers else next(iter(managers), "")


def is_others_finalizer(service: Object, finalizer: str) -> bool:
    """Return whether another controller added the finalizer, which all cloud providers share."""
    managers = _managers(service, "f:metadata", "f:finalizers", f'v:"{finalizer}"')
    return bool(managers) and MANAGER not in managers


def _managers(service: Object, *path: str) -> list[str]:
    """Return the names of the field managers that own the field at ``path``."""
    managers = []
    for entry in service["metadata"].get("managedFields") or ():
        fields = entry.get("fieldsV1") or {}
        for name in path[:-1]:
            fields = fields.get(name) or {}
        if path[-1] in fields:
            managers.append(entry.get("manager") or "unknown")
    return managers
