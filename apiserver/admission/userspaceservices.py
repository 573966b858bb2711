"""Refuses what a Service newly asks of proxies that run in userspace, and that they cannot do.

They do not forward SCTP. They also connect to a pod from their own address, so they cannot keep the client's, as
``externalTrafficPolicy: Local`` promises.
"""

from typing import override

from minik8s.apimachinery import meta, v1
from minik8s.apiserver.admission.chain import Attributes, Plugin

_OTHER_PROXY = "service.kubernetes.io/service-proxy-name"
_SCTP_REFUSAL = (
    "this cluster's nodes have no packet filter, so they cannot forward SCTP; mk8s doctor says why. "
    "Use TCP or UDP, or a headless Service"
)
_LOCAL_REFUSAL = (
    "this cluster's nodes have no packet filter, so they cannot keep the client's address, as externalTrafficPolicy "
    "Local requires; mk8s doctor says why. Use externalTrafficPolicy Cluster"
)


class RefuseKernelOnlyServices(Plugin):
    handles = frozenset({"CREATE", "UPDATE"})
    resources = frozenset({"services"})

    @override
    async def validate(self, attributes: Attributes[v1.Service]) -> None:
        if attributes.resource.group:
            return
        if _proxied_ports(attributes.obj) - _proxied_ports(attributes.old):
            raise attributes.forbidden(_SCTP_REFUSAL)
        if _keeps_client_address(attributes.obj) and not _keeps_client_address(attributes.old):
            raise attributes.forbidden(_LOCAL_REFUSAL)


def _keeps_client_address(service: v1.Service | None) -> bool:
    if service is None or _OTHER_PROXY in meta.labels(service):
        return False
    return service["spec"].get("externalTrafficPolicy") == "Local"


def _proxied_ports(service: v1.Service | None) -> set[int]:
    """Return the SCTP ports that our proxy would have to forward."""
    if service is None or _OTHER_PROXY in meta.labels(service):
        return set()
    spec = service["spec"]
    if spec.get("clusterIP") == "None" or spec.get("type") == "ExternalName":
        return set()
    return {port["port"] for port in spec.get("ports") or () if port.get("protocol") == "SCTP"}
