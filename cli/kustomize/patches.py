"""``patches``, ``patchesStrategicMerge`` and ``patchesJson6902``. Upstream: the three ``Patch*Transformer`` plugins."""

from typing import Any

import orjson

from minik8s.apimachinery.patch import PatchError, json_patch
from minik8s.cli.kustomize import files, nodes
from minik8s.cli.kustomize.errors import BuildError, Unsupported, within
from minik8s.cli.kustomize.merge import merge
from minik8s.cli.kustomize.nodes import Scalar
from minik8s.cli.kustomize.resources import Resource, check_unique, select, with_id
from minik8s.cli.kustomize.spec import Spec
from minik8s.util.formats import reader

_INLINE = "the inline patch"


def apply_patch(resources: list[Resource], entry: Spec, root: files.Root) -> None:
    """Apply one entry of a kustomization's ``patches`` field to the resources, in place.

    The entry holds a JSON patch, which needs a ``target``, or strategic merge patches. Without a ``target``, each
    strategic merge patch applies to the object with its own kind and name.
    """
    text, source = _text(entry["patch"].strip(), entry["path"], root)
    documents = [] if text.startswith("[") else files.documents(text, source)
    if not documents or isinstance(documents[0].value, list):
        if entry["target"] is None:
            raise BuildError(f"{source} is empty or a JSON patch, and so must specify a target")
        operations = _operations(text, source)
        for resource in select(resources, entry["target"]):
            resource.remember_id()
            _apply_json(resource, operations)
        return
    patches = [Resource(obj) for obj in files.objects(documents, source)]
    allowed = {option for option in ("allowNameChange", "allowKindChange") if entry["options"].get(option)}
    if entry["target"] is None:
        for patch in patches:
            _apply_strategic(resources, _named_by(resources, patch), patch, allowed)
    elif len(patches) == 1:
        _apply_to_each(resources, select(resources, entry["target"]), patches[0], allowed)
    else:
        raise BuildError(f"{source} holds {len(patches)} strategic merge patches; with a target it must hold one")


def apply_strategic_merge(resources: list[Resource], entries: list[str], root: files.Root) -> None:
    """Apply ``patchesStrategicMerge``. Each entry is an inline patch or the name of a file of patches."""
    patches: list[Resource] = []
    for entry in entries:
        inline = not entry or "\n" in entry or entry.lstrip().startswith("{")
        text, source = (entry, _INLINE) if inline else _text("", entry, root)
        patches += map(Resource, files.objects(files.documents(text, source), source))
    if entries and not patches:
        raise BuildError("patch appears to be empty")
    for patch in patches:
        _apply_to_each(resources, [_named_by(resources, patch)], patch, set())


def apply_json_6902(resources: list[Resource], entry: Spec, root: files.Root) -> None:
    """Apply one entry of ``patchesJson6902`` to the resources that its target selects.

    If the patch renames an object, references to the old name are not updated, as they would be under ``patches``.
    """
    if not (entry["target"] and entry["target"]["name"]):
        raise BuildError("must specify the target name")
    operations = _operations(*_text(entry["patch"], entry["path"], root))
    if not operations:
        raise BuildError("patch appears to be empty")
    for resource in select(resources, entry["target"]):
        _apply_json(resource, operations)


def _text(inline: str, path: str, root: files.Root) -> tuple[str, str]:
    """Return the text of an inline or file patch, and the name to use for it in errors."""
    if bool(inline) == bool(path):
        raise BuildError("must specify exactly one of patch and path")
    return (inline, _INLINE) if inline else (reader.decode(root.read(path), path), path)


def _named_by(resources: list[Resource], patch: Resource) -> Resource:
    """Return the one resource that has, or once had, the patch's own kind and name."""
    matches = with_id(resources, patch.id)
    if len(matches) != 1:
        problem = "more than one resource matches" if matches else "no resource matches"
        raise BuildError(f'{problem} strategic merge patch "{patch}"; failed to find unique target for patch')
    return matches[0]


def _apply_to_each(resources: list[Resource], targets: list[Resource], patch: Resource, allowed: set[str]) -> None:
    for target in targets:
        copy = Resource(nodes.copy(patch.obj))
        # kustomize makes strings of these on the way, so a null here sets the value "null" and deletes nothing.
        nodes.set_strings(copy.metadata, "labels", patch.labels)
        nodes.set_strings(copy.metadata, "annotations", patch.annotations)
        copy.obj["apiVersion"] = Scalar(target.gvk.api_version)
        _apply_strategic(resources, target, copy, allowed)
    check_unique(resources)


def _apply_strategic(resources: list[Resource], target: Resource, patch: Resource, allowed: set[str]) -> None:
    """Merge a patch into its target. ``allowed`` holds the options that let it change the name or the kind."""
    before = target.id
    if allowed:
        target.remember_id()
        nodes.set_strings(patch.metadata, "annotations", patch.annotations)
    with within(before):
        # A "$patch: replace" of the whole object returns another node, which kustomize drops.
        if merge(target.obj, patch.obj) is None:
            resources.remove(target)
            return
        if "allowKindChange" not in allowed:
            nodes.set_field(target.obj, "kind", Scalar(before.gvk.kind))
        if "allowNameChange" not in allowed:
            target.set_identity("name", before.name)
        target.set_identity("namespace", before.namespace)
        target.check_history()


def _operations(text: str, source: str) -> list[Any]:
    """Parse and check a JSON patch, which may be written in YAML."""
    if text.startswith("["):
        try:
            operations = orjson.loads(text)
        except orjson.JSONDecodeError as error:
            raise BuildError(
                f"{source}: line {error.lineno}: a patch that begins with [ must be JSON: {error.msg}"
            ) from None
    else:
        operations = files.single_document(text, source).value or []
    if not isinstance(operations, list) or not all(isinstance(operation, dict) for operation in operations):
        raise BuildError(f"{source}: a JSON patch must be a list of operations")
    for operation in operations:
        if operation.get("path") == "" and operation.get("op") not in ("replace", "test"):
            raise BuildError(f"{source}: only 'replace' and 'test' can have an empty path")
        for pointer in (operation.get("path"), operation.get("from")):
            if isinstance(pointer, str) and pointer[:1] not in ("", "/"):
                raise Unsupported(f"the JSON patch path {pointer!r}, which does not begin with /")
    return operations


def _apply_json(resource: Resource, operations: list[Any]) -> None:
    with within(resource.id):
        try:
            patched = json_patch.apply(nodes.to_json(resource.obj), operations, missing_is_null=True)
        except (PatchError, orjson.JSONEncodeError) as error:
            raise BuildError(f"JSON patch: {error}") from None
        resource.obj = nodes.expect(nodes.from_json(patched, rewritten=True), dict)
        if resource.previous or resource.needs_hash:
            resource.mark_history()
        nodes.set_strings(resource.metadata, "annotations", resource.annotations)
