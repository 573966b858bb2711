"""Certificates for a machine that has no authority's key: it asks for them (CertificateSigningRequests) and renews them in time.

What is asked for are the requests of the machine's plan, the same that ``mk8s up`` signs itself where the authority's key is.
Keys are made here and never leave.
"""

import asyncio
import base64
import datetime
from pathlib import Path
from typing import TYPE_CHECKING

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from minik8s.cluster import ClusterError
from minik8s.cluster.certs.certificates import general_name, name_of
from minik8s.cluster.home import write
from minik8s.cluster.parts import Request

if TYPE_CHECKING:
    from minik8s.kubeclient import Client

_API = "certificates.k8s.io/v1"
_TIMEOUT = 60.0
#: A certificate is renewed when so much of its life is over, as kubelets do it.
_RENEW_FRACTION = 0.8


def needs_renewal(file: Path, now: datetime.datetime) -> bool:
    """Whether there is none that will do for a while."""
    try:
        found = x509.load_pem_x509_certificate(file.read_bytes())
    except (FileNotFoundError, ValueError):
        return True
    begun, life = found.not_valid_before_utc, found.not_valid_after_utc - found.not_valid_before_utc
    return not begun <= now < begun + life * _RENEW_FRACTION


def signer_of(request: Request) -> str:
    if request.server:
        return "kubernetes.io/kubelet-serving"
    return "kubernetes.io/kube-apiserver-client" + ("-kubelet" if request.organizations else "")


async def request_certificate(client: "Client", request: Request, pki: Path) -> None:
    """A new key and a certificate for it, in ``pki``. Whoever ``client`` is must be allowed to have it: ClusterError else."""
    key = ec.generate_private_key(ec.SECP256R1())
    usages = ["digital signature", "server auth" if request.server else "client auth"]
    spec = {
        "request": base64.b64encode(_build_csr(request, key)).decode(),
        "signerName": signer_of(request),
        "usages": usages,
    }
    requests = client.resource(_API, "certificatesigningrequests")
    made = await requests.create({"metadata": {"generateName": "node-csr-"}, "spec": spec})
    name = made["metadata"]["name"]
    try:
        async with asyncio.timeout(_TIMEOUT):
            while not (found := _issued_certificate(await requests.get(name))):
                await asyncio.sleep(0.1)
    except TimeoutError:
        raise ClusterError(
            f"nobody has approved {name}, the request for {request.common_name}: if it is right, mk8s certificate approve {name}, "
            "and join again"
        ) from None
    form = serialization.PrivateFormat.TraditionalOpenSSL
    write(
        pki / f"{request.name}.key", key.private_bytes(serialization.Encoding.PEM, form, serialization.NoEncryption())
    )
    write(pki / f"{request.name}.crt", found)


def _build_csr(request: Request, key: ec.EllipticCurvePrivateKey) -> bytes:
    builder = x509.CertificateSigningRequestBuilder().subject_name(name_of(request.common_name, request.organizations))
    if request.sans:
        names = x509.SubjectAlternativeName([general_name(san) for san in request.sans])
        builder = builder.add_extension(names, critical=False)
    return builder.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM)


def _issued_certificate(request: dict[str, object]) -> bytes:
    """The certificate, or nothing yet; ClusterError when there will be none."""
    status = request.get("status") or {}
    assert isinstance(status, dict)
    for condition in status.get("conditions") or ():
        if condition["type"] in ("Denied", "Failed"):
            raise ClusterError(f"the cluster gives no certificate: {condition.get('message') or condition['type']}")
    return base64.b64decode(status.get("certificate") or "")
