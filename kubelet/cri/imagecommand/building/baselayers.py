"""Gets the archives of an image's layers, which the native store does not keep after unpacking them.

Each function writes the layers with the diff ids ``wanted`` to files in ``folder``, and returns those by diff id.
"""

import logging
from collections.abc import Collection
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from minik8s.images.archive import Archive, layers_of, opened
from minik8s.images.references import Reference
from minik8s.kubelet.criapi import RuntimeServiceError

if TYPE_CHECKING:
    from minik8s.kubelet.cri.native.imagestore.registry import Registry

log = logging.getLogger(__name__)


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
    # Every image command imports this module, and few of them download.
    from minik8s.kubelet.cri.native.imagestore import hosts
    from minik8s.kubelet.cri.native.imagestore.registry import Registry
    from minik8s.kubelet.images.logins import attempts

    async def download(endpoint: hosts.Endpoint | None, auth: dict[str, str] | None) -> dict[str, Path]:
        async with Registry(reference, auth, endpoint) as registry:
            return await _copy(registry, reference.digest, wanted, folder)

    mirrors, server = hosts.servers(reference)
    for mirror in mirrors:
        try:
            return await attempts.with_logins(urlsplit(mirror.url).netloc, partial(download, mirror))
        except RuntimeServiceError as error:
            log.warning("mirror %s does not serve %s: %s", mirror.url, reference, error)
    return await attempts.with_logins(reference.name, partial(download, server))


async def _copy(source: "Archive | Registry", digest: str, wanted: Collection[str], folder: Path) -> dict[str, Path]:
    files = {}
    for diff_id, blob in (await layers_of(source, digest, folder)).items():
        is_omitted = isinstance(source, Archive) and source.omits(blob)
        if diff_id in wanted and not is_omitted:
            files[diff_id] = folder / diff_id.removeprefix("sha256:")
            await source.blob(blob, files[diff_id])
    return files
