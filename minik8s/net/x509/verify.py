"""Accepts a path that a library has validated, unless Go's ``Certificate.Verify`` would refuse it."""

import itertools
import logging
import time
from collections.abc import Callable, Iterable, Iterator, Sequence

from minik8s.net.x509 import names, paths, policies, signature
from minik8s.net.x509.certificate import (
    ALTERNATIVE_NAMES,
    CERTIFICATE_SIGN,
    Certificate,
    CertificateError,
    parse,
    pem_blocks,
)

log = logging.getLogger(__name__)

SERVER_AUTH = "1.3.6.1.5.5.7.3.1"
CLIENT_AUTH = "1.3.6.1.5.5.7.3.2"
_ANY_USAGE = "2.5.29.37.0"
#: Certificates from a leaf to a trusted one.
type Chain = tuple[Certificate, ...]
#: Given a peer's certificates, the anchors and the time, returns a validated path in DER.
type _Verifier = Callable[[Sequence[Certificate], Sequence[Certificate], float], list[bytes]]


class Pool:
    """A set of certificates. In a pool of roots each is trusted, also an intermediate CA or a server's own."""

    def __init__(self, certificates: Iterable[Certificate]) -> None:
        self._by_subject: dict[bytes, dict[bytes, Certificate]] = {}
        for certificate in certificates:
            self._by_subject.setdefault(certificate.subject, {})[certificate.raw] = certificate

    @classmethod
    def from_pem(cls, pem: bytes) -> Pool:
        """Read a bundle, and skip what is malformed. Raises ValueError if no certificate is left."""
        certificates = parse_bundle(dict.fromkeys(pem_blocks(pem)), "a CA bundle")
        if not certificates:
            raise ValueError("unable to load root certificates: unable to parse bytes as PEM block")
        return cls(certificates)

    @classmethod
    def from_file(cls, path: str) -> Pool:
        """Read a file of PEM certificates. Skips what is malformed. Raises OSError, also if none is left."""
        certificates = parse_bundle(read_bundle(path), path)
        if not certificates:
            raise OSError(f"{path} holds only malformed certificates")
        return cls(certificates)

    def __iter__(self) -> Iterator[Certificate]:
        return (certificate for named in self._by_subject.values() for certificate in named.values())

    def __contains__(self, certificate: Certificate) -> bool:
        return certificate.raw in self._by_subject.get(certificate.subject, ())

    def named(self, subject: bytes) -> list[Certificate]:
        return list(self._by_subject.get(subject, {}).values())

    def anchors_for(self, presented: Sequence[Certificate]) -> list[Certificate]:
        """Return the certificates at which a path for a peer's certificates could end."""
        subjects = dict.fromkeys((presented[0].subject, *(certificate.issuer for certificate in presented)))
        return [anchor for subject in subjects for anchor in self.named(subject)]


def read_bundle(path: str) -> list[bytes]:
    """Return the DER of the certificates in a PEM file. Raises OSError, also if it has none."""
    with open(path, "rb") as file:
        blocks = list(pem_blocks(file.read()))
    if not blocks:
        raise OSError(f"{path} holds no PEM certificate")
    return blocks


def parse_bundle(blocks: Iterable[bytes], source: str) -> list[Certificate]:
    """Parse DER certificates. A malformed one is logged and left out, so that the others are still trusted."""
    certificates = []
    for number, raw in enumerate(blocks, 1):
        try:
            certificates.append(parse(raw))
        except CertificateError as error:
            log.warning("not trusting certificate %d of %s: %s", number, source, error)
    return certificates


def verify_server(presented: Sequence[Certificate], roots: Pool, host: str, now: float) -> Chain:
    """Return the chain that makes a server's certificate valid for ``host`` at the Unix time ``now``.

    ``presented`` is that certificate, then any intermediates. Raises CertificateError.
    """
    if problem := _defect(presented[0], now) or _host_mismatch(presented[0], host):
        raise CertificateError(problem)
    return _verify(presented, roots, SERVER_AUTH, now, (paths.by_cryptography, paths.by_openssl))


def verify_client(presented: Sequence[Certificate], roots: Pool, openssl_path: list[bytes], now: float) -> Chain:
    """Like :func:`verify_server`, for a client. ``openssl_path`` is what OpenSSL validated in the handshake, if any."""
    if problem := _defect(presented[0], now):
        raise CertificateError(problem)
    return _verify(presented, roots, CLIENT_AUTH, now, (lambda *_: openssl_path, paths.by_cryptography))


def _verify(
    presented: Sequence[Certificate], roots: Pool, usage: str, now: float, verifiers: Sequence[_Verifier]
) -> Chain:
    anchors = roots.anchors_for(presented)
    problem = ""
    for verifier in verifiers if anchors else ():
        chain = _up_to_a_root([*map(parse, verifier(presented, anchors, now))], roots)
        if not chain or chain[0].raw != presented[0].raw:
            continue
        refusal = _broken_link(chain, now) or _violation(chain, usage)
        if not refusal:
            return chain
        problem = problem or refusal
    raise CertificateError(problem or "certificate signed by unknown authority")


def _up_to_a_root(path: list[Certificate], roots: Pool) -> Chain:
    """Return a path up to its first trusted certificate; empty if it has none."""
    return next((tuple(path[:end]) for end, certificate in enumerate(path, 1) if certificate in roots), ())


def _broken_link(chain: Chain, now: float) -> str:
    """Return why Go would not take one of the chain's certificates for the issuer of the one below, or ``""``."""
    for intermediates, (child, issuer) in enumerate(itertools.pairwise(chain)):
        predates_extensions = issuer is chain[-1] and issuer.version < 3
        forbids_signing = issuer.key_usage and not issuer.key_usage & CERTIFICATE_SIGN
        if child.issuer != issuer.subject:
            problem = "issuer name does not match subject from issuing certificate"
        elif _identity(issuer) in map(_identity, chain[: intermediates + 1]):
            problem = "the chain already has a certificate with this subject and key"
        elif not (issuer.is_ca or predates_extensions) or forbids_signing:
            problem = "invalid signature: parent certificate cannot sign this kind of certificate"
        elif signature.key_type_of(child) != issuer.key_type:
            problem = "cannot verify signature: insecure or unimplemented algorithm"
        elif issuer.max_path_length is not None and intermediates > issuer.max_path_length:
            problem = "too many intermediates for path length constraint"
        else:
            problem = _defect(issuer, now)
        if problem:
            candidate = f'candidate authority certificate "{issuer.common_name}"'
            hint = f'possibly because of "x509: {problem}" while trying to verify {candidate}'
            return f"certificate signed by unknown authority ({hint})"
    return ""


def _identity(certificate: Certificate) -> tuple[bytes, bytes, bytes | None]:
    """Return what must differ between any two certificates of a chain."""
    return certificate.subject, certificate.public_key, certificate.extensions.get(ALTERNATIVE_NAMES)


def _defect(certificate: Certificate, now: float) -> str:
    """Return why a certificate is of no use anywhere in a chain, or ``""``."""
    if certificate.has_unhandled_critical_extension:
        return "unhandled critical extension"
    if now < certificate.not_before:
        limit = f"before {_format(certificate.not_before)}"
    elif now > certificate.not_after:
        limit = f"after {_format(certificate.not_after)}"
    else:
        return ""
    return f"certificate has expired or is not yet valid: current time {_format(now)} is {limit}"


def _format(moment: float) -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(moment))  # datetime overflows in the last hours of 9999


def _host_mismatch(leaf: Certificate, host: str) -> str:
    mismatch = names.host_mismatch(leaf.alternative_names, host)
    if mismatch and ALTERNATIVE_NAMES not in leaf.extensions and leaf.common_name.lower() == host.lower():
        return "certificate relies on legacy Common Name field, use SANs instead"
    return mismatch


def _violation(chain: Chain, usage: str) -> str:
    """Return the first restriction that a certificate of the chain puts on those below it and they break, or ``""``."""
    names_below: list[names.Name] = []
    for certificate in chain:
        if certificate.constraints is not None:
            for violation in filter(None, map(certificate.constraints.violation, names_below)):
                return f"a root or intermediate certificate is not authorized to sign for this name: {violation}"
        names_below += certificate.alternative_names
        if certificate.extended_key_usage and {usage, _ANY_USAGE}.isdisjoint(certificate.extended_key_usage):
            return "certificate specifies an incompatible key usage"
    return "" if policies.are_valid(chain) else "no valid chains built: all candidate chains have invalid policies"
