"""Adapts what a builder exports to the runtime that loads it."""

import contextlib
import hashlib
import io
import tarfile
from collections.abc import Mapping
from pathlib import Path
from typing import IO, Any

import orjson

from minik8s.cluster import ClusterError
from minik8s.images import references
from minik8s.images.tarentries import open_tar
from minik8s.util.host import statefile

_NAME_ANNOTATIONS = {"org.opencontainers.image.ref.name", "io.containerd.image.name"}
_MOST_REMEMBERED = 500


def full_name(tag: str) -> str:
    """Return a tag with its registry, as Docker has it. Podman and Buildah would put it below ``localhost/``."""
    try:
        return references.parse(tag).tagged
    except references.InvalidReference as error:
        raise ClusterError(str(error)) from None


def _name_first_image(index: Any, name: str) -> None:
    """Make ``name`` the only name of an OCI index's first entry."""
    for entry in (index.get("manifests") or [])[:1]:
        entry["annotations"] = (entry.get("annotations") or {}) | dict.fromkeys(_NAME_ANNOTATIONS, name)


def _blob(layout: Path, descriptor: Mapping[str, Any]) -> Path:
    return layout / "blobs" / "sha256" / str(descriptor["digest"]).removeprefix("sha256:")


def _read(layout: Path) -> tuple[Any, Any, list[str]]:
    """Return the index of an OCI layout, and the manifest and the diff ids of its only image."""
    index = orjson.loads((layout / "index.json").read_bytes())
    manifest = orjson.loads(_blob(layout, index["manifests"][0]).read_bytes())
    if "config" not in manifest:
        raise ClusterError("the export is an index of several images")
    return index, manifest, orjson.loads(_blob(layout, manifest["config"]).read_bytes())["rootfs"]["diff_ids"] or []


def blob_digests(layout: Path, diff_ids: list[str]) -> dict[str, str]:
    """Return the digest of each layer of an export, by diff id. Raises ClusterError unless it has just these."""
    _index, manifest, exported = _read(layout)
    if exported != diff_ids:
        raise ClusterError("the export has other layers than the image")
    return {diff_id: layer["digest"] for diff_id, layer in zip(diff_ids, manifest["layers"], strict=True)}


def recall_digests(file: Path) -> dict[str, str]:
    """Return what :func:`remember_digests` has written. Losing it costs one whole export."""
    try:
        return dict(orjson.loads(file.read_bytes()))
    except OSError, ValueError, TypeError:
        return {}


def remember_digests(file: Path, digests: dict[str, str]) -> None:
    older = [pair for pair in recall_digests(file).items() if pair[0] not in digests]
    with contextlib.suppress(OSError):
        statefile.write(file, orjson.dumps([*older, *digests.items()][-_MOST_REMEMBERED:]), durable=False)


def describe_for_docker(layout: Path, name: str) -> None:
    """Add the ``manifest.json`` by which Docker's classic image store reads an archive. ``name`` is as below."""
    index, manifest, _diff_ids = _read(layout)
    annotations = index["manifests"][0].get("annotations") or {}
    names = [name] if name else sorted({annotations[key] for key in annotations.keys() & _NAME_ANNOTATIONS})
    image = {
        "Config": str(_blob(Path(), manifest["config"])),
        "RepoTags": [each for each in names if ":" in each],
        "Layers": [str(_blob(Path(), layer)) for layer in manifest["layers"]],
    }
    (layout / "manifest.json").write_bytes(orjson.dumps([image]))
    (layout / "index.json").unlink()


def adapt_layout(layout: Path, descriptors: Mapping[str, Any], name: str) -> None:
    """Point the omitted layers of an OCI layout at containerd's own blobs, which ``descriptors`` has by diff id.

    A full ``name`` replaces those that the image has.
    """
    index, manifest, diff_ids = _read(layout)
    layers = zip(diff_ids, manifest["layers"], strict=True)
    manifest["layers"] = [descriptors.get(diff_id, layer) for diff_id, layer in layers]
    data = orjson.dumps(manifest)
    entry = index["manifests"][0]
    entry.update(digest=f"sha256:{hashlib.sha256(data).hexdigest()}", size=len(data))
    _blob(layout, entry).unlink(missing_ok=True)  # BuildKit's are read-only
    _blob(layout, entry).write_bytes(data)
    if name:
        _name_first_image(index, name)
    (layout / "index.json").write_bytes(orjson.dumps(index))


def copy_named(saved: IO[bytes], target: IO[bytes], name: str) -> None:
    """Copy the output of a save command, and give its image a full name."""
    try:
        with open_tar(saved, is_seekable=False) as source, tarfile.open(fileobj=target, mode="w") as copy:
            for entry in source:
                content = source.extractfile(entry) if entry.isreg() else None
                if content and entry.name in ("manifest.json", "index.json"):
                    document = orjson.loads(content.read())
                    if entry.name == "index.json":
                        _name_first_image(document, name)
                    else:
                        document[0]["RepoTags"] = [name]
                    data = orjson.dumps(document)
                    entry.size = len(data)
                    content = io.BytesIO(data)
                copy.addfile(entry, content)
    except tarfile.TarError as error:
        raise ClusterError(f"the builder did not write the whole image ({error}); nothing was loaded") from None
    saved.read()  # the padding, without which the builder would fail on a closed pipe
    target.flush()
