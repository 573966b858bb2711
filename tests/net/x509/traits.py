"""What may be unusual about one certificate of a chain. Each trait changes a ``Template``."""

from collections.abc import Callable
from ipaddress import ip_address, ip_network
from typing import Any

from cryptography import x509
from cryptography.x509 import DNSName, IPAddress, ObjectIdentifier, RFC822Name, UniformResourceIdentifier
from cryptography.x509.oid import ExtendedKeyUsageOID as Usage
from cryptography.x509.oid import NameOID

from tests.net.x509.issuing import Template, encode

#: The name and the address by which the API server calls.
HOST = "hook.default.svc"
ADDRESS = IPAddress(ip_address("127.0.0.1"))
Trait = Callable[[Template], object]


def name(common_name: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, common_name)])


def key_usage(*, signs: bool = False, enciphers: bool = False, certifies: bool = False) -> x509.KeyUsage:
    return x509.KeyUsage(signs, False, enciphers, False, False, certifies, False, False, False)


def _set(**fields: Any) -> Trait:
    return lambda template: vars(template).update(fields)


def _with(*critical: str, **extensions: x509.ExtensionType | None) -> Trait:
    return lambda template: (template.extensions.update(extensions), template.critical.update(critical))


def _subject(*attributes: tuple[str, str]) -> Trait:
    added = [x509.NameAttribute(ObjectIdentifier(oid), value) for oid, value in attributes]
    return lambda template: _set(subject=x509.Name([*template.subject, *added]))(template)


def _raw(oid: str, value: bytes) -> x509.ExtensionType:
    return x509.UnrecognizedExtension(ObjectIdentifier(oid), value)


def _names(*names: x509.GeneralName) -> Trait:
    return _with(names=x509.SubjectAlternativeName(names))


def _also(other: x509.GeneralName) -> Trait:
    return _names(DNSName(HOST), ADDRESS, other)


def _usages(*usages: ObjectIdentifier) -> Trait:
    return _with(usages=x509.ExtendedKeyUsage(usages))


def _permits(*names: x509.GeneralName) -> Trait:
    return _with("constraints", constraints=x509.NameConstraints(names, None))


def _excludes(*names: x509.GeneralName) -> Trait:
    return _with("constraints", constraints=x509.NameConstraints(None, names))


def _policy(oid: str) -> Trait:
    return _with(policies=x509.CertificatePolicies([x509.PolicyInformation(ObjectIdentifier(oid), None)]))


_UID = "1.3.6.1.4.1.57683.2"
_ELSEWHERE = x509.DirectoryName(name("elsewhere"))
_KEY_TYPES = ("P-224", "P-384", "P-521", "secp256k1", "RSA-1024", "RSA-2048", "Ed25519", "Ed448")

ANYWHERE: dict[str, Trait] = {
    **{f"key-{kind}": _set(key=kind) for kind in _KEY_TYPES},
    "version-1": _set(version=1),
    "serial-zero": _set(serial=0),
    "serial-negative": _set(serial=-7),
    "serial-long": _set(serial=1 << 200),
    "expired": _set(days=(-3, -1)),
    "not-yet-valid": _set(days=(1, 3)),
    "forged": _set(is_forged=True),
    "issuer-in-capitals": _set(shouts_issuer=True),
    "no-key-ids": _with(key_id=None, authority=None),
    "other-key-id": _with(key_id=x509.SubjectKeyIdentifier(b"other")),
    "other-authority-key-id": _with(authority=x509.AuthorityKeyIdentifier(b"another", None, None)),
    "other-authority-serial": _with(authority=x509.AuthorityKeyIdentifier(None, [_ELSEWHERE], 99)),
    "critical-key-id": _with("key_id"),
    "no-basic-constraints": _with(basic=None),
    "no-key-usage": _with(key_usage=None),
    "only-enciphers": _with(key_usage=key_usage(enciphers=True)),
    "no-usages": _with(usages=None),
    "any-usage": _usages(Usage.ANY_EXTENDED_KEY_USAGE),
    "for-servers": _usages(Usage.SERVER_AUTH),
    "for-clients": _usages(Usage.CLIENT_AUTH),
    "for-code": _usages(Usage.CODE_SIGNING),
    "server-gated-crypto": _usages(ObjectIdentifier("2.16.840.1.113730.4.1")),
    "netscape-email-type": _with(other=_raw("2.16.840.1.113730.1.1", b"\x03\x02\x05\x20")),
    "unknown-extension": _with(other=_raw("1.2.3.4", b"\x05\x00")),
    "unknown-critical-extension": _with("other", other=_raw("1.2.3.4", b"\x05\x00")),
    "critical-ocsp-no-check": _with("other", other=x509.OCSPNoCheck()),
    "duplicate-extension": _with(other=_raw("1.2.3.4", b"\x05\x00"), again=_raw("1.2.3.4", b"\x05\x00")),
    "policy": _policy("1.2.3"),
    "any-policy": _policy("2.5.29.32.0"),
    "requires-policy": _with("explicit", explicit=x509.PolicyConstraints(0, None)),
}
LEAF: dict[str, Trait] = {
    "is-ca": _with(basic=x509.BasicConstraints(True, None), key_usage=key_usage(signs=True, certifies=True)),
    "no-subject": _set(subject=x509.Name([])),
    "two-common-names": _subject(("2.5.4.3", "last")),
    "organizations": _subject(("2.5.4.10", "b"), ("2.5.4.10", "ä")),
    "uid": _subject((_UID, "7")),
    "two-uids": _subject((_UID, "7"), (_UID, "8")),
    "host-only-in-subject": lambda template: (_with(names=None)(template), _set(subject=name(HOST))(template)),
    "other-host": _names(DNSName("other.default.svc"), IPAddress(ip_address("127.0.0.2"))),
    "host-in-capitals": _names(DNSName(HOST.upper())),
    "host-with-final-dot": _names(DNSName(f"{HOST}.")),
    "wildcard": _names(DNSName("*.default.svc")),
    "wildcard-for-two-labels": _names(DNSName("*.svc")),
    "wildcard-inside": _names(DNSName("hook.*.svc")),
    "partial-wildcard": _names(DNSName("h*.default.svc")),
    "address-as-name": _names(DNSName("127.0.0.1")),
    "mapped-address": _names(IPAddress(ip_address("::ffff:127.0.0.1"))),
    "malformed-name-too": _also(DNSName("a..b")),
    "foreign-name-too": _also(DNSName("example.org")),
    "email-too": _also(RFC822Name("jane@mail.example.org")),
    "uri-too": _also(UniformResourceIdentifier("spiffe://prod.example.org/jane")),
    "urn-too": _also(UniformResourceIdentifier("urn:jane")),
    "other-policy": _policy("1.2.4"),
}
ISSUER: dict[str, Trait] = {
    **{f"signs-{digest}": _set(digest=digest) for digest in ("SHA-1", "SHA-224", "SHA-384", "SHA-512")},
    "signs-RSA-SHA-1": _set(key="RSA-2048", digest="SHA-1"),
    "signs-PSS": _set(key="RSA-2048", pss_salt=32),
    "signs-PSS-long-salt": _set(key="RSA-2048", pss_salt=64),
    "is-no-ca": _with(basic=x509.BasicConstraints(False, None)),
    "path-length-0": _with(basic=x509.BasicConstraints(True, 0)),
    "path-length-1": _with(basic=x509.BasicConstraints(True, 1)),
    "foreign-name": _names(DNSName("example.org")),
    "permits-domain": _permits(DNSName("default.svc")),
    "permits-subdomains": _permits(DNSName(".SVC")),
    "permits-below-host": _permits(DNSName(f".{HOST}")),
    "permits-suffix": _permits(DNSName("fault.svc")),
    "excludes-host": _excludes(DNSName(HOST)),
    "excludes-sibling": _excludes(DNSName("other.default.svc")),
    "permits-loopback": _permits(IPAddress(ip_network("127.0.0.0/8"))),
    "permits-only-ipv6": _permits(IPAddress(ip_network("::/0"))),
    "excludes-loopback": _excludes(IPAddress(ip_network("127.0.0.0/31"))),
    "permits-email-domain": _permits(RFC822Name("example.org")),
    "excludes-mailbox": _excludes(RFC822Name("jane@MAIL.example.org")),
    "permits-uri-domain": _permits(UniformResourceIdentifier("example.org")),
    "excludes-uri-domain": _excludes(UniformResourceIdentifier(".example.org")),
    "excludes-subject": _excludes(_ELSEWHERE),
    "suggests-subject": _with(constraints=x509.NameConstraints([_ELSEWHERE], None)),
    "inhibits-any-policy": _with("inhibit", inhibit=x509.InhibitAnyPolicy(0)),
    "maps-policy": _with(mappings=_raw("2.5.29.33", encode(0x30, encode(0x30, b"\x06\x02\x2a\x03\x06\x02\x2a\x04")))),
}
