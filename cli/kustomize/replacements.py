"""``replacements``: copy a field of one object into fields of others. Upstream: ``api/filters/replacement``."""

import re
from collections.abc import Iterator
from typing import Any

from minik8s.cli.kustomize import files, nodes, spec
from minik8s.cli.kustomize.errors import BuildError, Unsupported, within
from minik8s.cli.kustomize.fieldspecs import split_path
from minik8s.cli.kustomize.nodes import Node, Scalar, expect, is_null, text_of
from minik8s.cli.kustomize.resources import Gvk, Resource, metadata_matcher, regex
from minik8s.cli.kustomize.spec import Spec

_DEFAULT_PATH = "metadata.name"
_ID_FIELDS = ("group", "version", "kind", "name", "namespace")
_INDEX = re.compile(r"\+?[0-9]{1,18}")


def apply(resources: list[Resource], entry: Spec, root: files.Root) -> None:
    """Apply an entry of ``replacements``: one written in place, or a file with one or several."""
    replacements = [entry]
    if entry["path"]:
        if entry["source"] or entry["targets"]:
            raise BuildError("cannot specify both path and inline replacement")
        with within(entry["path"]):
            document = files.single_document(root.read(entry["path"]), "")
            is_list = isinstance(document.value, list)
            decoded = spec.decode(document, [spec.REPLACEMENT] if is_list else spec.REPLACEMENT)
            replacements = decoded if is_list else [decoded]
    for replacement in replacements:
        if (replacement["source"] is None) == (replacement["sourceValue"] is None) or not replacement["targets"]:
            raise BuildError("replacements must specify one source and at least one target")
        source = replacement["source"]
        value = _source_value(resources, source) if source else Scalar(replacement["sourceValue"])
        for target in replacement["targets"]:
            for resource in _targets(resources, target):
                for path in target["fieldPaths"] or [_DEFAULT_PATH]:
                    with within(f"{resource}: {path}"):
                        _copy_to(resource, path, value, target["options"])


def _has_id(resource: Resource, selector: Spec) -> bool:
    """Return whether a current or earlier ID of the resource matches the selector.

    Group, version, kind, name and namespace are compared literally, not as regular expressions. An empty one matches
    anything.
    """
    current = resource.id
    return any(
        Gvk.from_spec(selector).selects(resource_id.gvk)
        and selector["name"] in ("", resource_id.name)
        and selector["namespace"] in ("", resource_id.namespace or "default")
        for resource_id in (*resource.ids[:-1], current)
    )


def _source_value(resources: list[Resource], source: Spec) -> Node:
    """Return the node that a replacement's ``source`` selects, or one part of it if there is a delimiter."""
    matches = [resource for resource in resources if _has_id(resource, source)]
    if len(matches) != 1:
        selector = ", ".join(f"{field}={source[field]}" for field in _ID_FIELDS if source[field])
        raise BuildError(f"{'multiple matches for' if matches else 'nothing selected by'} the source {selector}")
    path = source["fieldPath"] or _DEFAULT_PATH
    with within(f"{matches[0]}: {path}"):
        node: Node = matches[0].obj
        for step in filter(None, map(str.strip, _steps(path))):
            node = None if is_null(node) else _lookup(node, step)
        if is_null(node) or node in ({}, []):
            raise BuildError("the field of the replacement source is missing or empty")
        delimiter = source["options"]["delimiter"]
        index = source["options"]["index"]
        if not delimiter:
            return node
        parts = expect(node, Scalar).text.split(delimiter)
        if not 0 <= index < len(parts):
            raise BuildError(f"options.index {index} is out of bounds for value {node.text}")
        return Scalar(parts[index], node.tag, node.quoted)


def _lookup(node: Node, step: str) -> Node:
    """Follow one step of a source's path: a field, an index, ``-`` for the last item, or ``[field=value]``."""
    if step == "-" or _INDEX.fullmatch(step):
        items = expect(node, list)[-1:] if step == "-" else expect(node, list)[int(step) :]
    elif condition := _condition(step):
        key, text = condition
        items = [item for item in expect(node, list) if text_of(nodes.child(item, key) if key else item) == text]
    elif step == "*":
        raise BuildError("a source cannot have a wildcard")
    else:
        return expect(node, dict).get(step)
    return items[0] if items else None


def _steps(path: str) -> list[str]:
    """Split a field path at dots, except inside ``[name=a.b]`` and ``[a.b/c]``. The second form is a field name."""
    steps = []
    parts = iter(split_path(path, "."))
    for step in parts:
        if step.startswith("[") and not step.endswith("]"):
            for part in parts:
                step += f".{part}"
                if part.endswith("]"):
                    break
            step = step if "=" in step else step.strip("[]")
        steps.append(step)
    return steps


def _condition(step: str) -> tuple[str, str] | None:
    """Parse a ``[field=value]`` path step into its field and value. Return None for any other step."""
    if not (step.startswith("[") and step.endswith("]")):
        return None
    key, equals, value = step[1:-1].partition("=")
    if not equals:
        raise BuildError(f"{step} must have the form [field=value]")
    return key, value


def _targets(resources: list[Resource], target: Spec) -> Iterator[Resource]:
    """Yield the resources that match a target's ``select`` and none of its ``reject`` selectors."""
    if target["select"] is None:
        raise BuildError("target must specify resources to select")
    matches = metadata_matcher(target["select"])
    by_metadata = [
        metadata_matcher(selector)
        for selector in target["reject"]
        if selector["labelSelector"] or selector["annotationSelector"]
    ]
    by_id = [selector for selector in target["reject"] if any(selector[field] for field in _ID_FIELDS)]
    for resource in resources:
        if any(matcher(resource) for matcher in by_metadata):
            continue
        if any(_has_id(resource, selector) for selector in by_id):
            continue
        if _has_id(resource, target["select"]) and matches(resource):
            yield resource


def _copy_to(resource: Resource, path: str, value: Node, options: Spec) -> None:
    """Write the value into each field that ``path`` reaches, or into one part of it if there is a delimiter."""
    places = list(_places([resource.obj], 0, _steps(path), type(value) if options["create"] else None))
    if not places:
        raise BuildError("unable to find the field in the replacement target")
    for parent, key in places:
        old = parent[key]
        if options["delimiter"]:
            parts = expect(old, Scalar).text.split(options["delimiter"])
            index = options["index"]
            parts[slice(0, 0) if index < 0 else slice(index, index + 1)] = [text_of(value)]
            old.text = options["delimiter"].join(parts)
        elif isinstance(old, Scalar):
            old.text = text_of(value)  # the target keeps its type
        else:
            parent[key] = nodes.copy(value)
    resource.check_history()


def _places(parent: Any, key: str | int, steps: list[str], create: type | None) -> Iterator[tuple[Any, str | int]]:
    """Yield a (container, key or index) pair for each field that the path ``steps`` reach from ``parent[key]``.

    If ``create`` is a type, missing fields are created, the last one with that type.
    """
    if not steps:
        yield parent, key
        return
    node = parent[key]
    step = steps[0]
    rest = steps[1:]
    if not step or (is_null(node) and create):
        raise Unsupported("a replacement target with an empty step, or one that is created below a null")
    if is_null(node):
        return
    if step == "*":
        for index in range(len(expect(node, list))):
            yield from _places(node, index, rest, create)
    elif _INDEX.fullmatch(step):
        if create and len(expect(node, list)) == int(step):
            node.append(_empty(rest, create))
        if len(expect(node, list)) <= int(step):
            raise BuildError(f"index {step} specified but only {len(node)} elements found")
        yield from _places(node, int(step), rest, create)
    elif condition := _condition(step):
        yield from _matching_places(expect(node, list), *condition, rest, create)
    else:
        if create and step not in expect(node, dict):
            node[nodes.checked_key(step)] = _empty(rest, create)
        if step in expect(node, dict):
            yield from _places(node, step, rest, create)


def _matching_places(
    items: list[Node], key: str, pattern: str, rest: list[str], create: type | None
) -> list[tuple[Any, str | int]]:
    """Follow the path ``rest`` from each list item that matches ``[key=pattern]``, and return the fields reached.

    Each field is a (container, key or index) pair. The pattern is an unanchored regular expression. If nothing is
    found and ``create`` is set, a matching item is appended first.
    """
    search = regex(pattern)

    def places() -> Iterator[tuple[Any, str | int]]:
        for index, item in enumerate(items):
            field = nodes.child(item, key) if key else item
            if field is None:
                continue
            # kustomize searches the field's YAML text, quotes included.
            if not isinstance(field, Scalar) or (field.quoted and re.search(r"[\^$'\"]", pattern)):
                raise Unsupported(f"matching [{key}={pattern}] against a quoted or structured value")
            if search(field.text):
                yield from _places(items, index, rest if key else [], create)

    reached = list(places())
    if create and not reached:
        items.append({key: Scalar(pattern)} if key else Scalar(pattern))
        reached = list(places())
    return reached


def _empty(rest: list[str], create: type) -> Node:
    """Create the empty list, map or scalar that the remaining path steps need."""
    if rest:
        return [] if _INDEX.fullmatch(rest[0]) or _condition(rest[0]) else {}
    return Scalar("") if create is Scalar else create()
