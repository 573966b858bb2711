"""Tests that a certificate is issued only for the identity that was approved."""

import datetime
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from minik8s.controllers.certificates import requests
from minik8s.controllers.certificates.authority import CertificateAuthority
from tests.apiserver.harness import Pki, _pem
from tests.controllers.certificates.made import request

NODE, BOSS = "system:node:n1", "system:kube-controller-manager"


def test_csr_with_two_common_names_is_approved_by_the_name_that_is_issued(tmp_path: Path) -> None:
    """A node may renew its own certificate without being asked: a second name in the request must not come along."""
    attributes = [(NameOID.ORGANIZATION_NAME, "system:nodes"), (NameOID.COMMON_NAME, NODE), (NameOID.COMMON_NAME, BOSS)]
    name = x509.Name([x509.NameAttribute(oid, value) for oid, value in attributes])
    csr = (
        x509.CertificateSigningRequestBuilder()
        .subject_name(name)
        .sign(ec.generate_private_key(ec.SECP256R1()), hashes.SHA256())
    )
    pki = Pki(tmp_path)
    authority = CertificateAuthority(pki.ca.read_bytes(), _pem(pki._key), datetime.timedelta(days=1))
    signed = authority.sign(csr, ["client auth"], None, datetime.datetime.now(datetime.UTC))
    names = x509.load_pem_x509_certificate(signed).subject.get_attributes_for_oid(NameOID.COMMON_NAME)
    assert [n.value for n in names] == [requests.common_name(csr)]
    wanted = request("r", csr, requests.KUBELET_CLIENT, "digital signature", "client auth")
    assert not requests.is_kubelet_client_csr(csr, wanted), f"{BOSS} is no kubelet"
