"""The approval policy for a joined host's kubelet serving certificate and proxy client certificate. Does no I/O.

Upstream's controller manager approves no serving certificates, leaving that to an approver that knows the nodes'
addresses; here that is the first host. All clients trust the cluster's CA, so a node must not get a certificate for
the API server's or another node's names.
"""

import base64
from collections.abc import Collection
from ipaddress import IPv4Address, IPv4Network
from typing import Any

from cryptography import x509
from cryptography.x509.oid import NameOID

SERVING = "kubernetes.io/kubelet-serving"
CLIENT = "kubernetes.io/kube-apiserver-client"
_USER = "system:node:"
_NODES = "system:nodes"
_PROXY = "system:kube-proxy"
_OPTIONAL_USAGES = {"digital signature", "key encipherment"}


def should_approve(
    request: dict[str, Any],
    local: Collection[str],
    taken: Collection[str],
    networks: list[IPv4Network],
    inside: IPv4Address | None = None,
) -> bool:
    """Return whether to approve the CertificateSigningRequest of a node on a joined host.

    - ``local``: the nodes on the host that created the cluster. They never send CSRs, so a request in their name is
      refused.
    - ``taken``: names and addresses that a serving certificate may not claim.
    - ``networks``: address ranges that it may not claim either.
    - ``inside``: the node's own address in those ranges, which it may claim.
    """
    spec = request["spec"]
    user = str(spec.get("username"))
    usages = set(spec.get("usages") or ())
    node = user.removeprefix(_USER)
    if node == user or _NODES not in (spec.get("groups") or ()) or node in local:
        return False
    try:
        asked = x509.load_pem_x509_csr(base64.b64decode(spec["request"]))
        subject, names, addresses = _subject(asked), *_sans(asked)
    except ValueError:
        return False
    if spec["signerName"] == CLIENT:
        return (
            subject == [(NameOID.COMMON_NAME, _PROXY)]
            and not names
            and not addresses
            and usages - _OPTIONAL_USAGES == {"client auth"}
        )
    if spec["signerName"] != SERVING or usages - _OPTIONAL_USAGES != {"server auth"}:
        return False
    own = sorted([(NameOID.COMMON_NAME, user), (NameOID.ORGANIZATION_NAME, _NODES)], key=str)
    free = (isinstance(ip, IPv4Address) and not ip.is_loopback and str(ip) not in taken for ip in addresses)
    outside = not any(ip in network for ip in addresses if ip != inside for network in networks)
    return sorted(subject, key=str) == own and names in ([], [node]) and node not in taken and all(free) and outside


def _subject(asked: x509.CertificateSigningRequest) -> list[tuple[x509.ObjectIdentifier, str]]:
    return [(attribute.oid, str(attribute.value)) for attribute in asked.subject]


def _sans(asked: x509.CertificateSigningRequest) -> tuple[list[str], list[Any]]:
    """Return a CSR's DNS names and IP addresses. Raises ValueError for any other kind of SAN."""
    try:
        found = asked.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except x509.ExtensionNotFound:
        return [], []
    if any(not isinstance(name, x509.DNSName | x509.IPAddress) for name in found):
        raise ValueError("unsupported kind of subject alternative name")
    return found.get_values_for_type(x509.DNSName), found.get_values_for_type(x509.IPAddress)
