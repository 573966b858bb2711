"""Makes an image archive thin, by omitting the layers that its receiver has, and whole again.

A control plane keeps whole archives, and an engine may take no other, so such a machine completes what it is sent.
"""

import hashlib
from collections.abc import Awaitable, Callable, Collection
from pathlib import Path

from minik8s.images.archive import Archive, layers_of, opened
from minik8s.images.manifest import Blob, InvalidImage

#: Writes those of these layers that it finds into files, and returns them by diff id.
type Finder = Callable[[set[str]], Awaitable[dict[str, Path]]]


def kept(folder: Path) -> list[Path]:
    """Return the whole archives in a machine's folder of archives, the newest first."""
    files = [file for file in folder.glob("[0-9a-f]*") if file.stat().st_size]
    return sorted(files, key=lambda file: file.stat().st_mtime, reverse=True)


async def layers(archive: Archive, scratch: Path) -> dict[str, Blob]:
    """Return the layers of all images of an archive, by diff id."""
    found: dict[str, Blob] = {}
    for image in archive.images:
        found |= await layers_of(archive, image.digest, scratch)
    return found


async def layers_in(archives: Collection[Path], scratch: Path) -> set[str]:
    diff_ids: set[str] = set()
    for path in archives:
        with opened(str(path), scratch, 0) as archive:
            diff_ids.update(await layers(archive, scratch))
    return diff_ids


async def complete(archive: Archive, find: Finder, scratch: Path, target: str) -> None:
    """Write a whole copy of a thin archive. Raises InvalidImage if a layer cannot be had as the archive names it."""
    omitted = {diff_id: blob for diff_id, blob in (await layers(archive, scratch)).items() if archive.omits(blob)}
    files = await find(set(omitted))
    for diff_id, blob in omitted.items():
        # Only an OCI manifest names a layer by its compressed form.
        if diff_id not in files or (archive.registered and _digest(files[diff_id]) != blob.digest):
            raise InvalidImage(f"the archive omits the layer {diff_id}, which this machine cannot supply")
    archive.write_with({blob.digest: files[diff_id] for diff_id, blob in omitted.items()}, target)


def _digest(path: Path) -> str:
    with path.open("rb") as file:
        return "sha256:" + hashlib.file_digest(file, "sha256").hexdigest()
