"""The CEL ``authorizer`` library: ``authorizer.group("apps").resource("deployments").check("create").allowed()``.

As upstream, a check is so expensive that an expression can make only a few.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace

from minik8s.apimachinery.cel.errors import Budget, Failure
from minik8s.apimachinery.cel.functions import Library
from minik8s.apimachinery.cel.values import named
from minik8s.apimachinery.names import dns1123_label, dns1123_subdomain

authorization = Library()
_TYPE = "kubernetes.authorization."
_AUTHORIZER = _TYPE + "Authorizer"
_PATH = _TYPE + "PathCheck"
_GROUP = _TYPE + "GroupCheck"
_RESOURCE = _TYPE + "ResourceCheck"
_DECISION = _TYPE + "Decision"
#: As upstream: an expression can afford two checks.
_CHECK_COST = 350_000


#: Authorization attributes: ``verb``, ``group``, ``resource``, ``subresource``, ``namespace``, ``name``,
#: ``field_selector``; or ``path``.
type Action = Mapping[str, str]


@named(_AUTHORIZER)
@dataclass(frozen=True)
class Authorizer:
    """The value of the CEL variable ``authorizer``: the cluster's authorizer, bound to the requesting user.

    - ``decide(account, attributes)`` authorizes one action and returns (allowed, reason).
    - ``resource`` has the attributes of the request being admitted, for ``authorizer.requestResource``.
    - ``account``, if set, is the namespace and name of a service account to check instead of the user.
    """

    decide: Callable[[tuple[str, str] | None, Action], tuple[bool, str]]
    resource: Action
    account: tuple[str, str] | None = None

    def __getitem__(self, field: str) -> ResourceCheck:
        if field != "requestResource":
            raise KeyError(field)
        return ResourceCheck(self, self.resource)


@dataclass(frozen=True)
class _Check:
    authorizer: Authorizer
    action: Action


@named(_PATH)
class PathCheck(_Check):
    """An authorization check for a non-resource path."""


@named(_GROUP)
class GroupCheck(_Check):
    """An authorization check with an API group but no resource yet."""


@named(_RESOURCE)
class ResourceCheck(_Check):
    """An authorization check for a resource."""


@named(_DECISION)
@dataclass(frozen=True)
class Decision:
    allowed: bool
    reason: str


@authorization(f"({_AUTHORIZER}).path(string) -> {_PATH}")
def path(authorizer: Authorizer, text: str) -> PathCheck:
    if not text.strip():
        raise Failure("path must not be empty")
    return PathCheck(authorizer, {"path": text})


@authorization(f"({_AUTHORIZER}).group(string) -> {_GROUP}")
def group(authorizer: Authorizer, name: str) -> GroupCheck:
    return GroupCheck(authorizer, {"group": name})


@authorization(f"({_AUTHORIZER}).serviceAccount(string, string) -> {_AUTHORIZER}")
def service_account(authorizer: Authorizer, namespace: str, name: str) -> Authorizer:
    if dns1123_subdomain(name):
        raise Failure("Invalid service account name")
    if dns1123_label(namespace):
        raise Failure("Invalid service account namespace")
    return replace(authorizer, account=(namespace, name))


@authorization(f"({_GROUP}).resource(string) -> {_RESOURCE}")
def resource(check: GroupCheck, name: str) -> ResourceCheck:
    if not name.strip():
        raise Failure("resource must not be empty")
    return ResourceCheck(check.authorizer, {**check.action, "resource": name})


for _field in ("subresource", "namespace", "name"):
    authorization.add(
        f"({_RESOURCE}).{_field}(string) -> {_RESOURCE}",
        lambda check, text, field=_field: ResourceCheck(check.authorizer, {**check.action, field: text}),
    )
authorization.add(
    f"({_RESOURCE}).fieldSelector(string) -> {_RESOURCE}",
    lambda check, text: ResourceCheck(check.authorizer, {**check.action, "field_selector": text}),
)
# RBAC ignores labels, so a label selector has no effect.
authorization.add(f"({_RESOURCE}).labelSelector(string) -> {_RESOURCE}", lambda check, text: check)


@authorization(f"({_PATH}).check(string) -> {_DECISION}", f"({_RESOURCE}).check(string) -> {_DECISION}", metered=True)
def check(budget: Budget, request: _Check, verb: str) -> Decision:
    budget.spend(_CHECK_COST)
    authorizer = request.authorizer
    allowed, reason = authorizer.decide(authorizer.account, {**request.action, "verb": verb})
    return Decision(allowed, reason)


authorization.add(f"({_DECISION}).allowed() -> bool", lambda decision: decision.allowed)
authorization.add(f"({_DECISION}).reason() -> string", lambda decision: decision.reason)
authorization.add(f"({_DECISION}).errored() -> bool", lambda decision: False)
authorization.add(f"({_DECISION}).error() -> string", lambda decision: "")
