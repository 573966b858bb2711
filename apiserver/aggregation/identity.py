"""Builds the ``X-Remote-*`` headers in which the aggregator, as a front proxy, identifies the user to an extension
server.
"""

from minik8s.apiserver.authentication.user import MASTERS_GROUP, User
from minik8s.net.httpstream import HttpError

#: The user of the aggregator's own requests, such as discovery checks.
AGGREGATOR = User("system:kube-aggregator", (MASTERS_GROUP,))
_CONTROL_CHARACTERS = frozenset(map(chr, (*range(0x20), 0x7F))) - {"\t"}
_UNESCAPED_IN_KEY = frozenset("!#$&'*+-.^_`|~0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ")


def headers_of(user: User) -> list[tuple[str, str]]:
    """Return the ``X-Remote-*`` headers for a user. Raises HttpError for a value that a header cannot carry
    unchanged.
    """
    headers = [("X-Remote-User", user.name)]
    if user.uid:
        headers.append(("X-Remote-Uid", user.uid))
    headers += [("X-Remote-Group", group) for group in user.groups]
    headers += [(f"X-Remote-Extra-{_escape_key(key)}", value) for key, values in user.extra.items() for value in values]
    return [(name, _encode_header_value(name, value)) for name, value in headers]


def is_identity(name: str) -> bool:
    """Return whether a client's header could pass for an ``X-Remote-*`` header. Some servers read underscores as
    hyphens.
    """
    return name.lower().replace("_", "-").startswith("x-remote-")


def _escape_key(key: str) -> str:
    return "".join(chr(byte) if chr(byte) in _UNESCAPED_IN_KEY else f"%{byte:02X}" for byte in key.encode())


def _encode_header_value(name: str, value: str) -> str:
    """Encode a header value as UTF-8. Rejects outer whitespace and control characters, which could change the identity
    in transit.
    """
    if value != value.strip(" \t") or not _CONTROL_CHARACTERS.isdisjoint(value):
        raise HttpError(f'net/http: invalid header field value for "{name}"')
    return value.encode("utf-8", "surrogateescape").decode("latin-1")
