"""Strict validation of IP addresses and CIDRs, so that all programs parse them alike.

Since 1.36 upstream rejects ambiguous forms: leading zeros (octal to the C library), IPv4-mapped IPv6 addresses, and
CIDRs with host bits set. An object that already has such a value may keep it.
"""

import ipaddress
from collections.abc import Callable

from minik8s.apimachinery.errors import FieldError, invalid_value, quote
from minik8s.util.preemption import checkpoint

_NOT_AN_IP = "must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)"
_NOT_A_CIDR = "must be a valid CIDR value, (e.g. 10.9.8.0/24 or 2001:db8::/64)"
_ZEROS = "must not have leading 0s"
_ZEROS_CIDR = "must not have leading 0s in IP or prefix length"
_MAPPED = "must not be an IPv4-mapped IPv6 address"
_MAPPED_CIDR = "must not have an IPv4-mapped IPv6 address"
_HOST_BITS = "must not have bits set beyond the prefix length"
_STRICT_ONLY = {_ZEROS, _ZEROS_CIDR, _MAPPED, _MAPPED_CIDR, _HOST_BITS}


def validate_ip(address: str, path: str) -> list[FieldError]:
    checkpoint()
    problem = _ip_problem(address)
    return [invalid_value(path, address, problem)] if problem else []


def _ip_problem(address: str) -> str:
    try:
        # Python accepts any text, even newlines, as the zone of an IPv6 address.
        ip = ipaddress.ip_address("" if "%" in address else address)
    except ValueError:
        decimal = ".".join(part.lstrip("0") or part[-1:] for part in address.split("."))
        return _ZEROS if decimal != address and not _ip_problem(decimal) else _NOT_AN_IP
    return _MAPPED if getattr(ip, "ipv4_mapped", None) else ""


def validate_cidr(cidr: str, path: str) -> list[FieldError]:
    """Validate a CIDR, which must be a network's first address and a prefix length."""
    checkpoint()
    problem = _cidr_problem(cidr)
    return [invalid_value(path, cidr, problem)] if problem else []


def _cidr_problem(cidr: str) -> str:
    address, _, length = cidr.rpartition("/")
    problem = _ip_problem(address)
    address_bits = 128 if ":" in address else 32
    is_number = length.isascii() and length.isdigit()
    if problem == _NOT_AN_IP or not is_number or int(length) > address_bits:
        return _NOT_A_CIDR
    if problem == _ZEROS or length != str(int(length)):
        return _ZEROS_CIDR
    if problem:
        return _MAPPED_CIDR
    network = ipaddress.ip_network(cidr, strict=False)
    return "" if network.network_address == ipaddress.ip_address(address) else _HOST_BITS


def without_existing_errors(field_errors: list[FieldError], before: Callable[[], list[FieldError]]) -> list[FieldError]:
    """Return the errors of an update, without the strict IP and CIDR errors that the stored object already
    had, so that it may keep those values.

    ``before`` returns the stored object's errors, and is called only if needed.
    """
    if not any(error.detail in _STRICT_ONLY for error in field_errors):
        return field_errors
    existing = {(error.bad_value, error.detail) for error in before() if error.detail in _STRICT_ONLY}
    return [
        error
        for error in field_errors
        if error.detail not in _STRICT_ONLY or (error.bad_value, error.detail) not in existing
    ]


def warn_of_ip(address: str, path: str) -> list[str]:
    """Return a warning if an IPv6 address is not canonical, because programs may compare addresses as strings."""
    if ":" not in address:
        return []
    checkpoint()
    return _canonical_form_warnings(
        path, "address", address, "" if _ip_problem(address) else str(ipaddress.ip_address(address))
    )


def warn_of_cidr(cidr: str, path: str) -> list[str]:
    return _canonical_form_warnings(
        path, "CIDR value", cidr, "" if _cidr_problem(cidr) else str(ipaddress.ip_network(cidr))
    )


def _canonical_form_warnings(path: str, noun: str, text: str, canonical: str) -> list[str]:
    if ":" not in canonical or text == canonical:
        return []
    return [f"{path}: IPv6 {noun} {quote(text)} should be in RFC 5952 canonical format ({quote(canonical)})"]
