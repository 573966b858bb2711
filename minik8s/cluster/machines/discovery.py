"""Token-based cluster discovery. Upstream: kubeadm's ``discovery/token``.

The first request is unauthenticated, so its response is untrusted. A CA from it is accepted only if it matches a
pinned hash and the token has signed it. That CA then verifies all later connections.
"""

import base64
import hashlib
import hmac
from collections.abc import Iterable, Mapping

import orjson
from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from minik8s.apimachinery import bootstraptokens as tokens
from minik8s.cluster import ClusterError

_PATH = f"/api/v1/namespaces/{tokens.INFO_NAMESPACE}/configmaps/{tokens.INFO}"
#: Limits on the untrusted response: bytes and seconds.
_MAX_BYTES = 1 << 20
_TIMEOUT = 10.0
_RESTORED = "mk8s-restored-"


def pin(certificate: x509.Certificate) -> str:
    """Return the hash of a CA's public key, as ``--discovery-token-ca-cert-hash`` takes it."""
    public = certificate.public_key().public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
    return f"sha256:{hashlib.sha256(public).hexdigest()}"


def lineage(certificate: x509.Certificate) -> str:
    """Return the common name for the CA of a cluster that is restored from the one with this CA, at another address.

    It is the same for a cluster and all its descendants. It guards against mistakes, and proves nothing.
    """
    names = [str(name.value) for name in certificate.subject.get_attributes_for_oid(x509.NameOID.COMMON_NAME)]
    return next((name for name in names if name.startswith(_RESTORED)), _RESTORED + pin(certificate)[-32:])


def find(server: str, token: str, pins: Iterable[str]) -> bytes:
    """Fetch and verify the cluster's CA, and return it as PEM. Raises ClusterError if ``server`` is not the expected
    cluster.
    """
    return authority(_fetch_cluster_info(server), token, pins)


def _fetch_cluster_info(server: str) -> Mapping[str, str]:
    import httpx

    body = b""
    try:
        # No CA is known yet, and a compressed response could exceed the size limit.
        with (
            httpx.Client(verify=False, trust_env=False, timeout=_TIMEOUT) as client,
            client.stream("GET", httpx.URL(server).join(_PATH), headers={"accept-encoding": "identity"}) as response,
        ):
            for chunk in response.iter_raw():
                body += chunk
                if len(body) >= _MAX_BYTES:
                    break
    except (httpx.HTTPError, httpx.InvalidURL) as error:
        raise ClusterError(f"no cluster answers at {server}: {str(error) or type(error).__name__}") from None
    try:
        data = orjson.loads(body)["data"] if response.status_code == 200 else None
    except (ValueError, KeyError, TypeError):
        data = None
    if not isinstance(data, dict):
        raise ClusterError(f"{server} does not accept joining machines: run mk8s token create there")
    return data


def authority(info: Mapping[str, str], token: str, pins: Iterable[str]) -> bytes:
    """Verify ``cluster-info`` against the token and the pinned hashes, and return its CA as PEM. Does no I/O."""
    content = str(info.get(tokens.INFO_KUBECONFIG))
    try:
        encoded = orjson.loads(content)["clusters"][0]["cluster"]["certificate-authority-data"]
        certificates = x509.load_pem_x509_certificates(base64.b64decode(encoded))
    except (ValueError, KeyError, TypeError, IndexError):
        raise ClusterError("the server's cluster-info is not that of a minik8s cluster") from None
    pinned = {text.lower() for text in pins}
    trusted = [certificate for certificate in certificates if pin(certificate) in pinned]
    if not trusted:
        raise ClusterError(
            "the cluster's CA does not match --discovery-token-ca-cert-hash: the connection may be intercepted"
        )
    token_id, _, secret = token.partition(".")
    signature = info.get(f"{tokens.SIGNATURE}{token_id}")
    if signature is None:
        raise ClusterError(f"the cluster has no token {token_id}, or it has expired: create one with mk8s token create")
    if not hmac.compare_digest(str(signature).encode(), tokens.signature(content, token_id, secret).encode()):
        raise ClusterError("the token is wrong: the cluster knows its id, but the secret does not match")
    return b"".join(certificate.public_bytes(Encoding.PEM) for certificate in trusted)
