"""Extracts one :class:`ServicePort` per port from a Service. Upstream: ``pkg/proxy/serviceport.go``."""

import logging
import re
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

from minik8s.api import sourceranges, standinports
from minik8s.apimachinery import v1
from minik8s.apimachinery.addresses import address

log = logging.getLogger(__name__)

#: Services with this label belong to another proxy.
PROXY_NAME_LABEL = "service.kubernetes.io/service-proxy-name"
#: Services with it have no virtual address.
HEADLESS_LABEL = "service.kubernetes.io/headless"
_WITH_NODE_PORTS = ("NodePort", "LoadBalancer")
PROTOCOLS = ("tcp", "udp", "sctp")
_NAME = re.compile(r"[-a-z0-9./:]+")


@dataclass(frozen=True, slots=True)
class ServicePort:
    """One port of a Service.

    ``name`` is ``namespace/name:port`` (``namespace/name`` for an unnamed port), unique per protocol.
    """

    name: str
    port_name: str
    protocol: str  # tcp, udp, sctp
    cluster_ip: str
    port: int
    node_port: int = 0
    external_ips: tuple[str, ...] = ()
    load_balancer_ips: tuple[str, ...] = ()
    source_ranges: tuple[str, ...] = ()
    affinity_seconds: int = 0
    internal_local: bool = False
    external_local: bool = False
    health_check_node_port: int = 0
    #: What stands in for ``port`` at a load balancer's address on the machine; 0 if nothing does.
    stand_in_port: int = 0

    @property
    def externally_accessible(self) -> bool:
        return bool(self.node_port or self.external_ips or self.load_balancer_ips)

    @property
    def uses_cluster_endpoints(self) -> bool:
        """Whether the port may send traffic to endpoints on other nodes.

        It does if its internal traffic policy is Cluster, or if it has an external address. The latter holds even
        with ``externalTrafficPolicy: Local``, because pods that call the external address may use any endpoint.
        """
        return not self.internal_local or self.externally_accessible

    @property
    def uses_local_endpoints(self) -> bool:
        return self.internal_local or (self.external_local and self.externally_accessible)

    @property
    def is_valid(self) -> bool:
        """Whether the values are safe to put in rules. The API server validates them too; this is defence in depth."""
        numbers = (self.port, self.node_port, self.health_check_node_port, self.affinity_seconds)
        has_valid_names = _NAME.fullmatch(self.name) is not None and self.protocol in PROTOCOLS
        return has_valid_names and all(isinstance(number, int) for number in numbers)


def service_ports(service: v1.Service, family: int = 4) -> list[ServicePort]:
    """Return a Service's ports for one IP family (4 or 6); none if it is headless, ExternalName or another proxy's."""
    meta = service["metadata"]
    spec = service["spec"]
    cluster_ip = spec.get("clusterIP") or ""
    if not _is_proxied(spec, meta.get("labels") or {}):
        return []
    family_ips = _of_family([cluster_ip, *(spec.get("clusterIPs") or ())], family)
    if not family_ips:
        log.debug("service %r has no IPv%d address: %r", meta["name"], family, cluster_ip)
        return []
    shared = _shared_fields(service, family)
    stand_ins = standinports.of(service) if shared["load_balancer_ips"] else {}
    service_name = f"{meta['namespace']}/{meta['name']}"
    ports = [
        ServicePort(
            name=f"{service_name}:{port['name']}" if port.get("name") else service_name,
            port_name=port.get("name") or "",
            protocol=(port.get("protocol") or "TCP").lower(),
            port=port["port"],
            node_port=(port.get("nodePort") or 0) if spec.get("type") in _WITH_NODE_PORTS else 0,
            cluster_ip=family_ips[0],
            stand_in_port=stand_ins.get(port["port"], 0),
            **shared,
        )
        for port in spec.get("ports") or ()
    ]
    if not all(port.is_valid for port in ports):
        log.warning("service %r has ports that cannot be: ignored", meta["name"])
    return [port for port in ports if port.is_valid]


def _is_proxied(spec: v1.ServiceSpec, labels: dict[str, str]) -> bool:
    has_virtual_ip = spec.get("clusterIP") not in (None, "", "None") and spec.get("type") != "ExternalName"
    return has_virtual_ip and PROXY_NAME_LABEL not in labels and HEADLESS_LABEL not in labels


def _of_family(texts: Iterable[str], family: int) -> tuple[str, ...]:
    """Return the valid IP addresses of one family among ``texts``; ``address`` returns None for any other text."""
    return tuple(str(ip) for text in texts if (ip := address(text, family)))


def _shared_fields(service: v1.Service, family: int) -> dict[str, Any]:
    """Return the fields of :class:`ServicePort` that all ports of a Service share, apart from the cluster IP."""
    spec = service["spec"]
    is_external = spec.get("type") in _WITH_NODE_PORTS or bool(spec.get("externalIPs"))
    external_local = is_external and spec.get("externalTrafficPolicy") == "Local"
    is_load_balancer = spec.get("type") == "LoadBalancer"
    return {
        "external_ips": _of_family(spec.get("externalIPs") or (), family),
        "load_balancer_ips": _load_balancer_ips(service, family) if is_load_balancer else (),
        "source_ranges": tuple(map(str, sourceranges.of_family(service, family))) if is_load_balancer else (),
        "affinity_seconds": _affinity_seconds(spec),
        "internal_local": spec.get("internalTrafficPolicy") == "Local",
        "external_local": external_local,
        "health_check_node_port": (spec.get("healthCheckNodePort") or 0) if is_load_balancer and external_local else 0,
    }


def _load_balancer_ips(service: v1.Service, family: int) -> tuple[str, ...]:
    ingress = ((service.get("status") or {}).get("loadBalancer") or {}).get("ingress") or ()
    return tuple(str(ip) for i in ingress if i.get("ipMode", "VIP") == "VIP" and (ip := address(i.get("ip"), family)))


def _affinity_seconds(spec: v1.ServiceSpec) -> int:
    if spec.get("sessionAffinity") != "ClientIP":
        return 0
    config = (spec.get("sessionAffinityConfig") or {}).get("clientIP") or {}
    return config.get("timeoutSeconds") or 10800
