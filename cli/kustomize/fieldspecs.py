"""Field specs: the fields of each kind that a transformer changes. Upstream: ``api/filters/fieldspec``."""

import re
from collections.abc import Callable, Iterable
from functools import cache
from typing import NamedTuple

from minik8s.cli.kustomize import nodes
from minik8s.cli.kustomize.errors import BuildError, Unsupported, within
from minik8s.cli.kustomize.nodes import Node, Scalar
from minik8s.cli.kustomize.resources import Gvk, Resource
from minik8s.cli.kustomize.spec import Spec


class FieldSpec(NamedTuple):
    """Names a field that a transformer changes in objects of the kinds that ``gvk`` selects.

    ``path`` looks like ``spec/containers[]/image``; at a list, the rest of the path applies to every item.
    ``create`` allows missing fields to be created, except for a step marked ``[]``.
    """

    path: str
    gvk: Gvk = Gvk()
    create: bool = False


def from_specs(entries: list[Spec]) -> list[FieldSpec]:
    """Convert field specs from a user's file. Raises Unsupported for path syntax that is not implemented."""
    for entry in entries:
        for step in split_path(entry["path"], "/"):
            if re.fullmatch(r"[-+]?\d+|[-*]|\[.*\]|\s.*|.*\s|(\[\])?", step):
                raise Unsupported(f"the step {step!r} in the field spec path {entry['path']!r}")
    return [FieldSpec(entry["path"], Gvk.from_spec(entry), entry["create"]) for entry in entries]


def merged(existing: Iterable[FieldSpec], incoming: Iterable[FieldSpec]) -> list[FieldSpec]:
    """Return the ``existing`` field specs followed by the ``incoming`` ones, without duplicates.

    An incoming spec is a duplicate if an earlier one has the same path and a kind that the incoming one selects.
    Raises BuildError if the two disagree on ``create``.
    """
    result = list(existing)
    for spec in incoming:
        same = next((old for old in result if old.path == spec.path and spec.gvk.selects(old.gvk)), None)
        if same is None:
            result.append(spec)
        elif same.create != spec.create:
            raise BuildError(f"conflicting fieldspecs: '{spec.path}' is given with and without 'create'")
    return result


@cache
def split_path(path: str, delimiter: str) -> tuple[str, ...]:
    """Split a path at the delimiter, ignoring a leading one. A backslash escapes the delimiter."""
    steps = re.split(rf"(?<!\\){re.escape(delimiter)}", path.removeprefix(delimiter))
    return tuple(step.replace(f"\\{delimiter}", delimiter) for step in steps)


def update(
    resource: Resource, specs: Iterable[FieldSpec], change: Callable[[Node], None], create: type | None = None
) -> None:
    """Call ``change`` on each field of the resource that the specs name.

    If ``create`` is given (``dict`` or ``Scalar``), a missing field is first created with that type, provided that
    its spec allows creation.
    """
    gvk = resource.gvk
    for spec in specs:
        if spec.gvk.selects(gvk):
            try:
                _visit(resource.obj, split_path(spec.path, "/"), change, create if spec.create else None)
            except BuildError:
                with within(f"{resource}: {spec.path}"):
                    raise


def _visit(node: Node, path: tuple[str, ...], change: Callable[[Node], None], create: type | None) -> None:
    """Call ``change`` on each node that ``path`` reaches from ``node``, creating missing fields if allowed."""
    if not path:
        change(node)
    elif isinstance(node, list):
        for item in node:
            _visit(item, path, change, create)
    elif not nodes.is_null(node):
        key = path[0].removesuffix("[]")
        if nodes.is_null(nodes.expect(node, dict).get(key)):
            if key != path[0]:
                if key in node:
                    node[key] = []
            elif create:
                node[key] = Scalar("") if create is Scalar and len(path) == 1 else {}
        if key in node:
            _visit(node[key], path[1:], change, create)
