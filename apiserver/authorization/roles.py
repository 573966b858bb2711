"""Compact constructors for writing the tables of default roles and bindings."""

from typing import NamedTuple

from minik8s.apiserver.authorization.rules import Rule

READ = "get list watch"
WRITE = "create delete deletecollection patch update"
READ_WRITE = f"{READ} {WRITE}"
_AGGREGATE = "rbac.authorization.k8s.io/aggregate-to-"


class Role(NamedTuple):
    """A default ClusterRole, or a Role if it has a namespace.

    ``aggregate_to`` names the role that this one is aggregated into: ``view`` gives it the label ``aggregate-to-view``.
    ``aggregates`` makes this an aggregated role, which selects the roles with the label of that name.
    """

    name: str
    rules: tuple[Rule, ...] = ()
    namespace: str = ""
    aggregate_to: str = ""
    aggregates: str = ""

    @property
    def labels(self) -> dict[str, str]:
        return {_AGGREGATE + self.aggregate_to: "true"} if self.aggregate_to else {}

    @property
    def selector(self) -> dict[str, str]:
        return {_AGGREGATE + self.aggregates: "true"} if self.aggregates else {}


class RoleBinding(NamedTuple):
    """A ClusterRoleBinding, or a RoleBinding if it has a namespace. Subjects are ``User:name``, ``Group:name`` or
    ``namespace/serviceaccount``.
    """

    role: str
    subjects: tuple[str, ...] = ()
    namespace: str = ""
    name: str = ""


def may(verbs: str, resources: str, groups: str = "core", names: str = "") -> Rule:
    """Build a rule from space-separated lists, sorted as upstream's builder sorts them. ``core`` means the core API
    group.
    """
    api_groups = tuple("" if group == "core" else group for group in groups.split())
    return Rule(_sorted(verbs), tuple(sorted(api_groups)), _sorted(resources), _sorted(names))


def may_get(urls: str) -> Rule:
    """Build a rule that allows GET on space-separated non-resource URLs."""
    return Rule(("get",), urls=_sorted(urls))


def _sorted(words: str) -> tuple[str, ...]:
    return tuple(sorted(words.split()))


EVENTS = may("create patch update", "events", "core events.k8s.io")
