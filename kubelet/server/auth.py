"""Authenticates and authorizes requests to the kubelet by delegating to the API server.

As upstream with ``--authentication-token-webhook`` and ``--authorization-mode=Webhook``, tokens are checked by
TokenReview and requests by a SubjectAccessReview on this node's ``proxy``, ``log``, ``stats`` or other subresource.
Results are cached with upstream's TTLs.
"""

import logging
from collections.abc import Mapping
from typing import Any

from minik8s.kubeclient import ApiError, Client, TransportError
from minik8s.kubeclient.delegatedauth import DelegatingAuthenticator, DelegatingAuthorizer
from minik8s.util.errors import error_text

log = logging.getLogger(__name__)
_VERBS = {"GET": "get", "POST": "create", "PUT": "update", "PATCH": "patch", "DELETE": "delete"}
_TOKEN_SECONDS = 120.0
_ALLOWED_SECONDS = 300.0
_DENIED_SECONDS = 30.0
#: Upstream's kubelet lacks these. They must answer while the API server is down, so no review can guard them.
_PUBLIC = ("/livez", "/readyz")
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


class AuthFilter:
    """Authenticates and authorizes requests. Without ``webhook``, it allows any authenticated user."""

    def __init__(
        self, client: Client, node: str, *, anonymous: bool = False, tokens: bool = True, webhook: bool = True
    ) -> None:
        self._node = node
        self._webhook = webhook
        self._authenticator = DelegatingAuthenticator(client if tokens else None, _TOKEN_SECONDS, anonymous=anonymous)
        self._authorizer = DelegatingAuthorizer(client, _ALLOWED_SECONDS, _DENIED_SECONDS)

    async def check(self, scope: Mapping[str, Any]) -> None:
        """Raise ``Denied`` unless the request in this ASGI scope is authenticated and authorized, or is public."""
        if scope["path"] in _PUBLIC:
            return
        user = await self._authenticator.authenticate(scope)
        if user is None:
            raise Denied(401, "Unauthorized")
        if not self._webhook:
            return
        verb = _VERBS.get(scope["method"], "")
        candidates = subresources(scope["path"])
        for subresource in candidates:
            node = {"version": "v1", "resource": "nodes", "subresource": subresource, "name": self._node}
            try:
                if await self._authorizer.allows(user, "resourceAttributes", {"verb": verb, **node}):
                    return
            except (ApiError, TransportError) as error:
                attributes = f"user={user.name}, verb={verb}, resource=nodes, subresource={subresource}"
                log.error("authorization error (%s): %s", attributes, error_text(error))
                raise Denied(500, f"Authorization error ({attributes})") from None
        listed = " ".join(candidates)
        raise Denied(403, f"Forbidden (user={user.name}, verb={verb}, resource=nodes, subresource(s)=[{listed}])\n")


def subresources(path: str) -> list[str]:
    """Return the node subresources that authorize a request path (upstream's ``GetRequestAttributes``)."""
    fine_grained = [name for prefix, name in _FINE_GRAINED.items() if _is_subpath(path, prefix)]
    other = next((name for prefix, name in _OTHER.items() if _is_subpath(path, prefix)), "proxy")
    return [*fine_grained, other]


def _is_subpath(path: str, prefix: str) -> bool:
    return path == prefix or path.startswith(prefix + "/")
