"""Authenticates bootstrap tokens as members of ``system:bootstrappers``. Upstream:
``plugin/pkg/auth/authenticator/token/bootstrap``.
"""

import hmac
from collections.abc import Sequence

from minik8s.apimachinery import bootstraptokens as tokens
from minik8s.apiserver.cacher.resource_cache import ResourceCache
from minik8s.apiserver.user import AUTHENTICATED_GROUP, Identity, User
from minik8s.componentbase.world import current_world

_BOOTSTRAPPERS = "system:bootstrappers"


class BootstrapTokens:
    """Checks bootstrap tokens against their Secrets in kube-system. ``secrets`` is the watch cache of all Secrets."""

    def __init__(self, secrets: ResourceCache) -> None:
        self._secrets = secrets

    async def identify(self, token: str, audiences: Sequence[str]) -> Identity | None:
        found = tokens.FORM.fullmatch(token)
        entry = self._secrets.get(f"{tokens.NAMESPACE}/{tokens.PREFIX}{found[1]}") if found else None
        if found is None or entry is None:
            return None
        secret = self._secrets.codec.decode_body(entry.body)
        data = tokens.data(secret)
        if secret.get("type") != tokens.TYPE or "deletionTimestamp" in secret["metadata"]:
            return None
        if data.get("token-id") != found[1] or not hmac.compare_digest(data.get("token-secret", ""), found[2]):
            return None
        if data.get("usage-bootstrap-authentication") != "true":
            return None
        if not tokens.time_left(data.get("expiration", ""), current_world().time()):
            return None
        extra = [group for group in data.get("auth-extra-groups", "").split(",") if group]
        if not all(map(tokens.GROUP_FORM.fullmatch, extra)):
            return None
        groups = sorted({_BOOTSTRAPPERS, *extra})
        return User(f"system:bootstrap:{found[1]}", (*groups, AUTHENTICATED_GROUP)), ()
