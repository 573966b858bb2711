"""The DenyServiceExternalIPs plugin: rejects new ``externalIPs`` on a Service, and lets existing ones stay.

A Service with an external IP intercepts all traffic from nodes and pods to that address. Upstream's plugin is either
off or rejects every user. Unless the admission flags name it, a minik8s cluster exempts its administrators.
"""

from typing import override

from minik8s.apimachinery import v1
from minik8s.apiserver.admission.chain import Attributes, Plugin
from minik8s.apiserver.authorization.action import Action
from minik8s.apiserver.authorization.authorizer import Authorizer

_DENIED = "Use of external IPs is denied by admission control"
#: Cluster-wide, so that the administrator of a namespace does not have it.
_PERMISSION = Action("create", "", "services", "externalips")


class DenyServiceExternalIPs(Plugin):
    """With an ``authorizer``, users who may create ``services/externalips`` in all namespaces are exempt."""

    resources = frozenset({"services"})

    def __init__(self, authorizer: Authorizer | None = None) -> None:
        self._authorizer = authorizer

    @override
    async def validate(self, attributes: Attributes[v1.Service]) -> None:
        if attributes.resource.group or attributes.resource_path != "services":
            return
        if _external_ips(attributes.obj) <= _external_ips(attributes.old):
            return
        if self._authorizer is None:
            raise attributes.forbidden(_DENIED)
        if not self._authorizer.allows(attributes.user, _PERMISSION):
            raise attributes.forbidden(
                f"{_DENIED}: it needs a ClusterRoleBinding that grants create on services/externalips"
            )


def _external_ips(service: v1.Service | None) -> set[str]:
    return set(((service or {}).get("spec") or {}).get("externalIPs") or ())
