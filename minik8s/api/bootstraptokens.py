"""Bootstrap tokens (``abcdef.0123456789abcdef``), which authenticate a joining node until it has a certificate.

Each token is a Secret in ``kube-system`` in kubeadm's format, so kubectl can create, expire and revoke it. As a
shared secret it also signs the public ``cluster-info`` ConfigMap, which lets the node verify that it is joining the
right cluster.
"""

import base64
import binascii
import hmac
import re

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object

FORM = re.compile(r"([a-z0-9]{6})\.([a-z0-9]{16})")
GROUP_FORM = re.compile(r"system:bootstrappers:[a-z0-9:-]{0,255}[a-z0-9]")
TYPE = "bootstrap.kubernetes.io/token"
NAMESPACE = "kube-system"
PREFIX = "bootstrap-token-"
#: The discovery ConfigMap, its namespace, its kubeconfig key, and the prefix of its signature keys.
INFO = "cluster-info"
INFO_NAMESPACE = "kube-public"
INFO_KUBECONFIG = "kubeconfig"
SIGNATURE = "jws-kubeconfig-"


def data(secret: Object) -> dict[str, str]:
    """Decode the data of a bootstrap token Secret: ``token-id``, ``token-secret``, ``expiration`` and so on."""
    decoded = {}
    for key, value in (secret.get("data") or {}).items():
        try:
            decoded[key] = base64.b64decode(value).decode("ascii")
        except binascii.Error, ValueError:
            continue  # treat as absent
    return decoded


def time_left(expiration: str, now: float) -> float:
    """Return the seconds until a token expires: infinite without an expiration, and 0 (like upstream) for an invalid
    one.
    """
    if not expiration:
        return float("inf")
    try:
        return max(0.0, meta.parse_time(expiration) - now)
    except ValueError:
        return 0.0


def signature(content: str, identity: str, secret: str) -> str:
    """Return the detached JSON Web Signature (RFC 7515, HS256) of ``content`` that kubeadm verifies. ``identity`` and
    ``secret`` are the two halves of the bootstrap token: the key id and the HMAC key.
    """
    header = _base64url(f'{{"alg":"HS256","kid":"{identity}"}}'.encode())
    payload = _base64url(content.encode())
    digest = hmac.digest(secret.encode(), f"{header}.{payload}".encode(), "sha256")
    return f"{header}..{_base64url(digest)}"


def _base64url(raw: bytes) -> str:
    return base64.urlsafe_b64encode(raw).rstrip(b"=").decode()
