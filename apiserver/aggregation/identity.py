"""Who asks, as a front proxy tells it to the server behind it: ``X-Remote-*`` headers, believed for the certificate that they come with."""

from minik8s.apiserver.backend import BackendError
from minik8s.apiserver.user import MASTERS_GROUP, User

#: Who asks for discovery and the like in nobody's name.
AGGREGATOR = User("system:kube-aggregator", (MASTERS_GROUP,))
_KEY = frozenset("!#$&'*+-.^_`|~0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ")


def headers_of(user: User) -> list[tuple[str, str]]:
    """Raises BackendError for a name that no header can carry as it is."""
    found = [("X-Remote-User", user.name)]
    if user.uid:
        found.append(("X-Remote-Uid", user.uid))
    found += [("X-Remote-Group", group) for group in user.groups]
    found += [(f"X-Remote-Extra-{_escaped(key)}", value) for key, values in user.extra.items() for value in values]
    return [(name, _carried(name, value)) for name, value in found]


def is_identity(name: str) -> bool:
    """Whether a client's header would speak of who asks. Some servers read underscores as hyphens."""
    return name.lower().replace("_", "-").startswith("x-remote-")


def _escaped(key: str) -> str:
    return "".join(chr(byte) if chr(byte) in _KEY else f"%{byte:02X}" for byte in key.encode())


def _carried(name: str, value: str) -> str:
    """UTF-8 as it goes over the wire. What would be trimmed there, or end the header, would name somebody else."""
    if value != value.strip(" \t") or any((c < " " and c != "\t") or c == "\x7f" for c in value):
        raise BackendError(f'net/http: invalid header field value for "{name}"')
    return value.encode("utf-8", "surrogateescape").decode("latin-1")
