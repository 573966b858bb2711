"""Parses the ``Impersonate-*`` headers into a user, and into the ``impersonate`` actions that must be authorized."""

from urllib.parse import unquote

from minik8s.apimachinery import names
from minik8s.apimachinery.errors import StatusError, quote
from minik8s.apiserver.authentication.user import ANONYMOUS, AUTHENTICATED_GROUP, UNAUTHENTICATED_GROUP, User
from minik8s.apiserver.authorization.action import Action
from minik8s.apiserver.request import Request

_AUTHENTICATION = "authentication.k8s.io"
_ACCOUNT = "system:serviceaccount:"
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
