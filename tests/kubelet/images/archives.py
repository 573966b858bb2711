"""Archives of images, written by hand as the tools write them."""

import json
from pathlib import Path
from typing import Any

from tests.imagecommand import main
from tests.kubelet.images.registry_server import BuiltImage, digest_of, tar_of

REF, FULL = "org.opencontainers.image.ref.name", "io.containerd.image.name"


def layout(image: BuiltImage, annotations: dict[str, str] | None = None, **entry: Any) -> dict[str, bytes]:
    """The files of an OCI layout."""
    digest = digest_of(image.manifest)
    described = {"mediaType": image.media_type, "digest": digest, "size": len(image.manifest)}
    index = {"schemaVersion": 2, "manifests": [{**described, "annotations": annotations or {}, **entry}]}
    blobs = {**image.blobs, digest: image.manifest}
    files = {f"blobs/sha256/{d.removeprefix('sha256:')}": data for d, data in blobs.items()}
    return {"oci-layout": b'{"imageLayoutVersion": "1.0.0"}', "index.json": json.dumps(index).encode(), **files}


def docker_files(*images: tuple[BuiltImage, list[str]], **edits: Any) -> dict[str, Any]:
    """The files that ``docker save`` of an engine before 25 writes; ``edits`` change the first entry of manifest.json."""
    files: dict[str, Any] = {}
    entries = []
    for image, names in images:
        config = image.config_digest.removeprefix("sha256:") + ".json"
        layers = [f"{digest.removeprefix('sha256:')}/layer.tar" for digest in image.layer_digests]
        files |= {config: image.blobs[image.config_digest]}
        files |= {name: image.blobs[d] for name, d in zip(layers, image.layer_digests, strict=True)}
        entries.append({"Config": config, "RepoTags": names or None, "Layers": layers})
    entries[0] |= edits
    return {**files, "manifest.json": json.dumps(entries).encode()}


def packed(files: dict[str, Any]) -> bytes:
    return tar_of(*files.items())


def load(place: Path, content: bytes, *flags: str) -> int:
    file = place / "archive"
    file.write_bytes(content)
    return main(["--store", str(place / "store"), "load", *flags, str(file)])
