"""Obtains and renews a joined host's certificates through CertificateSigningRequests. Upstream:
``client-go/util/certificate``.

The requests come from the host's plan; a control plane signs the same ones directly. Private keys
never leave the host.
"""

import base64
import datetime
from pathlib import Path
from typing import TYPE_CHECKING

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from minik8s.cluster import ClusterError
from minik8s.cluster.certs.certificates import general_name, name_of
from minik8s.cluster.planning.parts import Request
from minik8s.util import wait
from minik8s.util.host import statefile

if TYPE_CHECKING:
    from minik8s.kubeclient import Client

_API = "certificates.k8s.io/v1"
_TIMEOUT = 60.0
#: The fraction of its lifetime after which a certificate is renewed, as in the kubelet.
_RENEW_FRACTION = 0.8
#: The shortest lifetime that a CSR may ask for, in seconds.
_MIN_VALIDITY = 600
_MAX_VALIDITY = 2**31 - 1


def needs_renewal(file: Path, now: datetime.datetime) -> bool:
    """Return whether a certificate file is missing, invalid or past 80% of its lifetime."""
    try:
        certificate = x509.load_pem_x509_certificate(file.read_bytes())
    except FileNotFoundError, ValueError:
        return True
    not_before = certificate.not_valid_before_utc
    lifetime = certificate.not_valid_after_utc - not_before
    return not not_before <= now < not_before + lifetime * _RENEW_FRACTION


def has_names(file: Path, request: Request) -> bool:
    """Return whether a valid certificate file has the request's names and addresses."""
    if not request.sans:
        return True
    extensions = x509.load_pem_x509_certificate(file.read_bytes()).extensions
    names = extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    return set(map(general_name, request.sans)) <= set(names)


def signer_of(request: Request) -> str:
    if request.server:
        return "kubernetes.io/kubelet-serving"
    return "kubernetes.io/kube-apiserver-client" + ("-kubelet" if request.organizations else "")


async def request_certificate(client: Client, request: Request, pki: Path, validity: float = 0.0) -> None:
    """Generate a key, get it signed through a CSR and write both to ``pki``. Raises ClusterError if the CSR is not
    approved. ``validity`` is the lifetime to ask for, in seconds; 0 leaves it to the signer.
    """
    key = ec.generate_private_key(ec.SECP256R1())
    usages = ["digital signature", "server auth" if request.server else "client auth"]
    spec = {
        "request": base64.b64encode(_build_csr(request, key)).decode(),
        "signerName": signer_of(request),
        "usages": usages,
        **({"expirationSeconds": min(max(int(validity), _MIN_VALIDITY), _MAX_VALIDITY)} if validity else {}),
    }
    requests = client.resource(_API, "certificatesigningrequests")
    created = await requests.create({"metadata": {"generateName": "node-csr-"}, "spec": spec})
    name = created["metadata"]["name"]
    async for _ in wait.AsyncAttempts(_TIMEOUT, 0.1):
        if certificate := _issued_certificate(await requests.get(name)):
            break
    else:
        raise ClusterError(
            f"CSR {name} for {request.common_name} was not approved: "
            f"if it is correct, run mk8s certificate approve {name}, and join again"
        )
    key_format = serialization.PrivateFormat.TraditionalOpenSSL
    encoded_key = key.private_bytes(serialization.Encoding.PEM, key_format, serialization.NoEncryption())
    statefile.write(pki / f"{request.name}.key", encoded_key)
    statefile.write(pki / f"{request.name}.crt", certificate)


def _build_csr(request: Request, key: ec.EllipticCurvePrivateKey) -> bytes:
    builder = x509.CertificateSigningRequestBuilder().subject_name(name_of(request.common_name, request.organizations))
    if request.sans:
        names = x509.SubjectAlternativeName([general_name(san) for san in request.sans])
        builder = builder.add_extension(names, critical=False)
    return builder.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM)


def _issued_certificate(request: dict[str, object]) -> bytes:
    """Return a CSR's certificate, which is empty while it is pending. Raises ClusterError if denied or failed."""
    status = request.get("status") or {}
    assert isinstance(status, dict)
    for condition in status.get("conditions") or ():
        if condition["type"] in ("Denied", "Failed"):
            raise ClusterError(f"the certificate request failed: {condition.get('message') or condition['type']}")
    return base64.b64decode(status.get("certificate") or "")
