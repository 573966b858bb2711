"""Applies egress policies to the node's DNS server, without I/O.

A real cluster's DNS server is a pod, so a policy that forgets it breaks name resolution. Ours is on the node, which
pods always reach. To fail in the same cases, queries are treated as if they went to the pod of a kubeadm cluster.
"""

from collections.abc import Iterable, Mapping
from ipaddress import ip_network
from typing import NamedTuple

from minik8s.apimachinery.meta import Object
from minik8s.proxy.policies.selection import Pod, Ports, allowed_ports

_PORT = 53
_PROTOCOLS = ("tcp", "udp")


class ClusterDns(NamedTuple):
    """The ``address`` at which the node serves DNS, and the cluster's IPv4 ``pod_cidr``."""

    address: str
    pod_cidr: str

    @property
    def pod(self) -> Pod:
        """The pod that policies see. It has the first address of the pod CIDR, which no real pod gets."""
        ports = ((("dns", "udp"), _PORT), (("dns-tcp", "tcp"), _PORT))
        ip = str(ip_network(self.pod_cidr).network_address)
        return Pod("kube-system", "coredns", {"k8s-app": "kube-dns"}, "", ip, ports)

    def rules(
        self,
        policies: Iterable[Object],
        pods: Iterable[Pod],
        namespaces: Mapping[str, Mapping[str, str]],
        interface: str,
    ) -> list[str]:
        """Return the rules that drop the forbidden queries of ``pods``, this node's. A starting pod has an empty IP.

        Unknown sources are dropped only while a starting pod must not resolve names. Otherwise every new pod would
        lose its first query, which costs a resolver five seconds.
        """
        allowed = allowed_ports(policies, pods, self.pod, namespaces)
        rules = []
        for protocol in _PROTOCOLS:
            query = f"-d {self.address}/32 -p {protocol} --dport {_PORT}"
            denied = {pod.ip for pod, ports in allowed if not _includes_dns(ports, protocol)}
            if "" in denied:
                others = {pod.ip for pod, _ in allowed} - denied
                rules += [f"-s {ip}/32 {query} -j RETURN" for ip in sorted(others)]
                rules.append(f"-i {interface} {query} -j DROP")
            else:
                rules += [f"-s {ip}/32 {query} -j DROP" for ip in sorted(denied)]
        return rules


def starting_pod(obj: Object, node: str) -> Pod | None:
    """Return a pod of ``node`` that may be running before its IP is published, with an empty IP; otherwise None."""
    meta = obj["metadata"]
    spec = obj["spec"]
    status = obj.get("status") or {}
    awaits_ip = not (status.get("podIP") or status.get("podIPs")) and status.get("phase") not in ("Succeeded", "Failed")
    if spec.get("nodeName") != node or spec.get("hostNetwork") or not awaits_ip:
        return None
    return Pod(meta["namespace"], meta["name"], meta.get("labels") or {}, node, "")


def _includes_dns(ports: Iterable[Ports], protocol: str) -> bool:
    """Return whether some allowed ports include DNS over this protocol. No ranges means every port."""
    matching = [ranges for name, ranges in ports if name in ("", protocol)]
    return any(not ranges or any(first <= _PORT <= last for first, last in ranges) for ranges in matching)
