"""Parses the ``Impersonate-*`` headers into a user, and into the ``impersonate`` actions that must be authorized."""

from collections.abc import Iterator
from dataclasses import replace
from urllib.parse import unquote

from minik8s.apimachinery import names
from minik8s.apimachinery.errors import StatusError, quote
from minik8s.apiserver.authentication.user import (
    ANONYMOUS,
    AUTHENTICATED_GROUP,
    MASTERS_GROUP,
    UNAUTHENTICATED_GROUP,
    User,
)
from minik8s.apiserver.authorization.action import Action, action_of
from minik8s.apiserver.request import Request

_AUTHENTICATION = "authentication.k8s.io"
_ACCOUNT = "system:serviceaccount:"
_NODE = "system:node:"
_NODE_NAME_EXTRA = "authentication.kubernetes.io/node-name"
_EXTRA = b"impersonate-extra-"


def wanted(request: Request) -> bool:
    """Return whether the request has any ``Impersonate-*`` header. Called for every request."""
    for name, _ in request.scope["headers"]:  # noqa: SIM110  # a generator is slower
        if name.startswith(b"impersonate-"):
            return True
    return False


def requested(request: Request) -> tuple[User, list[Action]]:
    """Return the user that the headers name, and the actions that the real user must be allowed for that.

    Raises 500, as upstream does, if groups, a UID or extras are given without a user.
    """
    name = ""
    uid = ""
    groups = list[str]()
    extra = dict[str, list[str]]()
    for header, raw in request.scope["headers"]:
        value = raw.decode("utf-8", "replace")
        if header == b"impersonate-user":
            name = name or value
        elif header == b"impersonate-uid":
            uid = uid or value
        elif header == b"impersonate-group":
            groups.append(value)
        elif header.startswith(_EXTRA):
            extra.setdefault(unquote(header[len(_EXTRA) :].decode("latin-1")).lower(), []).append(value)
    if not name:
        if not (uid or groups or extra):
            return request.user, []
        raise _missing_user_error(request.info.path, uid, groups, extra)
    return User(name, _groups(name, groups), uid, extra), _actions(name, uid, groups, extra)


def constrained(request: Request) -> Iterator[tuple[str, User, list[Action]]]:
    """Yield each mode of constrained impersonation (KEP-5284) that fits the headers: its verb, the resulting user, and
    the actions that must all be allowed.

    A mode needs ``impersonate-on:MODE:VERB`` for the request, and ``impersonate:MODE`` for the identity.
    """
    action = action_of(request)
    for mode, user, identity in _modes(request.user, *requested(request)):
        verb = f"impersonate:{mode}"
        on_request = replace(action, verb=f"impersonate-on:{mode}:{action.verb}")
        yield verb, user, [on_request, *(replace(part, verb=verb, group=_AUTHENTICATION) for part in identity)]


def _modes(caller: User, user: User, identity: list[Action]) -> Iterator[tuple[str, User, list[Action]]]:
    """Yield the name, the resulting user and the parts of the identity for each mode that can impersonate ``user``."""
    node = user.name.removeprefix(_NODE)
    is_node = user.name.startswith(_NODE) and not names.dns1123_subdomain(node)
    is_account = any(account_of(user.name))
    has_only_name = len(identity) == 1
    if is_node and has_only_name:
        node_user = User(user.name, ("system:nodes", AUTHENTICATED_GROUP))
        runs_on_node = any(account_of(caller.name)) and list(caller.extra.get(_NODE_NAME_EXTRA, ())) == [node]
        if runs_on_node:
            yield "associated-node", node_user, [Action("impersonate", resource="nodes", name="*")]
        yield "arbitrary-node", node_user, [Action("impersonate", resource="nodes", name=node)]
    elif is_account and has_only_name:
        yield "serviceaccount", user, identity
    elif not (is_node or is_account) and _is_ordinary(user):
        yield "user-info", user, identity


def _is_ordinary(user: User) -> bool:
    """Return whether a user is no superuser, has no empty group or extra, and has only extras under a domain."""
    for key, values in user.extra.items():
        domain, _, path = key.partition("/")
        if names.dns1123_subdomain(domain) or not path or "" in values:
            return False
    return MASTERS_GROUP not in user.groups and "" not in user.groups


def _missing_user_error(path: str, uid: str, groups: list[str], extra: dict[str, list[str]]) -> StatusError:
    """Build upstream's error, which prints each attribute as a Go struct with mostly empty fields."""
    attributes = [f"UID  {uid}"] if uid else []
    attributes += [f"Group  {group}" for group in groups]
    attributes += [f"UserExtra  {key}" for key in extra]
    listed = " ".join(f"{{{attribute}    }}" for attribute in attributes)
    message = f"Internal Server Error: {quote(path)}: requested [{listed}] without impersonating a user"
    return StatusError(500, "InternalError", message)


def _actions(name: str, uid: str, groups: list[str], extra: dict[str, list[str]]) -> list[Action]:
    namespace, account = account_of(name)
    user_action = Action("impersonate", resource="users", name=name)
    if account:
        user_action = Action("impersonate", resource="serviceaccounts", namespace=namespace, name=account)
    actions = [user_action, *(Action("impersonate", resource="groups", name=group) for group in groups)]
    actions += [
        Action("impersonate", _AUTHENTICATION, "userextras", key, name=value)
        for key, values in extra.items()
        for value in values
    ]
    if uid:
        actions.append(Action("impersonate", _AUTHENTICATION, "uids", name=uid))
    return actions


def account_of(name: str) -> tuple[str, str]:
    """Return the namespace and name in a service account's user name; both are empty for any other user."""
    if not name.startswith(_ACCOUNT):
        return "", ""
    namespace, _, account = name.removeprefix(_ACCOUNT).partition(":")
    if names.dns1123_label(namespace) or names.dns1123_subdomain(account):
        return "", ""
    return namespace, account


def _groups(name: str, requested_groups: list[str]) -> list[str]:
    """Return an impersonated user's groups: those given or a service account's defaults, plus ``system:authenticated``
    or ``system:unauthenticated``.
    """
    namespace, account = account_of(name)
    groups = list(requested_groups)
    if account and not requested_groups:
        groups = ["system:serviceaccounts", f"system:serviceaccounts:{namespace}"]
    if name == ANONYMOUS:
        return groups if UNAUTHENTICATED_GROUP in groups else [*groups, UNAUTHENTICATED_GROUP]
    if AUTHENTICATED_GROUP not in groups and UNAUTHENTICATED_GROUP not in groups:
        groups.append(AUTHENTICATED_GROUP)
    return groups
