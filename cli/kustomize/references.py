"""Updates the fields that name an object which was renamed or moved. Upstream: ``api/filters/nameref``."""

from collections import defaultdict
from collections.abc import Callable
from functools import cache, partial
from typing import NamedTuple

from minik8s.cli.kustomize import nodes
from minik8s.cli.kustomize.config import Config
from minik8s.cli.kustomize.errors import BuildError
from minik8s.cli.kustomize.fieldspecs import FieldSpec, update
from minik8s.cli.kustomize.nodes import Map, Node, Scalar, child, text_of
from minik8s.cli.kustomize.resources import NO_NAMESPACE, Gvk, Resource, ResourceId


class _Candidate(NamedTuple):
    resource: Resource
    id: ResourceId
    namespace: str
    original_namespace: str
    previous: list[ResourceId]


class _Index:
    """Indexes resources by their earlier names and by the namespaces that they were moved from."""

    def __init__(self, resources: list[Resource]) -> None:
        self.by_previous_name: dict[str, list[_Candidate]] = defaultdict(list)
        #: For an original namespace, one object for each namespace in which its objects are now.
        self.moved_from: dict[str, dict[tuple[str, str], _Candidate]] = defaultdict(dict)
        for resource in resources:
            ids = resource.ids
            one = _Candidate(resource, resource.id, ids[-1].namespace, ids[0].namespace, ids[:-1])
            self.moved_from[one.original_namespace][one.namespace, one.id.namespace] = one
            for name in {old.name for old in one.previous}:
                self.by_previous_name[name].append(one)


def fields_of(gvk: Gvk, config: Config) -> list[tuple[Gvk, str]]:
    """Return the name reference fields of this kind, as pairs of the referenced kind and the field path."""
    return [(kind, one.path) for kind, specs in config.references.items() for one in specs if one.gvk.selects(gvk)]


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
                found = self._find(kinds, nodes.expect(item, Scalar).text, lambda _: True, lambda one: one.name)
                if found and found.name != item.text:
                    item.assign(Scalar(found.name))

    def _fix_mapping(self, kinds: list[Gvk], mapping: Map) -> None:
        if "name" not in mapping:
            raise BuildError("a reference has no 'name' field")
        namespace = text_of(mapping.get("namespace"))
        # The namespace is read as an original one if any visible object was there, else as a current one.
        original = any(map(self._can_refer_to, self._index.moved_from.get(namespace, {}).values()))

        def in_namespace(one: _Candidate) -> bool:
            return "namespace" not in mapping or namespace == (one.original_namespace if original else one.namespace)

        if found := self._find(kinds, text_of(mapping["name"]), in_namespace, lambda one: (one.name, one.namespace)):
            nodes.set_field(mapping, "name", Scalar(found.name))
            if found.namespace:
                nodes.set_field(mapping, "namespace", Scalar(found.namespace))

    def _in_same_namespace(self, one: _Candidate) -> bool:
        return self._namespace == NO_NAMESPACE or one.namespace in (NO_NAMESPACE, self._namespace)

    def _can_refer_to(self, one: _Candidate) -> bool:
        return self._in_same_namespace(one) or one.id.namespace in self._subject_namespaces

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
        found = [
            one
            for one in self._index.by_previous_name.get(name, ())
            if (self._in_same_namespace(one) or (one.id.gvk.kind == "ServiceAccount" and self._can_refer_to(one)))
            and all(any(kind.selects(old.gvk) for old in one.previous) for kind in kinds)
            and accepts(one)
        ]
        # Among several, prefer those that went through the same overlays as the referrer.
        for allow_empty in (True, False):
            if len(found) > 1:
                found = [one for one in found if _same_affixes(one.resource, self._resource, allow_empty)]
        if len({result(one.id) for one in found}) > 1:
            raise BuildError(f"found multiple possible referrals: {', '.join(str(one.id) for one in found)}")
        return found[0].id if found else None


def _same_affixes(one: Resource, other: Resource, allow_empty: bool) -> bool:
    """Return whether two resources were last given the same name prefixes and suffixes.

    The lists are compared from the outermost overlay inwards, for the length of the shorter one. An empty list
    matches a non-empty one only with ``allow_empty``.
    """
    for ours, theirs in ((one.prefixes, other.prefixes), (one.suffixes, other.suffixes)):
        shared = min(len(ours), len(theirs))
        if not (ours[-shared:] == theirs[-shared:] if shared else allow_empty or ours == theirs):
            return False
    return True
