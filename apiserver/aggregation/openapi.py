"""Merges the OpenAPI v2 documents of extension servers into this server's.

The documents are large and untrusted, so a child process merges them, skipping any that it cannot read. ``main``
describes its input and output::

    python -m minik8s.apiserver.aggregation.openapi json|protobuf
"""

import asyncio
import gzip
import hashlib
import logging
import os
import sys
from pathlib import Path
from typing import Any

import orjson

import minik8s
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.openapi import v2_protobuf
from minik8s.util.formats import jsonvalue
from minik8s.util.host import programs

log = logging.getLogger(__name__)
_TIMEOUT_SECONDS = 30.0
_PREFIX = "#/definitions/"
_LENGTH_BYTES = 4


class MergedSpecCache:
    """Caches the latest merged document in each encoding."""

    def __init__(self) -> None:
        self._cached: dict[bool, tuple[bytes, bytes]] = {}
        self._lock = asyncio.Lock()

    async def get(self, own: bytes, others: list[tuple[str, bytes]], *, protobuf: bool) -> bytes:
        """Return the merged document, gzipped. ``others`` are pairs of root path and document. Raises RuntimeError if
        the child process fails.
        """
        parts = [own, *(part for root, document in others for part in (root.encode(), document))]
        key = hashlib.sha256(b"".join(hashlib.sha256(part).digest() for part in parts)).digest()
        async with self._lock:
            cached_key, merged = self._cached.get(protobuf, (b"", b""))
            if cached_key != key:
                merged = await _run_child("protobuf" if protobuf else "json", parts)
                self._cached[protobuf] = key, merged
        return merged


async def _run_child(encoding: str, parts: list[bytes]) -> bytes:
    import_root = str(Path(minik8s.__file__).parent.parent)  # the child may not inherit our import path
    environment = {
        **os.environ,
        "PYTHONPATH": os.pathsep.join(filter(None, (import_root, os.environ.get("PYTHONPATH")))),
    }
    request = b"".join(len(part).to_bytes(_LENGTH_BYTES) + part for part in parts)
    command = [sys.executable, "-m", __name__, encoding]
    result = await programs.run_async(command, stdin=request, env=environment, timeout=_TIMEOUT_SECONDS)
    if result.errors:
        log.error("merging the OpenAPI documents: %s", result.errors)
    if result.code:
        raise RuntimeError("cannot merge the OpenAPI documents of the aggregated APIs")
    return result.stdout


def merge(own: Object, root: str, other: Any) -> Object:
    """Merge the paths of ``other`` below ``root`` into ``own``, renaming conflicting definitions as upstream does.

    May raise any exception if ``other`` is not an OpenAPI document.
    """
    paths = {path: item for path, item in other["paths"].items() if path.startswith(f"{root}/")}
    shared = {f"#/parameters/{name}": parameter for name, parameter in (other.get("parameters") or {}).items()}
    paths = _inlined(paths, shared)
    definitions = other.get("definitions") or {}
    referenced = {}
    pending = _references(paths)
    while pending:
        name = pending.pop()
        if name not in referenced:
            referenced[name] = definitions[name]
            pending += _references(definitions[name])
    names = {name: _unique_name(name, schema, own["definitions"]) for name, schema in referenced.items()}
    added = {names[name]: _renamed(schema, names) for name, schema in referenced.items()}
    return {**own, "paths": own["paths"] | _renamed(paths, names), "definitions": own["definitions"] | added}


def _inlined(node: Any, parameters: Object) -> Any:
    """Return a copy of a JSON value in which references to shared ``parameters`` are replaced by their targets."""
    if isinstance(node, list):
        return [_inlined(item, parameters) for item in node]
    if not isinstance(node, dict):
        return node
    if isinstance(node.get("$ref"), str):
        return parameters.get(node["$ref"], node)
    return {key: _inlined(value, parameters) for key, value in node.items()}


def _unique_name(name: str, schema: Any, taken: Object) -> str:
    """Return ``name``, or ``name_v2`` and so on if it is taken by a different schema."""
    candidate = name
    number = 1
    while candidate in taken and not jsonvalue.equal(taken[candidate], schema):
        number += 1
        candidate = f"{name}_v{number}"
    return candidate


def _references(node: Any) -> list[str]:
    """Return the names of all definitions that a JSON value refers to."""
    if isinstance(node, list):
        return [name for item in node for name in _references(item)]
    if not isinstance(node, dict):
        return []
    direct = [node["$ref"].removeprefix(_PREFIX)] if isinstance(node.get("$ref"), str) else []
    return direct + [name for value in node.values() for name in _references(value)]


def _renamed(node: Any, names: dict[str, str]) -> Any:
    """Return a copy of a JSON value whose references are mapped through ``names``."""
    if isinstance(node, list):
        return [_renamed(item, names) for item in node]
    if not isinstance(node, dict):
        return node
    renamed = {key: _renamed(value, names) for key, value in node.items()}
    if isinstance(node.get("$ref"), str):
        renamed["$ref"] = _PREFIX + names[node["$ref"].removeprefix(_PREFIX)]
    return renamed


def main() -> int:
    """Merge the documents on stdin and write the gzipped result to stdout.

    The input is our gzipped document, then alternating root paths and documents, each prefixed by a 4-byte length.
    """
    encode = v2_protobuf.encode if sys.argv[1] == "protobuf" else orjson.dumps
    parts = []
    while size := sys.stdin.buffer.read(_LENGTH_BYTES):
        parts.append(sys.stdin.buffer.read(int.from_bytes(size)))
    document: Object = orjson.loads(gzip.decompress(parts[0]))
    for root, other in zip(parts[1::2], parts[2::2], strict=True):
        try:
            extension = orjson.loads(other)
            # Check that the new part can be encoded before accepting it.
            encode(merge({**document, "paths": {}, "definitions": {}}, root.decode(), extension))
            document = merge(document, root.decode(), extension)
        except Exception as error:  # one bad document must not block the others
            print(f"no schemas from {root.decode()}: {type(error).__name__}: {error}"[:500], file=sys.stderr)
    sys.stdout.buffer.write(gzip.compress(encode(document), 6, mtime=0))
    return 0


if __name__ == "__main__":
    sys.exit(main())
