"""Validation of ClusterTrustBundles and PodCertificateRequests."""

# Tables of upstream's messages read best with one on a line.

import base64
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.x509.oid import NameOID

from minik8s.apimachinery.meta import Object
from tests.apiserver.registry.made import create, refusals, row, set_at, status_refusals, strategy_of, update_refusals

KEY = ec.generate_private_key(ec.SECP256R1())
NAME = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "x")])


def now() -> datetime:
    return datetime.now(UTC).replace(microsecond=0)


def certificate(*, authority: bool, hours: int = 2, key: Any = KEY) -> str:
    builder = x509.CertificateBuilder(NAME, NAME, key.public_key(), x509.random_serial_number())
    start = now()
    builder = builder.not_valid_before(start).not_valid_after(start + timedelta(hours=hours))
    signed = builder.add_extension(x509.BasicConstraints(authority, None), True).sign(KEY, hashes.SHA256())
    return signed.public_bytes(serialization.Encoding.PEM).decode()


ANCHOR = certificate(authority=True)


def bundle(text: str = ANCHOR, name: str = "roots", **spec: Any) -> Object:
    return {
        "apiVersion": "certificates.k8s.io/v1",
        "kind": "ClusterTrustBundle",
        "metadata": {"name": name},
        "spec": {"trustBundle": text, **spec},
    }


def request(key: Any = KEY, **spec: Any) -> Object:
    stub = x509.CertificateSigningRequestBuilder(x509.Name([])).sign(key, hashes.SHA256())
    identity = {f"{who}{what}": "a" for who in ("pod", "serviceAccount", "node") for what in ("Name", "UID")}
    return {
        "apiVersion": "certificates.k8s.io/v1",
        "kind": "PodCertificateRequest",
        "metadata": {"name": "r", "namespace": "default"},
        "spec": {
            "signerName": "a.example/pods",
            "stubPKCS10Request": base64.b64encode(stub.public_bytes(serialization.Encoding.DER)).decode(),
            **identity,
            **spec,
        },
    }


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("", "at least one trust anchor must be provided"),
        (ANCHOR * 2, "duplicate trust anchor (indices [0 1])"),
        (certificate(authority=False), "entry 0 does not have the CA bit set"),
        (ANCHOR.replace("CERTIFICATE", "PRIVATE KEY"), "entry 0 has bad block type: PRIVATE KEY"),
        (ANCHOR + "-----BEGIN CERTIFICATE-----\nYWJj\n-----END CERTIFICATE-----\n", "entry 1 does not parse as X.509"),
    ],
)
def test_trust_bundle_must_contain_only_ca_certificates(text: str, problem: str) -> None:
    assert row(create(bundle())) == ["roots", "<none>"]
    assert refusals(bundle(text)) == [f'spec.trustBundle: Invalid value: "<value omitted>": {problem}']


def test_trust_bundle_name_must_start_with_its_signer_name() -> None:
    made = create(bundle(name="a.example:s:roots", signerName="a.example/s"))
    assert row(made) == ["a.example:s:roots", "a.example/s"]
    assert refusals(bundle(signerName="a.example/s")) == [
        'metadata.name: Invalid value: "roots": ClusterTrustBundle for signerName a.example/s must be named with prefix a.example:s:'
    ]
    assert refusals(bundle(name="a:b")) == [
        'metadata.name: Invalid value: "a:b": ClusterTrustBundle without signer name must not have ":" in its name'
    ]
    assert 'spec.signerName: Invalid value: "b.example/s": field is immutable' in update_refusals(
        made, spec__signerName="b.example/s"
    )


def test_pod_certificate_request_needs_a_strong_key_and_an_allowed_lifetime() -> None:
    assert create(request())["spec"]["maxExpirationSeconds"] == 86400
    assert refusals(request(maxExpirationSeconds=60)) == [
        "spec.maxExpirationSeconds: Invalid value: 60: must be in the range [3600, 7862400]"
    ]
    weak = rsa.generate_private_key(public_exponent=65537, key_size=2048)
    assert refusals(request(weak)) == [
        'spec.stubPKCS10Request: Invalid value: "2048-bit modulus": RSA keys must have modulus size 3072 or 4096'
    ]
    assert refusals(request(stubPKCS10Request="YWJj")) == [
        "spec.stubPKCS10Request: Invalid value: must be a valid PKCS#10 CSR"
    ]


def issued(text: str) -> Object:
    condition = {"type": "Issued", "status": "True", "reason": "Ok", "message": "", "lastTransitionTime": _time(0)}
    start = x509.load_pem_x509_certificate(text.encode()).not_valid_before_utc
    times = {"notBefore": _time(0, start), "beginRefreshAt": _time(1, start), "notAfter": _time(2, start)}
    return {"conditions": [condition], "certificateChain": text, **times}


def _time(hours: int, start: datetime | None = None) -> str:
    return ((start or now()) + timedelta(hours=hours)).strftime("%Y-%m-%dT%H:%M:%SZ")


def test_issued_pod_certificate_must_match_the_request() -> None:
    made = create(request())
    assert row(made) == ["r", "a", "a", "a", "a.example/pods", "Pending", "<none>"]
    leaf = certificate(authority=False)
    new = set_at({**made}, "status", issued(leaf))
    strategy_of(made).before_status_update(
        new, create(request()) | {"spec": made["spec"], "metadata": made["metadata"]}
    )
    assert row(new)[5] == "Issued"
    other = certificate(authority=False, key=ec.generate_private_key(ec.SECP256R1()))
    (told,) = status_refusals(create(request()), status=issued(other))
    assert told.endswith("leaf certificate was not issued to the requested public key")
    (told,) = status_refusals(create(request()), status=issued(leaf) | {"notAfter": _time(3)})
    assert told.endswith("must be set to the NotAfter time encoded in the leaf certificate")
    assert status_refusals(new, status__certificateChain=other) == [
        "status: Invalid value: immutable after PodCertificateRequest is issued, denied, or failed"
    ]
