"""Renders OpenAPI documents in a child process and caches them compressed.

Building one takes a tenth of a second and briefly tens of megabytes. A child process keeps the event loop free and
returns the memory when it exits. Most of its time is start-up, and a client such as ``kubectl apply`` asks for
several documents in a row, so the child waits briefly for more requests.

    echo apis/apps/v1 0 | python -m minik8s.apiserver.openapi.rendered

Each input line has a document name and the size of the CustomResourceDefinitions that follow it. Each response is a
4-byte length and gzip data.
"""

import asyncio
import gzip
import logging
import os
import sys
from asyncio.subprocess import PIPE, Process
from collections.abc import Callable
from pathlib import Path

import orjson

import minik8s
from minik8s.apimachinery.resources import RESOURCES, served
from minik8s.apiserver.openapi import descriptions, documents, v2_protobuf
from minik8s.apiserver.openapi.documents import document_names

log = logging.getLogger(__name__)
V2 = "v2"
V2_PROTOBUF = "v2-protobuf"
#: Seconds that the idle child process waits for another request.
IDLE_TIMEOUT = 3.0


class DocumentCache:
    """Caches the gzip-compressed OpenAPI documents: ``v2``, ``v2-protobuf`` and each group-version's v3 document.

    ``definitions`` returns the CRDs of a group, or of all groups, as JSON; empty bytes if there are none.
    """

    def __init__(self, definitions: Callable[[str], bytes] = lambda group: b"") -> None:
        self._definitions = definitions
        self._documents: dict[str, tuple[str, bytes]] = {}
        self._lock = asyncio.Lock()
        self._child: Process | None = None
        self._idle_timer: asyncio.TimerHandle | None = None
        self._descriptions_checked = False

    async def get(self, name: str) -> bytes:
        """Return a compressed document, rendering it if needed. Raise RuntimeError if the child process fails; its
        error is in the log.
        """
        revision = _revision(name)
        cached_revision, document = self._documents.get(name, ("", b""))
        if cached_revision == revision:
            return document
        async with self._lock:
            cached_revision, document = self._documents.get(name, ("", b""))  # another caller may have rendered it
            if cached_revision != revision:
                document = await self._render(name)
                self._documents = {**self._still_served(), name: (revision, document)}
            return document

    def _still_served(self) -> dict[str, tuple[str, bytes]]:
        """Return the cached documents without those of custom groups that are no longer served."""
        names = {V2, V2_PROTOBUF, *document_names()}
        return {name: cached for name, cached in self._documents.items() if name in names}

    async def _render(self, name: str) -> bytes:
        if not self._descriptions_checked:
            self._descriptions_checked = True
            _warn_if_descriptions_are_missing()
        if self._idle_timer is not None:
            self._idle_timer.cancel()
        if self._child is None or self._child.returncode is not None:
            self._child = await _start_child()
        try:
            document = await _request_document(self._child, name, self._definitions(_group_of(name)))
        except BaseException:  # also on cancellation, or the next caller would read this response
            self._stop_child()
            raise
        self._idle_timer = asyncio.get_running_loop().call_later(IDLE_TIMEOUT, self._stop_child)
        return document

    def _stop_child(self) -> None:
        """Close the child's input, which makes it exit."""
        if self._child is not None and self._child.stdin is not None:
            self._child.stdin.close()
        self._child = None


def _warn_if_descriptions_are_missing() -> None:
    if descriptions.find() is None:
        log.warning(
            "the API's field descriptions are not installed, so explain shows none; "
            "run `%s -m %s` and restart the API server",
            sys.executable,
            descriptions.__name__,
        )


def _group_of(name: str) -> str:
    """Return the group whose CRDs a document describes: "" for all groups, and "-", which no group has, for none."""
    if name in (V2, V2_PROTOBUF):
        return ""
    return name.split("/")[1] if "/" in name else "-"


def _revision(name: str) -> str:
    """Return a document's cache key, which depends only on its custom kinds, because built-in ones never change."""
    custom = [r for r in served() if r.definition is not None]
    described = custom if name in (V2, V2_PROTOBUF) else [r for r in custom if r.api_root.endswith(name)]
    return documents.revision(name, described)


async def _start_child() -> Process:
    # Our packages may be importable through paths that a child does not inherit.
    import_root = str(Path(minik8s.__file__).parent.parent)
    environment = {
        **os.environ,
        "PYTHONPATH": os.pathsep.join(filter(None, (import_root, os.environ.get("PYTHONPATH")))),
    }
    command = (sys.executable, "-m", "minik8s.apiserver.openapi.rendered")
    return await asyncio.create_subprocess_exec(*command, env=environment, stdin=PIPE, stdout=PIPE)


async def _request_document(child: Process, name: str, definitions: bytes) -> bytes:
    assert child.stdin is not None, "it is a pipe"
    assert child.stdout is not None, "it is a pipe"
    child.stdin.write(f"{name} {len(definitions)}\n".encode() + definitions)
    try:
        await child.stdin.drain()
        return await child.stdout.readexactly(int.from_bytes(await child.stdout.readexactly(4)))
    except asyncio.IncompleteReadError, ConnectionError:
        log.error("rendering the OpenAPI document %s failed", name)
        raise RuntimeError(f"cannot render the OpenAPI document {name}") from None


def render(name: str) -> bytes:
    """Render a document, uncompressed. Raise KeyError for a group-version that is not served."""
    if name == V2:
        return orjson.dumps(documents.v2_document())
    if name == V2_PROTOBUF:
        return v2_protobuf.encode(documents.v2_document())
    document = documents.v3_document(name)
    if document is None:
        raise KeyError(name)
    return document


def main() -> int:
    for line in sys.stdin.buffer:
        name, size = line.decode().split()
        definitions = sys.stdin.buffer.read(int(size))
        if definitions or served() is not RESOURCES:
            from minik8s.apiserver.extensions import openapi  # noqa: PLC0415 - brings most of the server with it

            openapi.register_kinds(orjson.loads(definitions or b"[]"))
        document = gzip.compress(render(name), 6, mtime=0)
        sys.stdout.buffer.write(len(document).to_bytes(4) + document)
        sys.stdout.buffer.flush()
    return 0


if __name__ == "__main__":
    sys.exit(main())
