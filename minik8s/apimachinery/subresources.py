"""The discovery entries of subresources: their verbs and kinds."""

from typing import NamedTuple

from minik8s.apimachinery.resources import Resource

_CREATE = ("create",)
_STATUS_VERBS = ("get", "patch", "update")
_PROXY_VERBS = ("create", "delete", "get", "patch", "update")


class Subresource(NamedTuple):
    """The discovery entry of a subresource such as ``pods/eviction``. ``group`` and ``version`` are those of its
    ``kind``, and are empty if they equal the parent resource's.
    """

    name: str
    verbs: tuple[str, ...]
    kind: str
    group: str = ""
    version: str = ""


# Subresources whose discovery entry is not simply "the parent's kind, readable and writable".
_SUBRESOURCES: dict[str, tuple[tuple[str, ...], str, str, str]] = {
    "pods/attach": (("create", "get"), "PodAttachOptions", "", ""),
    "pods/binding": (_CREATE, "Binding", "", ""),
    "pods/eviction": (_CREATE, "Eviction", "policy", "v1"),
    "pods/exec": (("create", "get"), "PodExecOptions", "", ""),
    "pods/log": (("get",), "Pod", "", ""),
    "pods/portforward": (("create", "get"), "PodPortForwardOptions", "", ""),
    "pods/proxy": (_PROXY_VERBS, "PodProxyOptions", "", ""),
    "services/proxy": (_PROXY_VERBS, "ServiceProxyOptions", "", ""),
    "nodes/proxy": (_PROXY_VERBS, "NodeProxyOptions", "", ""),
    "namespaces/finalize": (("update",), "Namespace", "", ""),
    "serviceaccounts/token": (_CREATE, "TokenRequest", "authentication.k8s.io", "v1"),
}


def subresource(resource: Resource, name: str) -> Subresource | None:
    """Return the discovery entry of a subresource, or None if the resource has no such subresource."""
    if name not in resource.subresources:
        return None
    if name == "scale":
        return Subresource("scale", _STATUS_VERBS, "Scale", "autoscaling", "v1")
    verbs, kind, group, version = _SUBRESOURCES.get(f"{resource.plural}/{name}", (_STATUS_VERBS, resource.kind, "", ""))
    return Subresource(name, verbs, kind, group, version)
