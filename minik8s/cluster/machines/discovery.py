"""Token-based cluster discovery. Upstream: kubeadm's ``discovery/token``.

The first request is unauthenticated, so its response is untrusted. A CA from it is accepted only if it matches a
pinned hash and the token has signed it. That CA then verifies all later connections.

If the server refuses anonymous requests, the pinned CA is taken from its TLS handshake, and the request is repeated
with the token. The token is sent only to a server that this CA vouches for.
"""

import base64
import hashlib
import hmac
import socket
import ssl
from collections.abc import Iterable, Mapping
from urllib.parse import urlsplit

import orjson
from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from minik8s.api import bootstraptokens as tokens
from minik8s.cluster import ClusterError
from minik8s.net.tls import unverified
from minik8s.net.x509 import paths
from minik8s.util.errors import error_text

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
    pinned = {text.lower() for text in pins}
    info = _fetch_cluster_info(server)
    if info is None and (context := _pinned_context(server, pinned)):
        info = _fetch_cluster_info(server, context, token)
    if info is None:
        raise ClusterError(
            f"{server} does not accept joining machines with this token and CA hash: run mk8s token create there. "
            f"Upstream's API server must also allow anonymous requests for {_PATH}"
        )
    return authority(info, token, pinned)


def _pinned_context(server: str, pinned: set[str]) -> ssl.SSLContext | None:
    """Return a context that trusts only the pinned CAs among the server's certificates, or None if it sends none."""
    url = urlsplit(server)
    try:
        with (
            socket.create_connection((url.hostname, url.port or 443), _TIMEOUT) as plain,
            unverified.context().wrap_socket(plain, server_hostname=url.hostname) as connection,
        ):
            sent = paths.chain_of(connection, verified=False)
        trusted = [der for der in sent if pin(x509.load_der_x509_certificate(der)) in pinned]
        return ssl.create_default_context(cadata=b"".join(trusted)) if trusted else None
    except (OSError, ValueError) as error:
        raise ClusterError(f"no cluster answers at {server}: {error}") from None


def _fetch_cluster_info(server: str, tls: ssl.SSLContext | None = None, token: str = "") -> Mapping[str, str] | None:
    """Return the data of ``cluster-info``, or None if it is refused. Without ``tls``, the request is anonymous."""
    import httpx  # noqa: PLC0415

    headers = {"accept-encoding": "identity"}  # a compressed response could exceed the size limit
    if tls:
        headers["authorization"] = f"Bearer {token}"
    body = b""
    try:
        url = httpx.URL(server).join(_PATH)
        with (
            httpx.Client(verify=tls or False, trust_env=False, timeout=_TIMEOUT) as client,
            client.stream("GET", url.copy_with(scheme="https") if tls else url, headers=headers) as response,
        ):
            for chunk in response.iter_raw():
                body += chunk
                if len(body) >= _MAX_BYTES:
                    break
    except (httpx.HTTPError, httpx.InvalidURL) as error:
        raise ClusterError(f"no cluster answers at {server}: {error_text(error)}") from None
    try:
        data = orjson.loads(body)["data"] if response.status_code == 200 else None
    except ValueError, KeyError, TypeError:
        data = None
    return data if isinstance(data, dict) else None


def authority(info: Mapping[str, str], token: str, pins: Iterable[str]) -> bytes:
    """Verify ``cluster-info`` against the token and the pinned hashes, and return its CA as PEM. Does no I/O."""
    content = str(info.get(tokens.INFO_KUBECONFIG))
    try:
        encoded = orjson.loads(content)["clusters"][0]["cluster"]["certificate-authority-data"]
        certificates = x509.load_pem_x509_certificates(base64.b64decode(encoded))
    except ValueError, KeyError, TypeError, IndexError:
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
