"""Copies images to and from CRI-O's storage with skopeo, because neither the CRI nor CRI-O has a call for that.

Root's Podman shares that storage, and CRI-O shows its images exactly like ours. So an image that a load adds gets a
second tag, its *mark*, which callers never see. Only a marked image is freed, once a newer one has taken its name.
"""

import asyncio
import dataclasses
import re
import shutil
import tomllib
from collections.abc import Sequence

from minik8s.images.errors import RuntimeServiceError
from minik8s.images.references import parse
from minik8s.kubelet.criapi import Image
from minik8s.kubelet.images import hostimage
from minik8s.net import httpstream
from minik8s.util.host import programs

NAME = "cri-o"
_MARK = re.compile(r".*:mk8s-loaded-[0-9a-f]{12}")
_CONFIG_SECONDS = 120.0


def without_marks(image: Image) -> Image:
    """Return an image as callers see it: without its marks, and pinned unless it is ours and replaced."""
    tags = [tag for tag in image.repo_tags if not _MARK.fullmatch(tag)]
    return dataclasses.replace(image, repo_tags=tags, pinned=image.pinned or not is_replaced(image))


def names(image: Image) -> list[str]:
    """Return the tags that a user has given to an image."""
    return [tag for tag in without_marks(image).repo_tags if not tag.startswith(hostimage.MARKER)]


def is_replaced(image: Image) -> bool:
    """Return whether an image was loaded, and has lost all its names since."""
    return bool(image.repo_tags) and all(map(_MARK.fullmatch, image.repo_tags))


async def copy_in(socket_path: str, source: str, tags: Sequence[str], image_id: str = "") -> None:
    """Copy an image from skopeo's ``source`` under these full names, and mark it if its id is given."""
    storage = await _storage(socket_path)
    marks = [f"{parse(tags[0]).name}:mk8s-loaded-{image_id[:12]}"] if image_id else []
    for name in (*marks, *reversed(tags)):  # a container's status shows the name that was added last
        await _skopeo_copy(source, f"{storage}{name}")


async def export(socket_path: str, image: Image, archive: str) -> None:
    """Write an image to a new file, in Docker's format."""
    await _skopeo_copy(f"{await _storage(socket_path)}@{image.id}", f"docker-archive:{archive}")


async def _storage(socket_path: str) -> str:
    """Return how skopeo names CRI-O's storage. CRI-O serves its configuration over HTTP on the CRI socket."""
    if shutil.which("skopeo") is None:
        raise RuntimeServiceError(
            "CRI-O needs skopeo to load an image, and it is not installed "
            "(Debian and Ubuntu: apt-get install skopeo; Fedora: dnf install skopeo)"
        )
    try:
        async with asyncio.timeout(_CONFIG_SECONDS):
            connection = await asyncio.open_unix_connection(socket_path)
            response = await httpstream.exchange(connection, "GET", "/config", [("Host", "crio")], b"")
            text = b"".join([piece async for piece in response.body()]).decode()
        config = tomllib.loads(text)["crio"]
        location = f"{config['root']}+{config['runroot']}"
    except (OSError, httpstream.HttpError, ValueError, KeyError) as error:
        raise RuntimeServiceError(f"CRI-O at {socket_path} does not show where its images are: {error!r}") from None
    if driver := config.get("storage_driver"):
        location = f"{driver}@{location}"
    if options := config.get("storage_option"):
        location = f"{location}:{','.join(options)}"
    return f"containers-storage:[{location}]"


async def _skopeo_copy(source: str, destination: str) -> None:
    result = await programs.run_async(["skopeo", "copy", "--quiet", source, destination], timeout=None)
    if result.code:
        raise RuntimeServiceError(f"skopeo copy: {result.last_error}")
