"""Brings images into a runtime: from an archive, which may omit layers that it has, or from a registry."""

import asyncio
import contextlib
import shutil
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

from minik8s.images import requests
from minik8s.images.archive import Archive, opened
from minik8s.images.errors import RuntimeServiceError
from minik8s.images.references import parse
from minik8s.images.requests import Loaded, Result
from minik8s.kubelet.cri.imagecommand.backend import ImageBackend
from minik8s.kubelet.cri.imagecommand.building import baselayers, thinarchives
from minik8s.kubelet.criapi import Image
from minik8s.kubelet.images import hostimage, progress

_LATEST = (
    "{name} is tagged latest: pods pull it from its registry each time, unless they say imagePullPolicy: IfNotPresent "
    "(or give it another tag)"
)


def _describe(name: str, image: Image | None, *, on_host: bool) -> Loaded:
    if image is None:
        raise RuntimeServiceError(f"the runtime took {name}, but does not show it")
    return Loaded(str(parse(name)), [image.id, *(digest.partition("@")[2] for digest in image.repo_digests)], on_host)


async def load(images: ImageBackend, request: requests.Load, result: Result) -> None:
    if request.complete:
        await _complete(images, request)
    for name in await images.load(request.complete or request.archive, request.tag, on_host=request.on_host):
        if name.startswith(hostimage.MARKER):
            continue
        print(f"loaded {name}")
        result.loaded.append(_describe(name, await images.service.image_status(name), on_host=request.on_host))
        if name.startswith("localhost/"):  # podman's way to say that an image has no registry
            print(f"  pods call it {name}, too; --tag {name.removeprefix('localhost/')} gives it a shorter name")
        if name.endswith(":latest"):
            print(f"  {_LATEST.format(name=name)}")


async def adopt(images: ImageBackend, request: requests.Adopt, result: Result) -> None:
    """Report an image if the engine has it already."""
    image = await images.service.image_status(request.name)
    if image is None or not image.id.endswith(request.id):
        return
    result.loaded.append(_describe(request.name, image, on_host=False))


async def held(images: ImageBackend, request: requests.Held, result: Result) -> None:
    result.held |= await images.held(request.diff_ids, request.like)


async def thin(images: ImageBackend, request: requests.Thin, result: Result) -> None:
    with _opened_in(request.archive, Path(request.output).parent) as (archive, scratch):
        layers = await thinarchives.layers(archive, scratch)
        present = set(await images.held(list(layers), ()))
        if request.kept:
            present |= layers.keys() & await thinarchives.layers_in(thinarchives.kept(Path(request.kept)), scratch)
        if present:
            archive.write_without([layers[diff_id] for diff_id in present], request.output)


@contextlib.contextmanager
def _opened_in(path: str, parent: Path) -> Iterator[tuple[Archive, Path]]:
    """Yield an archive, and a temporary directory in ``parent``."""
    reserve = shutil.disk_usage(parent).free // 10  # a small archive may decompress to more than any disk holds
    with tempfile.TemporaryDirectory(dir=parent, prefix=".image.") as top, opened(path, Path(top), reserve) as archive:
        yield archive, Path(tempfile.mkdtemp(dir=top))  # apart from the archive's own copy


async def _complete(images: ImageBackend, request: requests.Load) -> None:
    """Write a thin archive whole to ``complete``, with layers of the archives beside that, or of the engine."""

    async def find(wanted: set[str]) -> dict[str, Path]:
        files = await baselayers.from_archives(thinarchives.kept(Path(request.complete).parent), wanted, scratch)
        for image in await images.exportable():
            if (missing := wanted - files.keys()) and (has := missing & {*(await images.base(image)).diff_ids}):
                files |= await images.export(image, sorted(has), scratch)
        return files

    with _opened_in(request.archive, Path(request.complete).parents[1]) as (archive, scratch):
        await thinarchives.complete(archive, find, scratch, request.complete)


async def pull(images: ImageBackend, request: requests.Pull, result: Result) -> None:
    for name in request.names:
        await pull_one(images, name)


async def pull_one(images: ImageBackend, name: str) -> None:
    with progress.tracking() as tracker:
        pull = asyncio.create_task(images.service.pull_image(name, None))
    while sys.stderr.isatty() and not pull.done():
        print(f"\r\033[Kpulling {name} {tracker}", end="", file=sys.stderr, flush=True)
        await asyncio.wait({pull}, timeout=0.2)
        print("\r\033[K", end="", file=sys.stderr, flush=pull.done())
    print(f"pulled {name}: {await pull}", flush=True)
