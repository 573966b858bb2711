"""Bootstrap tokens, ``abcdef.0123456789abcdef``: what a machine that joins shows until it has a certificate.

Each is a Secret in ``kube-system`` (kubeadm's format), so it can be made, limited and taken back with kubectl. Both sides know it, so it
also signs: who has it can tell that ``cluster-info`` in ``kube-public``, which everybody may read, was written for its cluster.
"""

import base64
import binascii
import hmac
import re

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object

FORM = re.compile(r"([a-z0-9]{6})\.([a-z0-9]{16})")
GROUP_FORM = re.compile(r"system:bootstrappers:[a-z0-9:-]{0,255}[a-z0-9]")
TYPE, NAMESPACE, PREFIX = "bootstrap.kubernetes.io/token", "kube-system", "bootstrap-token-"
#: The ConfigMap by which machines find a cluster, its key with a kubeconfig, and the beginning of those with signatures.
INFO, INFO_NAMESPACE, INFO_KUBECONFIG, SIGNATURE = "cluster-info", "kube-public", "kubeconfig", "jws-kubeconfig-"


def data(secret: Object) -> dict[str, str]:
    """What a token's Secret says: ``token-id``, ``token-secret``, ``expiration`` ..."""
    found = {}
    for key, value in (secret.get("data") or {}).items():
        try:
            found[key] = base64.b64decode(value).decode("ascii")
        except (binascii.Error, ValueError):
            continue  # as good as not there
    return found


def time_left(expiration: str, now: float) -> float:
    """Seconds; infinite for a token without an end. What is no time is over, as upstream has it."""
    if not expiration:
        return float("inf")
    try:
        return max(0.0, meta.parse_time(expiration) - now)
    except ValueError:
        return 0.0


def signature(content: str, identity: str, secret: str) -> str:
    """A JSON Web Signature (RFC 7515, HS256) without the content, as kubeadm checks it."""
    head, payload = (_encoded(part.encode()) for part in (f'{{"alg":"HS256","kid":"{identity}"}}', content))
    return f"{head}..{_encoded(hmac.digest(secret.encode(), f'{head}.{payload}'.encode(), 'sha256'))}"


def _encoded(raw: bytes) -> str:
    return base64.urlsafe_b64encode(raw).rstrip(b"=").decode()
