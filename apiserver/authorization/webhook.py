"""``--authorization-mode=Webhook``: another server is asked with a SubjectAccessReview what our own rules do not allow.

Deciding is synchronous everywhere, for it happens several times in a request. Where an answer is not known yet, ``Undecided`` is raised:
the request is dropped where it stands (nothing is written before all is decided), the server is asked, and the request begins anew.
"""

import logging
from collections.abc import Awaitable, Callable
from typing import Any, TypeVar

from minik8s.apimachinery.meta import Object
from minik8s.apiserver.authorization.action import Action
from minik8s.apiserver.genericwebhook import GenericWebhook, WebhookError
from minik8s.apiserver.options import Options
from minik8s.apiserver.user import User
from minik8s.componentbase.world import here

log = logging.getLogger(__name__)
T = TypeVar("T")
_KNOWN_AT_MOST = 8192
#: An answer has to count until the request that asked for it has begun anew; so long does the lack of one count, too.
_LEAST_SECONDS = 1.0
#: Long enough for any request to end.
_GIVEN_UP_SECONDS = 60.0
_FLAG = "--authorization-webhook-config-file"
VERSIONS = ("v1beta1", "v1")


class Undecided(BaseException):
    """Not known yet, until ``ask`` was awaited. No ``Exception``, so that nobody takes it for a refusal on its way up.

    ``refuse`` settles it without an answer. ``key`` tells questions apart.
    """

    def __init__(self, key: Any, ask: Callable[[], Awaitable[None]], refuse: Callable[[], None]) -> None:
        super().__init__()
        self.key, self.ask, self.refuse = key, ask, refuse


class AuthorizationWebhook:
    """Raises ValueError for options that cannot be used."""

    def __init__(self, options: Options) -> None:
        if not options.authorization_webhook_config_file:
            raise ValueError(f"{_FLAG}: the mode Webhook needs it")
        self._version = options.authorization_webhook_version
        if self._version not in VERSIONS:
            raise ValueError(f"--authorization-webhook-version: {self._version!r} is not one of {', '.join(VERSIONS)}")
        self._server = GenericWebhook(_FLAG, options.authorization_webhook_config_file)
        self._seconds = {
            True: options.authorization_webhook_cache_authorized_ttl,
            False: options.authorization_webhook_cache_unauthorized_ttl,
        }
        self._known: dict[Any, tuple[float, bool, str]] = {}

    def decide(self, user: User, action: Action) -> tuple[bool, str]:
        """Whether the user may, and why. Raises Undecided."""
        extra = tuple((key, tuple(values)) for key, values in user.extra.items())
        key = (user.name, user.groups, user.uid, extra, action)
        until, allowed, reason = self._known.get(key, (0.0, False, ""))
        if until <= here().monotonic():
            raise Undecided(key, lambda: self._ask(key, user, action), lambda: self._keep(key, _GIVEN_UP_SECONDS))
        return allowed, reason

    async def _ask(self, key: Any, user: User, action: Action) -> None:
        seconds, allowed, reason = 0.0, False, ""
        try:
            status = (await self._server.post(self._review(user, action))).get("status") or {}
            allowed = status.get("allowed") is True and status.get("denied") is not True
            reason, seconds = str(status.get("reason") or ""), self._seconds[allowed]
        except WebhookError as error:
            log.error("Failed to make webhook authorizer request: %s", error)
        self._keep(key, max(seconds, _LEAST_SECONDS), allowed, reason)

    def _keep(self, key: Any, seconds: float, allowed: bool = False, reason: str = "") -> None:
        if len(self._known) >= _KNOWN_AT_MOST:
            self._known.clear()
        self._known[key] = (here().monotonic() + seconds, allowed, reason)

    def _review(self, user: User, action: Action) -> Object:
        spec: Object = {"user": user.name, "group" if self._version == "v1beta1" else "groups": list(user.groups)}
        if user.uid:
            spec["uid"] = user.uid
        if user.extra:
            spec["extra"] = {key: list(values) for key, values in user.extra.items()}
        if action.path:
            spec["nonResourceAttributes"] = {"path": action.path, "verb": action.verb}
        else:
            asked = ("namespace", "verb", "group", "resource", "subresource", "name")
            spec["resourceAttributes"] = {field: value for field in asked if (value := getattr(action, field))}
        return {
            "apiVersion": f"authorization.k8s.io/{self._version}",
            "kind": "SubjectAccessReview",
            "metadata": {},
            "spec": spec,
            "status": {"allowed": False},
        }


async def settled(step: Callable[[], Awaitable[T]]) -> T:
    """What ``step`` returns, which begins anew as often as something has to be asked first.

    A question that comes again has lost its answer while others were asked: the server is away, and the answer is no.
    """
    asked: set[Any] = set()
    while True:
        try:
            return await step()
        except Undecided as found:
            question = found
        if question.key in asked:
            question.refuse()
        else:
            asked.add(question.key)
            await question.ask()
