"""The RBAC authorizer: an index of roles and bindings by subject. Upstream: ``plugin/pkg/auth/authorizer/rbac``.

The watch cache updates the index. A user's rules in a namespace, and each decision, are cached until any role or
binding changes, which is rare compared to requests.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field

from minik8s.apimachinery import v1
from minik8s.apimachinery.errors import quote
from minik8s.apiserver.authentication.user import User
from minik8s.apiserver.authorization.action import Action
from minik8s.apiserver.authorization.rules import Rule

GROUP = "rbac.authorization.k8s.io"
#: ``(namespace, name)``; the namespace of a ClusterRole and a ClusterRoleBinding is empty.
type Key = tuple[str, str]
#: ``("User", name)`` or ``("Group", name)``. A service account is indexed by its user name.
type Subject = tuple[str, str]
#: A user's name and groups.
type _Identity = tuple[str, tuple[str, ...]]

#: Cache limits: users, and decisions per user.
_MAX_USERS = 4096
_MAX_DECISIONS = 4096


@dataclass(frozen=True, slots=True)
class Binding:
    """A parsed role binding. ``subjects`` maps each subject to its description in upstream's reasons."""

    key: Key
    role_kind: str
    role: Key
    subjects: dict[Subject, str]

    def describe(self, subject: Subject) -> str:
        namespace, name = self.key
        kind = "RoleBinding" if namespace else "ClusterRoleBinding"
        qualified_name = f"{name}/{namespace}" if namespace else name
        return f"{kind} {quote(qualified_name)} of {self.role_kind} {quote(self.role[1])} to {self.subjects[subject]}"

    @property
    def role_not_found(self) -> str:
        """Upstream's message for a binding whose role does not exist."""
        return f"{self.role_kind.lower()}.{GROUP} {quote(self.role[1])} not found"


def binding_of(obj: v1.RoleBinding) -> Binding:
    metadata = obj["metadata"]
    role_ref = obj["roleRef"]
    namespace = metadata.get("namespace") or ""
    subjects: dict[Subject, str] = {}
    for subject in obj.get("subjects") or ():
        kind = subject.get("kind", "")
        name = subject.get("name", "")
        if kind in ("User", "Group"):
            subjects.setdefault((kind, name), f"{kind} {quote(name)}")
        elif kind == "ServiceAccount":
            account_namespace = subject.get("namespace") or namespace
            if account_namespace:
                user_name = f"system:serviceaccount:{account_namespace}:{name}"
                subjects.setdefault(("User", user_name), f"{kind} {quote(f'{name}/{account_namespace}')}")
    kind = role_ref.get("kind", "")
    role = (namespace if kind == "Role" else "", role_ref.get("name", ""))
    return Binding((namespace, metadata["name"]), kind, role, subjects)


@dataclass(slots=True)
class _UserRules:
    """A user's rules in one namespace or cluster-wide, with the cached decisions derived from them."""

    rules: tuple[Rule, ...]
    decisions: dict[tuple[str, str, str, str], bool | frozenset[str]] = field(default_factory=dict)

    def allows(self, action: Action) -> bool:
        """Return whether the rules allow the action. ``decisions`` caches True, False, or the object names that are
        allowed.
        """
        access = (action.verb, action.group, action.resource, action.subresource)
        decision = self.decisions.get(access)
        if decision is None:
            decision = self._decide(access)
            if len(self.decisions) >= _MAX_DECISIONS:
                self.decisions.clear()
            self.decisions[access] = decision
        return decision if isinstance(decision, bool) else action.name in decision

    def _decide(self, access: tuple[str, str, str, str]) -> bool | frozenset[str]:
        names: set[str] = set()
        for rule in self.rules:
            if rule.matches_resource(*access):
                if not rule.names:
                    return True
                names.update(rule.names)
        return frozenset(names) if names else False


class Rbac:
    """The index of roles and bindings, and the decisions based on it. Only ``put_*`` and ``remove_*`` change it."""

    def __init__(self) -> None:
        self._roles: dict[Key, tuple[Rule, ...]] = {}
        self._bindings: dict[Key, Binding] = {}
        self._by_subject: dict[Subject, dict[str, dict[Key, Binding]]] = {}
        self._user_rules: dict[tuple[_Identity, str], _UserRules] = {}

    # --- changes

    def clear_decisions(self) -> None:
        """Drop the cached rules and decisions of all users."""
        self._user_rules.clear()

    def put_role(self, obj: v1.Role) -> None:
        metadata = obj["metadata"]
        rules = tuple(Rule.from_json(r) for r in obj.get("rules") or ())
        self._roles[metadata.get("namespace") or "", metadata["name"]] = rules
        self._user_rules.clear()

    def remove_role(self, key: Key) -> None:
        self._roles.pop(key, None)
        self._user_rules.clear()

    def put_binding(self, obj: v1.RoleBinding) -> None:
        binding = binding_of(obj)
        self.remove_binding(binding.key)
        self._bindings[binding.key] = binding
        for subject in binding.subjects:
            self._by_subject.setdefault(subject, {}).setdefault(binding.key[0], {})[binding.key] = binding

    def remove_binding(self, key: Key) -> None:
        self._user_rules.clear()
        binding = self._bindings.pop(key, None)
        for subject in binding.subjects if binding is not None else ():
            by_namespace = self._by_subject[subject]
            del by_namespace[key[0]][key]
            if not by_namespace[key[0]]:
                del by_namespace[key[0]]
            if not by_namespace:
                del self._by_subject[subject]

    # --- reading

    def role(self, key: Key) -> tuple[Rule, ...] | None:
        """Return a role's rules, or None if it does not exist."""
        return self._roles.get(key)

    def bindings_for(self, user: User, namespace: str) -> Iterator[tuple[Binding, Subject]]:
        """Yield the bindings that apply to a user, each with its first matching subject: cluster-wide ones first,
        sorted by name.
        """
        subjects = set(_subjects(user))
        for scope in ("", namespace) if namespace else ("",):
            matches: dict[Key, Binding] = {}
            for subject in subjects:
                matches |= self._by_subject.get(subject, {}).get(scope, {})
            for key in sorted(matches):
                binding = matches[key]
                yield binding, next(subject for subject in binding.subjects if subject in subjects)

    def rules_for(self, user: User, namespace: str) -> tuple[Rule, ...]:
        """Return all of a user's rules in a namespace, or the cluster-wide ones if ``namespace`` is empty."""
        return self._rules_of(user, namespace).rules

    def allows(self, user: User, action: Action) -> bool:
        user_rules = self._rules_of(user, action.namespace)
        if action.path:
            return any(rule.allows_path(action.verb, action.path) for rule in user_rules.rules)
        return user_rules.allows(action)

    def decide(self, user: User, action: Action) -> tuple[bool, str]:
        """Return the decision with upstream's reason: the binding that allowed it, or the roles that were not found."""
        missing_roles: list[str] = []
        for binding, subject in self.bindings_for(user, action.namespace):
            rules = self._roles.get(binding.role)
            if rules is None:
                missing_roles.append(binding.role_not_found)
            elif _any_allows(rules, action):
                return True, f"RBAC: allowed by {binding.describe(subject)}"
        return False, f"RBAC: {aggregate(missing_roles)}" if missing_roles else ""

    def _rules_of(self, user: User, namespace: str) -> _UserRules:
        key = ((user.name, user.groups), namespace)
        user_rules = self._user_rules.get(key)
        if user_rules is None:
            roles = (self._roles.get(binding.role, ()) for binding, _ in self.bindings_for(user, namespace))
            user_rules = _UserRules(tuple(dict.fromkeys(rule for role in roles for rule in role)))
            if len(self._user_rules) >= _MAX_USERS:
                self._user_rules.clear()
            self._user_rules[key] = user_rules
        return user_rules


def _subjects(user: User) -> list[Subject]:
    return [("User", user.name), *(("Group", group) for group in user.groups)]


def _any_allows(rules: Iterable[Rule], action: Action) -> bool:
    if action.path:
        return any(rule.allows_path(action.verb, action.path) for rule in rules)
    access = (action.verb, action.group, action.resource, action.subresource, action.name)
    return any(rule.allows(*access) for rule in rules)


def aggregate(messages: list[str]) -> str:
    """Join error messages as Go's ``Aggregate`` does: deduplicated, and in brackets if there are several."""
    unique = list(dict.fromkeys(messages))
    return unique[0] if len(unique) == 1 else f"[{', '.join(unique)}]"
