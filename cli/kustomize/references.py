"""Updates the fields that name an object which was renamed or moved. Upstream: ``api/filters/nameref``."""

from collections import defaultdict
from collections.abc import Callable
from functools import cache, partial
from operator import attrgetter
from typing import NamedTuple

from minik8s.cli.kustomize import nodes
from minik8s.cli.kustomize.config import Config
from minik8s.cli.kustomize.errors import BuildError
from minik8s.cli.kustomize.fieldspecs import FieldSpec, update
from minik8s.cli.kustomize.nodes import Map, Node, Scalar, child, text_of
from minik8s.cli.kustomize.resources import NO_NAMESPACE, Gvk, Resource, ResourceId


class _Candidate(NamedTuple):
    """An object that a reference may name. Its two namespaces are effective ones."""

    resource: Resource
    id: ResourceId
    namespace: str
    original_namespace: str
    previous: list[ResourceId]

    def was_of_kinds(self, kinds: list[Gvk]) -> bool:
        """Return whether each of the kinds selects one of the object's earlier IDs."""
        return all(any(kind.selects(old.gvk) for old in self.previous) for kind in kinds)


class _Index:
    """Indexes resources by their earlier names and by the namespaces that they were moved from."""

    def __init__(self, resources: list[Resource]) -> None:
        self.by_previous_name: dict[str, list[_Candidate]] = defaultdict(list)
        #: For an original namespace, one object for each namespace in which its objects are now.
        self.moved_from: dict[str, dict[tuple[str, str], _Candidate]] = defaultdict(dict)
        for resource in resources:
            ids = resource.ids
            candidate = _Candidate(resource, resource.id, ids[-1].namespace, ids[0].namespace, ids[:-1])
            self.moved_from[candidate.original_namespace][candidate.namespace, candidate.id.namespace] = candidate
            for name in {old.name for old in candidate.previous}:
                self.by_previous_name[name].append(candidate)


def fields_of(gvk: Gvk, config: Config) -> list[tuple[Gvk, str]]:
    """Return the name reference fields of this kind, as pairs of the referenced kind and the field path."""
    return [(kind, spec.path) for kind, specs in config.references.items() for spec in specs if spec.gvk.selects(gvk)]


def fix_references(resources: list[Resource], config: Config) -> None:
    """Update all name references to renamed objects. Call once at the end of the build, when all names are final."""
    index = _Index(resources)
    fields = cache(partial(fields_of, config=config))
    for resource in resources:
        referrer = _Referrer(resource, index)
        for kind, path in fields(resource.ids[0].gvk):
            kinds = [kind]
            role = child(resource.obj, "roleRef")
            if path.endswith("roleRef/name") and isinstance(role, dict) and {"apiGroup", "kind"} <= role.keys():
                kinds.append(Gvk(text_of(role["apiGroup"]), "", text_of(role["kind"])))
            update(resource, [FieldSpec(path)], partial(referrer.fix, kinds))


class _Referrer:
    """Updates the name references in one object."""

    def __init__(self, resource: Resource, index: _Index) -> None:
        self._resource = resource
        self._index = index
        self._namespace = resource.id.effective_namespace
        subjects = resource.obj.get("subjects") if resource.gvk.kind == "RoleBinding" else None
        #: A RoleBinding also sees into the namespaces of its ServiceAccounts.
        self._subject_namespaces = set()
        for subject in subjects if isinstance(subjects, list) else ():
            if text_of(child(subject, "kind")) == "ServiceAccount" and "namespace" in subject:
                if not isinstance(nodes.to_json(subject["namespace"]), str):
                    raise BuildError(f"{resource}: the namespace of a subject must be a string")
                self._subject_namespaces.add(subject["namespace"].text)

    def fix(self, kinds: list[Gvk], node: Node) -> None:
        """Update the references in ``node`` to the current names of the objects of ``kinds`` that they refer to.

        ``node`` is a name, a mapping with a name and a namespace, or a list of either.
        """
        for item in node if isinstance(node, list) else [node]:
            if isinstance(item, dict):
                self._fix_mapping(kinds, item)
            elif not nodes.is_null(item):
                target = self._find(kinds, nodes.expect(item, Scalar).text, lambda _: True, attrgetter("name"))
                if target and target.name != item.text:
                    item.assign(Scalar(target.name))

    def _fix_mapping(self, kinds: list[Gvk], mapping: Map) -> None:
        """Update a reference that is a mapping with a ``name`` and perhaps a ``namespace``."""
        if "name" not in mapping:
            raise BuildError("a reference has no 'name' field")
        namespace = text_of(mapping.get("namespace"))
        # The namespace is read as an original one if any visible object was there, else as a current one.
        original = any(map(self._can_refer_to, self._index.moved_from.get(namespace, {}).values()))

        def in_namespace(candidate: _Candidate) -> bool:
            if "namespace" not in mapping:
                return True
            return namespace == (candidate.original_namespace if original else candidate.namespace)

        if target := self._find(kinds, text_of(mapping["name"]), in_namespace, attrgetter("name", "namespace")):
            nodes.set_field(mapping, "name", Scalar(target.name))
            if target.namespace:
                nodes.set_field(mapping, "namespace", Scalar(target.namespace))

    def _in_same_namespace(self, candidate: _Candidate) -> bool:
        return self._namespace == NO_NAMESPACE or candidate.namespace in (NO_NAMESPACE, self._namespace)

    def _can_refer_to(self, candidate: _Candidate) -> bool:
        return self._in_same_namespace(candidate) or candidate.id.namespace in self._subject_namespaces

    def _is_visible(self, candidate: _Candidate) -> bool:
        """Return whether the object is in the referrer's namespace, or is a ServiceAccount in that of a subject."""
        return (
            self._can_refer_to(candidate)
            if candidate.id.gvk.kind == "ServiceAccount"
            else self._in_same_namespace(candidate)
        )

    def _find(
        self,
        kinds: list[Gvk],
        name: str,
        accepts: Callable[[_Candidate], bool],
        result: Callable[[ResourceId], object],
    ) -> ResourceId | None:
        """Return the current ID of the object that was formerly called ``name``, or None if there is none.

        The object must match all of ``kinds``, pass ``accepts``, and be in a namespace that the referring object can
        refer to. ``result`` extracts the part of an ID that the caller will write; if several matches differ in it,
        raise BuildError.
        """
        matches = [
            candidate
            for candidate in self._index.by_previous_name.get(name, ())
            if self._is_visible(candidate) and candidate.was_of_kinds(kinds) and accepts(candidate)
        ]
        # Among several, prefer those that went through the same overlays as the referrer.
        for allow_empty in (True, False):
            if len(matches) > 1:
                matches = [
                    candidate for candidate in matches if _same_affixes(candidate.resource, self._resource, allow_empty)
                ]
        if len({result(candidate.id) for candidate in matches}) > 1:
            raise BuildError(
                f"found multiple possible referrals: {', '.join(str(candidate.id) for candidate in matches)}"
            )
        return matches[0].id if matches else None


def _same_affixes(resource: Resource, other: Resource, allow_empty: bool) -> bool:
    """Return whether two resources were last given the same name prefixes and suffixes.

    The lists are compared from the outermost overlay inwards, for the length of the shorter one. An empty list
    matches a non-empty one only with ``allow_empty``.
    """
    for own_affixes, other_affixes in ((resource.prefixes, other.prefixes), (resource.suffixes, other.suffixes)):
        shared = min(len(own_affixes), len(other_affixes))
        if shared and own_affixes[-shared:] != other_affixes[-shared:]:
            return False
        if not shared and not allow_empty and own_affixes != other_affixes:
            return False
    return True
