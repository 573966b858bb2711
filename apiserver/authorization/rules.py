"""Pure functions on RBAC policy rules: matching, coverage of one rule set by another, and formatting for errors.

``*``, ``*/scale``, ``resourceNames`` and a trailing ``*`` in URLs mean what they mean upstream.
"""

import itertools
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import NamedTuple

from minik8s.apimachinery.errors import quote
from minik8s.apimachinery.meta import Object


class Rule(NamedTuple):
    """An RBAC ``PolicyRule``, for either resources or non-resource URLs."""

    verbs: tuple[str, ...]
    groups: tuple[str, ...] = ()
    resources: tuple[str, ...] = ()
    names: tuple[str, ...] = ()
    urls: tuple[str, ...] = ()

    @classmethod
    def of(cls, obj: Object) -> "Rule":
        """Build a rule from its JSON form."""
        fields = ("verbs", "apiGroups", "resources", "resourceNames", "nonResourceURLs")
        return cls(*(tuple(obj.get(field) or ()) for field in fields))

    def json(self) -> Object:
        """Return the rule's JSON form, omitting empty fields except ``verbs``."""
        pairs = (("apiGroups", self.groups), ("resources", self.resources), ("resourceNames", self.names))
        obj: Object = {field: list(values) for field, values in pairs if values}
        if self.urls:
            obj["nonResourceURLs"] = list(self.urls)
        obj["verbs"] = list(self.verbs)
        return obj

    def matches_resource(self, verb: str, group: str, resource: str, subresource: str) -> bool:
        """Return whether the rule matches the verb, group and resource, ignoring ``resourceNames``."""
        verbs = self.verbs
        groups = self.groups
        if verb not in verbs and "*" not in verbs:
            return False
        if group not in groups and "*" not in groups:
            return False
        resources = self.resources
        if "*" in resources:
            return True
        if not subresource:
            return resource in resources
        return f"{resource}/{subresource}" in resources or f"*/{subresource}" in resources

    def allows(self, verb: str, group: str, resource: str, subresource: str, name: str) -> bool:
        named = not self.names or name in self.names
        return named and self.matches_resource(verb, group, resource, subresource)

    def allows_path(self, verb: str, path: str) -> bool:
        if verb not in self.verbs and "*" not in self.verbs:
            return False
        return any(_url_covers(url, path) for url in self.urls)


def _url_covers(url: str, path: str) -> bool:
    return url in ("*", path) or (url.endswith("*") and path.startswith(url.rstrip("*")))


# --- escalation: whether held rules cover granted rules ---


#: A rule with a thousand groups, resources and verbs expands to a billion permissions, so the missing ones are reported
#: only up to this many characters.
_MAX_REPORTED = 1 << 18


def missing(held: Iterable[Rule], wanted: Iterable[Rule]) -> list[Rule]:
    """Return the permissions in ``wanted`` that no rule in ``held`` covers, truncated if there are very many.

    Each is one verb on one resource, group and name, or one verb on one URL.
    """
    holdings = _RuleIndex(held)
    found = list[Rule]()
    room = _MAX_REPORTED
    for rule in dict.fromkeys(wanted):
        place = {verb: i for i, verb in enumerate(rule.verbs)}
        lacking: list[Rule] = []
        for part in holdings.lacking(rule):
            lacking.append(part)
            room -= sum(len(text) for values in part for text in values)
            if room < 0:
                break
        found += sorted(lacking, key=lambda part: place[part.verbs[0]])
        if room < 0:
            break
    return found


class _RuleIndex:
    """An index of the RBAC rules that a user holds, for finding which requested permissions none of them grants.

    Each rule gets one bit. Each verb, group, resource and name maps to the bitmask of the rules that mention it, so
    a permission is held if its four masks share a bit. Requested values with the same mask are checked together,
    however many there are.
    """

    def __init__(self, held: Iterable[Rule]) -> None:
        self._bits: tuple[dict[str, int], ...] = tuple({} for _ in Rule._fields)
        self._unnamed = 0
        for i, own in enumerate(dict.fromkeys(held)):
            for bits, values in zip(self._bits, own, strict=True):
                for value in values:
                    bits[value] = bits.get(value, 0) | 1 << i
            if not own.names:
                self._unnamed |= 1 << i

    def lacking(self, wanted: Rule) -> Iterator[Rule]:
        verbs, groups, resources, names, urls = self._bits
        acting = _group_by_mask(wanted.verbs, lambda verb: _union_mask(verbs, verb, "*"))
        named = _group_by_mask(wanted.names, lambda name: names.get(name, 0) | self._unnamed) or {self._unnamed: [""]}
        what = (
            _group_by_mask(wanted.groups, lambda group: _union_mask(groups, group, "*")),
            _group_by_mask(
                wanted.resources, lambda resource: _union_mask(resources, resource, "*", _any_owner(resource))
            ),
            acting,
            named,
        )
        for (a, some_groups), (b, some_resources), (c, some_verbs), (d, some_names) in _combinations(what):
            if not a & b & c & d:
                for group, resource, verb, name in itertools.product(
                    some_groups, some_resources, some_verbs, some_names
                ):
                    yield Rule((verb,), (group,), (resource,), (name,) if name else ())
        paths = _group_by_mask(
            wanted.urls, lambda url: _union_mask(urls, *(own for own in urls if _url_covers(own, url)))
        )
        for (a, some_urls), (b, some_verbs) in _combinations((paths, acting)):
            if not a & b:
                yield from (Rule((verb,), urls=(url,)) for url, verb in itertools.product(some_urls, some_verbs))


_Alike = dict[int, list[str]]


def _group_by_mask(values: Iterable[str], speaking: Callable[[str], int]) -> _Alike:
    """Group values by the bitmask of the rules that match them."""
    found: _Alike = {}
    for value in dict.fromkeys(values):
        found.setdefault(speaking(value), []).append(value)
    return found


def _combinations(kinds: Iterable[_Alike]) -> Iterator[tuple[tuple[int, list[str]], ...]]:
    return itertools.product(*(kind.items() for kind in kinds))


def _union_mask(bits: dict[str, int], *values: str) -> int:
    found = 0
    for value in values:
        found |= bits.get(value, 0)
    return found


def _any_owner(resource: str) -> str:
    """Return the wildcard that matches a subresource, such as ``*/scale`` for ``deployments/scale``."""
    _, slash, subresource = resource.partition("/")
    return f"*/{subresource}" if slash else resource


def compact(parts: Iterable[Rule]) -> list[Rule]:
    """Merge resource permissions that differ only in their verb."""
    merged: dict[Rule, list[str]] = {}
    alone: list[Rule] = []
    for part in parts:
        if part.urls:
            alone.append(part)
        else:
            merged.setdefault(part._replace(verbs=()), []).extend(part.verbs)
    return alone + [rule._replace(verbs=tuple(dict.fromkeys(verbs))) for rule, verbs in merged.items()]


def describe(rule: Rule) -> str:
    """Format a rule as upstream does: ``{APIGroups:["apps"], Resources:["deployments"], Verbs:["get" "list"]}``."""
    pairs = (
        ("APIGroups", rule.groups),
        ("Resources", rule.resources),
        ("NonResourceURLs", rule.urls),
        ("ResourceNames", rule.names),
        ("Verbs", rule.verbs),
    )
    return "{" + ", ".join(f"{label}:{quoted(values)}" for label, values in pairs if values) + "}"


def quoted(values: Sequence[str]) -> str:
    """Format a list of strings as Go's ``%q`` does."""
    return "[" + " ".join(quote(v) for v in values) + "]"
