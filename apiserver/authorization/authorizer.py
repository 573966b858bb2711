"""The union authorizer: tries the configured modes in order, and allows a request if any of them does.

As upstream, members of ``system:masters`` are always allowed, so that they can repair broken roles.

An ``Action`` is a verb on a resource or on a path. A ``Decision`` is the pair ``(allowed, reason)``.
``await sliced(function)`` calls a function, and lets other requests run in between if it takes long.
"""

from collections.abc import Callable, Hashable, Iterator
from contextvars import ContextVar
from typing import TYPE_CHECKING, Any, override

from minik8s.apimachinery import errors, v1
from minik8s.apimachinery.resources import lookup
from minik8s.apiserver.authentication.user import ANONYMOUS, MASTERS_GROUP, User
from minik8s.apiserver.authorization import action as actions
from minik8s.apiserver.authorization.action import DENIED, Action, Decision, forbidden, request_key
from minik8s.apiserver.authorization.node import NodeAuthorizer, PodGraph, References, node_name, references
from minik8s.apiserver.authorization.rbac import GROUP, Rbac
from minik8s.apiserver.cacher import Cacher
from minik8s.apiserver.cacher.entry import Change
from minik8s.apiserver.cacher.index import NODE_NAME
from minik8s.apiserver.cacher.resource_cache import ResourceCache
from minik8s.apiserver.request import Request
from minik8s.apiserver.timeslice import set_direct, sliced

if TYPE_CHECKING:
    from minik8s.apiserver.authorization.webhook import AuthorizationWebhook

#: Paths that anyone may read, as in upstream's ``system:public-info-viewer``.
_PUBLIC_PATHS = frozenset(("/healthz", "/livez", "/readyz", "/version", "/version/"))
MODES = ("AlwaysAllow", "AlwaysDeny", "Node", "RBAC", "Webhook")
_ALL_RULES: v1.SubjectRulesReviewStatus = {
    "resourceRules": [{"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"]}],
    "nonResourceRules": [{"verbs": ["*"], "nonResourceURLs": ["*"]}],
    "incomplete": False,
}


def is_public(request: Request) -> bool:
    """Return whether the request reads a health or version path that needs no permission."""
    return request.info.path in _PUBLIC_PATHS and request.info.verb == "get"


#: The resolution that the current task is in. Several may be suspended between time slices.
_resolving: ContextVar[_Resolution | None] = ContextVar("authorization resolution", default=None)


class Authorizer:
    """Decides whether a user may perform an action, by trying each mode of ``--authorization-mode``.

    ``rbac`` indexes roles and bindings, and ``pods`` indexes pods by node. The watch cache keeps them current in
    RBAC and Node mode respectively; otherwise they are empty. ``webhook`` is given in Webhook mode, and is consulted
    last.
    """

    def __init__(self, modes: tuple[str, ...], cacher: Cacher, webhook: AuthorizationWebhook | None = None) -> None:
        unknown = [mode for mode in modes if mode not in MODES]
        if unknown:
            raise ValueError(
                f"--authorization-mode: {', '.join(unknown)} is not supported, only {', '.join(MODES)} are"
            )
        if len(set(modes)) != len(modes):
            raise ValueError(f"--authorization-mode: {','.join(modes)} has a mode more than once")
        if "Webhook" in modes[:-1]:
            raise ValueError("--authorization-mode: Webhook must come last")
        self.modes = modes
        self._webhook = webhook
        self.rbac = Rbac()
        self.pods = PodGraph()
        self._cacher = cacher
        self._always_allow = "AlwaysAllow" in modes
        self._node: NodeAuthorizer | None = None
        if self.uses_roles:
            self._follow_rbac()
        if "Node" in modes:
            # A large table, not needed in every mode.
            from minik8s.apiserver.authorization.defaults import node_rules  # noqa: PLC0415

            self.pods = _CachedPodGraph(_cache(cacher, "", "pods"))
            self._node = NodeAuthorizer(self.pods, self._read, node_rules())

    @property
    def has_webhook(self) -> bool:
        """Return whether an authorization webhook is configured."""
        return self._webhook is not None

    @property
    def uses_roles(self) -> bool:
        return "RBAC" in self.modes

    @property
    def restricts_nodes(self) -> bool:
        return self._node is not None

    # --- deciding

    async def authorize(self, user: User, action: Action) -> Decision:
        """Return whether the action is allowed and why, calling the webhook if no other mode allows it."""
        if self._webhook is not None and not self._allows_locally(user, action):
            await self._webhook.authorize(user, action)
        return self.decide(user, action)

    async def permits(self, user: User, action: Action) -> bool:
        """Return whether the action is allowed, calling the webhook if no other mode allows it."""
        if self._allows_locally(user, action):
            return True
        return self._webhook is not None and (await self._webhook.authorize(user, action))[0]

    async def require(self, user: User, action: Action) -> None:
        """Raise 403 unless the action is allowed."""
        if not await self.permits(user, action):
            raise forbidden(user, action, self.decide(user, action)[1])

    async def resolve[T](self, function: Callable[[], T]) -> T:
        """Run code that calls ``allows`` or ``decide``, such as CEL, in time slices and with the webhook's decisions.

        If the code needs a decision that is not cached, its outcome is discarded and it is run again once the webhook
        has answered. It must therefore have no side effects.
        """
        set_direct(False)  # an expression can take long on a small object
        if self._webhook is None:
            return await sliced(function)
        resolution = _Resolution()
        while True:
            token = _resolving.set(resolution)
            resolution.missing = None
            try:
                result = await sliced(function)
                if resolution.missing is None:
                    return result
            except Exception:
                if resolution.missing is None:
                    raise
            finally:
                _resolving.reset(token)
            user, action = resolution.missing
            resolution.decisions[request_key(user, action)] = await self._webhook.authorize(user, action)

    def check(self, request: Request) -> None:
        """Raise 403 unless the request is allowed, or 401 if it is anonymous. Uses only cached webhook decisions."""
        user = request.user
        if user.name == ANONYMOUS:
            if is_public(request) or self.rbac.allows(user, actions.action_of(request)):
                return
            raise errors.unauthorized()
        if self._always_allow or MASTERS_GROUP in user.groups:
            return
        action = actions.action_of(request)
        if not self.allows(user, action) and not is_public(request):
            raise forbidden(user, action, self.decide(user, action)[1])

    def allows(self, user: User, action: Action) -> bool:
        """Return whether the action is allowed. Uses only cached webhook decisions: see ``permits`` and ``resolve``."""
        return self._allows_locally(user, action) or self._webhook_decision(user, action)[0]

    def decide(self, user: User, action: Action) -> Decision:
        """Return whether the action is allowed and why. Uses only cached webhook decisions: see ``authorize``."""
        if MASTERS_GROUP in user.groups or (self._always_allow and user.name != ANONYMOUS):
            return True, ""
        reasons: list[str] = []
        for mode in (self._node and self._node.decide, self.rbac.decide, self._webhook_decision):
            allowed, reason = mode(user, action) if mode else DENIED
            if allowed:
                return True, reason
            if reason:
                reasons.append(reason)
        if self.modes == ("AlwaysDeny",):
            return False, "Everything is forbidden."
        return False, "\n".join(reasons)

    def _allows_locally(self, user: User, action: Action) -> bool:
        if MASTERS_GROUP in user.groups or (self._always_allow and user.name != ANONYMOUS):
            return True
        return (self._node is not None and self._node.decide(user, action)[0]) or self.rbac.allows(user, action)

    def _webhook_decision(self, user: User, action: Action) -> Decision:
        if self._webhook is None:
            return DENIED
        resolution = _resolving.get()
        if resolution is None:
            return self._webhook.decide(user, action)
        decision = resolution.decisions.get(request_key(user, action)) or self._webhook.cached(user, action)
        if decision is None:
            resolution.missing = resolution.missing or (user, action)
        return decision or DENIED

    def rules(self, user: User, namespace: str) -> v1.SubjectRulesReviewStatus:
        """Return the user's rules in a namespace, as the status of a ``SelfSubjectRulesReview``."""
        if self._always_allow and user.name != ANONYMOUS:
            return _ALL_RULES
        rules = self.rbac.rules_for(user, namespace)
        status: v1.SubjectRulesReviewStatus = {
            "resourceRules": [rule.json() for rule in rules if rule.resources],
            "nonResourceRules": [rule.json() for rule in rules if rule.urls],
            "incomplete": False,
        }
        if self._node is not None and node_name(user) is not None:
            status["incomplete"] = True
            status["evaluationError"] = "node authorizer does not support user rule resolution"
        if self._webhook is not None:
            status["incomplete"] = True
            status["evaluationError"] = "webhook authorizer does not support user rule resolution"
        return status

    # --- tracking the watch cache

    def _follow_rbac(self) -> None:
        rbac = self.rbac
        self._cacher.on_expiry.append(rbac.clear_decisions)
        for plural in ("roles", "clusterroles"):
            _follow(_cache(self._cacher, GROUP, plural), _IndexUpdater(rbac.put_role, rbac.remove_role))
        for plural in ("rolebindings", "clusterrolebindings"):
            _follow(_cache(self._cacher, GROUP, plural), _IndexUpdater(rbac.put_binding, rbac.remove_binding))

    def _read(self, plural: str, key: str) -> Any:
        groups = {
            "volumeattachments": "storage.k8s.io",
            "resourceslices": "resource.k8s.io",
            "podcertificaterequests": "certificates.k8s.io",
        }
        cache = _cache(self._cacher, groups.get(plural, ""), plural)
        entry = cache.get(key)
        return None if entry is None else cache.codec.decode_body(entry.body)


class _CachedPodGraph(PodGraph):
    """A pod graph that reads the watch cache's index by node, and decodes a pod only when its node asks."""

    def __init__(self, cache: ResourceCache) -> None:
        super().__init__()
        self._cache = cache
        self._decoded: dict[str, tuple[str, References]] = {}  # by pod key: its node and references
        cache.listeners.append(self._changed)

    def _changed(self, change: Change | None) -> None:
        if change is None:  # the cache has listed everything again
            self._decoded.clear()
        else:
            self._decoded.pop(change.key, None)

    @override
    def runs(self, node: str, namespace: str, name: str) -> bool:
        entry = self._cache.get(f"{namespace}/{name}")
        return entry is not None and self._cache.attributes(entry).fields[NODE_NAME] == node

    @override
    def references(self, node: str, load: Any) -> Iterator[tuple[str, References]]:
        for entry in self._cache.entries("", (NODE_NAME, node)):
            if entry.key not in self._decoded:
                pod = load(entry.key)
                self._decoded[entry.key] = pod["spec"].get("nodeName", ""), references(pod)
            node_of_pod, referenced = self._decoded[entry.key]
            if node_of_pod == node:
                yield entry.key.partition("/")[0], referenced


class _Resolution:
    """The state of one ``Authorizer.resolve`` call, which reruns a function until it has all the webhook decisions that
    it needs.

    ``decisions`` keeps those fetched so far, so that none expires between attempts. ``missing`` is the first user
    and action for which the current attempt had no decision.
    """

    def __init__(self) -> None:
        self.decisions: dict[Hashable, Decision] = {}
        self.missing: tuple[User, Action] | None = None


class _IndexUpdater:
    """Applies a watch cache's changes to an index through its ``put`` and ``remove`` functions."""

    def __init__(self, put: Any, remove: Any) -> None:
        self._put = put
        self._remove = remove

    def __call__(self, cache: ResourceCache, key: str, exists: bool) -> None:
        entry = cache.get(key) if exists else None
        namespace, _, name = key.rpartition("/")
        self._remove((namespace, name))  # first, so that the old version grants nothing if ``put`` raises
        if entry is not None:
            self._put(cache.codec.decode_body(entry.body))


def _follow(cache: ResourceCache, on_change: Any) -> None:
    """Call ``on_change(cache, key, exists)`` whenever an object in the cache is added, updated or deleted."""
    known_keys: set[str] = set()

    def listen(change: Change | None) -> None:
        if change is not None:
            exists = change.entry is not None
            if exists:
                known_keys.add(change.key)
            else:
                known_keys.discard(change.key)
            on_change(cache, change.key, exists)
            return
        listed_keys = {entry.key for entry in cache.entries()}
        for key in known_keys - listed_keys:
            on_change(cache, key, False)
        for key in listed_keys:
            on_change(cache, key, True)
        known_keys.clear()
        known_keys.update(listed_keys)

    cache.listeners.append(listen)


def _cache(cacher: Cacher, group: str, plural: str) -> ResourceCache:
    resource = lookup(group, "v1", plural)
    assert resource is not None, f"{plural} is a row of the resource table"
    return cacher.cache(resource)
