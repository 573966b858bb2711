"""Authenticates and authorizes a component's callers through the API server, with cached reviews."""

import asyncio
import logging
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from minik8s.kubeclient import ApiError, Client, TransportError
from minik8s.net.x509.certificate import CertificateError
from minik8s.util.errors import error_text

log = logging.getLogger(__name__)
_ANONYMOUS = "system:anonymous"
_UNAUTHENTICATED = "system:unauthenticated"
_AUTHENTICATED = "system:authenticated"
_MAX_CACHE_ENTRIES = 1024


@dataclass(frozen=True)
class User:
    name: str
    groups: tuple[str, ...] = ()
    uid: str = ""
    extra: Mapping[str, Any] = field(default_factory=dict, compare=False)


class DelegatingAuthenticator:
    """Identifies callers by client certificate or, given a ``client``, by a TokenReview, cached for ``ttl`` seconds."""

    def __init__(self, client: Client | None, ttl: float, *, anonymous: bool) -> None:
        self._client = client
        self._ttl = ttl
        self._anonymous = anonymous
        self._users = _TTLCache()

    async def authenticate(self, scope: Mapping[str, Any]) -> User | None:
        """Return the user of the request in this ASGI scope, or None if it must get 401."""
        connection = scope["connection"]
        values = (value.decode("latin-1") for name, value in scope["headers"] if name == b"authorization")
        return await self.identify(connection.subject, values, lambda: connection.shutdown())

    async def identify(
        self,
        certificate_subject: Callable[[], Mapping[str, list[str]] | None],
        authorizations: Iterable[str],
        close: Callable[[], None],
    ) -> User | None:
        """Like :meth:`authenticate`, for any server. ``close`` must end the connection after the response."""
        is_rejected = False
        try:
            subject = certificate_subject()
        except CertificateError as error:
            log.info("unable to authenticate the client certificate: %s", error)
            close()  # only a new connection can bring a renewed certificate
            is_rejected = True
            subject = None
        if subject is not None and subject.get("commonName"):
            groups = (*subject.get("organizationName", ()), _AUTHENTICATED)
            return User(subject["commonName"][-1], groups)
        token = _bearer(authorizations)
        if token and self._client is not None:
            return await self._review_token(self._client, token)
        has_credentials = token or is_rejected
        return User(_ANONYMOUS, (_UNAUTHENTICATED,)) if self._anonymous and not has_credentials else None

    async def _review_token(self, client: Client, token: str) -> User | None:
        """Authenticate a bearer token with a cached TokenReview. Return None if it is invalid or the review fails."""
        is_cached, user = self._users.get(token, _now())
        if is_cached:
            return user
        review = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "spec": {"token": token}}
        try:
            response = await client.resource("authentication.k8s.io/v1", "tokenreviews").create(review)
        except (ApiError, TransportError) as error:
            log.error("unable to authenticate the request: %s", error_text(error))
            return None
        reviewed = None
        status = response.get("status") or {}
        if status.get("authenticated"):
            info = status.get("user") or {}
            groups = tuple(info.get("groups") or ())
            reviewed = User(info.get("username", ""), groups, info.get("uid", ""), info.get("extra") or {})
        self._users.put(token, reviewed, _now() + self._ttl)
        return reviewed


class DelegatingAuthorizer:
    """Authorizes callers by SubjectAccessReview. The TTLs of its cache are in seconds."""

    def __init__(self, client: Client, allowed_ttl: float, denied_ttl: float) -> None:
        self._client = client
        self._allowed_ttl = allowed_ttl
        self._denied_ttl = denied_ttl
        self._decisions = _TTLCache()

    async def allows(self, user: User, kind: str, attributes: dict[str, str]) -> bool:
        """Return the decision. ``kind`` is ``resourceAttributes`` or ``nonResourceAttributes``."""
        cache_key = (user, *attributes.values())
        is_cached, allowed = self._decisions.get(cache_key, _now())
        if is_cached:
            return bool(allowed)
        spec = {
            "user": user.name,
            "groups": list(user.groups),
            "uid": user.uid,
            "extra": dict(user.extra),
            kind: attributes,
        }
        review = {"apiVersion": "authorization.k8s.io/v1", "kind": "SubjectAccessReview", "spec": spec}
        response = await self._client.resource("authorization.k8s.io/v1", "subjectaccessreviews").create(review)
        allowed = bool((response.get("status") or {}).get("allowed"))
        self._decisions.put(cache_key, allowed, _now() + (self._allowed_ttl if allowed else self._denied_ttl))
        return allowed


class _TTLCache:
    """A bounded cache whose entries expire."""

    def __init__(self) -> None:
        self._entries: dict[Any, tuple[float, Any]] = {}

    def get(self, key: Any, now: float) -> tuple[bool, Any]:
        """Return whether ``key`` has an unexpired entry, and its value."""
        expires_at, value = self._entries.get(key, (now, None))
        return expires_at > now, value

    def put(self, key: Any, value: Any, expires_at: float) -> None:
        if len(self._entries) >= _MAX_CACHE_ENTRIES:
            del self._entries[next(iter(self._entries))]
        self._entries[key] = (expires_at, value)


def _now() -> float:
    return asyncio.get_running_loop().time()


def _bearer(authorizations: Iterable[str]) -> str:
    for value in authorizations:
        scheme, _, token = value.partition(" ")
        if scheme.lower() == "bearer":
            return token.strip()
    return ""
