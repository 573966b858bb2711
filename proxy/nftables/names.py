"""Names of nftables chains, sets and maps. As upstream, a chain's name includes its Service."""

from base64 import b32encode
from functools import lru_cache
from hashlib import sha256

from minik8s.proxy.endpoint import Endpoint
from minik8s.proxy.service import ServicePort

TABLE = "kube-proxy"

CLUSTER_IPS = "cluster-ips"
NODE_PORT_IPS = "nodeport-ips"
HAIRPINS = "hairpin-connections"
SERVICE_IPS = "service-ips"
NODE_PORTS = "service-nodeports"
FIREWALL_IPS = "firewall-ips"
UNSERVED_IPS = "no-endpoint-services"
UNSERVED_NODE_PORTS = "no-endpoint-nodeports"

#: Prefix of an endpoint's set of session-affinity clients.
AFFINITY = "affinity-"

#: nftables allows 256 characters; the longest prefix has 16.
_MAX_LENGTH = 240


@lru_cache(maxsize=16384)
def _hashed(text: str) -> str:
    """Prefix a name with its hash and truncate it, so that similar names look different and stay unique."""
    name = f"{b32encode(sha256(text.encode()).digest())[:8].decode()}-{text}"
    return name if len(name) <= _MAX_LENGTH else name[: _MAX_LENGTH - 3] + "..."


def _path(port: ServicePort) -> str:
    return f"{port.name.partition(':')[0]}/{port.protocol}/{port.port_name}"


def of_port(port: ServicePort) -> str:
    """Return the part of a chain's name that identifies a Service port, such as ``ULMVA6XW-ns1/svc1/tcp/p80``.

    The caller prefixes it with ``service-``, ``local-``, ``external-`` or ``firewall-``.
    """
    return _hashed(_path(port))


def of_endpoint(port: ServicePort, endpoint: Endpoint) -> str:
    """Return the part of a chain or set name that identifies an endpoint, such as
    ``GTK6MW7G-ns5/svc5/tcp/p80__10.180.0.3/80``. IPv6 colons become dots. The caller prefixes it with ``endpoint-``
    or ``affinity-``.
    """
    return _hashed(f"{_path(port)}__{endpoint.ip.replace(':', '.')}/{endpoint.port}")


def is_ports(chain: str) -> bool:
    """Return whether a chain belongs to one Service port or endpoint, and is not a base chain."""
    return "/" in chain
