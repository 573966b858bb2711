"""Gets the archives of an image's layers, which the native store does not keep after unpacking them.

Each function writes the layers with the diff ids ``wanted`` to files in ``folder``, and returns those by diff id.
"""

from collections.abc import Collection
from pathlib import Path
from typing import TYPE_CHECKING

from minik8s.images.archive import Archive, layers_of, opened
from minik8s.images.references import Reference

if TYPE_CHECKING:
    from minik8s.kubelet.cri.native.imagestore.registry import Registry


async def from_archives(archives: list[Path], wanted: Collection[str], folder: Path) -> dict[str, Path]:
    """Copy the layers that any of these image archives has."""
    files: dict[str, Path] = {}
    for path in archives:
        if not set(wanted) - files.keys():
            break
        with opened(str(path), folder, 0) as archive:
            for image in archive.images:
                files |= await _copy(archive, image.digest, set(wanted) - files.keys(), folder)
    return files


async def from_registry(reference: Reference, wanted: Collection[str], folder: Path) -> dict[str, Path]:
    """Download the layers of an image, given by digest, from a mirror or else from its registry."""
    from minik8s.kubelet.cri.native.imagestore import mirrors  # noqa: PLC0415 - few image commands download

    return await mirrors.from_any(reference, lambda registry: _copy(registry, reference.digest, wanted, folder))


async def _copy(source: Archive | Registry, digest: str, wanted: Collection[str], folder: Path) -> dict[str, Path]:
    files = {}
    for diff_id, blob in (await layers_of(source, digest, folder)).items():
        is_omitted = isinstance(source, Archive) and source.omits(blob)
        if diff_id in wanted and not is_omitted:
            files[diff_id] = folder / diff_id.removeprefix("sha256:")
            await source.blob(blob, files[diff_id])
    return files
