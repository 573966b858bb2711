"""Carries out one of :mod:`minik8s.images.requests` on the images of the native runtime, Docker or containerd.

Each success is a line on standard output, and each failure a line on standard error.
"""

import asyncio
import sys
import tempfile
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

from minik8s.images import requests
from minik8s.images.errors import RuntimeServiceError
from minik8s.images.manifest import LayerTooLarge
from minik8s.images.references import parse
from minik8s.images.requests import Request, Result, Target
from minik8s.kubelet.cri import is_docker
from minik8s.kubelet.cri.imagecommand import loading
from minik8s.kubelet.cri.imagecommand.backend import ImageBackend
from minik8s.kubelet.cri.imagecommand.building import build
from minik8s.kubelet.cri.imagecommand.native import NativeBackend
from minik8s.kubelet.images import hostimage, pullrecords
from minik8s.util.formats.sizes import megabytes
from minik8s.util.host import diskspace, statefile


async def _rm(images: ImageBackend, request: requests.Remove, result: Result) -> None:
    for name in request.names:
        image = await images.find(name)
        if image is None:
            raise RuntimeServiceError(f"there is no image {name}")
        await images.service.remove_image(name)
        print(f"removed {name}", flush=True)
        is_id = image.id.removeprefix("sha256:").startswith(name.removeprefix("sha256:"))
        result.removed += [str(parse(tag)) for tag in (image.repo_tags if is_id else [name])]


async def _ls(images: ImageBackend, request: requests.List, result: Result) -> None:
    rows = [("IMAGE", "ID", "SIZE")]
    for image in sorted(await images.service.list_images(), key=lambda image: image.repo_tags):
        size = megabytes(image.size)
        names = [tag for tag in image.repo_tags if not tag.startswith(hostimage.MARKER)] or image.repo_digests
        rows += [(name, image.id.removeprefix("sha256:")[:12], size) for name in names or ["<none>"]]
    width = max(len(row[0]) for row in rows)
    for name, image_id, size in rows:
        print(f"{name:<{width}}   {image_id:<12}   {size}")
    await images.verify([name for name, _, _ in rows[1:]])


async def _open_to_all(images: ImageBackend, target: Target, request: Request, result: Result) -> None:
    """Let every pod use the images that the user has brought, even if a pod had pulled them with its secret."""
    names = request.names if isinstance(request, requests.Pull) else [loaded.name for loaded in result.loaded]
    directory = pullrecords.directory(target.store, target.engine)
    if directory and directory.exists():
        for name in names:
            if image := await images.service.image_status(name):
                pullrecords.PullRecords(directory).open_to_all(name, image)


def _explain(error: Exception, store: str) -> str:
    """Return an error's message. For a full disk, it names the folder and the remedy."""
    directory = Path(store or tempfile.gettempdir())
    if isinstance(error, OSError) and error.errno in statefile.NO_SPACE:
        return diskspace.no_space(directory)
    is_unexplained = diskspace.is_full(directory) and not isinstance(error, LayerTooLarge)
    return f"{error}\n{diskspace.no_space(directory)}" if is_unexplained else str(error)


_HANDLERS: dict[type, Callable[[ImageBackend, Any, Result], Awaitable[None]]] = {
    requests.Load: loading.load,
    requests.Build: build.build,
    requests.Pull: loading.pull,
    requests.Remove: _rm,
    requests.List: _ls,
    requests.Adopt: loading.adopt,
    requests.Held: loading.held,
    requests.Thin: loading.thin,
    requests.Rebase: build.rebase,
}


def _backend(target: Target) -> ImageBackend:
    """Return the target's backend. Those of the engines load the docker package or grpcio."""
    if target.store:
        return NativeBackend(target.store)
    if is_docker(target.engine):
        from minik8s.kubelet.cri.imagecommand.docker import DockerBackend  # noqa: PLC0415

        return DockerBackend(target.engine)
    from minik8s.kubelet.cri.imagecommand.remote import RemoteBackend  # noqa: PLC0415

    return RemoteBackend(target.engine)


def _execute(target: Target, request: Request, result: Result, result_file: str = "") -> int:
    async def run() -> None:
        images = _backend(target)
        await images.start()
        try:
            await _HANDLERS[type(request)](images, request, result)
            await _open_to_all(images, target, request, result)
        finally:
            await images.close()
            if result_file:
                Path(result_file).write_text(result.encode())

    try:
        asyncio.run(run())
    except (RuntimeServiceError, OSError) as error:
        print(f"error: {_explain(error, target.store)}", file=sys.stderr)
        return 1
    return 0


def main(argv: list[str] | None = None) -> int:
    argv = sys.argv[1:] if argv is None else argv
    target, request, result_file = requests.decode(argv[0])
    return _execute(target, request, Result(), result_file)
