"""``--authorization-mode=Webhook``: sends a SubjectAccessReview for what the other modes do not allow, and caches the
decision.

Upstream: ``k8s.io/apiserver/plugin/pkg/authorizer/webhook``.
"""

import logging
from collections.abc import Hashable

from minik8s.apimachinery.meta import Object
from minik8s.apiserver.authentication.user import User
from minik8s.apiserver.authorization.action import DENIED, Action, Decision, request_key
from minik8s.apiserver.options import Options
from minik8s.apiserver.webhooks.generic import GenericWebhook, WebhookError
from minik8s.util.world import current_world

log = logging.getLogger(__name__)
_CACHE_SIZE = 8192
#: Every decision, and every failed call, is cached this long: a request consults it several times.
_MIN_TTL = 1.0
_FLAG = "--authorization-webhook-config-file"
VERSIONS = ("v1beta1", "v1")


class AuthorizationWebhook:
    """The webhook authorizer and its decision cache. Raises ValueError for invalid options."""

    def __init__(self, options: Options) -> None:
        if not options.authorization_webhook_config_file:
            raise ValueError(f"{_FLAG}: required with --authorization-mode=Webhook")
        self._version = options.authorization_webhook_version
        if self._version not in VERSIONS:
            raise ValueError(f"--authorization-webhook-version: {self._version!r} is not one of {', '.join(VERSIONS)}")
        self._server = GenericWebhook(_FLAG, options.authorization_webhook_config_file)
        self._ttl_by_allowed = {
            True: options.authorization_webhook_cache_authorized_ttl,
            False: options.authorization_webhook_cache_unauthorized_ttl,
        }
        self._cache: dict[Hashable, tuple[float, Decision]] = {}

    def cached(self, user: User, action: Action) -> Decision | None:
        """Return the cached decision, or None if there is none or it has expired."""
        expires, decision = self._cache.get(request_key(user, action), (0.0, None))
        return decision if expires > current_world().monotonic() else None

    def decide(self, user: User, action: Action) -> Decision:
        """Return the cached decision without calling the webhook; deny if there is none."""
        return self.cached(user, action) or DENIED

    async def authorize(self, user: User, action: Action) -> Decision:
        """Return the webhook's decision, from the cache if possible. A failed call is logged and denies."""
        if decision := self.cached(user, action):
            return decision
        ttl = 0.0
        decision = DENIED
        try:
            status = (await self._server.post(self._review(user, action))).get("status") or {}
            allowed = status.get("allowed") is True and status.get("denied") is not True
            decision = (allowed, str(status.get("reason") or ""))
            ttl = self._ttl_by_allowed[allowed]
        except WebhookError as error:
            log.error("Failed to make webhook authorizer request: %s", error)
        if len(self._cache) >= _CACHE_SIZE:
            self._cache.clear()
        self._cache[request_key(user, action)] = (current_world().monotonic() + max(ttl, _MIN_TTL), decision)
        return decision

    def _review(self, user: User, action: Action) -> Object:
        groups_field = "group" if self._version == "v1beta1" else "groups"
        spec: Object = {"user": user.name, groups_field: list(user.groups)}
        if user.uid:
            spec["uid"] = user.uid
        if user.extra:
            spec["extra"] = {key: list(values) for key, values in user.extra.items()}
        if action.path:
            spec["nonResourceAttributes"] = {"path": action.path, "verb": action.verb}
        else:
            fields = ("namespace", "verb", "group", "resource", "subresource", "name")
            spec["resourceAttributes"] = {field: value for field in fields if (value := getattr(action, field))}
        return {
            "apiVersion": f"authorization.k8s.io/{self._version}",
            "kind": "SubjectAccessReview",
            "metadata": {},
            "spec": spec,
            "status": {"allowed": False},
        }
