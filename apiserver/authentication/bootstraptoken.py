"""Authenticates bootstrap tokens as members of ``system:bootstrappers``. Upstream:
``plugin/pkg/auth/authenticator/token/bootstrap``.
"""

import hmac
from collections.abc import Sequence

from minik8s.api import bootstraptokens as tokens
from minik8s.apiserver.authentication.user import AUTHENTICATED_GROUP, Identity, User
from minik8s.apiserver.cacher.resource_cache import ResourceCache
from minik8s.util.world import current_world

_BOOTSTRAPPERS = "system:bootstrappers"


class BootstrapTokens:
    """Checks bootstrap tokens against their Secrets in kube-system. ``secrets`` is the watch cache of all Secrets."""

    def __init__(self, secrets: ResourceCache) -> None:
        self._secrets = secrets

    async def identify(self, token: str, audiences: Sequence[str]) -> Identity | None:
        match = tokens.FORM.fullmatch(token)
        if match is None:
            return None
        token_id, token_secret = match.groups()
        entry = self._secrets.get(f"{tokens.NAMESPACE}/{tokens.PREFIX}{token_id}")
        if entry is None:
            return None

        secret = self._secrets.codec.decode_body(entry.body)
        data = tokens.data(secret)
        if secret.get("type") != tokens.TYPE or "deletionTimestamp" in secret["metadata"]:
            return None
        if data.get("token-id") != token_id or not hmac.compare_digest(data.get("token-secret", ""), token_secret):
            return None
        if data.get("usage-bootstrap-authentication") != "true":
            return None
        if not tokens.time_left(data.get("expiration", ""), current_world().time()):
            return None

        extra_groups = [group for group in data.get("auth-extra-groups", "").split(",") if group]
        if not all(map(tokens.GROUP_FORM.fullmatch, extra_groups)):
            return None
        groups = sorted({_BOOTSTRAPPERS, *extra_groups})
        return User(f"system:bootstrap:{token_id}", (*groups, AUTHENTICATED_GROUP)), ()
