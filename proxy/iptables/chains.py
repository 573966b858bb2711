"""Names of iptables chains. They match kube-proxy's, so that ``iptables-save`` output looks familiar."""

import hashlib
from base64 import b32encode
from functools import lru_cache

SERVICES = "KUBE-SERVICES"
EXTERNAL_SERVICES = "KUBE-EXTERNAL-SERVICES"
NODE_PORTS = "KUBE-NODEPORTS"
POSTROUTING = "KUBE-POSTROUTING"
MARK_MASQ = "KUBE-MARK-MASQ"
FORWARD = "KUBE-FORWARD"
PROXY_FIREWALL = "KUBE-PROXY-FIREWALL"
FIREWALL = "KUBE-FIREWALL"
CANARY = "KUBE-PROXY-CANARY"

#: Not an upstream chain: kube-proxy does not enforce NetworkPolicies.
POLICIES = "MK8S-POLICIES"
POLICIES_JUMP = f'FORWARD -m comment --comment "kubernetes network policies" -j {POLICIES}'
#: Egress policies for the node's DNS server, to which queries are delivered instead of being forwarded.
DNS_POLICIES = "MK8S-DNS-POLICIES"
DNS_POLICIES_JUMP = f'INPUT -m comment --comment "kubernetes network policies" -j {DNS_POLICIES}'

#: Prefixes of the per-port and per-endpoint chains.
PORT_PREFIXES = ("KUBE-SVC-", "KUBE-SVL-", "KUBE-EXT-", "KUBE-FW-", "KUBE-SEP-")


@lru_cache(maxsize=16384)
def _hash(text: str) -> str:
    """Return a 16-character hash of ``text``; iptables limits chain names to 28 characters."""
    return b32encode(hashlib.sha256(text.encode()).digest())[:16].decode()


def cluster_policy(port: str, protocol: str) -> str:
    """Return the name of the ``KUBE-SVC-`` chain, which balances a Service port's traffic over its endpoints on all
    nodes. ``port`` is ``namespace/name:port``; ``protocol`` is lower case.
    """
    return "KUBE-SVC-" + _hash(port + protocol)


def local_policy(port: str, protocol: str) -> str:
    """Name the chain that balances over this node's endpoints."""
    return "KUBE-SVL-" + _hash(port + protocol)


def external(port: str, protocol: str) -> str:
    """Name the chain for traffic to NodePorts, external IPs and load-balancer IPs."""
    return "KUBE-EXT-" + _hash(port + protocol)


def firewall(port: str, protocol: str) -> str:
    """Name the chain that enforces ``loadBalancerSourceRanges``."""
    return "KUBE-FW-" + _hash(port + protocol)


def endpoint(port: str, protocol: str, address: str) -> str:
    """Name the chain that DNATs to the endpoint at ``address`` (``ip:port``)."""
    return "KUBE-SEP-" + _hash(port + protocol + address)
