"""The DenyServiceExternalIPs plugin: rejects new ``externalIPs`` on a Service, and lets existing ones stay.

A Service with an external IP intercepts all traffic from nodes and pods to that address. Off by default, as
upstream.
"""

from typing import Any

from minik8s.apiserver.admission_chain import Attributes, Plugin


class DenyServiceExternalIPs(Plugin):
    async def validate(self, attributes: Attributes) -> None:
        if attributes.resource.group or attributes.resource_path != "services":
            return
        if _external_ips(attributes.obj) - _external_ips(attributes.old):
            raise attributes.forbidden("Use of external IPs is denied by admission control")


def _external_ips(service: dict[str, Any] | None) -> set[str]:
    return set(((service or {}).get("spec") or {}).get("externalIPs") or ())
