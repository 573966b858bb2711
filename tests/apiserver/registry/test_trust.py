"""Validation of ClusterTrustBundles and PodCertificateRequests."""

# Tables of upstream's messages read best with one on a line.

from datetime import datetime, timedelta

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec, rsa

from minik8s.apimachinery.meta import Object
from tests.apiserver.registry.made import create, refusals, row, set_at, status_refusals, strategy_of, update_refusals
from tests.apiserver.registry.trust import ANCHOR, bundle, certificate, now, request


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
