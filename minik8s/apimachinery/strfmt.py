"""Validators for the string formats of OpenAPI schemas. Upstream: kube-openapi's ``strfmt``.

Every validator runs in linear time.
"""

import re
from collections.abc import Callable
from datetime import date
from ipaddress import ip_address

from minik8s.apimachinery import names
from minik8s.apimachinery.patterns import matcher
from minik8s.util.formats.duration import MAX_NANOSECONDS, parse_nanoseconds

type Format = Callable[[str], bool]

_MAX_HOSTNAME_BYTES = 255
_MAX_LABEL_BYTES = 63
_MAX_ADDRESS_LENGTH = 64
_MAX_MAC_LENGTH = 60
#: The hex digits of EUI-48, EUI-64 and InfiniBand addresses.
_MAC_DIGITS = (12, 16, 40)
_MAX_INT64_DIGITS = 18

_HOSTNAME = (
    r"^([a-zA-Z0-9\p{S}\p{L}]((-?[a-zA-Z0-9\p{S}\p{L}]{0,62})?)"
    r"|([a-zA-Z0-9\p{S}\p{L}](([a-zA-Z0-9-\p{S}\p{L}]{0,61}[a-zA-Z0-9\p{S}\p{L}])?)(\.)){1,}([a-zA-Z\p{L}]){2,63})$"
)
_RGB_CHANNEL = r"(0|[1-9][0-9]?|1[0-9][0-9]?|2[0-4][0-9]|25[0-5])"
_CARD = re.compile(
    "4[0-9]{12}(?:[0-9]{3})?|5[1-5][0-9]{14}|6(?:011|5[0-9][0-9])[0-9]{12}|3[47][0-9]{13}"
    "|3(?:0[0-5]|[68][0-9])[0-9]{11}|(?:2131|1800|35[0-9]{3})[0-9]{11}"
)
_TIME = re.compile(r"([0-9]{2}):([0-9]{2}):([0-9]{2})(.[0-9]+)?(z|[+-][0-9]{2}:[0-9]{2})")
_BASE64 = re.compile(r"[A-Za-z0-9+/]+={0,2}")
_MAC = re.compile(
    r"[0-9a-fA-F]{2}(:[0-9a-fA-F]{2})+|[0-9a-fA-F]{2}(-[0-9a-fA-F]{2})+|[0-9a-fA-F]{4}(\.[0-9a-fA-F]{4})+|[0-9a-fA-F]+"
)


def _fullmatch(pattern: str, flags: int = 0) -> Format:
    """Return a validator that matches ``pattern`` in full. Use only for patterns that do not backtrack."""
    match = re.compile(pattern, flags | re.ASCII).fullmatch
    return lambda text: match(text) is not None


def _uuid(version: str = "", variant: str = "[0-9a-f]") -> Format:
    third = f"{version}[0-9a-f]{{3}}" if version else "[0-9a-f]{4}"
    return _fullmatch(f"[0-9a-f]{{8}}-?[0-9a-f]{{4}}-?{third}-?{variant}[0-9a-f]{{3}}-?[0-9a-f]{{12}}", re.IGNORECASE)


def _hostname(text: str) -> bool:
    if not text or len(text.encode()) > _MAX_HOSTNAME_BYTES:
        return False
    if any(len(label.encode()) > _MAX_LABEL_BYTES for label in text.split(".")):
        return False
    return matcher(_HOSTNAME)(text)


def _strip_leading_zeros(text: str) -> str:
    """Strip leading zeros from IPv4 octets, which Go accepted before 1.17."""
    first, *rest = text.split(".")
    if not rest:
        return text
    groups, colon, first = first.rpartition(":")
    return groups + colon + ".".join(map(_strip_octet, (first, *rest)))


def _strip_octet(number: str) -> str:
    return number.lstrip("0") or number[-1:]


def _is_ip(text: str) -> bool:
    try:
        ip_address(text)
    except ValueError:
        return False
    return "%" not in text


def _ipv4(text: str) -> bool:
    return "." in text and len(text) <= _MAX_ADDRESS_LENGTH and _is_ip(_strip_leading_zeros(text))


def _ipv6(text: str) -> bool:
    return ":" in text and _is_ip(text)


def _cidr(text: str) -> bool:
    address, _, length = text.partition("/")
    if len(text) > _MAX_ADDRESS_LENGTH or not re.fullmatch("[0-9]{1,3}", length):
        return False
    address_bits = 128 if ":" in address else 32
    return _is_ip(_strip_leading_zeros(address)) and int(length) <= address_bits


def _mac(text: str) -> bool:
    if len(text) > _MAX_MAC_LENGTH or not _MAC.fullmatch(text):
        return False
    return len(re.sub("[^0-9a-fA-F]", "", text)) in _MAC_DIGITS


def _isbn10(text: str) -> bool:
    digits = re.sub(r"[\s-]", "", text)
    if not re.fullmatch("[0-9]{9}[0-9X]", digits):
        return False
    checksum = sum(weight * (10 if digit == "X" else int(digit)) for weight, digit in enumerate(digits, 1))
    return checksum % 11 == 0


def _isbn13(text: str) -> bool:
    digits = re.sub(r"[\s-]", "", text)
    if not re.fullmatch("[0-9]{13}", digits):
        return False
    checksum = sum(map(int, digits[::2])) + 3 * sum(map(int, digits[1::2]))
    return checksum % 10 == 0


def _credit_card(text: str) -> bool:
    """Report whether the text has the digits of a known card issuer, and a valid Luhn checksum."""
    digits = re.sub("[^0-9]", "", text)
    if not _CARD.fullmatch(digits):
        return False
    doubled = (int(digit) * 2 if index % 2 else int(digit) for index, digit in enumerate(reversed(digits)))
    return sum(digit - 9 if digit > 9 else digit for digit in doubled) % 10 == 0


def _date(text: str) -> bool:
    if not re.fullmatch("[0-9]{4}-[0-9]{2}-[0-9]{2}", text):
        return False
    try:
        # Go has a year 0, which is a leap year.
        date(int(text[:4]) or 2000, int(text[5:7]), int(text[8:]))
    except ValueError:
        return False
    return True


def _date_time(text: str) -> bool:
    day, separator, time = text.lower().partition("t")
    if not separator or not _date(day):
        return False
    match = _TIME.fullmatch(time.partition("t")[0])
    if match is None:
        return False
    hour, minute, second = map(int, match.group(1, 2, 3))
    return hour < 24 and minute < 60 and second < 60


_NUMBER = re.compile("[^0-9]*([0-9]+)")
_UNIT = re.compile(r"\s*([A-Za-zµ]{1,40})")
#: Each unit of a duration: its nanoseconds, the start of its long names, and its short names.
_UNITS = (
    (1, "nano", ("ns",)),
    (10**3, "micro", ("us", "µs")),
    (10**6, "milli", ("ms",)),
    (10**9, "sec", ("s",)),
    (60 * 10**9, "min", ("m",)),
    (3600 * 10**9, "hour", ("h", "hr")),
    (86400 * 10**9, "day", ("d",)),
    (7 * 86400 * 10**9, "week", ("w", "wk")),
)


def parse_duration(text: str) -> int | None:
    """Return the nanoseconds of a Go duration (``1h30m``), or the sum of the Scala-style ones (``3 days``) that the
    text contains. Return None if it has neither.
    """
    nanoseconds = parse_nanoseconds(text)
    if nanoseconds is not None and abs(nanoseconds) <= MAX_NANOSECONDS:
        return nanoseconds
    terms = []
    position = 0
    while number := _NUMBER.match(text, position):
        position = number.end()
        if unit := _UNIT.match(text, position):
            digits = number[1].lstrip("0") or "0"
            if len(digits) > _MAX_INT64_DIGITS:
                return None
            name = unit[1].lower()
            terms += [int(digits) * size for size, long, short in _UNITS if name in short or name.startswith(long)]
    return sum(terms) if terms else None


def _duration(text: str) -> bool:
    return parse_duration(text) is not None


_SCHEME = re.compile(r"[A-Za-z][A-Za-z0-9+.-]*:")
_USER = re.compile(r"[A-Za-z0-9._:~!$&'()*+,;=%@-]*")


def _uri(text: str) -> bool:
    """Report whether the text is an absolute URI or absolute path, as in an HTTP request line."""
    if not text or any(c < " " or c == "\x7f" for c in text):
        return False
    if text == "*":
        return True
    scheme = _SCHEME.match(text)
    rest = text[scheme.end() :] if scheme else text
    if not rest.startswith("/"):
        return scheme is not None
    rest = rest.partition("?")[0]
    if scheme and rest.startswith("//") and not rest.startswith("///"):
        authority, _, rest = rest[2:].partition("/")
        user, _, host = authority.rpartition("@")
        if not _USER.fullmatch(user) or not _is_host(host):
            return False
    return re.search("%(?![0-9A-Fa-f]{2})", rest) is None


def _is_host(text: str) -> bool:
    if text.startswith("["):
        address, bracket, port = text[1:].partition("]")
        return bool(bracket) and _ipv6(address.partition("%25")[0]) and re.fullmatch("(:[0-9]*)?", port) is not None
    _, colon, port = text.rpartition(":")
    if colon and not re.fullmatch("[0-9]*", port):
        return False
    return re.search(r"[\s\\^`{|}#\[]|%(?![89A-Fa-f][0-9A-Fa-f])", text) is None


#: Anything but controls, spaces and specials. A class that listed all of Unicode would take 20 ms to compile.
_ATOM = r'[^\x00-\x20\x7f"(),.:;<>@\[\\\]]+'
_QUOTED = r'"(?:[^"\\\r\n]|\\.)*"'
_EMAIL_ADDRESS = re.compile(rf"(?:{_ATOM}(?:\.{_ATOM})*|{_QUOTED})@[ \t]*(?:{_ATOM}(?:\.{_ATOM})*|\[([^\[\]\\]*)\])")
_COMMENT = re.compile(r"[ \t]*\([^()\\]*\)[ \t]*")
_DISPLAY_NAME = re.compile(rf"(?:{_QUOTED}|{_ATOM[:-1]}|[ \t.])*")


def _email(text: str) -> bool:
    """Report whether the text is an email address: ``a@example.com`` or ``Name <a@example.com>``."""
    opening = text.rfind("(")
    if opening > 0 and _COMMENT.fullmatch(text, opening):
        text = text[:opening]
    text = text.strip(" \t")
    if text.endswith(">"):
        name, bracket, text = text[:-1].rpartition("<")
        if not bracket or not _DISPLAY_NAME.fullmatch(name):
            return False
    address = _EMAIL_ADDRESS.fullmatch(text.strip(" \t"))
    return address is not None and (address[1] is None or _is_ip(address[1]))


_FORMATS: dict[str, Format] = {
    "bsonobjectid": _fullmatch("[0-9a-fA-F]{24}"),
    "byte": lambda text: len(text) % 4 == 0 and _BASE64.fullmatch(text) is not None,
    "cidr": _cidr,
    "creditcard": _credit_card,
    "date": _date,
    "datetime": _date_time,
    "duration": _duration,
    "email": _email,
    "hexcolor": _fullmatch("#?([0-9a-fA-F]{3}|[0-9a-fA-F]{6})"),
    "hostname": _hostname,
    "ipv4": _ipv4,
    "ipv6": _ipv6,
    "isbn": lambda text: _isbn10(text) or _isbn13(text),
    "isbn10": _isbn10,
    "isbn13": _isbn13,
    "k8slongname": lambda text: not names.dns1123_subdomain(text),
    "k8sshortname": lambda text: not names.dns1123_label(text),
    "mac": _mac,
    "password": lambda text: True,
    "rgbcolor": _fullmatch(rf"rgb\(\s*{_RGB_CHANNEL}\s*,\s*{_RGB_CHANNEL}\s*,\s*{_RGB_CHANNEL}\s*\)"),
    "ssn": lambda text: len(text) == 11 and re.fullmatch("[0-9]{3}[- ]?[0-9]{2}[- ]?[0-9]{4}", text) is not None,
    "uri": _uri,
    "uuid": _uuid(),
    "uuid3": _uuid("3"),
    "uuid4": _uuid("4", "[89ab]"),
    "uuid5": _uuid("5", "[89ab]"),
}


def format_named(name: str) -> Format | None:
    """Return the validator of a format, or None if it has none. Dashes in the name are ignored."""
    return _FORMATS.get(name.replace("-", ""))
