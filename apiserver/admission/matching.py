"""Matches admission requests against the rules, match policy and selectors of a webhook, policy or binding.

The code is pure: callers pass in namespace labels and the kind's other versions. Upstream: ``webhook/predicates``
and ``policy/matching`` in ``k8s.io/apiserver/pkg/admission/plugin``.
"""

from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence

from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import Resource
from minik8s.apimachinery.selectors import from_label_selector
from minik8s.apiserver.admission.chain import Attributes

#: Returns the labels of the named namespace, or raises 404.
type LabelsOf = Callable[[str], Awaitable[Mapping[str, str]]]

_ADMISSION_KINDS = frozenset(
    f"{mode}{suffix}"
    for mode in ("Mutating", "Validating")
    for suffix in ("WebhookConfiguration", "AdmissionPolicy", "AdmissionPolicyBinding")
)


class Criteria:
    """The rules and selectors of a webhook, policy or binding. Built once for each revision of its configuration."""

    def __init__(self, match: Object, rules: Sequence[Object], *, excluded: Sequence[Object] = (), every: bool = False):
        """Read the match policy and selectors from ``match``. With ``every``, an empty list of rules matches all
        requests.
        """
        self._rules = rules
        self._excluded = excluded
        self._every = every and not rules
        self._equivalent = match.get("matchPolicy") == "Equivalent"
        self._namespaces = from_label_selector(match.get("namespaceSelector") or {})
        self._objects = from_label_selector(match.get("objectSelector") or {})

    async def match(self, attributes: Attributes, rows: Iterable[Resource], labels_of: LabelsOf) -> Resource | None:
        """Match a request against the rules and selectors. Return the API resource that matched, or None.

        ``rows`` are the other API versions of the requested resource. With ``matchPolicy: Equivalent`` the result
        may be one of them, and the caller must then convert the objects to that version. ``labels_of`` looks up a
        namespace's labels; its error is raised only if everything else matches.
        """
        row = self.row(attributes, rows)
        if row is None or not self._selects_object(attributes):
            return None
        return row if await self._selects_namespace(attributes, labels_of) else None

    def row(self, attributes: Attributes, rows: Iterable[Resource]) -> Resource | None:
        """Match a request against the rules alone, ignoring selectors. Return the API resource that matched, which is
        the requested one or an equivalent version from ``rows``, or None.
        """
        if self._excluded and self._match_rules(self._excluded, attributes, rows) is not None:
            return None
        return attributes.resource if self._every else self._match_rules(self._rules, attributes, rows)

    def _match_rules(
        self, rules: Sequence[Object], attributes: Attributes, rows: Iterable[Resource]
    ) -> Resource | None:
        requested = attributes.resource
        if any(_rule_matches(rule, attributes, requested) for rule in rules):
            return requested
        if not self._equivalent:
            return None
        others = [row for row in rows if _equivalent(row, requested, attributes.subresource)]
        for rule in rules:
            for row in others:
                if _rule_matches(rule, attributes, row):
                    return row
        return None

    def _selects_object(self, attributes: Attributes) -> bool:
        """Return whether the object selector matches the new or the old object. Objects without metadata match only an
        empty selector.
        """
        if self._objects.empty:
            return True
        with_metadata = [obj for obj in (attributes.obj, attributes.old) if obj is not None and "metadata" in obj]
        return any(self._objects.matches(obj["metadata"].get("labels") or {}) for obj in with_metadata)

    async def _selects_namespace(self, attributes: Attributes, labels_of: LabelsOf) -> bool:
        """Return whether the namespace selector matches. A Namespace is matched by its own new labels; cluster-scoped
        objects always match.
        """
        name = namespace_of(attributes)
        if self._namespaces.empty or not (name or _is_namespace(attributes.resource)):
            return True
        is_write = attributes.operation in ("CREATE", "UPDATE") and not attributes.subresource
        if is_write and _is_namespace(attributes.resource):
            assert attributes.obj is not None, "a create or update has an object"
            return self._namespaces.matches(attributes.obj["metadata"].get("labels") or {})
        return self._namespaces.matches(await labels_of(name))


def of_webhook(webhook: Object) -> Criteria:
    """Return the match criteria of one entry in a webhook configuration's ``webhooks``."""
    return Criteria(webhook, webhook.get("rules") or ())


def of_resources(match: Object | None) -> Criteria:
    """Return the match criteria of a policy's ``matchConstraints`` or a binding's ``matchResources``; None matches
    everything.
    """
    match = match or {}
    return Criteria(
        match, match.get("resourceRules") or (), excluded=match.get("excludeResourceRules") or (), every=True
    )


def is_exempt(resource: Resource) -> bool:
    """Return whether the resource configures admission itself. Such resources bypass webhooks and policies so that they
    can be repaired.
    """
    return resource.group == "admissionregistration.k8s.io" and resource.kind in _ADMISSION_KINDS


def namespace_of(attributes: Attributes) -> str:
    """Return the request's namespace; for a Namespace object that is its own name, unless the server generates it."""
    if not _is_namespace(attributes.resource):
        return attributes.namespace if attributes.resource.namespaced else ""
    return attributes.namespace if attributes.operation == "CREATE" else attributes.name


def _is_namespace(resource: Resource) -> bool:
    return resource.plural == "namespaces" and not resource.group


def _equivalent(row: Resource, requested: Resource, subresource: str) -> bool:
    """Return whether two resources serve the same stored objects and both have the subresource."""
    if row is requested or not requested.stored or row.storage_prefix != requested.storage_prefix:
        return False
    return not subresource or subresource in row.subresources


def _rule_matches(rule: Object, attributes: Attributes, row: Resource) -> bool:
    return (
        _contains(rule.get("operations"), attributes.operation)
        and _contains(rule.get("apiGroups"), row.group)
        and _contains(rule.get("apiVersions"), row.version)
        and any(
            _matches_resource(resource, row.plural, attributes.subresource) for resource in rule.get("resources") or ()
        )
        and _is_in_scope(rule.get("scope", "*"), attributes)
        and (not rule.get("resourceNames") or attributes.name in rule["resourceNames"])
    )


def _contains(values: Sequence[str] | None, value: str) -> bool:
    return values is not None and (value in values or "*" in values)


def _matches_resource(pattern: str, plural: str, subresource: str) -> bool:
    """Return whether a rule's pattern (``pods``, ``pods/*``, ``*/scale`` ...) matches. A pattern without a slash
    matches no subresource.
    """
    pattern_resource, _, pattern_subresource = pattern.partition("/")
    return pattern_resource in ("*", plural) and pattern_subresource in ("*", subresource)


def _is_in_scope(scope: str, attributes: Attributes) -> bool:
    """Return whether the request matches a rule's ``scope``. A Namespace counts as cluster-scoped."""
    if scope == "*":
        return True
    return scope == ("Namespaced" if attributes.resource.namespaced else "Cluster")
