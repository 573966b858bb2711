"""Carries out one of :mod:`minik8s.images.requests` on the images of the native runtime, Docker or containerd.

Each success is a line on standard output, and each failure a line on standard error.
"""

import asyncio
import contextlib
import dataclasses
import itertools
import os
import posixpath
import shutil
import sys
import tempfile
from collections.abc import Awaitable, Callable, Iterator, Sequence
from pathlib import Path
from typing import Any, Protocol

from minik8s.images import layout, requests
from minik8s.images.archive import Archive, checked_names, opened
from minik8s.images.manifest import InvalidImage, LayerTooLarge
from minik8s.images.platforms import choose
from minik8s.images.references import parse
from minik8s.images.requests import Loaded, Request, Result, Target
from minik8s.kubelet.cri import is_docker, privileges
from minik8s.kubelet.cri.imagecommand import crioarchive
from minik8s.kubelet.cri.imagecommand.building import baselayers, dockerignore, thinarchives
from minik8s.kubelet.cri.native.images import HOST_PREFIX, NativeImages, RuntimeMode, with_tag
from minik8s.kubelet.cri.native.imagestore.store import ImageStore
from minik8s.kubelet.criapi import Image, ImageService, RuntimeServiceError
from minik8s.kubelet.images import folder, hostimage, progress, pullrecords, replaced
from minik8s.kubelet.images.host import PROGRAMS
from minik8s.util.formats.sizes import megabytes
from minik8s.util.host import diskspace, statefile

_LATEST = (
    "{name} is tagged latest: pods pull it from its registry each time, unless they say imagePullPolicy: IfNotPresent "
    "(or give it another tag)"
)
_PRIVATE = (".env", ".git")
_MOST_LISTED = 8

HOST = "mk8s.local/host"


class ImageBackend(Protocol):
    """An image backend: the native runtime's store, Docker or containerd."""

    service: ImageService
    directory: str | None = None  # for temporary files, if not the system's
    adds_host_layer: bool = False  # to an image that is built on the host image, which otherwise has to carry it

    async def start(self) -> None:
        """Connect to the backend. Call before any other method."""

    async def close(self) -> None:
        """Close the connections to the backend."""
        return

    async def load(self, path: str, tag: str, *, on_host: bool) -> list[str]:
        """Load all images of the archive at ``path`` and return their names.

        A non-empty ``tag`` names the archive's only image. ``on_host`` marks the images as built on
        ``mk8s.local/host``, so that their containers also see the programs installed on the machine.
        """

    async def base(self, image: Image) -> folder.Base:
        """Describe an image to build on, without the files of its layers."""

    async def takes_omitted_layers(self) -> bool:
        """Return whether :meth:`load` takes an archive in Docker's format that omits layers which the backend has."""

    async def export(self, image: Image, diff_ids: Sequence[str], scratch: Path) -> dict[str, Path]:
        """Write the archives of an image's layers into ``scratch``. Return those that can be had, by diff id."""

    async def exportable(self) -> list[Image]:
        """Return the images that :meth:`export` can write from the backend's own data."""
        return await self.service.list_images()

    async def held(self, diff_ids: Sequence[str], like: Sequence[str]) -> dict[str, Any]:
        """Answer :class:`requests.Held`, in the form of ``Result.held``."""
        held: dict[str, Any] = {}
        for name in like:
            if image := await self.service.image_status(name):
                base = await self.base(image)
                held.update(zip(base.diff_ids, base.descriptors, strict=False))  # there may be none
                if await self.takes_omitted_layers():  # an engine has a layer only on top of the same lower ones
                    pairs = zip(diff_ids, base.diff_ids, strict=False)
                    shared = len(list(itertools.takewhile(lambda pair: pair[0] == pair[1], pairs)))
                    held |= dict.fromkeys(set(diff_ids[:shared]) - set(diff_ids[shared:]))
        return held

    async def find(self, name: str) -> Image | None:
        """Return the image to remove under this name, even if it cannot run."""
        return await self.service.image_status(name)

    async def verify(self, names: list[str]) -> None:
        """Raise RuntimeServiceError if the backend can tell that any of these images is damaged."""
        return


class _NativeBackend(ImageBackend):
    """The native runtime's image store in ``directory``."""

    adds_host_layer = True

    def __init__(self, directory: str) -> None:
        os.makedirs(directory, exist_ok=True)
        self.store = ImageStore(directory, repairs=True)
        self.directory = directory
        self._archives = Path(directory, layout.ARCHIVES)
        self._mode = RuntimeMode()
        self.service = NativeImages(self.store, self._mode)

    async def start(self) -> None:
        self._mode.mode, self._mode.note = await privileges.detect()

    async def load(self, path: str, tag: str, *, on_host: bool) -> list[str]:
        if self._mode.mode == "plain":
            raise RuntimeServiceError(self._mode.note)
        loaded = []
        with self.store.scratch() as (scratch, reserve), opened(path, scratch, reserve) as archive:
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

    async def base(self, image: Image) -> folder.Base:
        files = self.store.files(image.id)
        if files is None:
            raise RuntimeServiceError(f"--from {image.repo_tags[0]}: of the names below {HOST_PREFIX}, use {HOST}")
        return folder.Base(*self.store.contents(image.id), on_host=files.on_host)

    async def takes_omitted_layers(self) -> bool:
        return True

    async def export(self, image: Image, diff_ids: Sequence[str], scratch: Path) -> dict[str, Path]:
        """Take the layers from the archives that are kept for other machines, or else from the image's registry."""
        files = await baselayers.from_archives(thinarchives.kept(self._archives), diff_ids, scratch)
        missing = set(diff_ids) - files.keys()
        if missing and image.repo_digests and not image.pinned:
            files |= await baselayers.from_registry(parse(image.repo_digests[0]), missing, scratch)
        return files

    async def exportable(self) -> list[Image]:
        return []

    async def held(self, diff_ids: Sequence[str], like: Sequence[str]) -> dict[str, Any]:
        return dict.fromkeys(await self.store.held_layers(diff_ids))

    async def find(self, name: str) -> Image | None:
        image = self.store.image(name) or await self.service.image_status(name)
        return image or (Image("", [], [], 0) if await self.store.lost_bases(name) else None)

    async def verify(self, names: list[str]) -> None:
        if loss := self.store.loss():
            raise RuntimeServiceError(loss)
        for name in names:
            if warning := await self.store.warning(name):
                print(f"warning: {warning}", file=sys.stderr)
        if damages := [damage for name in names if (damage := await self.store.damage(name))]:
            raise RuntimeServiceError("\n".join(damages))


class _DockerBackend(ImageBackend):
    """The images of a Docker or Podman engine."""

    def __init__(self, endpoint: str) -> None:
        from minik8s.kubelet.cri.docker.engine import Engine
        from minik8s.kubelet.cri.docker.images import DockerImages

        self._engine = Engine(endpoint)
        self.service = DockerImages(self._engine)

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
                name, _, version = with_tag(tag).rpartition(":")
                await self._engine.call("tag", loaded[0], name, version)
                names.append(tag)
        return [tag] if tag else loaded

    async def base(self, image: Image) -> folder.Base:
        details = await self._engine.call("inspect_image", image.id)
        on_host = hostimage.is_built_on_host(image.repo_tags)
        return folder.Base(details.get("Config") or {}, details["RootFS"].get("Layers") or [], on_host=on_host)

    async def takes_omitted_layers(self) -> bool:
        """Only Docker's classic image store looks for a layer before it reads the archive."""
        status = dict((await self._engine.call("info")).get("DriverStatus") or ())
        return not self._engine.is_podman and "driver-type" not in status

    async def export(self, image: Image, diff_ids: Sequence[str], scratch: Path) -> dict[str, Path]:
        with open(scratch / "base.tar", "wb") as archive:
            await asyncio.to_thread(archive.writelines, await self._engine.call("get_image", image.id))
        return await baselayers.from_archives([scratch / "base.tar"], diff_ids, scratch)


class _ContainerdBackend(ImageBackend):
    """The images of a containerd or CRI-O."""

    def __init__(self, endpoint: str) -> None:
        from minik8s.kubelet.cri.remote.connection import Connection
        from minik8s.kubelet.cri.remote.images import RemoteImages

        self._connection = Connection(endpoint)
        self._images = RemoteImages(self._connection)
        self.service = self._images

    async def start(self) -> None:
        self._connection.open()

    async def close(self) -> None:
        await self._connection.close()

    async def load(self, path: str, tag: str, *, on_host: bool) -> list[str]:
        if await self._images.is_crio():
            return await crioarchive.load(self._images, path, tag)
        if os.path.isdir(path):
            raise RuntimeServiceError("containerd takes an archive, not a folder")
        if path == "/dev/stdin":  # ctr does not get our input
            with tempfile.NamedTemporaryFile(prefix="mk8s-image.") as copy:
                shutil.copyfileobj(sys.stdin.buffer, copy)
                copy.flush()
                return await self.load(copy.name, tag, on_host=on_host)
        async with self._images.replacing():
            loaded = await self._images.load(path)
            if tag:
                if len(loaded) != 1:
                    raise RuntimeServiceError(f"--tag names one image, and the archive has {len(loaded)}")
                loaded = [await self._images.tag(loaded[0], tag)]
        for name in loaded:
            await self._images.await_current(name)
        return loaded

    async def base(self, image: Image) -> folder.Base:
        described = await self._images.configuration(image)
        on_host = hostimage.is_built_on_host(image.repo_tags)
        diff_ids = described["rootfs"]["diff_ids"] or []
        return folder.Base(described["config"], diff_ids, on_host=on_host, descriptors=await self._layers(image))

    async def _layers(self, image: Image) -> list[dict[str, Any]]:
        """Return the layers that an image's manifest lists. The list is empty if that manifest cannot be told."""
        if await self._images.is_crio():  # which finds omitted layers by their diff ids
            return []
        digest = await self._images.manifest_digest([*image.repo_tags, *image.repo_digests, image.id][0])
        try:
            manifest = await self._images.document(digest)
            while "manifests" in manifest:
                manifest = await self._images.document(choose(manifest))
        except RuntimeServiceError:  # containerd has chosen another platform, or the name has just gone
            return []
        return manifest["layers"] if manifest["config"]["digest"] == image.id else []

    async def takes_omitted_layers(self) -> bool:
        return await self._images.is_crio()

    async def export(self, image: Image, diff_ids: Sequence[str], scratch: Path) -> dict[str, Path]:
        await self._images.export(image, str(scratch / "base.tar"))
        return await baselayers.from_archives([scratch / "base.tar"], diff_ids, scratch)


def _describe(name: str, image: Image | None, *, on_host: bool) -> Loaded:
    if image is None:
        raise RuntimeServiceError(f"the runtime took {name}, but does not show it")
    return Loaded(str(parse(name)), [image.id, *(digest.partition("@")[2] for digest in image.repo_digests)], on_host)


async def _load(images: ImageBackend, request: requests.Load, result: Result) -> None:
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


async def _build(images: ImageBackend, request: requests.Build, result: Result) -> None:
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
            await _load(images, requests.Load(archive.name, on_host=on_host), result)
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
            await _pull_one(images, name)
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


async def _adopt(images: ImageBackend, request: requests.Adopt, result: Result) -> None:
    """Report an image if the engine has it already."""
    image = await images.service.image_status(request.name)
    if image is None or not image.id.endswith(request.id):
        return
    result.loaded.append(_describe(request.name, image, on_host=False))


async def _held(images: ImageBackend, request: requests.Held, result: Result) -> None:
    result.held |= await images.held(request.diff_ids, request.like)


async def _thin(images: ImageBackend, request: requests.Thin, result: Result) -> None:
    with _opened_in(request.archive, Path(request.output).parent) as (archive, scratch):
        layers = await thinarchives.layers(archive, scratch)
        held = set(await images.held(list(layers), ()))
        if request.kept:
            held |= layers.keys() & await thinarchives.layers_in(thinarchives.kept(Path(request.kept)), scratch)
        if held:
            archive.write_without([layers[diff_id] for diff_id in held], request.output)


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


async def _rebase(images: ImageBackend, request: requests.Rebase, result: Result) -> None:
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


async def _pull(images: ImageBackend, request: requests.Pull, result: Result) -> None:
    for name in request.names:
        await _pull_one(images, name)


async def _pull_one(images: ImageBackend, name: str) -> None:
    with progress.tracking() as tracker:
        pull = asyncio.create_task(images.service.pull_image(name, None))
    while sys.stderr.isatty() and not pull.done():
        print(f"\r\033[Kpulling {name} {tracker}", end="", file=sys.stderr, flush=True)
        await asyncio.wait({pull}, timeout=0.2)
        print("\r\033[K", end="", file=sys.stderr, flush=pull.done())
    print(f"pulled {name}: {await pull}", flush=True)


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
    requests.Load: _load, requests.Build: _build, requests.Pull: _pull, requests.Remove: _rm, requests.List: _ls,
    requests.Adopt: _adopt, requests.Held: _held, requests.Thin: _thin, requests.Rebase: _rebase,
}  # fmt: skip


def _execute(target: Target, request: Request, result: Result, result_file: str = "") -> int:
    async def run() -> None:
        engine_backend = _DockerBackend if is_docker(target.engine) else _ContainerdBackend
        images = _NativeBackend(target.store) if target.store else engine_backend(target.engine)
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
