"""Builds ``mk8s.local/host``, the image that runs the programs installed on the machine, and images based on it, for
Docker and containerd.

The image holds only :func:`kubelet.images.host.contents`; the runtime adapter bind-mounts the machine's program
directories (such as ``/usr``) into each of its containers. An image built on it has a second tag (:func:`marker`)
that tells the adapter to do the same. A tag is used rather than a label because an image from a registry can carry
any label.
"""

import contextlib
import dataclasses
import hashlib
import io
import os
import posixpath
import tarfile
import tempfile
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import IO, Any

import orjson

from minik8s.images.errors import ImageNotFound
from minik8s.images.platforms import ARCHITECTURES
from minik8s.images.references import parse
from minik8s.kubelet.criapi import Mount
from minik8s.kubelet.images import folder, host

PREFIX = "mk8s.local/"
NAME = f"{PREFIX}host:latest"
NAMES = (f"{PREFIX}host", NAME)
MARKER = f"{PREFIX}built-on-host:"
_PATHS = f"{PREFIX}paths"  # label: the image's own files inside the program directories, as a JSON list


def marker(name: str) -> str:
    """Return the extra tag that marks the image ``name`` as built on ``mk8s.local/host``.

    It depends only on the name, so rebuilding the image moves both tags to the new one.
    """
    return MARKER + hashlib.sha256(str(parse(name)).encode()).hexdigest()[:16]


def is_built_on_host(tags: Iterable[str]) -> bool:
    return any(tag.startswith(MARKER) for tag in tags)


def own_paths(labels: Mapping[str, str] | None) -> list[str]:
    """Return, from the ``labels`` of an image made by :func:`build`, the paths of the image's own files inside the
    machine's program directories (such as ``/usr``). Bind mounts of those directories must not cover them.
    """
    return list(orjson.loads((labels or {}).get(_PATHS, "[]")))


def not_in_a_registry(name: str) -> ImageNotFound:
    return ImageNotFound(
        f"{name}: names below {PREFIX} are in no registry, and only {NAMES[0]} is created on demand with this runtime; "
        "use that, or add the image with mk8s image load"
    )


def write(target: IO[bytes]) -> None:
    """Write ``mk8s.local/host`` as a Docker archive. The image id changes only when the machine's files do."""
    layer = _host_layer()
    _write_archive(target, [NAME], {"Cmd": ["/bin/sh"]}, [_diff_id(layer)], {_diff_id(layer): io.BytesIO(layer)})


def is_current(base: folder.Base) -> bool:
    """Return whether an image of :func:`build` has the machine's present files."""
    return base.diff_ids[0] == _diff_id(_host_layer())


def rebase(base: folder.Base, tags: list[str], target: IO[bytes]) -> None:
    """Write an image of :func:`build` on the machine's present files. ``base`` has the files of its other layers."""
    layer = _host_layer()
    with contextlib.ExitStack() as stack:
        layers: dict[str, IO[bytes]] = {_diff_id(layer): io.BytesIO(layer)}
        layers |= {diff_id: stack.enter_context(file.open("rb")) for diff_id, file in base.files.items()}
        settings = {key: value for key, value in base.config.items() if value}  # Docker reports every field
        _write_archive(target, tags, settings, [_diff_id(layer), *base.diff_ids[1:]], layers)


def _diff_id(layer: bytes) -> str:
    return "sha256:" + hashlib.sha256(layer).hexdigest()


def build(
    source: Path,
    name: str,
    settings: folder.Settings,
    target: IO[bytes],
    destination: str = "/",
    *,
    base: folder.Base | None = None,
    paths: Sequence[str] | None = None,
    packed: str = "",
) -> None:
    """Like :func:`kubelet.images.folder.write`, on the host image, or on a ``base`` that is built on that."""
    destination = _resolve(posixpath.join("/", destination.lstrip("/")))
    with tempfile.NamedTemporaryFile() as host_layer:
        if base is None:
            data = _host_layer()
            host_layer.write(data)
            host_layer.flush()
            diff_id = _diff_id(data)
            base = folder.Base({}, [diff_id], {diff_id: Path(host_layer.name)})
        shadowing = set(_shadowing(source, destination, host.programs()))
        if paths is not None:
            shadowing &= {posixpath.join(destination, path) for path in paths}
        labels = dict(base.config.get("Labels") or {})
        labels[_PATHS] = orjson.dumps(sorted(shadowing.union(own_paths(labels)))).decode()
        base = dataclasses.replace(base, config={**base.config, "Labels": labels})
        tag = parse(name).tagged
        aliases = [marker(name)]
        folder.write(source, tag, settings, target, destination, base=base, paths=paths, aliases=aliases, packed=packed)
        target.flush()


def _shadowing(source: Path, destination: str, programs: list[str]) -> Iterator[str]:
    """Yield the image paths at which the directory ``source``, copied to ``destination``, adds or replaces something
    inside one of the host's program directories ``programs``.

    Directories that exist on the host too are descended into; anything else is yielded whole.
    """
    for entry in os.scandir(source):
        path = posixpath.join(destination, entry.name)
        if not within(path, programs):
            continue
        if entry.is_dir(follow_symlinks=False) and os.path.isdir(path) and not os.path.islink(path):
            yield from _shadowing(Path(entry.path), path, programs)
        else:
            yield path


def _host_layer() -> bytes:
    """Return the host image's generated files as an uncompressed tar."""
    layer = io.BytesIO()
    with tarfile.open(fileobj=layer, mode="w", format=tarfile.PAX_FORMAT) as archive:
        for name, entry in host.contents().items():
            info = tarfile.TarInfo(name)
            info.mode = entry.mode or 0o777
            info.linkname = entry.link
            info.size = len(entry.data or b"")
            if entry.link:
                info.type = tarfile.SYMTYPE
            elif entry.data is None:
                info.type = tarfile.DIRTYPE
            archive.addfile(info, io.BytesIO(entry.data or b""))
    return layer.getvalue()


def _write_archive(
    target: IO[bytes], tags: list[str], settings: dict[str, Any], diff_ids: list[str], layers: dict[str, IO[bytes]]
) -> None:
    """Write an image in Docker's archive format. ``diff_ids`` are its layers, lowest first, and keys of ``layers``."""
    entries = {diff_id: f"{diff_id.removeprefix('sha256:')}.tar" for diff_id in diff_ids}
    files = {entry: layers[diff_id] for diff_id, entry in entries.items()}
    machine = os.uname().machine
    config = {"architecture": ARCHITECTURES.get(machine, machine), "os": "linux", "config": settings}
    config_bytes = orjson.dumps(config | {"rootfs": {"type": "layers", "diff_ids": diff_ids}})
    config_name = f"{hashlib.sha256(config_bytes).hexdigest()}.json"
    manifest = orjson.dumps([{"Config": config_name, "RepoTags": tags, "Layers": [*map(entries.get, diff_ids)]}])
    files |= {config_name: io.BytesIO(config_bytes), "manifest.json": io.BytesIO(manifest)}
    with tarfile.open(fileobj=target, mode="w") as archive:
        for name, file in files.items():
            info = tarfile.TarInfo(name)
            info.size = file.seek(0, os.SEEK_END)
            file.seek(0)
            archive.addfile(info, file)
    target.flush()


def program_mounts(volumes: Iterable[Mount], excluded: Iterable[str], *, recursive: bool) -> list[Mount]:
    """Return the read-only bind mounts that give a container the machine's programs.

    Nothing can be created inside a read-only bind mount. So a directory is mounted entry by entry when it contains an
    ``excluded`` path (the image's own files, the cluster's state) or lacks the mount point of a volume. ``recursive``
    says whether the runtime supports recursive read-only mounts.
    """
    programs = host.programs()
    hidden = list(excluded)
    targets = mount_targets(volumes)
    holes = [*hidden, *(target for target in targets if not os.path.exists(target))]

    def binds(path: str) -> Iterator[Mount]:
        source = os.path.realpath(path)  # a link can only be mounted as what it points to
        is_covered = within(path, targets) or within(path, hidden) or within(source, hidden)
        if is_covered or not within(source, programs):
            return
        if source == path and os.path.isdir(path) and any(within(hole, [path]) for hole in holes):
            for name in sorted(os.listdir(path)):
                yield from binds(f"{path}/{name}")
            return
        exposes_hidden = any(within(hidden_path, [source]) for hidden_path in hidden)
        if (os.path.isdir(source) or os.path.isfile(source)) and not exposes_hidden:
            yield Mount(path, source, readonly=True, recursive_read_only=recursive)

    mounts: dict[str, Mount] = {}
    for program in programs:
        mounts.update((mount.container_path, mount) for mount in binds(program))
    return list(mounts.values())


def mount_targets(volumes: Iterable[Mount]) -> list[str]:
    """Return where these volumes end up in a container that has the machine's programs."""
    return [_resolve(posixpath.join("/", volume.container_path.lstrip("/"))) for volume in volumes]


def _resolve(path: str) -> str:
    """Follow the machine's links for a path in a program directory, such as ``/bin/x`` to ``/usr/bin/x``."""
    path = posixpath.normpath(path)
    return os.path.realpath(path) if path.split("/")[1] in host.PROGRAMS else path


def within(path: str, folders: Iterable[str]) -> bool:
    return any(path == directory or path.startswith(f"{directory.rstrip('/')}/") for directory in folders)
