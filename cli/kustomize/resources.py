"""Defines Resource, an object being built by kustomize, which remembers its earlier names so it can be found by them.

Upstream: ``api/resource``, ``api/resmap`` and ``kyaml/resid``.
"""

from collections.abc import Callable, Iterable
from typing import NamedTuple, override

from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.selectors import SelectorError, parse_labels
from minik8s.cli.kustomize import nodes
from minik8s.cli.kustomize.errors import BuildError, Unsupported
from minik8s.cli.kustomize.nodes import Map, child, text_of
from minik8s.cli.kustomize.openapi import CLUSTER_SCOPED
from minik8s.cli.kustomize.spec import Spec

#: The effective namespace of a cluster-scoped object.
NO_NAMESPACE = "_non_namespaceable_"

_INTERNAL = "internal.config.kubernetes.io/"
#: kustomize keeps an object's history in annotations. So a JSON patch can add to annotations that the file did not
#: have, and a patch that replaces them all makes kustomize forget the history. This annotation stands in for those.
_HISTORY = f"{_INTERNAL}history"
#: What kustomize removes from its output.
_BUILD_ANNOTATIONS = {
    _HISTORY, f"{_INTERNAL}path", f"{_INTERNAL}index", f"{_INTERNAL}seqindent", f"{_INTERNAL}id",
    f"{_INTERNAL}annotations-migration-resource-id", "config.kubernetes.io/path", "config.kubernetes.io/index",
    "config.k8s.io/id", "config.kubernetes.io/origin", "alpha.config.kubernetes.io/transformations",
}  # fmt: skip


class Gvk(NamedTuple):
    group: str = ""
    version: str = ""
    kind: str = ""

    @classmethod
    def parse(cls, api_version: str, kind: str) -> Gvk:
        group, slash, version = api_version.partition("/")
        return cls(group, version, kind) if slash else cls("", api_version, kind)

    @classmethod
    def from_spec(cls, spec: Spec) -> Gvk:
        return cls(spec["group"], spec["version"], spec["kind"])

    @property
    def api_version(self) -> str:
        return f"{self.group}/{self.version}" if self.group else self.version

    def selects(self, other: Gvk) -> bool:
        """Return whether ``other`` has this group, version and kind. An empty field matches any value."""
        return self.kind in ("", other.kind) and self.group in ("", other.group) and self.version in ("", other.version)


class ResourceId(NamedTuple):
    gvk: Gvk
    name: str
    namespace: str

    @classmethod
    def from_object(cls, obj: Object) -> ResourceId:
        """Return the ID of a plain JSON object."""
        gvk = Gvk.parse(str(obj.get("apiVersion") or ""), str(obj["kind"]))
        meta = obj.get("metadata") or {}
        return cls(gvk, str(meta.get("name", "")), str(meta.get("namespace") or ""))

    @property
    def effective_namespace(self) -> str:
        return NO_NAMESPACE if (self.gvk.api_version, self.gvk.kind) in CLUSTER_SCOPED else self.namespace or "default"

    @property
    def key(self) -> ResourceId:
        """The ID in a form for comparison: an unset namespace becomes ``default``, and a cluster-scoped kind's becomes
        ``NO_NAMESPACE``.
        """
        return ResourceId(self.gvk, self.name, self.effective_namespace)

    @override
    def __str__(self) -> str:
        group, version, kind = self.gvk
        return f"{kind}.{version or '[noVer]'}.{group or '[noGrp]'}/{self.name}.{self.namespace or '[noNs]'}"


class Resource:
    """An object being built, with the IDs, name prefixes and name suffixes that it has had."""

    def __init__(self, obj: Map) -> None:
        self.obj = obj
        #: Earlier IDs, oldest first, with effective namespaces.
        self.previous: list[ResourceId] = []
        self.prefixes: list[str] = []
        self.suffixes: list[str] = []
        self.needs_hash = False

    @property
    def metadata(self) -> Map:
        if not isinstance(self.obj.get("metadata"), dict):
            raise BuildError(f"missing metadata in object {self.gvk.kind}")
        return self.obj["metadata"]

    @property
    def labels(self) -> dict[str, str]:
        return nodes.texts(child(self.obj, "metadata", "labels"))

    @property
    def annotations(self) -> dict[str, str]:
        return nodes.texts(child(self.obj, "metadata", "annotations"))

    @property
    def gvk(self) -> Gvk:
        return Gvk.parse(text_of(self.obj.get("apiVersion")), text_of(self.obj.get("kind")))

    @property
    def id(self) -> ResourceId:
        meta = self.obj.get("metadata")
        return ResourceId(self.gvk, text_of(child(meta, "name")), text_of(child(meta, "namespace")))

    @property
    def ids(self) -> list[ResourceId]:
        """Every ID that the object has had, from the original to the current one, with effective namespaces."""
        current = self.id.key
        return [*(old._replace(gvk=current.gvk._replace(kind=old.gvk.kind)) for old in self.previous), current]

    @override
    def __str__(self) -> str:
        return str(self.id)

    def set_identity(self, field: str, text: str) -> None:
        """Set ``metadata.name`` or ``metadata.namespace``; an empty text removes the field."""
        if text:
            nodes.set_field(self.metadata, field, nodes.Scalar(text))
        else:
            self.metadata.pop(field, None)

    def remember_id(self) -> None:
        """Record the current ID before it changes, so that patches and references that use it still match."""
        self.previous.append(self.id.key)
        self.mark_history()

    def mark_history(self) -> None:
        """Add the annotation whose loss tells :meth:`check_history` that all annotations were replaced."""
        if nodes.is_null(self.metadata.get("annotations")):
            self.metadata["annotations"] = {}
        nodes.expect(self.metadata["annotations"], dict)[_HISTORY] = nodes.string(str(id(self)))

    def check_history(self) -> None:
        """Forget the earlier IDs if a change replaced all annotations, as kustomize does. Call after such a change."""
        mark = text_of(child(self.obj, "metadata", "annotations", _HISTORY))
        if not mark:
            self.previous = []
            self.prefixes = []
            self.suffixes = []
            self.needs_hash = False
        elif mark != str(id(self)):
            raise Unsupported(f"copying all annotations of a renamed or generated object to {self}")

    def finished(self) -> Object:
        """Return the resource as the plain JSON object that kustomize prints."""
        if not self.gvk.kind or not self.id.name:
            raise BuildError("missing kind or metadata.name in object")
        if not nodes.is_null(self.metadata.get("annotations")):
            nodes.expect(self.metadata["annotations"], dict)
        annotations = {key: text for key, text in self.annotations.items() if key not in _BUILD_ANNOTATIONS}
        for key in annotations:
            if key.startswith(_INTERNAL):
                raise Unsupported(f"the annotation '{key}'")
        nodes.set_strings(self.metadata, "annotations", annotations)
        if _has_key(self.obj, _HISTORY):
            raise Unsupported("copying all annotations of a renamed or generated object to another field")
        return nodes.to_json(self.obj)


def _has_key(node: nodes.Node, key: str) -> bool:
    if isinstance(node, dict):
        return key in node or any(_has_key(value, key) for value in node.values())
    return isinstance(node, list) and any(_has_key(item, key) for item in node)


def check_unique(resources: Iterable[Resource]) -> None:
    seen = set()
    for resource in resources:
        if (key := resource.id.key) in seen:
            raise BuildError(f"may not add resource with an already registered id: {resource}")
        seen.add(key)


def with_id(resources: list[Resource], wanted: ResourceId) -> list[Resource]:
    """Return the resources that have this ID now or had it earlier."""
    key = wanted.key
    return [resource for resource in resources if key in resource.ids]


def regex(pattern: str) -> Callable[[str], object]:
    """Compile a Go regular expression into a function that searches a string for it."""
    import re2  # noqa: PLC0415

    options = re2.Options()
    options.log_errors = False
    try:
        search = re2.compile(pattern.encode(errors="replace"), options).search
    except re2.error as error:
        raise BuildError(f"invalid regular expression {pattern!r}: {error.args[0].decode(errors='replace')}") from None
    return lambda text: search(text.encode(errors="replace"))


def metadata_matcher(selector: Spec) -> Callable[[Resource], bool]:
    """Return a predicate that matches resources against a selector's ``labelSelector`` and ``annotationSelector``."""
    try:
        labels = parse_labels(selector["labelSelector"])
        annotations = parse_labels(selector["annotationSelector"])
    except SelectorError as error:
        raise BuildError(f"invalid selector: {error}") from None
    return lambda resource: labels.matches(resource.labels) and annotations.matches(resource.annotations)


def select(resources: list[Resource], target: Spec) -> list[Resource]:
    """Return the resources that a patch's ``target`` selects. Its fields are regular expressions, and original names
    match too.
    """
    matches = metadata_matcher(target)
    fields = ("group", "version", "kind", "name", "namespace")
    patterns = {field: regex(f"^(?:{target[field]})$") for field in fields if target[field]}

    def selected(resource: Resource) -> bool:
        ids = resource.ids
        values = {field: [value] for field, value in ids[-1].gvk._asdict().items()}
        values |= {"name": [ids[0].name, ids[-1].name], "namespace": [ids[0].namespace, ids[-1].namespace]}
        return all(any(map(pattern, values[field])) for field, pattern in patterns.items()) and matches(resource)

    return list(filter(selected, resources))
