"""Packs a folder as an image, and moves an image to the machine's present host image."""

import dataclasses
import os
import posixpath
import sys
import tempfile
from pathlib import Path

from minik8s.images import requests
from minik8s.images.errors import RuntimeServiceError
from minik8s.images.manifest import InvalidImage
from minik8s.images.references import parse
from minik8s.images.requests import Result
from minik8s.kubelet.cri.imagecommand import loading
from minik8s.kubelet.cri.imagecommand.backend import ImageBackend
from minik8s.kubelet.cri.imagecommand.building import dockerignore
from minik8s.kubelet.images import folder, hostimage
from minik8s.kubelet.images.host import PROGRAMS

_PRIVATE = (".env", ".git")
_MOST_LISTED = 8


async def build(images: ImageBackend, request: requests.Build, result: Result) -> None:
    """Write a folder as an image archive in a temporary file, and load that."""
    if not os.path.isdir(request.folder):
        raise RuntimeServiceError(f"{request.folder} is not a directory")
    source = Path(request.folder)
    name = str(parse(request.tag))
    paths = _select_paths(request)
    with tempfile.TemporaryDirectory(dir=images.directory, prefix=".build.") as scratch:
        base = await _base(images, request, Path(scratch))
        on_host = request.base in hostimage.NAMES or (base is not None and base.on_host)
        if base or on_host:
            _check_program_directories(request, paths, on_host=on_host)
        words = (list(request.entrypoint), list(request.cmd), list(request.env))
        settings = folder.Settings(*words, request.workdir, request.user, on_host)
        write = hostimage.build if on_host and not (images.adds_host_layer or request.output) else folder.write
        with open(request.output or f"{scratch}/image.tar", "w+b") as archive:
            write(source, name, settings, archive, request.to, base=base, paths=paths, packed=request.packed)
        if request.output:
            return
        try:
            await loading.load(images, requests.Load(archive.name, on_host=on_host), result)
        except InvalidImage:
            if base:
                await images.verify([request.base])  # a damaged base explains it better
            raise


def _notify(request: requests.Build, message: str) -> None:
    """Print a remark about a build. One with ``output`` is silent, since the same build into the store follows."""
    if not request.output:
        print(message, file=sys.stderr, flush=True)


def _select_paths(request: requests.Build) -> list[str]:
    """Return the folder's entries to pack. Say which are left out, or that private ones are not."""
    patterns = [] if request.no_ignore else dockerignore.read(Path(request.folder))
    packed, ignored = dockerignore.select(Path(request.folder), patterns or [])
    if ignored:
        _notify(request, f"{dockerignore.FILE} leaves out {_listed(ignored)} (--no-ignore packs everything)")
    private = [path for path in packed if posixpath.basename(path) in _PRIVATE]
    if private and patterns is None:
        remedy = f"list what pods should not see in {os.path.join(request.folder, dockerignore.FILE)}"
        _notify(request, f"warning: the image gets {_listed(private)}: {remedy}")
    return packed


def _listed(paths: list[str]) -> str:
    """Join the first few paths, those nearest to the top first."""
    shown = ", ".join(sorted(paths, key=lambda path: path.count("/"))[:_MOST_LISTED])
    return f"{shown} and {len(paths) - _MOST_LISTED} more" if len(paths) > _MOST_LISTED else shown


def _check_program_directories(request: requests.Build, paths: list[str], *, on_host: bool) -> None:
    """Refuse or warn of a directory such as ``/lib``, which hides a link of that name in a lower layer."""
    top = posixpath.normpath(f"/{request.to.lstrip('/')}").split("/")[1]
    hidden = [name for name in ([top] if top else paths) if name in PROGRAMS and not name.startswith("usr")]
    if hidden and on_host and not top:
        raise RuntimeServiceError(f"{hidden[0]} of the folder would hide this machine's /{hidden[0]}: add --to /app")
    if hidden and not on_host:
        problem = f"if /{hidden[0]} is a link in {request.base}, as in Debian, this build hides its files"
        _notify(request, f"warning: {problem}: use --to /app or --to /usr/local/bin")


async def _base(images: ImageBackend, request: requests.Build, scratch: Path) -> folder.Base | None:
    """Return the image of ``--from``, pulled if the cluster lacks it. None stands for nothing, or the host image."""
    name = request.base
    if name in ("", "scratch", *hostimage.NAMES):
        return None
    image = await images.service.image_status(name)
    if image is None:
        try:
            await loading.pull_one(images, name)
        except RuntimeServiceError as error:
            raise RuntimeServiceError(f"--from {name}: the cluster lacks it, and the pull failed: {error}") from None
        image = await images.service.image_status(name)
    if image is None:
        raise RuntimeServiceError(f"--from {name}: the image was removed after its pull")
    base = await images.base(image)
    if not request.output and (base.descriptors or await images.takes_omitted_layers()):
        return base
    files = await images.export(image, base.diff_ids, scratch)
    if files.keys() != set(base.diff_ids):
        raise RuntimeServiceError(f"--from {name}: the archive of its layers is gone: load, build or pull it again")
    return dataclasses.replace(base, files=files, descriptors=())


async def rebase(images: ImageBackend, request: requests.Rebase, result: Result) -> None:
    """Load an image that is built on the host image again, unless it has the machine's present files."""
    image = await images.service.image_status(request.name)
    if image is None:
        raise RuntimeServiceError(f"there is no image {request.name}")
    base = await images.base(image)
    if not base.on_host or hostimage.is_current(base):
        return
    with tempfile.TemporaryDirectory(prefix="mk8s-image.") as scratch:
        files = await images.export(image, base.diff_ids[1:], Path(scratch))
        if files.keys() != set(base.diff_ids[1:]):
            raise RuntimeServiceError(f"the runtime does not export all layers of {request.name}")
        with open(f"{scratch}/image.tar", "wb") as archive:
            hostimage.rebase(dataclasses.replace(base, files=files), image.repo_tags, archive)
        if await images.service.image_status(request.name) == image:  # or a build has just replaced it
            await images.load(archive.name, "", on_host=True)
