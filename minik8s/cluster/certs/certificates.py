"""Creates and renews a cluster's keys and certificates, with kubeadm's names and layout.

There are three CAs: ``ca`` for the API server and the kubelets, ``etcd/ca`` for the store, and ``front-proxy-ca``
for the aggregation layer. With a single CA, every node's certificate would open the store. All keys are ECDSA P-256,
which take under a millisecond to generate.
"""

import datetime
import ipaddress
import logging
from dataclasses import dataclass, field
from pathlib import Path

from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from minik8s.cluster import ClusterError
from minik8s.cluster.certs import keyfiles, validity
from minik8s.cluster.planning.parts import Request
from minik8s.cluster.state.home import write

log = logging.getLogger(__name__)

_TEN_YEARS = datetime.timedelta(days=3650)
_ONE_YEAR = 365 * 86_400.0
#: A CA is renewed with a fifth of its lifetime left, within these limits. Two years outlast every certificate, so
#: whoever holds a valid one, such as a worker that was off, also holds a valid CA.
_CA_MIN_REMAINING = datetime.timedelta(days=30)
_CA_MAX_REMAINING = datetime.timedelta(days=730)
#: A certificate is renewed with a third of its lifetime left.
_RENEW_DIVISOR = 3
#: Backdating, to allow for clock skew between hosts.
_SKEW = datetime.timedelta(minutes=5)
_MAX_COMMON_NAME = 64


@dataclass
class Authority:
    certificate: x509.Certificate
    key: ec.EllipticCurvePrivateKey


@dataclass
class Pki:
    """A directory of keys and certificates. ``validity`` is the lifetime of new certificates, in seconds.

    :meth:`ensure` issues a certificate only if it is missing, damaged, near expiry or differs from the request. A
    damaged CA or signing key raises ClusterError instead. Flushing the files to disk is left to the caller.
    """

    folder: Path
    made: list[str] = field(default_factory=list)
    _authorities: dict[str, Authority] = field(default_factory=dict)
    validity: float = _ONE_YEAR
    has_renewed_authority: bool = False

    def certificate(self, name: str) -> Path:
        return self.folder / f"{name}.crt"

    def key(self, name: str) -> Path:
        return self.folder / f"{name}.key"

    def authority(self, name: str, common_name: str) -> Authority:
        """Return the CA ``name``, after loading, renewing or creating it."""
        if name not in self._authorities:
            self._authorities[name] = self._load_authority(name, common_name) or self._make_authority(name, common_name)
        return self._authorities[name]

    def below(self, folder: str) -> Pki:
        """Return a Pki for a subdirectory that signs with the same CAs. The CA keys are not copied there."""
        return Pki(self.folder / folder, self.made, self._authorities, self.validity)

    def ensure(self, request: Request) -> None:
        """Issue a certificate unless a usable one exists. Its CA must have been loaded by :meth:`authority`."""
        authority = self._authorities[request.authority]
        if not self._is_reusable(request, authority):
            self._issue(request, authority)

    def ensure_signing_key(self, name: str) -> None:
        """Create the key pair (``.key`` and ``.pub``) that signs service-account tokens, unless it exists."""
        public_file = self.folder / f"{name}.pub"
        key = keyfiles.read_key(self.key(name))
        if key is not None and keyfiles.has_public_key(public_file):
            return
        if key is None:
            self._require_absent(name, public_file)
            key = ec.generate_private_key(ec.SECP256R1())
            self._write_key(name, key)
        key_format = serialization.PublicFormat.SubjectPublicKeyInfo
        write(public_file, key.public_key().public_bytes(serialization.Encoding.PEM, key_format))
        self.made.append(name)

    def _load_authority(self, name: str, common_name: str) -> Authority | None:
        """Return a stored CA, or None if a new one is due. A lost certificate is made again from its key."""
        certificate = keyfiles.read_certificate(self.certificate(name))
        key = keyfiles.read_key(self.key(name))
        if not isinstance(key, ec.EllipticCurvePrivateKey):
            self._require_absent(name, self.certificate(name))
            return None
        if certificate is None:
            log.warning("%s was missing or damaged: made it again, with the same key", self.certificate(name))
            return self._self_sign(name, keyfiles.issuer_name(self.folder, key) or name_of(common_name, ()), key)
        if not keyfiles.is_key_of(key, certificate):
            raise keyfiles.lost_keys_error(self.folder, name)
        if _now() < certificate.not_valid_before_utc:
            raise ClusterError(validity.implausible_clock(self.folder, (name, *keyfiles.AUTHORITIES)))
        if is_authority_due(certificate):
            return self._renew_authority(name, Authority(certificate, key))
        return Authority(certificate, key)

    def _renew_authority(self, name: str, old: Authority) -> Authority:
        """Extend a CA, and say so. It keeps its key, name and start, so what it has signed stays valid."""
        state = f"the CA {self.certificate(name)} is {validity.period(old.certificate)}, and {validity.clock()}"
        if old.certificate.issuer == old.certificate.subject:
            log.warning("%s: renewed it with the same key", state)
            self.has_renewed_authority = True
            return self._self_sign(name, old.certificate.subject, old.key, old.certificate.not_valid_before_utc)
        problem = f"{state}: another CA has signed it, so have it renewed there"
        if not _is_current(old.certificate, datetime.timedelta()):
            raise ClusterError(f"{problem}, or set the clock if it is wrong")
        log.warning("%s", problem)
        return old

    def _require_absent(self, name: str, public_file: Path) -> None:
        """Allow a new key ``name`` only if nothing is left of an old one, and warn if there probably was one."""
        if self.key(name).exists() or public_file.exists():
            raise keyfiles.lost_keys_error(self.folder, name)
        known = {*self.made, *keyfiles.AUTHORITIES}
        if any(file.stem not in known for file in self.folder.glob("*.crt")):
            log.warning("%s was missing: made a new key, so what the old one signed is no longer valid", self.key(name))

    def _make_authority(self, name: str, common_name: str) -> Authority:
        key = ec.generate_private_key(ec.SECP256R1())
        self._write_key(name, key)
        return self._self_sign(name, name_of(common_name, ()), key)

    def _self_sign(
        self, name: str, subject: x509.Name, key: ec.EllipticCurvePrivateKey, start: datetime.datetime | None = None
    ) -> Authority:
        builder = _builder(subject, subject, key.public_key(), _TEN_YEARS, start)
        builder = builder.add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
        builder = builder.add_extension(_key_usage(authority=True), critical=True)
        builder = builder.add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
        certificate = builder.sign(key, hashes.SHA256())
        self._write_certificate(name, certificate)
        return Authority(certificate, key)

    def _is_reusable(self, request: Request, authority: Authority) -> bool:
        certificate = keyfiles.read_certificate(self.certificate(request.name))
        if certificate is None or certificate.issuer != authority.certificate.subject:
            return False
        if not keyfiles.is_key_of(keyfiles.read_key(self.key(request.name)), certificate):
            return False
        try:
            certificate.verify_directly_issued_by(authority.certificate)
        except Exception:  # any failure means that this CA did not sign it: reissue
            return False
        same_subject = certificate.subject == name_of(request.common_name, request.organizations)
        min_remaining = (certificate.not_valid_after_utc - certificate.not_valid_before_utc) / _RENEW_DIVISOR
        return same_subject and _is_current(certificate, min_remaining) and _sans(certificate) == set(request.sans)

    def _issue(self, request: Request, authority: Authority) -> None:
        key = ec.generate_private_key(ec.SECP256R1())
        subject = name_of(request.common_name, request.organizations)
        builder = _builder(
            subject, authority.certificate.subject, key.public_key(), datetime.timedelta(seconds=self.validity)
        )
        builder = builder.add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        builder = builder.add_extension(_key_usage(authority=False), critical=True)
        usages = [ExtendedKeyUsageOID.SERVER_AUTH] if request.server else []
        usages += [ExtendedKeyUsageOID.CLIENT_AUTH] if request.client else []
        builder = builder.add_extension(x509.ExtendedKeyUsage(usages), critical=False)
        identifier = x509.AuthorityKeyIdentifier.from_issuer_public_key(authority.key.public_key())
        builder = builder.add_extension(identifier, critical=False)
        if request.sans:
            names = x509.SubjectAlternativeName([general_name(san) for san in request.sans])
            builder = builder.add_extension(names, critical=False)
        self._write_key(request.name, key)
        self._write_certificate(request.name, builder.sign(authority.key, hashes.SHA256()))

    def _write_certificate(self, name: str, certificate: x509.Certificate) -> None:
        write(self.certificate(name), certificate.public_bytes(serialization.Encoding.PEM))
        self.made.append(name)

    def _write_key(self, name: str, key: ec.EllipticCurvePrivateKey) -> None:
        path = self.key(name)
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        # SEC 1, not PKCS#8: some clients, such as fabric8 for Java, read EC keys in no other format.
        key_format = serialization.PrivateFormat.TraditionalOpenSSL
        encoded = key.private_bytes(serialization.Encoding.PEM, key_format, serialization.NoEncryption())
        write(path, encoded)


def _now() -> datetime.datetime:
    return datetime.datetime.now(datetime.UTC)


def is_authority_due(certificate: x509.Certificate) -> bool:
    """Return whether it is time to renew a CA."""
    end = certificate.not_valid_after_utc
    last_fifth = (end - certificate.not_valid_before_utc) / 5
    return end - _now() < max(_CA_MIN_REMAINING, min(last_fifth, _CA_MAX_REMAINING))


def is_renewal_of(new: x509.Certificate, old: x509.Certificate) -> bool:
    """Return whether a CA has signed ``new`` as a certificate of its own that is valid now, and for longer."""
    try:
        new.verify_directly_issued_by(old)
    except InvalidSignature, TypeError, ValueError:
        return False
    is_same = new.subject == old.subject and new.public_key() == old.public_key()
    return is_same and new.not_valid_before_utc <= _now() and new.not_valid_after_utc > old.not_valid_after_utc


def _is_current(certificate: x509.Certificate, min_remaining: datetime.timedelta) -> bool:
    """Return whether a certificate is valid now and stays valid for at least ``min_remaining``.

    A certificate whose validity starts in the future, as happens after the clock is set back, is not current.
    """
    return certificate.not_valid_before_utc <= _now() < certificate.not_valid_after_utc - min_remaining


def _builder(
    subject: x509.Name,
    issuer: x509.Name,
    key: ec.EllipticCurvePublicKey,
    validity: datetime.timedelta,
    start: datetime.datetime | None = None,
) -> x509.CertificateBuilder:
    now = _now()
    start = start or now - min(_SKEW, validity / 10)
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer)
        .public_key(key)
        .serial_number(x509.random_serial_number())
        .not_valid_before(start)
        .not_valid_after(now + validity)
    )


def _key_usage(*, authority: bool) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=True,
        key_cert_sign=authority,
        crl_sign=authority,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        encipher_only=False,
        decipher_only=False,
    )


def name_of(common_name: str, organizations: tuple[str, ...]) -> x509.Name:
    if len(common_name.encode()) > _MAX_COMMON_NAME:
        raise ClusterError(f"{common_name} exceeds a certificate's {_MAX_COMMON_NAME} characters: use a shorter name")
    attributes = [x509.NameAttribute(NameOID.ORGANIZATION_NAME, organization) for organization in organizations]
    return x509.Name([*attributes, x509.NameAttribute(NameOID.COMMON_NAME, common_name)])


def general_name(san: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ipaddress.ip_address(san))
    except ValueError:
        return x509.DNSName(san)


def _sans(certificate: x509.Certificate) -> set[str]:
    try:
        extension = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName)
    except x509.ExtensionNotFound:
        return set()
    return {str(name.value) for name in extension.value}
