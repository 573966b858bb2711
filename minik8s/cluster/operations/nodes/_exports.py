"""Adapts what Podman and Buildah export to the runtime that loads it."""

import hashlib
import io
from collections.abc import Mapping
from pathlib import Path
from typing import IO, Any

import orjson

from minik8s.cluster import ClusterError

_NAME_ANNOTATIONS = {"org.opencontainers.image.ref.name", "io.containerd.image.name"}


def _as_in_docker(name: str) -> str:
    """Return the full name that Docker gives an image which Podman and Buildah call ``localhost/NAME``."""
    registry, _, path = name.partition("/")
    if registry != "localhost":
        return name
    return f"docker.io/{path}" if "/" in path else f"docker.io/library/{path}"


def adapt_layout(layout: Path, descriptors: Mapping[str, Any], *, renames: bool) -> None:
    """Point the omitted layers of an OCI layout at containerd's own blobs, which ``descriptors`` has by diff id.

    With ``renames``, the image also gets the name that Docker would give it.
    """
    blobs = layout / "blobs" / "sha256"
    index = orjson.loads((layout / "index.json").read_bytes())
    for entry in index["manifests"]:
        manifest = orjson.loads((blobs / entry["digest"].removeprefix("sha256:")).read_bytes())
        manifest["layers"] = [descriptors.get(layer["digest"], layer) for layer in manifest["layers"]]
        data = orjson.dumps(manifest)
        digest = hashlib.sha256(data).hexdigest()
        (blobs / digest).write_bytes(data)
        entry.update(digest=f"sha256:{digest}", size=len(data))
        annotations = entry.get("annotations") or {}
        if renames:
            annotations.update({key: _as_in_docker(annotations[key]) for key in annotations.keys() & _NAME_ANNOTATIONS})
    (layout / "index.json").write_bytes(orjson.dumps(index))


def copy_renamed(saved: IO[bytes], target: IO[bytes]) -> None:
    """Copy the output of a save command, and give its image the name that Docker would give it."""
    import tarfile

    try:
        with tarfile.open(fileobj=saved, mode="r|") as source, tarfile.open(fileobj=target, mode="w") as copy:
            for entry in source:
                content = source.extractfile(entry) if entry.isreg() else None
                if content and entry.name == "manifest.json":
                    images = orjson.loads(content.read())
                    for image in images:
                        image["RepoTags"] = [_as_in_docker(name) for name in image.get("RepoTags") or []]
                    data = orjson.dumps(images)
                    entry.size = len(data)
                    content = io.BytesIO(data)
                copy.addfile(entry, content)
    except tarfile.TarError as error:
        raise ClusterError(f"the builder did not write the whole image ({error}); nothing was loaded") from None
    saved.read()  # the padding, without which the builder would fail on a closed pipe
    target.flush()
