"""Keeps the values of Secrets out of everything that the gateway sends to the page, except :func:`reveal`.

A hidden value becomes a placeholder with its size and a fingerprint, so that the editor can still tell that it has
changed. The fingerprint is keyed anew for each run, and is of no use for guessing the value.
"""

import base64
import contextlib
import hmac
import os
import re
from collections.abc import AsyncGenerator, Iterator
from typing import Any

import orjson

from minik8s.apimachinery.meta import Object
from minik8s.cli.util.errors import CliError
from minik8s.kubeclient.rest import Client

_PATH = re.compile(r"/api/v1/(?:watch/)?(?:namespaces/[^/]+/)?secrets(?:/|$)")
_PLACEHOLDER = re.compile(r"\(hidden, \d+ bytes?, [0-9a-f]{8}\)")
#: An annotation in which a tool keeps a copy of the manifest, as kubectl's last-applied-configuration does.
_MANIFEST = re.compile(r"""\b(?:data|stringData)["']?\s*:""")
#: The API server quotes the whole object when it cannot decode the result of a patch.
_QUOTED_OBJECT = re.compile(r'(?<=Invalid value: )"(?:\{|map\[)(?:[^"\\]|\\.)*"')
#: A shorter value would be found in unrelated text.
_MIN_SEARCHED = 4
_KEY = os.urandom(32)


def holds_secrets(path: str) -> bool:
    """Return whether an API path is that of a Secret or of a collection of them."""
    return _PATH.match(path) is not None


def _placeholder(value: bytes) -> str:
    unit = "byte" if len(value) == 1 else "bytes"
    return f"(hidden, {len(value)} {unit}, {hmac.digest(_KEY, value, 'sha256').hex()[:8]})"


def _spellings(secret: Object) -> Iterator[str]:
    """Yield each value in base64 and as text."""
    for encoded in (secret.get("data") or {}).values():
        text = base64.b64decode(encoded or "").decode(errors="replace").strip()
        if len(text) >= _MIN_SEARCHED:
            yield from (encoded, text)


def conceal(secret: Object, earlier: Object | None = None) -> Object:
    """Return a Secret with placeholders for its values, and for the annotations that repeat them or those of an
    ``earlier`` version.
    """
    values = [*_spellings(secret), *_spellings(earlier or {})]
    metadata = dict(secret["metadata"])
    if annotations := metadata.get("annotations"):
        metadata["annotations"] = annotations | {
            key: _placeholder(text.encode())
            for key, text in annotations.items()
            if _MANIFEST.search(text) or any(value in text for value in values)
        }
    concealed = {**secret, "metadata": metadata}
    if data := secret.get("data"):
        concealed["data"] = {key: _placeholder(base64.b64decode(value or "")) for key, value in data.items()}
    return concealed


def _conceal_any(document: Object) -> Object:
    """Conceal a Secret, a list or Table of Secrets, or a watch event."""
    if "object" in document:
        return {**document, "object": document["object"] and _conceal_any(document["object"])}
    for field in ("items", "rows"):
        if field in document:
            return {**document, field: [_conceal_any(item) for item in document[field] or ()]}
    if document.get("kind") == "PartialObjectMetadata":  # without the values, nobody can tell which annotation is safe
        return {**document, "metadata": {**document["metadata"], "annotations": {}}}
    return conceal(document) if "metadata" in document else document


def conceal_response(content: bytes) -> bytes:
    """Conceal the JSON that the API server returns for a path of Secrets."""
    return orjson.dumps(_conceal_any(orjson.loads(content)))


async def conceal_watch(chunks: AsyncGenerator[bytes]) -> AsyncGenerator[bytes]:
    """Conceal each event in a watch of Secrets."""
    rest = b""
    async with contextlib.aclosing(chunks):
        async for chunk in chunks:
            *lines, rest = (rest + chunk).split(b"\n")
            if lines:
                yield b"".join(conceal_response(line) + b"\n" for line in lines if line)


def conceal_message(message: str, secret: Object) -> str:
    """Return an error message about a write to ``secret``, without its values."""
    message = _QUOTED_OBJECT.sub("(hidden)", message)
    for value in sorted(_spellings(secret), key=len, reverse=True):
        message = message.replace(value, "(hidden)")
    return message


def refuse_placeholders(written: Object) -> None:
    """Raise CliError if a manifest or patch would store a placeholder in place of the value that it stands for."""
    if match := _PLACEHOLDER.search(orjson.dumps(written).decode()):
        raise CliError(
            f"{match[0]} only stands for a value, and cannot be stored: "
            "write the value under stringData, or remove the line"
        )


async def reveal(client: Client, path: str, key: str) -> dict[str, Any]:
    """Return one value of a Secret as ``text``, which is base64 if the value is ``binary``."""
    data = (await client.json("GET", path)).get("data") or {}
    if key not in data:
        raise CliError(f"the Secret has no key {key!r}")
    with contextlib.suppress(UnicodeDecodeError):
        text = base64.b64decode(data[key] or "").decode()
        if "\0" not in text:
            return {"text": text, "binary": False}
    return {"text": data[key], "binary": True}
