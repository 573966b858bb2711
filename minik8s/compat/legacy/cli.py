"""Released functions that the command line no longer uses, mostly single kustomization steps on JSON objects.

Functions that change an object do so in place. Invalid input raises ``kustomize.errors.BuildError``.
"""

from __future__ import annotations

import argparse
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any

from minik8s.apimachinery.meta import Object
from minik8s.cli.kustomize import generators, nodes, ordering, references, spec, transformers
from minik8s.cli.kustomize.config import DEFAULT
from minik8s.cli.kustomize.fieldspecs import FieldSpec, update
from minik8s.cli.kustomize.resources import Resource, ResourceId
from minik8s.cli.local import hollow, lifecycle
from minik8s.cli.root import run
from minik8s.cli.table.cluster import CLUSTER
from minik8s.cli.util import arguments
from minik8s.cli.util.clientconfig import identity_flags
from minik8s.componentbase.auth.kubeconfig import Config
from minik8s.componentbase.formats.reader import Document
from minik8s.kubeclient.rest import ApiError, ResourceClient

if TYPE_CHECKING:
    from minik8s.cli.options.shared import ConnectionOptions


SUPPORTED = set(spec.KUSTOMIZATION)
UNSUPPORTED = spec.UNSUPPORTED


def rank(obj: Object) -> tuple[int, str, str, str]:
    """Return the sort key for the order in which objects are applied."""
    return ordering.rank(ResourceId.from_object(obj))


def generated(kind: str, entry: Object, options: Object, read: Callable[[str], bytes]) -> Object:
    """Return the ConfigMap or Secret of a generator entry, without the hash suffix."""
    checked = _checked(secretGenerator=[entry], generatorOptions=options)
    return generators.generate(kind, checked["secretGenerator"][0], checked["generatorOptions"], read).finished()


def rename_references(obj: Object, renamed: dict[tuple[str, str], str]) -> None:
    """Update the object's references to renamed objects. ``renamed`` maps ``(kind, old name)`` to the new name."""

    def rename(kind: str, node: nodes.Node) -> None:
        for item in node if isinstance(node, list) else [node]:
            name: nodes.Node = item.get("name") if isinstance(item, dict) else item
            if new := renamed.get((kind, nodes.text_of(name))):
                name.text = new

    with _editing(obj) as resource:
        for kind, path in references.fields_of(resource.gvk, DEFAULT):
            update(resource, [FieldSpec(path)], partial(rename, kind.kind))


def add_labels(obj: Object, labels: dict[str, str], *, selectors: bool, templates: bool) -> None:
    entry = {"fields": [], "includeSelectors": selectors, "includeTemplates": templates}
    with _editing(obj) as resource:
        transformers.add_pairs([resource], labels, transformers.label_specs(entry, DEFAULT))


def add_annotations(obj: Object, annotations: dict[str, str]) -> None:
    with _editing(obj) as resource:
        transformers.add_pairs([resource], annotations, DEFAULT.fields["commonAnnotations"])


def set_image(value: Any, entry: Object) -> None:
    """Apply an entry of ``images`` to the containers in an object, or in a list of objects."""
    for item in value if isinstance(value, list) else [value]:
        if isinstance(item, dict):
            with _editing(item) as resource:
                transformers.set_image([resource], _checked(images=[entry])["images"][0], DEFAULT)


def _checked(**fields: Any) -> spec.Spec:
    return spec.decode(Document(fields), spec.KUSTOMIZATION)


@contextmanager
def _editing(obj: Object) -> Iterator[Resource]:
    resource = Resource(nodes.from_json(obj))
    yield resource
    obj.update(nodes.to_json(resource.obj))


async def exists(resource: ResourceClient, name: str, namespace: str | None) -> bool:
    try:
        await resource.get(name, namespace)
    except ApiError as error:
        if error.not_found:
            return False
        raise
    return True


def identity(options: ConnectionOptions) -> dict[str, str]:
    """Return the impersonation and basic authentication headers that the flags specify, ignoring the kubeconfig."""
    return Config("", **identity_flags(options)).identity_headers()


@dataclass
class Item:
    """An object with its name before any renaming. For existing importers; the builder uses ``resources.Resource``."""

    obj: Object
    original: str
    hashed: bool = False

    @property
    def name(self) -> str:
        return str(self.obj["metadata"]["name"])


def parser_of(command: str, description: str, name: str | None = None) -> arguments.Parser:
    """Create a command's parser with the ``--name`` flag. ``name`` is its default; None selects the running cluster."""
    parser = arguments.Parser(prog=f"mk8s {command}", description=description, allow_abbrev=False)
    parser.add_argument("--name", default=name, help=f"name of the cluster (default: {name or 'the running one'})")
    return parser


def parse_up(parser: arguments.Parser, argv: list[str]) -> argparse.Namespace:
    """Add the flags that ``up`` and ``with`` share to the parser, then parse and validate ``argv``."""
    arguments.add_flags(parser, CLUSTER, lifecycle.CLUSTER_READERS)
    options = parser.parse_args(argv)
    lifecycle.check_cluster_flags(parser, options)
    return options


def add_hollow_flags(parser: argparse.ArgumentParser) -> None:
    lines = [line for line in CLUSTER.splitlines() if line.lstrip().startswith("--hollow-")]
    arguments.add_flags(parser, "\n".join(lines), hollow.READERS)


def apply_main(arguments: list[str]) -> int:
    """Run ``mk8s apply`` with these arguments on behalf of another command, and return its exit code."""
    return run("apply", arguments, uses_kuberc=False)
