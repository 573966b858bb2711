"""Matches requests against FlowSchemas to find their priority level and flow."""

from collections.abc import Iterable, Sequence

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.authentication.user import User
from minik8s.apiserver.request import RequestInfo

_ACCOUNT = "system:serviceaccount:"


class FlowSchema:
    """A parsed FlowSchema. ``level`` is the name of its priority level."""

    def __init__(self, obj: Object) -> None:
        spec = obj["spec"]
        self.name = meta.name(obj)
        self.uid: str = obj["metadata"].get("uid", "")
        self.level: str = spec["priorityLevelConfiguration"]["name"]
        self.precedence: int = spec.get("matchingPrecedence", 0)
        self._method = (spec.get("distinguisherMethod") or {}).get("type")
        self._rules = spec.get("rules") or ()

    def matches(self, user: User, info: RequestInfo) -> bool:
        """Return whether any of the schema's rules covers both the user and the request."""
        field = "resourceRules" if info.is_resource else "nonResourceRules"
        for rule in self._rules:
            covers_user = any(_subject_matches(user, subject) for subject in rule.get("subjects") or ())
            if covers_user and any(_rule_matches(info, part) for part in rule.get(field) or ()):
                return True
        return False

    def distinguisher(self, user: User, info: RequestInfo) -> str:
        """Return the request's flow distinguisher: the user name, the namespace or nothing, as the schema says."""
        if self._method == "ByUser":
            return user.name
        return info.namespace if self._method == "ByNamespace" else ""


def in_order(objects: Iterable[Object], levels: Iterable[str]) -> list[FlowSchema]:
    """Return the FlowSchemas whose priority level exists, in matching order."""
    existing = frozenset(levels)
    schemas = [schema for schema in map(FlowSchema, objects) if schema.level in existing]
    return sorted(schemas, key=lambda schema: (schema.precedence, schema.name))


def _subject_matches(user: User, subject: Object) -> bool:
    kind = subject.get("kind")
    if kind == "ServiceAccount":
        account = subject.get("serviceAccount") or {}
        prefix = f"{_ACCOUNT}{account.get('namespace')}:"
        if account.get("name") == "*":
            return user.name.startswith(prefix)
        return user.name == prefix + account.get("name", "")
    if kind == "User":
        return (subject.get("user") or {}).get("name") in ("*", user.name)
    return (subject.get("group") or {}).get("name") in ("*", *user.groups)


def _rule_matches(info: RequestInfo, rule: Object) -> bool:
    """Return whether a resource or non-resource rule, whichever type fits the request, matches it."""
    if not _includes(rule.get("verbs"), info.verb):
        return False
    if not info.is_resource:
        return any(_url_matches(url, info.path) for url in rule.get("nonResourceURLs") or ())
    resource = f"{info.plural}/{info.subresource}" if info.subresource else info.plural
    if not _includes(rule.get("apiGroups"), info.group) or not _includes(rule.get("resources"), resource):
        return False
    return _includes(rule.get("namespaces"), info.namespace) if info.namespace else bool(rule.get("clusterScope"))


def _includes(values: Sequence[str] | None, value: str) -> bool:
    return values is not None and (value in values or "*" in values)


def _url_matches(url: str, path: str) -> bool:
    return url in ("*", path) or path.startswith(url.removesuffix("*").rstrip("/") + "/")
