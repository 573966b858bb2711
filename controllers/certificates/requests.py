"""Parses CertificateSigningRequests and validates them against the rules of upstream's built-in signers."""

import base64
from collections.abc import Iterable
from typing import Any

from cryptography import x509
from cryptography.x509.oid import NameOID

from minik8s.apimachinery.meta import Object

KUBELET_CLIENT = "kubernetes.io/kube-apiserver-client-kubelet"
KUBELET_SERVING = "kubernetes.io/kubelet-serving"
CLIENT = "kubernetes.io/kube-apiserver-client"
LEGACY = "kubernetes.io/legacy-unknown"
SIGNERS = (KUBELET_CLIENT, KUBELET_SERVING, CLIENT, LEGACY)
_SIGNATURE = "digital signature"
_ENCIPHERMENT = "key encipherment"
_CLIENT_AUTH = "client auth"
_SERVER_AUTH = "server auth"
_NODES_GROUP = "system:nodes"
_NODE_USER_PREFIX = "system:node:"


class NotGranted(Exception):
    """The request violates the signer's rules. The message is upstream's."""


def parse(request: Object) -> x509.CertificateSigningRequest:
    """Parse the PEM request in ``spec.request``. Raises ValueError if it is invalid, which API validation rules out."""
    return x509.load_pem_x509_csr(base64.b64decode(request["spec"]["request"]))


def common_name(csr: x509.CertificateSigningRequest) -> str:
    """Return the common name in the request's subject, or an empty string. If there are several, return the last one,
    as Go's x509 package and `subject` do.
    """
    names = csr.subject.get_attributes_for_oid(NameOID.COMMON_NAME)
    return str(names[-1].value) if names else ""


def subject(csr: x509.CertificateSigningRequest) -> x509.Name:
    """Return the subject for the certificate: the requested one, with only its last common name. This ensures that the
    name that was approved is the name that the certificate authenticates.
    """
    names = csr.subject.get_attributes_for_oid(NameOID.COMMON_NAME)
    if len(names) < 2:
        return csr.subject
    return x509.Name([*(a for a in csr.subject if a.oid != NameOID.COMMON_NAME), names[-1]])


def condition(request: Object, type_: str) -> Object | None:
    """Return the request's condition of this type if its status is True, else None."""
    conditions: Iterable[Object] = (request.get("status") or {}).get("conditions") or ()
    return next((c for c in conditions if c["type"] == type_ and c.get("status") == "True"), None)


def check(csr: x509.CertificateSigningRequest, usages: list[str], signer: str) -> None:
    """Validate the request against the signer's rules. Raises ``NotGranted`` on a violation."""
    if signer == CLIENT:
        _check_client(usages)
    elif signer == KUBELET_CLIENT:
        _check_organization(csr)
        _forbid_alt_names(csr, ("DNS", "Email", "IP", "URI"))
        _check_node(csr)
        _check_usages(usages, _CLIENT_AUTH)
    elif signer == KUBELET_SERVING:
        _check_organization(csr)
        if not _alt_names(csr, "DNS") and not _alt_names(csr, "IP"):
            raise NotGranted("DNS or IP subjectAltName is required")
        _forbid_alt_names(csr, ("Email", "URI"))
        _check_usages(usages, _SERVER_AUTH)
        _check_node(csr)


def is_kubelet_client_csr(csr: x509.CertificateSigningRequest, request: Object) -> bool:
    """Return whether this is a valid request for a kubelet client certificate."""
    if request["spec"]["signerName"] != KUBELET_CLIENT:
        return False
    try:
        check(csr, request["spec"].get("usages") or [], KUBELET_CLIENT)
    except NotGranted:
        return False
    return True


def _check_client(usages: list[str]) -> None:
    for usage in usages:
        if usage not in (_SIGNATURE, _ENCIPHERMENT, _CLIENT_AUTH):
            raise NotGranted(f"invalid usage for client certificate: {usage}")
    if _CLIENT_AUTH not in usages:
        raise NotGranted(f"missing required usage for client certificate: {_CLIENT_AUTH}")


def _check_organization(csr: x509.CertificateSigningRequest) -> None:
    if [a.value for a in csr.subject.get_attributes_for_oid(NameOID.ORGANIZATION_NAME)] != [_NODES_GROUP]:
        raise NotGranted("subject organization is not system:nodes")


def _check_node(csr: x509.CertificateSigningRequest) -> None:
    if not common_name(csr).startswith(_NODE_USER_PREFIX):
        raise NotGranted("subject common name does not begin with system:node:")


def _check_usages(usages: list[str], purpose: str) -> None:
    wanted = sorted((_SIGNATURE, _ENCIPHERMENT, purpose))
    if set(usages) not in ({*wanted}, {_SIGNATURE, purpose}):
        raise NotGranted(f"usages did not match [{' '.join(wanted)}]")


_ALT_NAME_TYPES: dict[str, Any] = {
    "DNS": x509.DNSName,
    "Email": x509.RFC822Name,
    "IP": x509.IPAddress,
    "URI": x509.UniformResourceIdentifier,
}


def _forbid_alt_names(csr: x509.CertificateSigningRequest, kinds: Iterable[str]) -> None:
    for kind in kinds:
        if _alt_names(csr, kind):
            raise NotGranted(f"{kind} subjectAltNames are not allowed")


def _alt_names(csr: x509.CertificateSigningRequest, kind: str) -> list[Any]:
    try:
        names = csr.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except x509.ExtensionNotFound:
        return []
    return list(names.get_values_for_type(_ALT_NAME_TYPES[kind]))
