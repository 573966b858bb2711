"""Subject alternative names: which hosts they match, and whether a CA's name constraints permit them.

As in Go, a common name is never a host name, and constraints on the subject are not understood.
"""

import ipaddress
import re
from collections.abc import Iterable
from typing import TYPE_CHECKING, NamedTuple
from urllib.parse import urlsplit

if TYPE_CHECKING:
    from cryptography import x509

EMAIL = "email address"
DNS = "DNS name"
URI = "URI"
IP = "IP address"
_KIND_BY_CLASS = {"RFC822Name": EMAIL, "DNSName": DNS, "UniformResourceIdentifier": URI, "IPAddress": IP}
_HOST_LABEL = r"[a-z0-9_][a-z0-9_-]*"
_HOST = rf"{_HOST_LABEL}(\.{_HOST_LABEL})*"
_DOMAIN_LABEL = r"[!-\-/-~]+"  # visible ASCII, except the dot
_DOMAIN = rf"({_DOMAIN_LABEL}(\.{_DOMAIN_LABEL})*)?"
_ATOM = r"[A-Za-z0-9!#$%&'*+/=?^_`{|}~-]+"  # a word of an email address, by RFC 2821
_QUOTED = r'"[ !#-\[\]-~]*"'  # printable ASCII, except the quote and the backslash
_MAILBOX = rf"({_ATOM}(\.{_ATOM})*|{_QUOTED})@(?P<domain>{_DOMAIN})"


class Name(NamedTuple):
    """An alternative name, or a constraint on such names, for which an IP address is a network in CIDR form."""

    kind: str
    value: str


class Constraints:
    """A CA's name constraints. ``is_understood`` is false if some are of a kind that is not enforced."""

    def __init__(self, extension: x509.NameConstraints) -> None:
        permitted = extension.permitted_subtrees or []
        excluded = extension.excluded_subtrees or []
        self._permitted = _of_known_kinds(permitted)
        self._excluded = _of_known_kinds(excluded)
        for constraint in self._permitted + self._excluded:
            if not _is_valid_constraint(constraint):
                raise ValueError(f"failed to parse constraint {constraint.value!r}")
        self.is_understood = len(self._permitted + self._excluded) == len(permitted + excluded)

    def violation(self, name: Name) -> str:
        """Return why the CA may not vouch for a name, or ``""`` if it may."""
        described = f'{name.kind} "{name.value}"'
        permitted = _values(self._permitted, name.kind)
        excluded = _values(self._excluded, name.kind)
        needs_domain = bool(permitted or excluded) if name.kind == URI else name.kind != IP
        if needs_domain and _domain(name) is None:
            return f"{described} cannot be matched against constraints"
        for constraint in excluded:
            if _is_within(name, constraint) or _wildcard_reaches(name, constraint):
                return f'{described} is excluded by constraint "{constraint}"'
        if permitted and not any(_is_within(name, constraint) for constraint in permitted):
            return f"{described} is not permitted by any constraint"
        return ""


def read_alternative_names(extension: x509.SubjectAlternativeName) -> tuple[Name, ...]:
    """Return the names of the four known kinds. Raises ValueError for a malformed one."""
    names = _of_known_kinds(extension)
    for kind, value in names:
        is_bad_uri = kind == URI and not _is_uri(value)
        is_bad_address = kind == IP and _address(value) is None
        if is_bad_uri or is_bad_address or not value.isascii():
            raise ValueError(f"cannot parse {kind} {value!r}")
    return names


def _of_known_kinds(entries: Iterable[x509.GeneralName]) -> tuple[Name, ...]:
    return tuple(Name(kind, str(each.value)) for each in entries if (kind := _KIND_BY_CLASS.get(type(each).__name__)))


def _values(names: Iterable[Name], kind: str) -> list[str]:
    return [name.value for name in names if name.kind == kind]


def host_mismatch(alternative_names: Iterable[Name], host: str) -> str:
    """Return why a certificate with these names is not valid for a host name or address, or ``""`` if it is."""
    address = _address(host)
    valid = _values(alternative_names, IP if address else DNS)
    if address and not valid:
        return f"cannot validate certificate for {host} because it doesn't contain any IP SANs"
    if not valid:
        return f"certificate is not valid for any names, but wanted to match {host}"
    if address:
        matches = any(_address(value) == address for value in valid)
    else:
        matches = any(_matches_host(pattern.lower(), host.lower()) for pattern in valid)
    return "" if matches else f"certificate is valid for {', '.join(valid)}, not {host}"


def _matches_host(pattern: str, host: str) -> bool:
    """Match a lower-case host. Only a whole first label can be a wildcard, and a malformed name must be equal."""
    relative = host.removesuffix(".")
    if not re.fullmatch(_HOST, relative) or not re.fullmatch(rf"(\*\.)?{_HOST}", pattern):
        return pattern == host and host not in ("", ".")
    return pattern in (relative, f"*.{relative.partition('.')[2]}")


def _address(host: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        return None
    return getattr(address, "ipv4_mapped", None) or address


def _is_uri(text: str) -> bool:
    host = urlsplit(text).netloc.rpartition("@")[2]
    return text.isprintable() and re.fullmatch(_DOMAIN, host) is not None


def _is_valid_constraint(constraint: Name) -> bool:
    kind, value = constraint
    if kind == URI and _address(value):
        return False
    if kind == EMAIL and "@" in value:
        return re.fullmatch(_MAILBOX, value) is not None
    return kind == IP or re.fullmatch(rf"\.?{_DOMAIN}", value) is not None


def _domain(name: Name) -> str | None:
    """Return the domain, in lower case, that constraints on a name apply to; None if it has no valid one."""
    domain: str | None = name.value
    if name.kind == EMAIL:
        mailbox = re.fullmatch(_MAILBOX, name.value)
        domain = mailbox["domain"] if mailbox else None
    elif name.kind == URI:
        host = urlsplit(name.value).hostname
        domain = host if host and _address(host) is None else None
    return domain.lower() if domain is not None and re.fullmatch(_DOMAIN, domain) else None


def _is_within(name: Name, constraint: str) -> bool:
    if name.kind == IP:
        return ipaddress.ip_address(name.value) in ipaddress.ip_network(constraint, strict=False)
    domain = _domain(name) or ""
    if name.kind == EMAIL and "@" in constraint:
        user, _, required_domain = constraint.rpartition("@")
        return user.strip('"') == name.value.rpartition("@")[0].strip('"') and domain == required_domain.lower()
    is_subdomain = domain.endswith("." + constraint.lower().removeprefix("."))
    return not constraint or domain == constraint.lower() or is_subdomain


def _wildcard_reaches(name: Name, constraint: str) -> bool:
    """Return whether a name such as ``*.example.com`` could stand for an excluded one, such as ``a.example.com``."""
    is_wildcard = name.kind == DNS and name.value.startswith("*")
    parent = name.value.lower().partition(".")[2]
    has_same_parent = parent == constraint.lower().partition(".")[2]
    return is_wildcard and bool(parent) and has_same_parent
