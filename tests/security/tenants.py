"""API clients for tenants: users with a client certificate and the ``edit`` role in their own namespace."""

import base64
import http.client
import json
import ssl
from collections.abc import Mapping
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import urlsplit

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from minik8s.apimachinery.meta import Object
from minik8s.testing import Cluster

JSON = "application/json"
MERGE = "application/merge-patch+json"
RBAC = "rbac.authorization.k8s.io"


class Response(NamedTuple):
    code: int
    body: Any

    @property
    def message(self) -> str:
        """The Status message, or the raw body if it is not a Status."""
        return str(self.body.get("message", "")) if isinstance(self.body, dict) else str(self.body)


class UserClient:
    """A connection to the API server, authenticated by a certificate or a token."""

    def __init__(self, cluster: Cluster, certificate: Path | None = None, token: str = "") -> None:
        context = ssl.create_default_context(cafile=cluster.home.pki / "ca.crt")
        if certificate is not None:
            context.load_cert_chain(certificate)
        url = urlsplit(cluster.url)
        self._connection = http.client.HTTPSConnection(str(url.hostname), url.port, context=context, timeout=30)
        self._headers = {"Authorization": f"Bearer {token}"} if token else {}

    def request(self, method: str, path: str, body: Any = None, headers: Mapping[str, str] | None = None) -> Response:
        content_type = MERGE if method == "PATCH" else JSON
        data = None if body is None else json.dumps(body)
        all_headers = {"Content-Type": content_type, **self._headers, **(headers or {})}
        self._connection.request(method, path, data, all_headers)
        response = self._connection.getresponse()
        raw = response.read()
        try:
            return Response(response.status, json.loads(raw))
        except ValueError:
            return Response(response.status, raw.decode(errors="replace"))

    def create(self, path: str, body: Object) -> Object:
        response = self.request("POST", path, body)
        assert response.code == 201, response.message
        return response.body  # type: ignore[no-any-return]

    def get(self, path: str) -> Object:
        response = self.request("GET", path)
        assert response.code == 200, response.message
        return response.body  # type: ignore[no-any-return]


#: Without this quota, any user could use the system's priority classes to preempt other tenants' pods.
_NO_CRITICAL_PODS = {
    "hard": {"pods": "0"},
    "scopeSelector": {"matchExpressions": [{"scopeName": "PriorityClass", "operator": "In", "values": [
        "system-node-critical", "system-cluster-critical",
    ]}]},
}  # fmt: skip


def create_tenant(cluster: Cluster, name: str, namespace: str, folder: Path) -> UserClient:
    """Create a namespace with PodSecurity ``baseline`` and a quota, and return the client of a user who may edit it."""
    role = {"apiGroup": RBAC, "kind": "ClusterRole", "name": "edit"}
    subject = {"apiGroup": RBAC, "kind": "User", "name": name}
    labels = {"pod-security.kubernetes.io/enforce": "baseline"}
    binding = {"name": "edit", "namespace": namespace}
    quota = {"name": "critical", "namespace": namespace}
    cluster.apply(
        {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace, "labels": labels}},
        {"apiVersion": "v1", "kind": "ResourceQuota", "metadata": quota, "spec": _NO_CRITICAL_PODS},
        {
            "apiVersion": f"{RBAC}/v1",
            "kind": "RoleBinding",
            "metadata": binding,
            "roleRef": role,
            "subjects": [subject],
        },
    )
    cluster.wait_for("resourcequota/critical", lambda quota: quota["status"]["used"], namespace=namespace)
    return UserClient(cluster, certificate(cluster, name, folder))


def certificate(cluster: Cluster, user: str, folder: Path, *groups: str, signer: str = "kube-apiserver-client") -> Path:
    """Issue a client certificate signed by the cluster's CA, in one file with its key."""
    name = user.replace(":", "-")
    key = ec.generate_private_key(ec.SECP256R1())
    attributes = [(x509.NameOID.ORGANIZATION_NAME, group) for group in groups]
    attributes.append((x509.NameOID.COMMON_NAME, user))
    subject = x509.Name([x509.NameAttribute(oid, value) for oid, value in attributes])
    request = x509.CertificateSigningRequestBuilder().subject_name(subject).sign(key, hashes.SHA256())
    pem = request.public_bytes(serialization.Encoding.PEM)
    usages = ["client auth", "digital signature"]
    spec = {"request": base64.b64encode(pem).decode(), "signerName": f"kubernetes.io/{signer}", "usages": usages}
    cluster.apply(
        {
            "apiVersion": "certificates.k8s.io/v1",
            "kind": "CertificateSigningRequest",
            "metadata": {"name": name},
            "spec": spec,
        }
    )
    cluster.kubectl("certificate", "approve", name)
    signed = cluster.wait_for(f"csr/{name}", lambda csr: csr["status"]["certificate"])["status"]["certificate"]
    private_key = key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    cluster.delete(f"csr/{name}")
    path = folder / f"{name}.pem"
    path.write_bytes(private_key + base64.b64decode(signed))
    return path
