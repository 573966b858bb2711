"""Finding a cluster by its address, a token and the hash of its authority, as kubeadm does.

What comes first comes from a stranger: the connection proves nothing. Of its answer only an authority with the right hash is
kept, and only when the token has signed it. From then on that authority says who is who.
"""

import base64
import hashlib
import hmac
import http.client
import ssl
from collections.abc import Iterable, Mapping
from urllib.parse import urlsplit

import orjson
from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from minik8s.apimachinery import bootstraptokens as tokens
from minik8s.cluster import ClusterError

_PATH = f"/api/v1/namespaces/{tokens.INFO_NAMESPACE}/configmaps/{tokens.INFO}"
#: Bytes and seconds that a stranger gets.
_MAX_BYTES, _TIMEOUT = 1 << 20, 10.0


def pin(certificate: x509.Certificate) -> str:
    """What kubeadm calls ``--discovery-token-ca-cert-hash``."""
    public = certificate.public_key().public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
    return f"sha256:{hashlib.sha256(public).hexdigest()}"


def find(server: str, token: str, pins: Iterable[str]) -> bytes:
    """The cluster's authority as PEM; ClusterError when the one who answers at ``server`` is not that cluster."""
    return authority(_fetch_cluster_info(server), token, pins)


def _fetch_cluster_info(server: str) -> Mapping[str, str]:
    parts = urlsplit(server)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    connection = http.client.HTTPSConnection(parts.hostname or "", parts.port, timeout=_TIMEOUT, context=context)
    try:
        connection.request("GET", _PATH)
        answer = connection.getresponse()
        body = answer.read(_MAX_BYTES)
    except (OSError, http.client.HTTPException) as error:
        raise ClusterError(f"no cluster answers at {server}: {error or type(error).__name__}") from None
    finally:
        connection.close()
    try:
        data = orjson.loads(body)["data"] if answer.status == 200 else None
    except (ValueError, KeyError, TypeError):
        data = None
    if not isinstance(data, dict):
        raise ClusterError(f"{server} lets no machine join: mk8s token create, on its first machine, changes that")
    return data


def authority(info: Mapping[str, str], token: str, pins: Iterable[str]) -> bytes:
    """What ``cluster-info`` says, if it is to be believed. Pure."""
    content = str(info.get(tokens.INFO_KUBECONFIG))
    try:
        encoded = orjson.loads(content)["clusters"][0]["cluster"]["certificate-authority-data"]
        found = x509.load_pem_x509_certificates(base64.b64decode(encoded))
    except (ValueError, KeyError, TypeError, IndexError):
        raise ClusterError("what answers there is no cluster of minik8s") from None
    wanted = {text.lower() for text in pins}
    trusted = [certificate for certificate in found if pin(certificate) in wanted]
    if not trusted:
        raise ClusterError(
            "the cluster that answers has another authority than --discovery-token-ca-cert-hash says: somebody may be between"
        )
    identity, _, secret = token.partition(".")
    said = info.get(f"{tokens.SIGNATURE}{identity}")
    if said is None:
        raise ClusterError(f"the cluster has no token {identity}, or its time is over: make one with mk8s token create")
    if not hmac.compare_digest(str(said).encode(), tokens.signature(content, identity, secret).encode()):
        raise ClusterError("the token is wrong: its first half is known there, the second is another")
    return b"".join(certificate.public_bytes(Encoding.PEM) for certificate in trusted)
