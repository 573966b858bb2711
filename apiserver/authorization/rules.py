"""Pure functions on RBAC policy rules: matching, coverage of one rule set by another, and formatting for errors.

``*``, ``*/scale``, ``resourceNames`` and a trailing ``*`` in URLs mean what they mean upstream.
"""

import functools
import itertools
import operator
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any, NamedTuple

from minik8s.apimachinery.errors import quote
from minik8s.apimachinery.meta import Object, ReadOnlyObject


class Rule(NamedTuple):
    """An RBAC ``PolicyRule``, for either resources or non-resource URLs."""

    verbs: tuple[str, ...]
    groups: tuple[str, ...] = ()
    resources: tuple[str, ...] = ()
    names: tuple[str, ...] = ()
    urls: tuple[str, ...] = ()

    @classmethod
    def from_json(cls, obj: ReadOnlyObject) -> Rule:
        """Build a rule from its JSON form."""
        fields = ("verbs", "apiGroups", "resources", "resourceNames", "nonResourceURLs")
        return cls(*(tuple(obj.get(field) or ()) for field in fields))

    def json(self) -> Any:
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
    index = _RuleIndex(held)
    missing_rules = list[Rule]()
    budget = _MAX_REPORTED
    for rule in dict.fromkeys(wanted):
        verb_order = {verb: i for i, verb in enumerate(rule.verbs)}
        lacking: list[Rule] = []
        for part in index.lacking(rule):
            lacking.append(part)
            budget -= sum(len(text) for values in part for text in values)
            if budget < 0:
                break
        missing_rules += sorted(lacking, key=lambda part: verb_order[part.verbs[0]])
        if budget < 0:
            break
    return missing_rules


class _RuleIndex:
    """An index of the RBAC rules that a user holds, for finding which requested permissions none of them grants.

    Each rule gets one bit. Each verb, group, resource and name maps to the bitmask of the rules that mention it, so
    a permission is held if its four masks share a bit. Requested values with the same mask are checked together,
    however many there are.
    """

    def __init__(self, held: Iterable[Rule]) -> None:
        self._bits: tuple[dict[str, int], ...] = tuple({} for _ in Rule._fields)
        self._unnamed = 0
        for index, rule in enumerate(dict.fromkeys(held)):
            for bits, values in zip(self._bits, rule, strict=True):
                for value in values:
                    bits[value] = bits.get(value, 0) | 1 << index
            if not rule.names:
                self._unnamed |= 1 << index

    def lacking(self, wanted: Rule) -> Iterator[Rule]:
        """Yield each single permission of ``wanted`` that no held rule grants."""
        verb_bits, group_bits, resource_bits, name_bits, url_bits = self._bits
        verbs = _group_by_mask(wanted.verbs, lambda verb: _union_mask(verb_bits, verb, "*"))
        groups = _group_by_mask(wanted.groups, lambda group: _union_mask(group_bits, group, "*"))
        resources = _group_by_mask(
            wanted.resources,
            lambda resource: _union_mask(resource_bits, resource, "*", _subresource_wildcard(resource)),
        )
        names = _group_by_mask(wanted.names, lambda name: name_bits.get(name, 0) | self._unnamed)
        for group, resource, verb, name in _ungranted(groups, resources, verbs, names or {self._unnamed: [""]}):
            yield Rule((verb,), (group,), (resource,), (name,) if name else ())

        def url_mask(url: str) -> int:
            return _union_mask(url_bits, *(pattern for pattern in url_bits if _url_covers(pattern, url)))

        for url, verb in _ungranted(_group_by_mask(wanted.urls, url_mask), verbs):
            yield Rule((verb,), urls=(url,))


type _ValuesByMask = dict[int, list[str]]


def _group_by_mask(values: Iterable[str], mask_of: Callable[[str], int]) -> _ValuesByMask:
    """Group values by the bitmask of the rules that match them."""
    grouped: _ValuesByMask = {}
    for value in dict.fromkeys(values):
        grouped.setdefault(mask_of(value), []).append(value)
    return grouped


def _ungranted(*dimensions: _ValuesByMask) -> Iterator[tuple[str, ...]]:
    """Yield each combination of one value per dimension whose masks have no rule in common."""
    for combination in itertools.product(*(dimension.items() for dimension in dimensions)):
        masks, values = zip(*combination, strict=True)
        if not functools.reduce(operator.and_, masks):
            yield from itertools.product(*values)


def _union_mask(bits: dict[str, int], *values: str) -> int:
    mask = 0
    for value in values:
        mask |= bits.get(value, 0)
    return mask


def _subresource_wildcard(resource: str) -> str:
    """Return the wildcard that matches a subresource, such as ``*/scale`` for ``deployments/scale``."""
    _, slash, subresource = resource.partition("/")
    return f"*/{subresource}" if slash else resource


def compact(parts: Iterable[Rule]) -> list[Rule]:
    """Merge resource permissions that differ only in their verb."""
    merged: dict[Rule, list[str]] = {}
    url_rules: list[Rule] = []
    for part in parts:
        if part.urls:
            url_rules.append(part)
        else:
            merged.setdefault(part._replace(verbs=()), []).extend(part.verbs)
    return url_rules + [rule._replace(verbs=tuple(dict.fromkeys(verbs))) for rule, verbs in merged.items()]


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
