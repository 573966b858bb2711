"""Calls cryptography's path verifier, without the demands that the Web PKI makes on extensions."""

import datetime
import warnings
from collections.abc import Sequence

from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding
from cryptography.x509 import verification


def path(presented: Sequence[bytes], anchors: Sequence[bytes], now: float, depth: int) -> list[bytes]:
    """Return a validated path with at most ``depth`` intermediates; empty if there is none. Certificates are DER."""
    anything = verification.ExtensionPolicy.permit_all()
    for_cas = anything.require_present(x509.BasicConstraints, verification.Criticality.AGNOSTIC, None)
    builder = verification.PolicyBuilder().extension_policies(ca_policy=for_cas, ee_policy=anything)
    builder = builder.time(datetime.datetime.fromtimestamp(now, datetime.UTC)).max_chain_depth(depth)
    try:
        with warnings.catch_warnings(action="ignore"):  # about a serial number of zero, which Go has written
            store = verification.Store([x509.load_der_x509_certificate(anchor) for anchor in anchors])
            leaf, *intermediates = map(x509.load_der_x509_certificate, presented)
            chain = builder.store(store).build_client_verifier().verify(leaf, intermediates).chain
    except verification.VerificationError, ValueError:
        return []
    return [certificate.public_bytes(Encoding.DER) for certificate in chain]
