"""Loads an image archive into CRI-O.

skopeo wants to be told an archive's format and which image to take. So the archive is read as for the native runtime,
and each image is handed over as a directory.
"""

import hashlib
import tempfile
from pathlib import Path
from typing import TYPE_CHECKING

import orjson

from minik8s.images.archive import Archive, checked_names, manifest_of, opened
from minik8s.images.errors import RuntimeServiceError
from minik8s.images.manifest import manifest
from minik8s.images.references import parse

if TYPE_CHECKING:
    from minik8s.kubelet.cri.remote.images import RemoteImages

_OCI_CONFIG = "application/vnd.oci.image.config.v1+json"
_OCI_LAYER = "application/vnd.oci.image.layer.v1.tar"
_GZIP_MAGIC = b"\x1f\x8b"


async def load(images: RemoteImages, path: str, tag: str) -> list[str]:
    """Load the images of an archive, which may omit layers that CRI-O has, and return their full names.

    A non-empty ``tag`` names the archive's only image.
    """
    loaded = []
    with tempfile.TemporaryDirectory(prefix="mk8s-image.") as scratch, opened(path, Path(scratch), 0) as archive:
        if tag and len(archive.images) > 1:
            raise RuntimeServiceError(f"--tag names one image, and the archive has {len(archive.images)}")
        for image in archive.images:
            references = [parse(name) for name in checked_names(image, tag)]
            if untagged := [reference for reference in references if not reference.tag]:
                raise RuntimeServiceError(f"{untagged[0]} has no tag: add --tag NAME")
            tags = [reference.tagged for reference in references]
            with tempfile.TemporaryDirectory(dir=scratch) as directory:
                image_id = await _write_directory(archive, image.digest, Path(directory))
                await images.load_into_crio(directory, tags, image_id)
            loaded += tags
    return loaded


async def _write_directory(archive: Archive, digest: str, directory: Path) -> str:
    """Write one image of an archive in skopeo's ``dir`` format, and return the id that it will have."""
    data = await manifest_of(archive, digest)
    described = manifest(data)
    for blob in (described.config, *described.layers):
        if blob is described.config or not archive.omits(blob):
            await archive.blob(blob, _file(directory, blob.digest))
    if not archive.registered:
        data = _complete_manifest(data, directory)
    (directory / "manifest.json").write_bytes(data)
    return described.config.digest.removeprefix("sha256:")


def _complete_manifest(data: bytes, directory: Path) -> bytes:
    """Add media types to the manifest of an image in Docker's format, and name compressed layers by their digests."""
    fields = orjson.loads(data)
    fields["config"]["mediaType"] = _OCI_CONFIG
    for layer in fields["layers"]:
        layer["mediaType"] = _OCI_LAYER
        file = _file(directory, layer["digest"])
        if not file.exists():
            continue
        with file.open("rb") as content:
            if content.read(len(_GZIP_MAGIC)) != _GZIP_MAGIC:
                continue
            content.seek(0)
            layer["digest"] = f"sha256:{hashlib.file_digest(content, 'sha256').hexdigest()}"
        layer["mediaType"] = f"{_OCI_LAYER}+gzip"
        if not (renamed := _file(directory, layer["digest"])).exists():  # an image may have a layer twice
            renamed.hardlink_to(file)
    return orjson.dumps(fields)


def _file(directory: Path, digest: str) -> Path:
    return directory / digest.removeprefix("sha256:")
