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
    """Authenticates and authorizes requests. Without ``webhook``, any authenticated user is allowed (``AlwaysAllow``)."""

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
        wanted = subresources(scope["path"])
        for subresource in wanted:
            try:
                if await self._authorize(user, verb, subresource):
                    return
            except (ApiError, TransportError) as error:
                what = f"user={user.name}, verb={verb}, resource=nodes, subresource={subresource}"
                log.error("authorization error (%s): %s", what, error or type(error).__name__)
                raise Denied(500, f"Authorization error ({what})") from None
        shown = " ".join(wanted)
        raise Denied(403, f"Forbidden (user={user.name}, verb={verb}, resource=nodes, subresource(s)=[{shown}])\n")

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
        known, user = self._users.get(token, self._now())
        if known:
            return user
        review = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "spec": {"token": token}}
        try:
            answer = await self._client.resource("authentication.k8s.io/v1", "tokenreviews").create(review)
        except (ApiError, TransportError) as error:
            log.error("unable to authenticate the request: %s", error or type(error).__name__)
            return None
        found = None
        status = answer.get("status") or {}
        if status.get("authenticated"):
            info = status.get("user") or {}
            groups = tuple(info.get("groups") or ())
            found = User(info.get("username", ""), groups, info.get("uid", ""), info.get("extra") or {})
        self._users.put(token, found, self._now() + _TOKEN_SECONDS)
        return found

    # --- authorization

    async def _authorize(self, user: User, verb: str, subresource: str) -> bool:
        what = (user, verb, subresource)
        known, allowed = self._decisions.get(what, self._now())
        if known:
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
        answer = await self._client.resource("authorization.k8s.io/v1", "subjectaccessreviews").create(review)
        allowed = bool((answer.get("status") or {}).get("allowed"))
        self._decisions.put(what, allowed, self._now() + (_ALLOWED_SECONDS if allowed else _DENIED_SECONDS))
        return allowed

    @staticmethod
    def _now() -> float:
        return asyncio.get_running_loop().time()


class _TTLCache:
    """A bounded cache whose entries expire."""

    def __init__(self) -> None:
        self._held: dict[Any, tuple[float, Any]] = {}

    def get(self, key: Any, now: float) -> tuple[bool, Any]:
        until, value = self._held.get(key, (now, None))
        return until > now, value

    def put(self, key: Any, value: Any, until: float) -> None:
        if len(self._held) >= _MAX_CACHE_ENTRIES:
            del self._held[next(iter(self._held))]
        self._held[key] = (until, value)


def subresources(path: str) -> list[str]:
    """Return the node subresources that authorize a request path (upstream's ``GetRequestAttributes``)."""
    found = [name for prefix, name in _FINE_GRAINED.items() if _is_subpath(path, prefix)]
    other = next((name for prefix, name in _OTHER.items() if _is_subpath(path, prefix)), "proxy")
    return [*found, other]


def _is_subpath(path: str, prefix: str) -> bool:
    return path == prefix or path.startswith(prefix + "/")


def _bearer(headers: Any) -> str:
    for name, value in headers:
        if name == b"authorization":
            scheme, _, token = value.decode("latin-1").partition(" ")
            if scheme.lower() == "bearer":
                return str(token.strip())
    return ""
