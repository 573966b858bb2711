"""Authenticates and authorizes requests to the kubelet by delegating to the API server.

As upstream with ``--authentication-token-webhook`` and ``--authorization-mode=Webhook``, tokens are checked by
TokenReview and requests by a SubjectAccessReview on this node's ``proxy``, ``log``, ``stats`` or other subresource.
Results are cached with upstream's TTLs.
"""

import asyncio
import logging
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from minik8s.kubeclient import ApiError, Client, TransportError

log = logging.getLogger(__name__)
_ANONYMOUS = "system:anonymous"
_UNAUTHENTICATED = "system:unauthenticated"
_AUTHENTICATED = "system:authenticated"
_VERBS = {"GET": "get", "POST": "create", "PUT": "update", "PATCH": "patch", "DELETE": "delete"}
_TOKEN_SECONDS = 120.0
_ALLOWED_SECONDS = 300.0
_DENIED_SECONDS = 30.0
_MAX_CACHE_ENTRIES = 1024
#: Path prefix -> a node subresource that grants access; any one of a path's subresources is enough.
_FINE_GRAINED = {
    "/pods": "pods",
    "/runningpods": "pods",
    "/healthz": "healthz",
    "/configz": "configz",
}
_OTHER = {"/stats": "stats", "/metrics": "metrics", "/logs": "log", "/checkpoint": "checkpoint"}


class Denied(Exception):
    """A request was denied, with this HTTP status ``code`` and message."""

    def __init__(self, code: int, message: str) -> None:
        super().__init__(message)
        self.code = code


@dataclass(frozen=True)
class User:
    name: str
    groups: tuple[str, ...] = ()
    uid: str = ""
    extra: Mapping[str, Any] = field(default_factory=dict, compare=False)


class AuthFilter:
    """Authenticates and authorizes requests. Without ``webhook``, it allows any authenticated user."""

    def __init__(
        self, client: Client, node: str, *, anonymous: bool = False, tokens: bool = True, webhook: bool = True
    ) -> None:
        self._client = client
        self._node = node
        self._anonymous = anonymous
        self._tokens = tokens
        self._webhook = webhook
        self._users = _TTLCache()
        self._decisions = _TTLCache()

    async def check(self, scope: Mapping[str, Any]) -> None:
        """Raise ``Denied`` unless the request in this ASGI scope is authenticated and authorized."""
        user = await self._authenticate(scope)
        if user is None:
            raise Denied(401, "Unauthorized")
        if not self._webhook:
            return
        verb = _VERBS.get(scope["method"], "")
        candidates = subresources(scope["path"])
        for subresource in candidates:
            try:
                if await self._authorize(user, verb, subresource):
                    return
            except (ApiError, TransportError) as error:
                attributes = f"user={user.name}, verb={verb}, resource=nodes, subresource={subresource}"
                log.error("authorization error (%s): %s", attributes, error or type(error).__name__)
                raise Denied(500, f"Authorization error ({attributes})") from None
        listed = " ".join(candidates)
        raise Denied(403, f"Forbidden (user={user.name}, verb={verb}, resource=nodes, subresource(s)=[{listed}])\n")

    # --- authentication

    async def _authenticate(self, scope: Mapping[str, Any]) -> User | None:
        subject = scope["connection"].subject()
        if subject is not None and subject.get("commonName"):
            groups = (*subject.get("organizationName", ()), _AUTHENTICATED)
            return User(subject["commonName"][-1], groups)
        token = _bearer(scope["headers"])
        if token and self._tokens:
            return await self._review_token(token)
        return User(_ANONYMOUS, (_UNAUTHENTICATED,)) if self._anonymous and not token else None

    async def _review_token(self, token: str) -> User | None:
        """Authenticate a bearer token with a cached TokenReview. Return None if it is invalid or the review fails."""
        is_cached, user = self._users.get(token, self._now())
        if is_cached:
            return user
        review = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "spec": {"token": token}}
        try:
            response = await self._client.resource("authentication.k8s.io/v1", "tokenreviews").create(review)
        except (ApiError, TransportError) as error:
            log.error("unable to authenticate the request: %s", error or type(error).__name__)
            return None
        reviewed = None
        status = response.get("status") or {}
        if status.get("authenticated"):
            info = status.get("user") or {}
            groups = tuple(info.get("groups") or ())
            reviewed = User(info.get("username", ""), groups, info.get("uid", ""), info.get("extra") or {})
        self._users.put(token, reviewed, self._now() + _TOKEN_SECONDS)
        return reviewed

    # --- authorization

    async def _authorize(self, user: User, verb: str, subresource: str) -> bool:
        """Return whether a cached SubjectAccessReview allows ``verb`` on this node's ``subresource``."""
        cache_key = (user, verb, subresource)
        is_cached, allowed = self._decisions.get(cache_key, self._now())
        if is_cached:
            return bool(allowed)
        attributes = {"verb": verb, "version": "v1", "resource": "nodes", "subresource": subresource}
        spec = {
            "user": user.name,
            "groups": list(user.groups),
            "uid": user.uid,
            "extra": dict(user.extra),
            "resourceAttributes": {**attributes, "name": self._node},
        }
        review = {"apiVersion": "authorization.k8s.io/v1", "kind": "SubjectAccessReview", "spec": spec}
        response = await self._client.resource("authorization.k8s.io/v1", "subjectaccessreviews").create(review)
        allowed = bool((response.get("status") or {}).get("allowed"))
        self._decisions.put(cache_key, allowed, self._now() + (_ALLOWED_SECONDS if allowed else _DENIED_SECONDS))
        return allowed

    @staticmethod
    def _now() -> float:
        return asyncio.get_running_loop().time()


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


def subresources(path: str) -> list[str]:
    """Return the node subresources that authorize a request path (upstream's ``GetRequestAttributes``)."""
    fine_grained = [name for prefix, name in _FINE_GRAINED.items() if _is_subpath(path, prefix)]
    other = next((name for prefix, name in _OTHER.items() if _is_subpath(path, prefix)), "proxy")
    return [*fine_grained, other]


def _is_subpath(path: str, prefix: str) -> bool:
    return path == prefix or path.startswith(prefix + "/")


def _bearer(headers: Any) -> str:
    for name, value in headers:
        if name == b"authorization":
            scheme, _, token = value.decode("latin-1").partition(" ")
            if scheme.lower() == "bearer":
                return str(token.strip())
    return ""
