"""Saves a whole cluster to one file, and makes a cluster from such a file: ``mk8s backup``.

The file is a gzipped tar archive of ``backup.json``, then the cluster's directory without what running leaves there,
then ``store.db``, a snapshot in etcd's format. A restored directory is to ``up`` a copied or moved one.
"""

import asyncio
import contextlib
import gzip
import os
import tarfile
import tempfile
import zlib
from base64 import b64decode
from collections.abc import Callable, Iterator
from fnmatch import fnmatchcase
from pathlib import Path
from typing import BinaryIO, TypeVar

import orjson

from minik8s.apimachinery import names
from minik8s.cluster import ClusterError
from minik8s.cluster.operations import _archive, _datadirs, _livestore, down, repair
from minik8s.cluster.processes import control
from minik8s.cluster.progress import Progress
from minik8s.cluster.state import disk, failure, origin
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.componentbase.host import statefile, system
from minik8s.componentbase.linux.privileges import has_root

_T = TypeVar("_T")

_FORMAT = 1
_HEADER = "backup.json"
_STORE = "store.db"
_MAX_HEADER_BYTES = 1 << 16
_CHUNK_BYTES = 1 << 20
#: What is not saved of the cluster's directory, what is of a node's, and what is not of the image store.
_NOT_SAVED = (".*", "run", "logs", "etcd", "etcd.new", "replaced", "containerd", origin.LOCATION, _HEADER, _STORE)
_VOLUMES = ("local-volumes", "host-paths")
_SAVED_OF_NODE = (*_VOLUMES, "manifests", "seccomp")
_NOT_SAVED_OF_IMAGES = ("in-use", "blobs", "host")
_WAITING = "waiting for another mk8s command on this cluster to finish"


# -- save --


def save(home: Home, file: Path, progress: Progress) -> None:
    """Save a stopped or running cluster to the new ``file``. Raises ClusterError if pods write to volumes meanwhile."""
    with failure.explained(home), home.locked(lambda: progress.note(_WAITING)):
        if os.path.lexists(file):
            raise ClusterError(f"{file} exists: remove it, or choose another name")
        if not file.parent.is_dir():
            raise ClusterError(f"{file.parent} is not a folder")
        if file.parent.resolve().is_relative_to(home.path.resolve()):
            raise ClusterError(f"{file} would be inside the cluster's folder: choose another place")
        _datadirs.finish_rebuild(home)
        spec = repair.local_spec(home)
        _with_access_to_volumes(home, lambda: _write(home, spec, file), rootless=spec.rootless)
    if "machines" in spec.settings:
        progress.note("the volumes on machines that joined are not in the backup")
    if spec.runtime != "native":
        progress.note(f"the images in {spec.runtime} are not in the backup")


def _write(home: Home, spec: Spec, file: Path) -> None:
    with tempfile.TemporaryDirectory(prefix=".backup.", dir=home.path) as scratch:
        location = origin.former(home.path) or os.path.realpath(home.path)
        header = {"format": _FORMAT, "name": home.name, "location": location}
        Path(scratch, _HEADER).write_bytes(orjson.dumps(header))
        versions = _volume_versions(home)
        _save_store(home, spec, Path(scratch, _STORE))
        with statefile.writing(file) as output, _volumes_unchanged(home, versions):
            _pack(home, Path(scratch), output)


def _pack(home: Home, scratch: Path, output: BinaryIO) -> None:
    with tarfile.open(fileobj=output, mode="w:gz", compresslevel=1) as archive:
        _archive.add(archive, scratch / _HEADER, _HEADER)
        for top in sorted(os.listdir(home.path)):
            for name, _ in _archive.walk(home.path, top, _is_saved):
                _archive.add(archive, home.path / name, name)
        _archive.add(archive, scratch / _STORE, _STORE)


def _is_saved(name: str) -> bool:
    top, *below = name.split("/")
    if top != "nodes":
        return not any(fnmatchcase(top, pattern) for pattern in _NOT_SAVED)
    match below:
        case [".images", part, *_]:
            return part not in _NOT_SAVED_OF_IMAGES
        case [_, part, *_]:
            return part in _SAVED_OF_NODE
    return True


def _save_store(home: Home, spec: Spec, target: Path) -> None:
    if member := repair.answering_member(home, spec):
        asyncio.run(_download_snapshot(home, member, target))
    elif control.supervisor_alive(home):
        raise ClusterError(
            f"the store does not answer; to save its files, stop it first: mk8s down --name {home.name}"
            + disk.hint(home)
        )
    else:
        _datadirs.export(home, repair.newest_of_quorum(home, spec).source, target)
    _datadirs.read(home, target)  # a backup that cannot be restored is worse than an error


async def _download_snapshot(home: Home, member: str, target: Path) -> None:
    async with _livestore.client(home, member, "no backup was saved") as client:
        response = await client.request("POST", "/v3/maintenance/snapshot", body={})
    with target.open("wb") as file:
        for line in response.content.splitlines():
            message = orjson.loads(line)
            if "result" not in message:
                raise ClusterError(f"the store could not make a snapshot: {message.get('error')}{disk.hint(home)}")
            file.write(b64decode(message["result"].get("blob", "")))


@contextlib.contextmanager
def _volumes_unchanged(home: Home, before: set[tuple[str, int, int]]) -> Iterator[None]:
    """Raise ClusterError if a volume has changed by the end of the block: its files would be of different moments."""
    try:
        yield
    except OSError:  # perhaps of a file that was removed or truncated meanwhile
        _require_versions(home, before)
        raise
    _require_versions(home, before)


def _volume_versions(home: Home) -> set[tuple[str, int, int]]:
    versions = set()
    for directory in (path for kind in _VOLUMES for path in home.path.glob(f"nodes/*/{kind}")):
        try:
            for name, status in _archive.walk(home.path, str(directory.relative_to(home.path)), _is_saved):
                versions.add((name, status.st_size, status.st_ctime_ns))
        except FileNotFoundError as error:
            raise _volume_changed(home, error.filename) from None
    return versions


def _require_versions(home: Home, versions: set[tuple[str, int, int]]) -> None:
    if changed := _volume_versions(home) ^ versions:
        raise _volume_changed(home, home.path / max(changed)[0])


def _volume_changed(home: Home, path: Path | str) -> ClusterError:
    return ClusterError(
        f"{path} changed while it was being saved, so the backup would be inconsistent; "
        f"stop the cluster first: mk8s down --name {home.name}"
    )


def _with_access_to_volumes(home: Home, work: Callable[[], _T], *, rootless: bool) -> _T:
    """Run ``work``; without root, in the user namespace in which the files of the pods' other users are ours."""
    if rootless:
        from minik8s.cluster.host.networking import rootless as namespaces

        with contextlib.suppress(namespaces.RootlessUnavailable):
            return namespaces.inside(home, work)
    return work()


# -- restore --


def saved_name(file: Path) -> str:
    """Return the name of the cluster that was saved to ``file``."""
    with _reading(file) as (_, _, header):
        return header["name"]


def restore(file: Path, home: Home, progress: Progress, *, replace: bool = False) -> None:
    """Make the stopped cluster ``home`` from a backup.

    With ``replace``, an existing cluster is stopped and moved aside, but only once the backup has proved to be whole.
    """
    with failure.explained(home), home.locked(lambda: progress.note(_WAITING)):
        if os.path.lexists(home.path) and not replace:
            raise ClusterError(
                f"cluster {home.name} exists: choose another --name, or add --replace to move that one aside"
            )
        staged = Home(home.name, home.path.parent / f".restoring-{home.name}")
        try:
            _with_access_to_volumes(staged, lambda: _stage(file, staged, progress), rootless=_needs_namespace())
            if os.path.lexists(home.path):
                _put_aside(home, progress)
            staged.path.rename(home.path)
            statefile.sync(home.path.parent)
        finally:
            _with_access_to_volumes(staged, lambda: _discard(staged), rootless=_needs_namespace())


def _needs_namespace() -> bool:
    return system.LINUX and not has_root()


def _stage(file: Path, staged: Home, progress: Progress) -> None:
    """Turn a backup into a complete, synced cluster directory."""
    _discard(staged)
    staged.path.mkdir(mode=0o700, parents=True)
    with _reading(file) as (archive, header_entry, header):
        extraction = _archive.Extraction(archive, staged.path, header_entry)
        while entry := archive.next():
            if entry.name != _STORE and not _is_saved(entry.name):
                raise _archive.InvalidArchive(f"unexpected entry {entry.name!r}")
            extraction.extract(entry)
        extraction.finish()
        spec = _restored_spec(staged, progress)
    try:
        _datadirs.rebuild(staged, spec, staged.path / _STORE, {}, rewinds=True)
    except _datadirs.DamagedStore as error:
        raise _invalid(file, str(error).replace(f"{staged.path}/", "")) from None
    (staged.path / _STORE).unlink()
    staged.create()
    spec.save(staged)
    statefile.write(staged.path / origin.LOCATION, os.fsencode(header["location"]) + b"\n")
    statefile.sync_tree(staged.path)
    if lost := extraction.incomplete:
        progress.note(f"{len(lost)} files, such as {lost[0]}, could not be given their owner or extended attributes")


def _restored_spec(staged: Home, progress: Progress) -> Spec:
    """Check that the extracted files make a cluster, and return its spec as it is for this user."""
    for name in (staged.spec_file.name, "pki/ca.key", _STORE):
        if not (staged.path / name).is_file():
            raise _archive.InvalidArchive(f"{name} is missing")
    try:
        spec = Spec.from_dict(orjson.loads(staged.spec_file.read_bytes()))
        is_valid = _datadirs.peer_urls(spec) and not any(map(names.dns1123_subdomain, spec.all_node_names))
    except (ClusterError, ValueError, TypeError, KeyError, AttributeError):
        is_valid = False
    if not is_valid or "joined" in spec.settings:
        raise _archive.InvalidArchive(f"{staged.spec_file.name} is invalid")
    spec.name = staged.name
    spec.rootless = spec.bridged and spec.runtime != "docker" and not has_root()
    if spec.settings.pop("store", None):
        progress.note("control planes on other machines are not part of the restored store: they must join again")
    return spec


@contextlib.contextmanager
def _reading(file: Path) -> Iterator[tuple[tarfile.TarFile, tarfile.TarInfo, dict[str, str]]]:
    """Yield a backup's archive, and the entry and content of its header. Raises ClusterError for any other file."""
    try:
        with gzip.open(file) as stream, tarfile.open(fileobj=stream, mode="r|") as archive:
            yield archive, *_read_header(archive)
            while stream.read(_CHUNK_BYTES):  # gzip verifies its checksum at the end
                pass
    except (_archive.InvalidArchive, tarfile.TarError, gzip.BadGzipFile, zlib.error, EOFError) as error:
        raise _invalid(file, str(error)) from None
    except (ValueError, OverflowError) as error:  # a number or name that no file can have
        raise _invalid(file, str(error)) from None


def _read_header(archive: tarfile.TarFile) -> tuple[tarfile.TarInfo, dict[str, str]]:
    entry = archive.next()
    is_header = entry and entry.name == _HEADER and entry.isreg() and entry.size < _MAX_HEADER_BYTES
    content = archive.extractfile(entry) if entry and is_header else None
    header = orjson.loads(content.read()) if content else None
    if not isinstance(header, dict) or not all(isinstance(header.get(key), str) for key in ("name", "location")):
        raise _archive.InvalidArchive(f"it does not start with a valid {_HEADER}")
    if header.get("format") != _FORMAT:
        raise _archive.InvalidArchive(f"it has format {header.get('format')}, which needs a newer minik8s")
    assert entry is not None
    return entry, header


def _invalid(file: Path, reason: str) -> ClusterError:
    return ClusterError(
        f"{file} is damaged, or not from mk8s backup save ({reason}); nothing was changed: use another backup"
    )


def _put_aside(home: Home, progress: Progress) -> None:
    with contextlib.suppress(ClusterError):
        Spec.load(home)  # renames a damaged cluster.json, which would keep the cluster from being stopped
    down.take_down(home, progress, purge=False, grace_period=down.GRACE_PERIOD)
    aside = _datadirs.put_aside(home.path, home.path.parent / ".replaced")
    progress.done(f"the previous cluster {home.name} is kept in {aside}")


def _discard(staged: Home) -> None:
    if staged.path.parent.exists():
        down.remove_folder(staged.path.parent)
