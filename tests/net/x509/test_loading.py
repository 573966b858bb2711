"""As in Go, a serial number of zero is read without a warning, and a negative one is refused on the way in."""

import base64

import pytest
from cryptography import x509

from minik8s.addons.ingress import chain
from minik8s.api.validation import certificate_rules, trust_rules
from minik8s.apiserver.registry.core.key_pair import key_pair_warnings
from minik8s.cli.generators.keypair import check_key_pair
from minik8s.cli.util.errors import CliError
from minik8s.diagnosis.facts import certificates
from minik8s.kubelet.volumes.trustbundles import pem_certificates
from tests.net.x509.issuing import Template, issue, key_pem, private_key

KEY = private_key("P-256", "root")
NEGATIVE = "x509: negative serial number"


def authority(serial: int) -> bytes:
    template = Template(x509.Name.from_rfc4514_string("CN=a"), {"basic": x509.BasicConstraints(True, None)})
    template.serial = serial
    return issue(template, KEY, template, KEY).encode()


def test_zero_is_accepted() -> None:
    pem = authority(0)
    assert trust_rules.validate_bundle(pem.decode(), "bundle") == []
    assert certificate_rules._certificate_problem(pem) is None
    assert key_pair_warnings(pem, key_pem(KEY)) == []
    check_key_pair(pem, key_pem(KEY))


def test_a_negative_number_is_refused() -> None:
    pem = authority(-7)
    [error] = trust_rules.validate_bundle(pem.decode(), "bundle")
    assert "entry 0 does not parse as X.509" in str(error)
    assert certificate_rules._certificate_problem(pem) == NEGATIVE
    assert key_pair_warnings(pem, key_pem(KEY)) == [NEGATIVE]
    with pytest.raises(CliError, match=NEGATIVE):
        check_key_pair(pem, key_pem(KEY))


@pytest.mark.parametrize("serial", [0, -7])
def test_what_is_stored_is_still_served(serial) -> None:
    pem = authority(serial)
    assert pem_certificates(pem.decode()) == [chain.check(pem)] == [pem]
    encoded = base64.b64encode(pem).decode()
    assert certificates.signs(encoded, {"data": {"tls.crt": encoded}})
