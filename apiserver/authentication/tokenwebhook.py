"""Webhook token authentication: sends a TokenReview to an external server. Upstream:
``plugin/pkg/authenticator/token/webhook``.
"""

import hashlib
import logging
from collections.abc import Sequence

from minik8s.apimachinery.meta import Object
from minik8s.apiserver.authentication.serviceaccount import InvalidToken
from minik8s.apiserver.authentication.user import AUTHENTICATED_GROUP, Identity, User
from minik8s.apiserver.webhooks.generic import GenericWebhook, WebhookError
from minik8s.util.world import current_world

log = logging.getLogger(__name__)
_CACHE_SIZE = 4096
VERSIONS = ("v1beta1", "v1")


class TokenWebhook:
    """Authenticates tokens by webhook, caching each response for ``seconds``. Failed calls are not cached."""

    def __init__(self, server: GenericWebhook, version: str, seconds: float) -> None:
        if version not in VERSIONS:
            raise ValueError(f"--authentication-token-webhook-version: {version!r} is not one of {', '.join(VERSIONS)}")
        self._server = server
        self._version = version
        self._cache_ttl = seconds
        self._cache: dict[bytes, tuple[float, Object]] = {}

    async def identify(self, token: str, audiences: Sequence[str]) -> Identity | None:
        status = await self._review_status(token, audiences)
        if not status.get("authenticated"):
            if status.get("error"):
                raise InvalidToken(str(status["error"]))
            return None
        info = status.get("user") or {}
        groups = [*(info.get("groups") or ()), AUTHENTICATED_GROUP]
        user = User(info.get("username", ""), tuple(dict.fromkeys(groups)), info.get("uid", ""), info.get("extra"))
        return user, tuple(status.get("audiences") or ())

    async def _review_status(self, token: str, audiences: Sequence[str]) -> Object:
        key = hashlib.sha256("\0".join((token, *audiences)).encode("utf-8", "surrogateescape")).digest()
        expires, status = self._cache.get(key, (0.0, {}))
        if expires > current_world().monotonic():
            return status
        spec: Object = {"token": token}
        if audiences:
            spec["audiences"] = list(audiences)
        review = {"apiVersion": f"authentication.k8s.io/{self._version}", "kind": "TokenReview", "spec": spec}
        try:
            status = (await self._server.post(review)).get("status") or {}
        except WebhookError as error:
            log.error("Failed to make webhook authenticator request: %s", error)
            raise InvalidToken(str(error)) from None
        if len(self._cache) >= _CACHE_SIZE:
            self._cache.clear()
        self._cache[key] = (current_world().monotonic() + self._cache_ttl, status)
        return status
