"""The attributes of a request that authorizers decide on (upstream's ``authorizer.Attributes``), and the 403 for a
denial.
"""

from collections.abc import Hashable
from dataclasses import dataclass

from minik8s.apimachinery.errors import StatusError, quote
from minik8s.apimachinery.selectors import parse_fields
from minik8s.apiserver.authentication.user import User
from minik8s.apiserver.request import Request, is_path_segment

#: These are not served on a collection, but are authorized first, so that an unauthorized user sees only 403.
_WRITES = {"PUT": "update", "PATCH": "patch"}
_WITH_SELECTOR = frozenset(("list", "watch", "deletecollection"))

#: Whether an action is allowed, and the reason.
type Decision = tuple[bool, str]
DENIED: Decision = (False, "")


@dataclass(frozen=True, slots=True)
class Action:
    """What is being authorized: a verb on a resource, with any field selector, or on a non-resource ``path``."""

    verb: str
    group: str = ""
    resource: str = ""
    subresource: str = ""
    namespace: str = ""
    name: str = ""
    path: str = ""
    field_selector: str = ""

    def selects(self, field: str) -> str | None:
        """Return the single value that the field selector requires of a field, or None."""
        if not self.field_selector:
            return None
        try:
            return parse_fields(self.field_selector).exact_match(field)
        except ValueError:
            return None  # the handler will respond with 400


def request_key(user: User, action: Action) -> Hashable:
    """Return a cache key that covers everything an authorizer may base its decision on."""
    extra = tuple((key, tuple(values)) for key, values in user.extra.items())
    return user.name, user.groups, user.uid, extra, action


def action_of(request: Request) -> Action:
    """Return the action that a request needs permission for. As upstream, a list or watch that selects one name counts
    as access to that object.
    """
    info = request.info
    if not info.is_resource:
        return Action(info.verb, path=info.path)
    verb = info.verb or _WRITES.get(request.method, "")
    name = info.name
    selector = ""
    if verb in _WITH_SELECTOR and b"fieldSelector" in request.scope["query_string"]:
        selector = request.query.get("fieldSelector", "")
    action = Action(verb, info.group, info.plural, info.subresource, info.namespace, name, field_selector=selector)
    if selector and not name and verb != "deletecollection":
        name = action.selects("metadata.name") or ""
        if is_path_segment(name):
            return Action(
                verb, info.group, info.plural, info.subresource, info.namespace, name, field_selector=selector
            )
    return action


def forbidden(user: User, action: Action, reason: str = "") -> StatusError:
    """Build upstream's 403, which names the user, the verb, the resource and its scope."""
    suffix = f": {reason}" if reason else ""
    if action.path:
        message = f"forbidden: User {quote(user.name)} cannot {action.verb} path {quote(action.path)}{suffix}"
        return StatusError(403, "Forbidden", message, {})
    resource = f"{action.resource}/{action.subresource}" if action.subresource else action.resource
    scope = f" in the namespace {quote(action.namespace)}" if action.namespace else " at the cluster scope"
    qualified = f"{action.resource}.{action.group}" if action.group else action.resource
    subject = f"{qualified} {quote(action.name)}" if action.name else qualified
    message = (
        f"{subject} is forbidden: User {quote(user.name)} cannot {action.verb} resource {quote(resource)} "
        f"in API group {quote(action.group)}{scope}{suffix}"
    )
    details: dict[str, object] = {"kind": action.resource}
    if action.name:
        details["name"] = action.name
    if action.group:
        details["group"] = action.group
    return StatusError(403, "Forbidden", message, details)
