"""Validation of CertificateSigningRequests, their approval and their issued certificates."""

# Tables of upstream's messages read best with one on a line.
# ruff: noqa: E501

import base64
from typing import Any

import pytest

from minik8s.apimachinery.errors import StatusError
from minik8s.apiserver.registry.certificates.signing_requests import CertificateRequestStrategy
from tests.apiserver.registry.csrs import encoded, pem, request
from tests.apiserver.registry.made import Object, changed, create, refusals, row, status_refusals, strategy_of


@pytest.mark.parametrize(
    ("field", "value", "causes"),
    [
        ("request", encoded(b"a"), ["spec.request: Invalid value: \"YQ==\": PEM block type must be CERTIFICATE REQUEST"]),
        ("usages", [], ["spec.usages: Required value"]),
        ("usages", ["signing", "signing"], ['spec.usages[1]: Duplicate value: "signing"']),
        ("signerName", "", ["spec.signerName: Required value"]),
        ("signerName", "kubernetes.io/legacy-unknown", ['spec.signerName: Invalid value: "kubernetes.io/legacy-unknown": the legacy signerName is not allowed via this API version']),
        ("signerName", "a.example", ["spec.signerName: Invalid value: \"a.example\": must be a fully qualified domain and path of the form 'example.com/signer-name'"]),
        ("expirationSeconds", 599, ["spec.expirationSeconds: Invalid value: 599: may not specify a duration less than 600 seconds (10 minutes)"]),
    ],
)  # fmt: skip
def test_new_csr_validation_errors_match_upstream(field: str, value: Any, causes: list[str]) -> None:
    assert refusals(request(**{field: value})) == causes


def test_each_label_of_a_signer_name_is_validated() -> None:
    (domain,) = refusals(request(signerName="a._.example/s"))
    assert domain.startswith(
        'spec.signerName: Invalid value: "a._.example": validating label "_": a lowercase RFC 1123'
    )
    (unknown,) = refusals(request(usages=["magic"]))
    assert unknown.startswith('spec.usages[0]: Unsupported value: "magic": supported values: "any", "cert sign", ')


def test_a_signer_domain_of_one_label_is_refused_only_in_a_new_request() -> None:
    (why,) = refusals(request(signerName="example/s"))
    assert "at least two segments" in why
    stored = create(request(signerName="a.example/s"))
    stored["spec"]["signerName"] = "example/s"
    assert strategy_of(stored).validate_update(stored, stored) == []


def test_csr_with_an_invalid_self_signature_is_rejected() -> None:
    body = pem().splitlines()
    der = bytearray(base64.b64decode(b"".join(body[1:-1])))
    der[-1] ^= 1
    forged = b"\n".join([body[0], base64.b64encode(der), body[-1]])
    (why,) = refusals(request(request=encoded(forged)))
    assert why.endswith(": x509: ECDSA verification failure")


def approve(old: Object, *conditions: Object, **status: Any) -> Object:
    strategy = strategy_of(old)
    assert isinstance(strategy, CertificateRequestStrategy)
    new = changed(old, "status", {"conditions": list(conditions), **status})
    strategy.before_approval_update(new, old)
    return new


APPROVED = {"type": "Approved", "status": "True"}
DENIED = {"type": "Denied", "status": "True"}


def test_csr_approval_changes_only_conditions_and_timestamps_them() -> None:
    made = create(request())
    assert row(made)[5] == "Pending"
    approved = approve(made, APPROVED, certificate="Zm9yZ2Vk")
    assert "certificate" not in approved["status"]
    assert row(approved)[5] == "Approved"
    (condition,) = approved["status"]["conditions"]
    assert condition["lastUpdateTime"] == condition["lastTransitionTime"] != ""
    again = approve(approved, {**APPROVED, "reason": "Later"})["status"]["conditions"][0]
    assert again["lastTransitionTime"] == condition["lastTransitionTime"]


@pytest.mark.parametrize(
    ("conditions", "causes"),
    [
        ([APPROVED, DENIED], ['status.conditions: Invalid value: "Denied": Approved and Denied conditions are mutually exclusive']),
        ([APPROVED, APPROVED], ['status.conditions[1].type: Duplicate value: "Approved"']),
        ([{"type": "Approved", "status": "False"}], ['status.conditions[0].status: Unsupported value: "False": supported values: "True"']),
        ([{"type": "", "status": "Maybe"}], ["status.conditions[0].type: Required value", 'status.conditions[0].status: Unsupported value: "Maybe": supported values: "False", "True", "Unknown"']),
    ],
)  # fmt: skip
def test_invalid_csr_approval_conditions_are_rejected(conditions: list[Object], causes: list[str]) -> None:
    with pytest.raises(StatusError) as error:
        approve(create(request()), *conditions)
    assert [f"{c['field']}: {c['message']}" for c in error.value.causes] == causes


def test_csr_approval_cannot_be_removed() -> None:
    approved = approve(create(request()), APPROVED)
    with pytest.raises(StatusError) as error:
        approve(approved)
    assert 'updates may not remove a condition of type "Approved"' in error.value.message
    assert status_refusals(create(request()), status__conditions=[APPROVED]) == [
        'status.conditions: Forbidden: updates may not add a condition of type "Approved"'
    ]


def test_issued_certificate_cannot_be_changed() -> None:
    made = create(request())
    assert status_refusals(made, status__certificate=encoded(b"nothing")) == [
        'status.certificate: Invalid value: "<certificate data>": must contain at least one CERTIFICATE PEM block'
    ]
    assert status_refusals(made, status__certificate=encoded(pem())) == [
        'status.certificate: Invalid value: "<certificate data>": only CERTIFICATE PEM blocks are allowed, found "CERTIFICATE REQUEST"'
    ]
    issued = changed(made, "status/certificate", encoded(b"old"))
    causes = status_refusals(issued, status__certificate=encoded(b"new"))
    assert causes[-1] == "status.certificate: Forbidden: updates may not modify existing certificate content"
