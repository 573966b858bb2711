"""A kustomization's directory, and the objects in its files.

Upstream: ``api/internal/loader`` and ``resource.Factory``.
"""

import os
import re
from collections import deque
from pathlib import Path
from typing import Any

from minik8s.cli.kustomize import nodes
from minik8s.cli.kustomize.errors import BuildError, Unsupported, within
from minik8s.cli.kustomize.nodes import Map, Node, child, text_of
from minik8s.util.formats import reader

_REMOTE = re.compile(r"(git::)?([a-z]+://|[\w.-]+@[\w.-]+[:/]|github\.com[:/])", re.IGNORECASE)
_SCHEMA_COMMENT = re.compile(r'#[ \t]*\{[^#\n]*("x-kubernetes-patch-|"#/definitions/io\.k8s\.api)')


class _Plain(str):
    """An unquoted scalar, as it is written."""


class _InFlow(_Plain):
    """An unquoted scalar inside a flow collection (``{}`` or ``[]``)."""


class _Folded(str):
    """The value of a folded (``>``) block scalar."""


_AS_WRITTEN = reader.Dialect(_Plain, _Plain, in_flow=_InFlow, folded=_Folded)


class Root:
    """The directory of one kustomization. It may read files only in or below it."""

    def __init__(self, path: str, parent: Root | None = None) -> None:
        self.path: Path = _resolve(parent.path if parent else Path(), path)
        self.parent = parent
        if not os.path.isdir(self.path):
            problem = "not a directory" if os.path.exists(self.path) else "no such file or directory"
            raise BuildError(f"'{path}': {problem}")
        if parent and os.path.isabs(path):
            raise BuildError(f"new root '{path}' cannot be absolute")
        self.ancestors: tuple[Path, ...] = (*parent.ancestors, parent.path) if parent else ()
        for visited in self.ancestors:
            if visited.is_relative_to(self.path):
                raise BuildError(f"cycle detected: candidate root '{self.path}' contains visited root '{visited}'")

    def is_directory(self, path: str) -> bool:
        return os.path.isdir(_resolve(self.path, path))

    def read(self, path: str) -> bytes:
        file = _resolve(self.path, path)
        if not file.is_relative_to(self.path):
            raise BuildError(f"security; file '{file}' is not in or below '{self.path}'")
        if not os.path.isfile(file):
            raise BuildError(f"'{path}': {'not a file' if os.path.exists(file) else 'no such file or directory'}")
        return reader.read_bytes(file)


def _resolve(directory: Path, path: str) -> Path:
    if _REMOTE.match(path) and not os.path.isfile(directory / path):
        raise Unsupported(f"remote files and repositories ('{path}')")
    try:
        # As in Go, ".." is applied before links are followed.
        return Path(os.path.realpath(os.path.normpath(directory / path)))
    except ValueError:
        raise BuildError(f"{path!r} is not a valid file name") from None


def single_document(data: bytes | str, source: str) -> reader.Document:
    """Parse a settings file as YAML 1.1. A second document is an error, since kustomize would ignore it."""
    documents = reader.documents(data, source)
    if len(documents) > 1:
        raise reader.ReadError(source, documents[1].line, "a second YAML document, which kustomize would ignore")
    return documents[0] if documents else reader.Document(None)


def documents(data: bytes | str, source: str) -> list[reader.Document]:
    """Parse a resource or patch file into its non-empty YAML documents.

    Each document's value is a tree of dicts, lists and :class:`nodes.Scalar`, which keeps how each scalar was
    written.
    """
    text = reader.decode(data, source)
    if separator := re.search(r"\n---[ \t]*[^\s#].*\n", text):
        line = text.count("\n", 0, separator.start()) + 2
        raise BuildError(f"{source}: line {line}: invalid document separator: only a comment may follow ---")
    if _SCHEMA_COMMENT.search(text):
        raise Unsupported(f"merge strategies in OpenAPI comments (in {source})")
    parsed = []
    for document in reader.documents(text, source, _AS_WRITTEN):
        for line, key, merged in document.duplicates:
            if not merged:
                raise BuildError(f"{source}: line {line}: duplicate key {key!r}")
        with within(f"{source}: line {document.line}"):
            parsed.append(document._replace(value=_nodes(document.value)))
    return [document for document in parsed if not _is_empty(document.value)]


def _nodes(value: Any) -> Node:
    if isinstance(value, dict):
        return {nodes.checked_key(str(k)) if isinstance(k, _Plain) else k: _nodes(item) for k, item in value.items()}
    if isinstance(value, list):
        return list(map(_nodes, value))
    if isinstance(value, _Folded):
        return nodes.Scalar(str(value), "str", quoted=True, folded=True)
    if isinstance(value, _Plain):
        return nodes.plain(str(value), in_flow=isinstance(value, _InFlow))
    return nodes.from_json(value)


def objects(parsed: list[reader.Document], source: str) -> list[Map]:
    """Return the objects in these documents, with the items of Lists last. Each must have a kind and a name."""
    result = []
    queue = deque((document.value, document.line) for document in parsed)
    while queue:
        obj, line = queue.popleft()
        with within(f"{source}: line {line}"):
            kind = text_of(nodes.expect(obj, dict).get("kind"))
            if not kind:
                raise BuildError("missing kind in object")
            if kind.endswith("List") and "items" in obj:
                items = _items(obj["items"], as_written=len(parsed) == 1 and kind in ("List", "ResourceList"))
                queue.extend((item, line) for item in items if not _is_empty(item))
            elif text_of(child(obj, "metadata", "name")):
                result.append(obj)
            else:
                raise BuildError(f"missing metadata.name in object {kind}")
    return result


def _items(items: Node, *, as_written: bool) -> list[Any]:
    if nodes.is_null(items):
        return []
    nodes.expect(items, list)
    return items if as_written else nodes.from_json(nodes.to_json(items))


def _is_empty(node: Node) -> bool:
    return nodes.is_null(node) or node in ({}, [])
