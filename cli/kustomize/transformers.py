"""The transformers that set an object's namespace, name prefix and suffix, labels, annotations, replicas and images.

Upstream: ``api/filters``.
"""

import re
from collections.abc import Iterator
from functools import partial

from minik8s.cli.kustomize import fieldspecs, nodes
from minik8s.cli.kustomize.config import Config
from minik8s.cli.kustomize.errors import BuildError, within
from minik8s.cli.kustomize.fieldspecs import FieldSpec, update
from minik8s.cli.kustomize.nodes import Node, Scalar, expect, is_null, text_of
from minik8s.cli.kustomize.resources import NO_NAMESPACE, Gvk, Resource, check_unique, regex
from minik8s.cli.kustomize.spec import Spec

_FIXED_NAMES = (
    Gvk(kind="CustomResourceDefinition"),
    Gvk(kind="Namespace"),
    Gvk("apiregistration.k8s.io", "", "APIService"),
)
_BINDINGS = ("RoleBinding", "ClusterRoleBinding")
_TAG_AND_DIGEST = r"(:[\w.{}-]*)?(@sha256:[\w.{}-]*)?"
_IMAGE = re.compile(r"([^/]+/[^:@]*|[^:@]*)(?::([^@]*))?(?:@(.*))?", re.DOTALL)


def _assign(value: Scalar, node: Node) -> None:
    expect(node, Scalar).assign(value)


def set_namespace(resources: list[Resource], namespace: str, config: Config) -> None:
    """Set the namespace of every namespaced object, and of the role binding subjects named ``default``.

    Other subjects are updated later, by the ``references`` module.
    """
    for resource in resources:
        resource.remember_id()
        gvk = resource.gvk
        skipped = {"metadata/namespace", "" if gvk.api_version == "v1" else "metadata/name"}
        specs = [
            spec
            for spec in config.fields["namespace"]
            if spec.path not in skipped and not (spec.gvk.kind in _BINDINGS and spec.path == "subjects/namespace")
        ]
        if resource.id.effective_namespace != NO_NAMESPACE:
            specs.insert(0, FieldSpec("metadata/namespace", create=True))
        if gvk.kind in _BINDINGS:
            update(resource, [FieldSpec("subjects")], partial(_move_default_subjects, namespace))
        update(resource, specs, partial(_assign, nodes.string(namespace)), Scalar)
    check_unique(resources)


def _move_default_subjects(namespace: str, subjects: Node) -> None:
    for subject in () if is_null(subjects) else expect(subjects, list):
        if not is_null(subject) and text_of(expect(subject, dict).get("name")) == "default":
            _assign(nodes.string(namespace), subject.setdefault("namespace", Scalar("")))


def add_affix(resources: list[Resource], specs: list[FieldSpec], *, prefix: str = "", suffix: str = "") -> None:
    """Apply ``namePrefix`` or ``nameSuffix``."""

    def rename(node: Node) -> None:
        _assign(Scalar(prefix + expect(node, Scalar).text + suffix), node)

    for resource in resources:
        original = resource.ids[0].gvk
        if any(fixed.selects(original) for fixed in _FIXED_NAMES):
            continue
        for spec in specs:
            if spec.gvk.selects(original):
                if spec.path == "metadata/name":
                    (resource.prefixes if prefix else resource.suffixes).append(prefix or suffix)
                    resource.remember_id()
                update(resource, [spec], rename, Scalar)


def label_specs(entry: Spec, config: Config) -> list[FieldSpec]:
    """Return the field specs that an entry of ``labels`` applies to."""
    specs = fieldspecs.merged(fieldspecs.from_specs(entry["fields"]), config.fields["labels"])
    if entry["includeSelectors"]:
        return fieldspecs.merged(specs, config.fields["commonLabels"])
    if entry["includeTemplates"]:
        specs = fieldspecs.merged(specs, config.fields["templateLabels"])
    return fieldspecs.merged(specs, [FieldSpec("metadata/labels", create=True)])


def add_pairs(resources: list[Resource], pairs: dict[str, str], specs: list[FieldSpec]) -> None:
    """Add ``pairs`` as labels or annotations to the maps that ``specs`` name in each resource.

    As in kustomize, all the places in one object that get a new key share one Scalar. So an overlay that later
    changes the label in the metadata also changes it in the selector and the pod template.
    """
    for resource in resources:
        for key, text in pairs.items():
            update(resource, specs, partial(_set_pair, key, nodes.string(text)), dict)


def _set_pair(key: str, value: Scalar, node: Node) -> None:
    if not is_null(node):
        nodes.set_field(node, key if key in expect(node, dict) else nodes.checked_key(key), value)


def set_replicas(resources: list[Resource], entry: Spec, config: Config) -> None:
    has_matched = False
    for spec in config.fields["replicas"]:
        for resource in resources:
            if any(known.name == entry["name"] and spec.gvk.selects(known.gvk) for known in resource.ids):
                has_matched = True
                update(resource, [spec], partial(_assign, Scalar(str(entry["count"]), "int")), Scalar)
    if not has_matched:
        kinds = ", ".join(spec.gvk.kind for spec in config.fields["replicas"])
        raise BuildError(f"no resource with the name '{entry['name']}' is one of {kinds}")


def set_image(resources: list[Resource], entry: Spec, config: Config) -> None:
    """Apply an entry of ``images``, whose ``name`` is a regular expression.

    As in kustomize there are two passes: over containers at any depth, then over the configured fields.
    """
    matches = regex(f"^{entry['name']}{_TAG_AND_DIGEST}$")

    def change(node: Node) -> None:
        if matches(expect(node, Scalar).text):
            node.assign(Scalar(_changed_image(node.text, entry)))

    for resource in resources:
        if resource.gvk.kind != "CustomResourceDefinition":
            with within(resource):
                for container in _containers(resource.obj):
                    if not is_null(container) and "image" in expect(container, dict):
                        change(container["image"])
            update(resource, config.fields["images"], change)


def _containers(node: Node) -> Iterator[Node]:
    if isinstance(node, list):
        for item in node:
            yield from _containers(item)
    elif isinstance(node, dict):
        for key, value in node.items():
            yield from _containers(value)
            if key in ("containers", "initContainers") and isinstance(value, list):
                yield from value


def _changed_image(image: str, entry: Spec) -> str:
    parts = _IMAGE.fullmatch(image)
    assert parts, "the pattern matches every text"
    name, tag, digest = parts.groups("")
    if entry["newTag"] or entry["digest"]:
        tag = entry["newTag"]
        digest = entry["digest"]
    elif entry["tagSuffix"]:
        tag = tag + entry["tagSuffix"]
        digest = ""
    return (entry["newName"] or name) + (f":{tag}" if tag else "") + (f"@{digest}" if digest else "")
