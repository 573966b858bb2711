"""``python -m minik8s.kubelet.cri.imagecommand --store DIR load|build|pull|ls|rm ...``: what ``mk8s image`` runs.

``--engine unix:///var/run/docker.sock`` in place of ``--store`` works on the images of a Docker engine or containerd.
Each success is a line on standard output, and each failure a line on standard error.
"""

import argparse
import asyncio
import os
import sys
import tempfile
from collections.abc import Callable, Coroutine
from pathlib import Path
from typing import Any, Protocol

from minik8s.componentbase.host import diskspace, statefile
from minik8s.kubelet.cri import is_docker, privileges
from minik8s.kubelet.cri.native.images import HOST_PREFIX, NativeImages, RuntimeMode
from minik8s.kubelet.cri.native.imagestore.archive import checked_names, opened
from minik8s.kubelet.cri.native.imagestore.manifest import LayerTooLarge
from minik8s.kubelet.cri.native.imagestore.store import ImageStore
from minik8s.kubelet.criapi import ImageService, RuntimeServiceError
from minik8s.kubelet.images import hostimage, progress, replaced
from minik8s.kubelet.images.host import PROGRAMS
from minik8s.kubelet.images.reference import InvalidReference, parse

_LATEST = (
    "{name} is tagged latest: pods pull it from its registry each time, unless they say imagePullPolicy: IfNotPresent "
    "(or give it another tag)"
)


HOST = "mk8s.local/host"


class ImageBackend(Protocol):
    """An image backend: the native runtime's store, Docker or containerd."""

    service: ImageService

    async def start(self) -> None:
        """Connect to the backend. Call before any other method."""

    async def close(self) -> None:
        """Close the connections to the backend."""

    async def load(self, path: str, tag: str, *, on_host: bool) -> list[str]:
        """Load all images of the archive at ``path`` and return their names.

        A non-empty ``tag`` names the archive's only image. ``on_host`` marks the images as built on
        ``mk8s.local/host``, so that their containers also see the programs installed on the machine.
        """


class _NativeBackend:
    """The native runtime's image store in ``directory``."""

    def __init__(self, directory: str) -> None:
        os.makedirs(directory, exist_ok=True)
        self.store = ImageStore(directory, repairs=True)
        self._mode = RuntimeMode()
        self.service: ImageService = NativeImages(self.store, self._mode)

    async def start(self) -> None:
        self._mode.mode, self._mode.note = await privileges.detect()

    async def close(self) -> None:
        return

    async def load(self, path: str, tag: str, *, on_host: bool) -> list[str]:
        if self._mode.mode == "plain":
            raise RuntimeServiceError(self._mode.note)
        loaded = []
        with self.store.scratch() as (folder, reserve), opened(path, folder, reserve) as archive:
            if tag and len(archive.images) > 1:
                raise RuntimeServiceError(f"--tag names one image, and the archive has {len(archive.images)}")
            for image in archive.images:
                names = checked_names(image, tag)
                if reserved := [name for name in names if name.startswith(HOST_PREFIX)]:
                    raise RuntimeServiceError(
                        f"{reserved[0]}: names below {HOST_PREFIX} are the machine's own programs; add --tag NAME"
                    )
                await self.store.load(archive, image.digest, names, on_host=on_host)
                loaded += names
        await self.store.free_replaced()
        return loaded

    async def verify(self, names: list[str]) -> None:
        """Raise RuntimeServiceError if any of these images is damaged, and warn of lost owners."""
        if loss := self.store.loss():
            raise RuntimeServiceError(loss)
        for name in names:
            if warning := await self.store.warning(name):
                print(f"warning: {warning}", file=sys.stderr)
        if damages := [damage for name in names if (damage := await self.store.damage(name))]:
            raise RuntimeServiceError("\n".join(damages))


class _DockerBackend:
    """The images of a Docker or Podman engine."""

    def __init__(self, endpoint: str) -> None:
        from minik8s.kubelet.cri.docker.engine import Engine
        from minik8s.kubelet.cri.docker.images import DockerImages

        self._engine = Engine(endpoint)
        self.service: ImageService = DockerImages(self._engine)

    async def start(self) -> None:
        await self._engine.start()

    async def close(self) -> None:
        self._engine.close()

    async def load(self, path: str, tag: str, *, on_host: bool) -> list[str]:
        if os.path.isdir(path):
            raise RuntimeServiceError("a Docker engine takes an archive, not a folder")
        async with replaced.replacing(self._engine) as names:
            with open(path, "rb") as archive:
                loaded = await self._engine.load(archive)
            names += loaded
            if tag:
                if len(loaded) != 1:
                    raise RuntimeServiceError(f"--tag names one image, and the archive has {len(loaded)}")
                has_version = ":" in tag.rpartition("/")[2]
                name, _, version = (tag if has_version else f"{tag}:latest").rpartition(":")
                await self._engine.call("tag", loaded[0], name, version)
                names.append(tag)
        return [tag] if tag else loaded


class _ContainerdBackend:
    """The images of a containerd."""

    def __init__(self, endpoint: str) -> None:
        from minik8s.kubelet.cri.remote.connection import Connection
        from minik8s.kubelet.cri.remote.images import RemoteImages

        self._connection = Connection(endpoint)
        self._images = RemoteImages(self._connection)
        self.service: ImageService = self._images

    async def start(self) -> None:
        self._connection.open()

    async def close(self) -> None:
        await self._connection.close()

    async def load(self, path: str, tag: str, *, on_host: bool) -> list[str]:
        if os.path.isdir(path):
            raise RuntimeServiceError("containerd takes an archive, not a folder")
        async with self._images.replacing():
            loaded = await self._images.load(path)
            if tag:
                if len(loaded) != 1:
                    raise RuntimeServiceError(f"--tag names one image, and the archive has {len(loaded)}")
                loaded = [await self._images.tag(loaded[0], tag)]
        return loaded


def _select_backend(options: argparse.Namespace) -> ImageBackend:
    if options.store:
        return _NativeBackend(options.store)
    return _DockerBackend(options.engine) if is_docker(options.engine) else _ContainerdBackend(options.engine)


def _record(options: argparse.Namespace, names: list[str]) -> None:
    if options.record:
        with open(options.record, "a") as file:
            file.writelines(f"{parse(name)}\n" for name in names)


async def _load(images: ImageBackend, options: argparse.Namespace) -> None:
    for name in await images.load(options.archive, options.tag, on_host=options.on_host):
        if name.startswith(hostimage.MARKER):
            continue
        print(f"loaded {name}")
        _record(options, [name])
        if name.startswith("localhost/"):  # podman's way to say that an image has no registry
            print(f"  pods call it {name}, too; --tag {name.removeprefix('localhost/')} gives it a shorter name")
        if name.endswith(":latest"):
            print(f"  {_LATEST.format(name=name)}")


async def _build(images: ImageBackend, options: argparse.Namespace) -> None:
    """Write a folder as an image archive in a temporary file, and load that."""
    from minik8s.kubelet.images import folder

    if not os.path.isdir(options.folder):
        raise RuntimeServiceError(f"{options.folder} is not a directory")
    on_host = options.base == HOST
    if options.base and not on_host:
        raise RuntimeServiceError(f"--from {options.base}: an image is built upon {HOST}, or upon nothing")
    if on_host and options.to.strip("/") == "":
        hidden = sorted(name for name in os.listdir(options.folder) if name in PROGRAMS and name != "usr")
        if hidden:
            raise RuntimeServiceError(
                f"{hidden[0]} of the folder would hide this machine's /{hidden[0]}: add --to /app"
            )
    settings = folder.Settings(options.entrypoint, options.cmd, options.env, options.workdir, options.user, on_host)
    if options.output:
        with open(options.output, "w+b") as output:
            folder.write(Path(options.folder), options.tag, settings, output, options.to)
        return
    with tempfile.NamedTemporaryFile(dir=options.store, prefix=".build.") as archive:
        write = hostimage.build if on_host and options.engine else folder.write
        write(Path(options.folder), options.tag, settings, archive, options.to)
        archive.flush()
        options.archive = archive.name
        options.tag = ""
        options.on_host = on_host
        await _load(images, options)


async def _pull(images: ImageBackend, options: argparse.Namespace) -> None:
    for name in options.names:
        with progress.tracking() as tracker:
            pull = asyncio.create_task(images.service.pull_image(name, None))
        while sys.stderr.isatty() and not pull.done():
            print(f"\r\033[Kpulling {name} {tracker}", end="", file=sys.stderr, flush=True)
            await asyncio.wait({pull}, timeout=0.2)
            print("\r\033[K", end="", file=sys.stderr, flush=pull.done())
        print(f"pulled {name}: {await pull}", flush=True)


async def _rm(images: ImageBackend, options: argparse.Namespace) -> None:
    for name in options.names:
        # The native runtime reports no status for an image that it cannot run.
        is_stored = isinstance(images, _NativeBackend) and images.store.image(name)
        image = is_stored or await images.service.image_status(name)
        if image is None:
            raise RuntimeServiceError(f"there is no image {name}")
        await images.service.remove_image(name)
        print(f"removed {name}", flush=True)
        is_id = image.id.removeprefix("sha256:").startswith(name.removeprefix("sha256:"))
        _record(options, list(image.repo_tags) if is_id else [name])


async def _ls(images: ImageBackend, options: argparse.Namespace) -> None:
    rows = [("IMAGE", "ID", "SIZE")]
    for image in sorted(await images.service.list_images(), key=lambda image: image.repo_tags):
        size = f"{image.size / 1e6:.1f} MB"
        names = [tag for tag in image.repo_tags if not tag.startswith(hostimage.MARKER)] or image.repo_digests
        rows += [(name, image.id.removeprefix("sha256:")[:12], size) for name in names or ["<none>"]]
    width = max(len(row[0]) for row in rows)
    for name, image_id, size in rows:
        print(f"{name:<{width}}   {image_id:<12}   {size}")
    if isinstance(images, _NativeBackend):
        await images.verify([name for name, _, _ in rows[1:]])


def _explain(error: Exception, store: str | None) -> str:
    """Return an error's message. For a full disk, it names the folder and the remedy."""
    folder = Path(store or tempfile.gettempdir())
    if isinstance(error, OSError) and error.errno in statefile.NO_SPACE:
        return diskspace.no_space(folder)
    is_unexplained = diskspace.is_full(folder) and not isinstance(error, LayerTooLarge)
    return f"{error}\n{diskspace.no_space(folder)}" if is_unexplained else str(error)


def main(argv: list[str] | None = None) -> int:
    parser = argparse.ArgumentParser(prog="python -m minik8s.kubelet.cri.imagecommand", description=__doc__)
    backend = parser.add_mutually_exclusive_group(required=True)
    backend.add_argument("--store", help="the image store of a cluster's native runtime")
    backend.add_argument("--engine", help="a Docker engine or containerd, as --container-runtime-endpoint")
    parser.add_argument("--record", default="", help="append the full names of loaded and removed images to this file")
    commands = parser.add_subparsers(dest="command", required=True)
    load = commands.add_parser("load")
    load.add_argument("archive", help="a file, an OCI layout's folder, or /dev/stdin")
    load.add_argument("--tag", default="", help="name of the image, when the archive has none or another")
    load.add_argument("--on-host", action="store_true", help=f"the archive is from build --from {HOST} --output")
    build = commands.add_parser("build")
    build.add_argument("folder", help="what becomes the image's root")
    build.add_argument("--tag", required=True, help="its name")
    for name in ("entrypoint", "cmd", "env"):
        build.add_argument(f"--{name}", action="append", default=[], help="a word or variable; again for the next")
    for name in ("workdir", "user"):
        build.add_argument(f"--{name}", default="")
    build.add_argument("--from", dest="base", default="", help=f"{HOST}, or nothing")
    build.add_argument("--to", default="/", help="where the folder goes")
    build.add_argument("--output", default="", help="only write an archive for the native runtime to this file")
    for name in ("pull", "rm"):
        commands.add_parser(name).add_argument("names", nargs="+")
    commands.add_parser("ls")
    options = parser.parse_args(argv)
    handlers: dict[str, Callable[[ImageBackend, argparse.Namespace], Coroutine[Any, Any, None]]]
    handlers = {"load": _load, "build": _build, "pull": _pull, "rm": _rm, "ls": _ls}

    async def run() -> None:
        images = _select_backend(options)
        await images.start()
        try:
            await handlers[options.command](images, options)
        finally:
            await images.close()

    try:
        asyncio.run(run())
    except (RuntimeServiceError, InvalidReference, OSError) as error:
        print(f"error: {_explain(error, options.store)}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
