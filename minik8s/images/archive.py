"""Reads images from a file or directory, as written by ``docker save``, ``podman save``, buildx and skopeo.

Formats: an OCI layout, as a directory or a tar (opencontainers/image-spec, ``image-layout.md``), and Docker's format
with a ``manifest.json``. :class:`Archive` has the registry client's interface, so the store imports both alike.
Entries are read by offset and never extracted to names that the archive chose.
"""

import hashlib
import io
import os
import posixpath
import re
import stat
import tarfile
import tempfile
import zlib
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Literal, NamedTuple, Protocol

import orjson

from minik8s.images.budget import Budget
from minik8s.images.manifest import (
    CONFIGURATION,
    MAX_DOCUMENT,
    Blob,
    DigestMismatch,
    InvalidImage,
    configuration,
    document,
    hexadecimal,
    manifest,
)
from minik8s.images.platforms import INDEXES, MANIFESTS, choose_entry, find_manifest, platform_of
from minik8s.images.references import InvalidReference, parse
from minik8s.images.streams import open_stream
from minik8s.images.tarentries import open_tar
from minik8s.util.formats import gostructs

_NOT_AN_IMAGE = (
    "An image's archive, as from docker save, has only a few for each layer. If this one holds a file system, as from "
    "docker export, unpack it and run: mk8s image build DIR --from scratch --tag NAME. "
    "If it holds many images, save them one by one"
)
_MAX_ENTRIES = 25_000  # a layer takes at most four
_MAX_NAMES = 32 << 20  # bytes of all names and link targets
_MAX_LINKS = 10
_CHUNK = 1 << 20  # bytes
_IN_LAYOUT = re.compile(r"(index|manifest)\.json|blobs/sha256/[0-9a-f]{64}")
_OCI_MANIFEST = MANIFESTS[0]


class Source(Protocol):
    """An archive or a registry."""

    async def manifest(self, reference: str) -> tuple[str, bytes, str]: ...
    async def blob(self, blob: Blob, file: Path) -> None: ...


class Files(Protocol):
    """The entries of an archive by name."""

    def open(self, name: str) -> tuple[int, int, int] | None:
        """Open the regular file ``name``.

        Return ``(descriptor, offset, size)``, which locate its bytes, or None if there is no such file. The caller
        closes the descriptor.
        """


class Folder:
    """An OCI layout directory. Only the file names that a layout defines can be opened."""

    def __init__(self, root: Path) -> None:
        self._root = root

    def open(self, name: str) -> tuple[int, int, int] | None:
        if not _IN_LAYOUT.fullmatch(name):
            return None
        try:
            descriptor = os.open(self._root / name, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC)
        except FileNotFoundError:
            return None
        info = os.fstat(descriptor)
        if not stat.S_ISREG(info.st_mode):
            os.close(descriptor)
            raise InvalidImage(f"{name} is not a regular file")
        return descriptor, 0, info.st_size


class Tar:
    """An index of an uncompressed tar: the offset and size of each file."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._ranges: dict[str, tuple[int, int]] = {}
        self._links: dict[str, str] = {}
        try:
            with open(path, "rb") as file, open_tar(file) as archive:
                self._read(archive)
        except (tarfile.TarError, ValueError, EOFError) as error:
            raise InvalidImage(f"truncated or invalid tar archive: {error}") from None

    def _read(self, archive: tarfile.TarFile) -> None:
        name_bytes = 0
        for count, member in enumerate(archive, 1):
            if count > _MAX_ENTRIES:
                raise InvalidImage(f"it has more than {_MAX_ENTRIES} entries. {_NOT_AN_IMAGE}")
            name_bytes += len(os.fsencode(member.name + member.linkname))
            if name_bytes > _MAX_NAMES:
                raise InvalidImage(f"its entries' names together exceed {_MAX_NAMES >> 20} MiB. {_NOT_AN_IMAGE}")
            name = posixpath.normpath(member.name)
            if member.issym():  # Docker writes a layer that two images share once
                self._links[name] = posixpath.normpath(posixpath.join(posixpath.dirname(name), member.linkname))
            elif member.islnk():
                self._links[name] = posixpath.normpath(member.linkname)
            elif member.isreg() and not member.issparse():
                self._ranges[name] = member.offset_data, member.size

    def open(self, name: str) -> tuple[int, int, int] | None:
        file = self._resolve(name)
        return (os.open(self._path, os.O_RDONLY | os.O_CLOEXEC), *self._ranges[file]) if file else None

    def _resolve(self, name: str) -> str:
        """Return the regular file that a name leads to, or an empty string."""
        end = self._follow(name)
        return end if end in self._ranges else ""

    def _follow(self, name: str) -> str:
        name = posixpath.normpath(name)
        for _ in range(_MAX_LINKS):
            if name not in self._ranges:
                name = self._links.get(name, name)
        return name

    def write_changed(self, changes: Mapping[str, Path | None], target: str) -> None:
        """Write a tar of the files and links. What a name in ``changes`` leads to gets that content, or is omitted."""
        changed = {self._follow(name): file for name, file in changes.items()}
        with open(self._path, "rb") as source, tarfile.open(target, "w") as copy:
            for name, (offset, size) in self._ranges.items():
                if name not in changed:
                    source.seek(offset)
                    copy.addfile(_file_entry(name, size), source)
            for name, file in changed.items():
                if file:
                    with file.open("rb") as content:
                        copy.addfile(_file_entry(name, file.stat().st_size), content)
            for name, destination in self._links.items():
                entry = tarfile.TarInfo(name)
                entry.type = tarfile.SYMTYPE  # containerd follows no hard link
                entry.linkname = posixpath.relpath(f"/{destination}", posixpath.dirname(f"/{name}"))
                copy.addfile(entry)


def _file_entry(name: str, size: int) -> tarfile.TarInfo:
    entry = tarfile.TarInfo(name)
    entry.size = size
    return entry


class ArchivedImage(NamedTuple):
    """An image in an archive: its manifest digest and its names."""

    digest: str
    names: tuple[str, ...]


@dataclass
class _BlobLocation:
    """The name of the archive entry that holds a blob.

    ``checked`` says whether the blob's digest is verified when it is copied. It is false for Docker-format layers,
    which have no blob digest; the store verifies their unpacked content instead.
    """

    name: str
    checked: bool = True


class Archive:
    """Reads an image archive through the registry client's interface (``manifest`` and ``blob``).

    ``images`` lists its images. ``registered`` is true if their manifest digests can be recorded as repo digests,
    and false for Docker's format, whose manifests are synthesised here.
    """

    is_registry: Literal[False] = False

    def __init__(self, files: Files) -> None:
        self._files = files
        self._manifests: dict[str, tuple[bytes, str]] = {}
        self._blobs: dict[str, _BlobLocation] = {}
        self.registered = True
        self.images = list(self._oci_images() or ())
        if not any(image.names for image in self.images) and (described := self._document("manifest.json")):
            self.registered = False
            self.images = list(self._docker_images(described))
        if not self.images:
            raise InvalidImage("not an image: neither an index.json (OCI) nor a manifest.json (Docker) names one")

    # As a registry

    async def manifest(self, reference: str) -> tuple[str, bytes, str]:
        if reference not in self._manifests:
            data = self._document(f"blobs/sha256/{hexadecimal(reference)}")
            if data is None:
                raise InvalidImage(f"the archive lacks the manifest {reference}")
            if "sha256:" + hashlib.sha256(data).hexdigest() != reference:
                raise DigestMismatch(f"the manifest {reference} has another content")
            described = document(data, "the manifest")
            kind = described.get("mediaType") or (INDEXES[0] if "manifests" in described else MANIFESTS[0])
            if kind not in (*INDEXES, *MANIFESTS):
                raise InvalidImage(f"manifests of type {str(kind)[:100]!r} are not supported")
            self._manifests[reference] = data, kind
        data, kind = self._manifests[reference]
        return reference, data, kind

    async def blob(self, blob: Blob, file: Path) -> None:
        """Copy a blob to ``file``, verifying its size and, where the format has one, its digest."""
        location = self._location(blob.digest)
        opened_file = self._files.open(location.name)
        if opened_file is None:
            raise InvalidImage(f"the archive lacks {blob.digest}")
        source, offset, size = opened_file
        try:
            if size != blob.size:
                raise InvalidImage(f"{blob.digest} has {size} bytes, its manifest says {blob.size}")
            actual = _copy(source, offset, size, file, hashed=location.checked)
        finally:
            os.close(source)
        if location.checked and actual != blob.digest:
            file.unlink()
            raise DigestMismatch(f"{blob.digest} has a content with digest {actual}")

    def omits(self, blob: Blob) -> bool:
        """Return whether the archive leaves a blob out, as it may a layer that the store has."""
        return self._size(blob.digest) is None

    def write_without(self, blobs: Iterable[Blob], target: str) -> None:
        """Write a copy of this archive, which must be a tar, that omits these blobs."""
        assert isinstance(self._files, Tar)
        self._files.write_changed({self._location(blob.digest).name: None for blob in blobs}, target)

    def write_with(self, files: Mapping[str, Path], target: str) -> None:
        """Write a copy of this archive, which must be a tar, that also has these blobs, which are given by digest."""
        assert isinstance(self._files, Tar)
        self._files.write_changed({self._location(digest).name: file for digest, file in files.items()}, target)

    # Archive contents

    def _location(self, digest: str) -> _BlobLocation:
        return self._blobs.get(digest) or _BlobLocation(f"blobs/sha256/{hexadecimal(digest)}")

    def _document(self, name: str) -> bytes | None:
        opened_file = self._files.open(name)
        if opened_file is None:
            return None
        source, offset, size = opened_file
        try:
            if size > MAX_DOCUMENT:
                raise InvalidImage(f"{name[:100]} is larger than {MAX_DOCUMENT} bytes")
            return os.pread(source, size, offset)
        finally:
            os.close(source)

    def _oci_images(self) -> Iterator[ArchivedImage]:
        """Yield the images of ``index.json``. If it lists several platforms, yield only this machine's."""
        data = self._document("index.json")
        if data is None:
            return
        index = document(data, "index.json")
        entries = index.get("manifests")
        if not isinstance(entries, list) or not all(isinstance(entry, dict) for entry in entries):
            raise InvalidImage("index.json has no list of manifests")
        entries = [entry for entry in entries if not _is_about_an_image(entry.get("annotations"))]
        if entries and all(isinstance(entry.get("platform"), dict) for entry in entries):
            platform = platform_of(choose_entry({"manifests": entries}))  # an error lists the available platforms
            entries = [entry for entry in entries if platform_of(entry) == platform]
        for entry in entries:
            hexadecimal(entry.get("digest"))
            yield ArchivedImage(entry["digest"], _names(entry.get("annotations")))

    def _docker_images(self, data: bytes) -> Iterator[ArchivedImage]:
        try:
            entries = gostructs.loads(data, [gostructs.fields("Config", "Layers", "RepoTags")])
            parts = [(entry["Config"], list(entry["Layers"]), tuple(entry.get("RepoTags") or ())) for entry in entries]
        except ValueError, KeyError, TypeError, AttributeError:
            raise InvalidImage("its manifest.json has another shape than Docker's") from None
        for config, layers, names in parts:
            if not all(isinstance(text, str) for text in (config, *layers, *names)):
                raise InvalidImage("its manifest.json has another shape than Docker's")
            yield ArchivedImage(self._synthesize_manifest(config, layers), names)

    def _synthesize_manifest(self, config: str, layers: list[str]) -> str:
        """Create an OCI manifest for a Docker-format image, naming layers by their diff ids. Return its digest."""
        data = self._document(config)
        if data is None:
            raise InvalidImage(f"the archive lacks {config[:100]!r}")
        rootfs = document(data, "the image's configuration", CONFIGURATION).get("rootfs")
        diff_ids = rootfs.get("diff_ids") if isinstance(rootfs, dict) else None
        if not isinstance(diff_ids, list) or len(diff_ids) != len(layers):
            raise InvalidImage("its manifest and its configuration name different layers")
        blobs = [self._register_blob("sha256:" + hashlib.sha256(data).hexdigest(), _BlobLocation(config))]
        blobs += [
            self._register_blob(d, _BlobLocation(name, checked=False)) for d, name in zip(diff_ids, layers, strict=True)
        ]
        manifest_bytes = orjson.dumps(
            {"schemaVersion": 2, "mediaType": _OCI_MANIFEST, "config": blobs[0], "layers": blobs[1:]}
        )
        digest = "sha256:" + hashlib.sha256(manifest_bytes).hexdigest()
        self._manifests[digest] = manifest_bytes, _OCI_MANIFEST
        return digest

    def _register_blob(self, digest: object, location: _BlobLocation) -> dict[str, Any]:
        """Record where the blob ``digest`` is in the archive, and return its OCI descriptor."""
        hexadecimal(digest)
        if location.checked or digest not in self._blobs:  # a layer must not pass for another image's configuration
            self._blobs[str(digest)] = location
        return {"digest": digest, "size": self._size(str(digest)) or 0}  # it may be omitted

    def _size(self, digest: str) -> int | None:
        opened_file = self._files.open(self._location(digest).name)
        if opened_file is None:
            return None
        os.close(opened_file[0])
        return opened_file[2]


async def manifest_of(source: Source, digest: str) -> bytes:
    """Return the manifest with this digest, or the one for this machine if the digest is that of an index."""
    _digest, data, _lacks_platform = await find_manifest(source.manifest, digest)
    return data


async def layers_of(source: Source, digest: str, scratch: Path) -> dict[str, Blob]:
    """Return the layers of the image with this manifest digest, by diff id. ``scratch`` is a temporary directory."""
    described = manifest(await manifest_of(source, digest))
    if described.config.size > MAX_DOCUMENT:
        raise InvalidImage(f"the image's configuration is larger than {MAX_DOCUMENT} bytes")
    with tempfile.TemporaryDirectory(dir=scratch) as folder:
        await source.blob(described.config, Path(folder, "config"))
        _settings, diff_ids = configuration(Path(folder, "config").read_bytes(), len(described.layers))
    return dict(zip(diff_ids, described.layers, strict=True))


def _is_about_an_image(annotations: object) -> bool:
    """Return whether an index entry is an attestation or a signature, as containerd and BuildKit mark those."""
    marks = {"io.containerd.manifest.subject", "vnd.docker.reference.digest"}
    return isinstance(annotations, dict) and not marks.isdisjoint(annotations)


def _names(annotations: object) -> tuple[str, ...]:
    """Return the image name in an index entry's annotations. A bare tag, as from podman or skopeo, is ignored."""
    if not isinstance(annotations, dict):
        return ()
    name = annotations.get("io.containerd.image.name") or annotations.get("org.opencontainers.image.ref.name")
    if not isinstance(name, str) or not {":", "/", "@"} & {*name}:
        return ()
    return (name,)


def _copy(source: int, offset: int, size: int, file: Path, *, hashed: bool) -> str:
    """Copy a byte range to ``file``, and return its digest if ``hashed``."""
    hasher = hashlib.sha256()
    with open(file, "wb") as target:
        while size:
            data = os.pread(source, min(size, _CHUNK), offset)
            if not data:
                raise InvalidImage("the archive ends too early")
            if hashed:
                hasher.update(data)
            target.write(data)
            offset = offset + len(data)
            size = size - len(data)
    return "sha256:" + hasher.hexdigest() if hashed else ""


@contextmanager
def opened(path: str, scratch: Path, reserve: int) -> Iterator[Archive]:
    """Open the image archive at ``path``: a directory, a file or a stream (``/dev/stdin``), compressed or not.

    Input that is not seekable is first copied to ``scratch``, leaving ``reserve`` bytes of that disk free.
    """
    source = "standard input" if path == "/dev/stdin" else path
    copies = [scratch / f"archive.{os.getpid()}.{number}" for number in range(2)]
    try:
        try:
            archive = _open(path, copies, Budget.of_disk(str(scratch), reserve))
        except (ValueError, EOFError, zlib.error) as error:
            raise InvalidImage(f"{source}: the archive cannot be read: {error}") from None
        except InvalidImage as error:
            raise InvalidImage(f"{source}: {error}") from None
        yield archive
    finally:
        for copy in copies:
            copy.unlink(missing_ok=True)


def _open(path: str, copies: list[Path], budget: Budget) -> Archive:
    if os.path.isdir(path):
        return Archive(Folder(Path(path)))
    tar_path = Path(path)
    # A socket has no name that could be opened.
    with open(0 if path == "/dev/stdin" else path, "rb", closefd=path != "/dev/stdin") as source:
        if not stat.S_ISREG(os.fstat(source.fileno()).st_mode):
            tar_path = copies[0]
            _spool(source, tar_path, budget)
    with open_stream(str(tar_path)) as stream:
        if not isinstance(stream, io.BufferedReader) or stream.name != str(tar_path):  # it was compressed
            tar_path = copies[1]
            _spool(stream, tar_path, budget)
    return Archive(Tar(tar_path))


def _spool(source: Any, file: Path, budget: Budget) -> None:
    with open(file, "wb") as target:
        while data := source.read(_CHUNK):
            budget.spend(len(data))
            target.write(data)


def checked_names(image: ArchivedImage, tag: str) -> list[str]:
    """Return the names for a loaded image: ``tag``, or else its own.

    Raises InvalidImage if they are missing or invalid.
    """
    names = [tag] if tag else list(image.names)
    if not names:
        raise InvalidImage("the archive does not say what its image is called: add --tag NAME")
    try:
        return [str(parse(name)) for name in names]
    except InvalidReference as error:
        raise InvalidImage(str(error)) from None
