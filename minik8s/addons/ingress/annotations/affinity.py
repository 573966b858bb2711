"""Cookie affinity: keeps a browser's requests on one endpoint.

The proxy stores nothing, so sessions survive its restart. A cookie is a random key, by which the endpoints are ranked
(rendezvous hashing): a new endpoint takes over its share of the sessions, and no other session moves. In the mode
``persistent``, the cookie names its endpoint instead.
"""

import hashlib
import re
import secrets
from collections.abc import Container
from typing import NamedTuple, override

from minik8s.addons.ingress import heads
from minik8s.addons.ingress.actions import HeaderChanges
from minik8s.addons.ingress.backends import Address, Backend
from minik8s.util.world import current_world

_KEY_BYTES = 16
#: What a cookie's path or domain may consist of: printable ASCII without a semicolon.
_ATTRIBUTE = re.compile(r"[!-:<-~]{1,1024}")


class Affinity(NamedTuple):
    """The session cookie of an Ingress. ``max_age`` and ``expires`` are seconds, or 0 for none."""

    name: str
    persistent: bool
    path: str
    domain: str
    same_site: str
    secure: bool
    max_age: int
    expires: int

    def session(
        self, backend: Backend, cookies: bytes, path: str, *, https: bool
    ) -> tuple[Backend, tuple[HeaderChanges, ...]]:
        """Return the backend as a request's session sees it, and the header that starts a session if one is needed.

        ``path`` is that of the rule, which is the cookie's by default.
        """
        key = _cookie(cookies, self.name.encode())
        if not self.persistent:
            new_key = key or secrets.token_hex(_KEY_BYTES).encode()
            session = _Session(backend, new_key, None)
        else:
            named = next((endpoint for endpoint in backend.endpoints if _digest(endpoint) == key), None)
            endpoint = named or backend.pick(())
            new_key = _digest(endpoint) if endpoint else key
            session = _Session(backend, new_key, endpoint)
        if new_key == key:
            return session, ()
        return session, (HeaderChanges(added=(self._set_cookie(new_key, path, https),)),)

    def _set_cookie(self, key: bytes, path: str, https: bool) -> bytes:
        attributes = {
            "Expires": heads.http_date(int(current_world().time()) + self.expires).decode() if self.expires else "",
            "Max-Age": str(self.max_age or ""),
            "Domain": self.domain,
            "Path": self.path or (path if _ATTRIBUTE.fullmatch(path) else "/"),
            "SameSite": self.same_site,
        }
        given = "".join(f"; {name}={value}" for name, value in attributes.items() if value)
        secure = "; Secure" if self.secure or https else ""
        return f"Set-Cookie: {self.name}={key.decode()}{given}{secure}; HttpOnly".encode()


class _Session(Backend):
    """Picks from a backend's current endpoints in one session's order, ``preferred`` first."""

    def __init__(self, backend: Backend, key: bytes, preferred: Address | None) -> None:
        super().__init__()
        self.error = backend.error
        self._backend = backend
        self._key = key
        self._preferred = preferred

    @override
    def pick(self, tried: Container[Address]) -> Address | None:
        untried = [endpoint for endpoint in self._backend.endpoints if endpoint not in tried]
        if self._preferred in untried:
            return self._preferred
        return max(untried, key=lambda endpoint: _digest(endpoint, self._key), default=None)


def _digest(endpoint: Address, key: bytes = b"") -> bytes:
    return hashlib.blake2s(key + repr(endpoint).encode(), digest_size=_KEY_BYTES).hexdigest().encode()


def _cookie(header: bytes, name: bytes) -> bytes:
    """Return the first cookie of this name, which is the one with the longest path, cut to a key's length."""
    for pair in header.replace(b",", b";").split(b";"):
        found, _, value = pair.strip().partition(b"=")
        if found == name:
            return value[: 2 * _KEY_BYTES]
    return b""


def parse_name(text: str) -> str:
    if not re.fullmatch(r"[A-Za-z0-9_.-]{1,256}", text):
        raise ValueError("a name of letters, digits, dots, dashes and underscores")
    return text


def parse_attribute(text: str) -> str:
    if text and not _ATTRIBUTE.fullmatch(text):
        raise ValueError("ASCII text without spaces and semicolons")
    return text
