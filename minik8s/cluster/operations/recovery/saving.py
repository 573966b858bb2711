"""Saves a whole cluster to one file: ``mk8s backup save``. :mod:`.backup` describes the file, and restores it.

In a running cluster, the pods that can write to a volume are frozen (:mod:`.freezing`) while the store's snapshot is
taken and the volumes are copied to a :mod:`.spool`. They thaw before anything is compressed.
"""

import asyncio
import contextlib
import copy
import gzip
import os
import stat
import tempfile
import time
from base64 import b64decode
from collections.abc import Callable, Iterable, Iterator
from itertools import chain
from pathlib import Path

import orjson

from minik8s.api import localvolumes
from minik8s.cluster import ClusterError
from minik8s.cluster.operations.lifecycle import down
from minik8s.cluster.operations.podowners import with_pod_owners
from minik8s.cluster.operations.recovery import freezing, packing
from minik8s.cluster.operations.recovery.archive import FORMAT, HEADER, STORE, is_saved, is_structure
from minik8s.cluster.operations.recovery.spool import Spool
from minik8s.cluster.operations.rewrites import localize, userfiles
from minik8s.cluster.operations.store import datadirs, livestore, repair
from minik8s.cluster.planning import flagfiles
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers import placement
from minik8s.cluster.providers.interface import Handle
from minik8s.cluster.providers.registry import provider_of, store_members
from minik8s.cluster.state import disk, failure, origin
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.inventory import Inventory, Kind, classify
from minik8s.cluster.state.spec import REGISTRY, Spec
from minik8s.cluster.state.variants import Rootless
from minik8s.images import layout
from minik8s.util.formats.sizes import megabytes
from minik8s.util.host import outputfile, statefile

#: What a killed command leaves in the cluster's directory.
_SCRATCH = ".backup."
#: What may be large, and is in no pod's volume. It is saved after the thaw.
_NOT_FROZEN = (layout.CLUSTER_STORE, REGISTRY, "snapshots")
_REPORT_SECONDS = 5.0


def save(home: Home, file: Path, progress: Progress) -> None:
    """Save a stopped or running cluster to the new ``file``. Raises ClusterError if its volumes change meanwhile."""
    with failure.exclusively(home, progress.note):
        check_target(home, file)
        Inventory(home).require_data()
        datadirs.finish_rebuild(home)
        spec = repair.local_spec(home)
        is_rootless = isinstance(spec.network, Rootless)
        with_pod_owners(home, lambda: _write(home, spec, file, progress), is_rootless=is_rootless)
    if spec.runtime != "native":
        progress.note(f"the images in {spec.endpoint or spec.runtime} are not in the backup")


def check_target(home: Home, file: Path) -> None:
    if os.path.lexists(file):
        raise ClusterError(f"{file} exists: remove it, or choose another name")
    if not file.parent.is_dir():
        raise ClusterError(f"{file.parent} is not a folder")
    if file.parent.resolve().is_relative_to(home.path.resolve()):
        raise ClusterError(f"{file} would be inside the cluster's folder: choose another place")


def _write(home: Home, spec: Spec, file: Path, progress: Progress) -> None:
    _remove_interrupted(home)
    contents = Inventory(home)
    with tempfile.TemporaryDirectory(prefix=_SCRATCH, dir=home.path) as directory:
        scratch = Path(directory)
        (scratch / "partial").symlink_to(statefile.partial_path(file.absolute()))
        location = origin.former(home.path) or os.path.realpath(home.path)
        header = {"format": FORMAT, "name": home.name, "location": location}
        if volumes := placement.mounted_volumes(home):
            fields, note = volumes.backup_header()
            header |= fields
            progress.note(note)
        (scratch / HEADER).write_bytes(orjson.dumps(header))

        copies = scratch / flagfiles.FOLDER
        saved_spec = copy.deepcopy(spec)  # its flags will name files that only the backup has
        userfiles.embed(saved_spec, home, location, copies, progress)
        added = {str(path.relative_to(scratch)): path for path in (copies, *copies.iterdir())}
        (scratch / home.spec_file.name).write_bytes(orjson.dumps(saved_spec.as_dict()))
        added |= {name: scratch / name for name in (home.spec_file.name, STORE)}
        left_out = _left_out(contents, home, progress) | {HEADER, *added} | _store_files(home)
        files = _Files(home, left_out, progress)
        with outputfile.writing(file) as target, gzip.GzipFile("", "wb", compresslevel=1, fileobj=target) as output:
            output.writelines(files.added({HEADER: scratch / HEADER}))
            _save_moment(provider_of(home), files, scratch / STORE, output, file.parent, progress)
            stored = datadirs.read(home, scratch / STORE)  # a backup that cannot be restored is worse than an error
            _check_volumes(Inventory(home), localize.volumes(stored.values, spec, home), home, progress)
            output.writelines(files.below(top for top in _NOT_FROZEN if os.path.lexists(home.path / top)))
            output.writelines(files.added(added))
            output.write(packing.END)


class _Files:
    """Yields a cluster's files, except those ``left_out``, as the bytes of tar entries."""

    def __init__(self, home: Home, left_out: set[str], progress: Progress) -> None:
        self._root = home.path
        self.left_out = left_out
        self._progress = progress
        self._packer = packing.Packer()

    def added(self, paths: dict[str, Path]) -> Iterator[bytes]:
        for name, path in paths.items():
            yield from self._packer.pack(path, name, path.stat())

    def below(self, tops: Iterable[str], *, without: Iterable[str] = ()) -> Iterator[bytes]:
        left_out = self.left_out.union(without)
        for top in tops:
            for name, status in packing.walk(self._root, top, lambda name: name not in left_out and is_saved(name)):
                if stat.S_ISLNK(status.st_mode) and classify(name)[0] in (Kind.CONFIG, Kind.FOLDER):
                    self._progress.note(f"{self._root / name} is saved as a link, without what it leads to")
                yield from self._packer.pack(self._root / name, name, status)


def _save_moment(
    provider: Handle, files: _Files, store: Path, output: gzip.GzipFile, folder: Path, progress: Progress
) -> None:
    """Save the store to ``store``, and what pods can write to ``output``, which is in ``folder``, as of one moment."""
    home = provider.home
    contents = Inventory(home)
    volumes = _volumes(contents)

    def copy_to(write: Callable[[bytes], object], require_frozen: Callable[[], None]) -> None:
        with _unchanged(provider, volumes):
            _save_store(provider, store)
            for chunk in files.below(sorted(os.listdir(home.path)), without=_NOT_FROZEN):
                require_frozen()
                write(chunk)

    writable = _writable(contents, home, files.left_out)
    if not writable or not _may_run(provider):
        copy_to(output.write, lambda: None)
        return
    with contextlib.closing(Spool([home.path, folder], _allocated_bytes(writable), provider.stop_command)) as spool:
        began = time.monotonic()
        with freezing.writers_frozen(provider, writable, progress) as require_frozen:
            copy_to(spool.write, require_frozen)
        progress.note(f"copied {megabytes(spool.size)} in {time.monotonic() - began:.1f} s; compressing while pods run")
        reported = time.monotonic()
        for percent in spool.drain(output):
            if time.monotonic() - reported >= _REPORT_SECONDS:
                progress.note(f"compressed {percent}%")
                reported = time.monotonic()


def _allocated_bytes(tops: list[Path]) -> int:
    """Estimate the size of a copy, while pods still change the files."""
    sizes = {}  # by inode, for hard links
    inner = (f"{folder}/{name}" for top in tops for folder, *names in os.walk(top) for name in chain(*names))
    for path in chain(map(str, tops), inner):
        with contextlib.suppress(FileNotFoundError, NotADirectoryError):
            status = os.lstat(path)
            sizes[status.st_dev, status.st_ino] = packing.estimated_bytes(status)
    return sum(sizes.values())


def _may_run(provider: Handle) -> bool:
    return bool(provider.home.processes_recorded()) or provider.is_running()


def _remove_interrupted(home: Home) -> None:
    """Delete what a killed ``save`` left here, and a power cut beside its target. Call with the cluster's lock."""
    for scratch in home.path.glob(f"{_SCRATCH}*"):
        if (scratch / "partial").is_symlink() and not origin.former(home.path):
            (scratch / "partial").readlink().unlink(missing_ok=True)
        down.remove_folder(scratch)


def _store_files(home: Home) -> set[str]:
    """Return the names of the members' data, which may lie among a node's files. The snapshot stands for it."""
    return {f"{member.directory.relative_to(home.path)}/member" for member in store_members(home).values()}


def _left_out(contents: Inventory, home: Home, progress: Progress) -> set[str]:
    """Name and return the user's own files behind links and mounts. Those in the directory itself are saved."""
    disks = [*contents.links, *contents.users_mounts()]
    foreign = [name for name, kind in contents.entries.items() if kind is Kind.FOREIGN]
    names = {name for name in foreign if name.endswith("lost+found") or any(map(Path(name).is_relative_to, disks))}
    for name in foreign:
        if name in names or name in (HEADER, STORE):
            progress.note(f"{home.path / name} is not the cluster's, and not in the backup")
        elif (home.path / name).is_symlink():
            progress.note(f"{home.path / name} is saved as a link, without what it leads to")
    return names


def _check_volumes(contents: Inventory, volumes: list[localize.Volume], home: Home, progress: Progress) -> None:
    """Raise ClusterError if the data of a bound volume is missing, and name the volumes that are kept elsewhere."""
    expected = set()
    for volume in volumes:
        if not volume.node:
            progress.note(f"volume {volume.name} was not provisioned on this machine: its data is not in the backup")
            continue
        expected.add(path := localvolumes.directory(home.node(volume.node), volume.name))
        was_deleted = (home.node(volume.node) / localvolumes.TOMBSTONES / volume.name).exists()
        if volume.is_bound and not os.path.lexists(path) and not was_deleted:
            raise ClusterError(
                f"the data of volume {volume.name} is missing from {path}, so no backup was saved: "
                "mount its disk, or delete its claim"
            )
    for path in (home.path / name for name in _volumes(contents)):
        if path.parent.name == localvolumes.FOLDER and path.is_symlink() and path not in expected:
            raise ClusterError(
                f"{path} is a link to {path.readlink()} and belongs to no volume, so a pod may have made it; "
                "no backup was saved: remove the link"
            )


def _save_store(provider: Handle, target: Path) -> None:
    home = provider.home
    if member := repair.answering_member(home):
        asyncio.run(_download_snapshot(home, member, target))
    elif provider.is_running():
        raise ClusterError(
            f"the store does not answer; to save its files, stop it first: {provider.stop_command}{disk.hint(home)}"
        )
    else:
        datadirs.export(home, repair.newest_of_quorum(home).source, target)


async def _download_snapshot(home: Home, member: str, target: Path) -> None:
    async with livestore.client(home, member, "no backup was saved") as client:
        response = await client.request("POST", "/v3/maintenance/snapshot", body={})
    with target.open("wb") as file:
        for line in response.content.splitlines():
            message = orjson.loads(line)
            if "result" not in message:
                raise ClusterError(f"the store could not make a snapshot: {message.get('error')}{disk.hint(home)}")
            file.write(b64decode(message["result"].get("blob", "")))


def _volumes(contents: Inventory) -> list[str]:
    names = [name for name, kind in contents.entries.items() if kind is Kind.VOLUME]
    return [name for name in names if not name.startswith(f"{layout.CLUSTER_STORE}/")]


def _writable(contents: Inventory, home: Home, left_out: set[str]) -> list[Path]:
    """Return what is saved and may be a pod's volume. That includes the user's folders, which a hostPath may name."""
    users = [name for name, kind in contents.entries.items() if kind is Kind.FOREIGN and (home.path / name).is_dir()]
    names = [*_volumes(contents), *(name for name in users if name not in left_out)]
    return [home.path / name for name in names if is_structure(name) or not (home.path / name).is_symlink()]


@contextlib.contextmanager
def _unchanged(provider: Handle, volumes: list[str]) -> Iterator[None]:
    """Raise ClusterError if one of ``volumes`` changes during the block, or another appears."""
    before = _versions(provider, volumes)

    def compare() -> None:
        if changed := _versions(provider, _volumes(Inventory(provider.home))) ^ before:
            raise _changed(provider, provider.home.path / max(changed)[0])

    try:
        yield
    except OSError:  # perhaps of a file that was removed or truncated meanwhile
        compare()
        raise
    compare()


def _versions(provider: Handle, volumes: list[str]) -> set[tuple[str, int, int]]:
    home = provider.home
    versions = set()
    store = _store_files(home)
    for volume in volumes:
        try:
            for name, status in packing.walk(home.path, volume, lambda name: name not in store and is_saved(name)):
                versions.add((name, status.st_size, status.st_ctime_ns))
        except FileNotFoundError as error:
            raise _changed(provider, error.filename) from None
    return versions


def _changed(provider: Handle, path: Path | str) -> ClusterError:
    remedy = f"stop the cluster first: {provider.stop_command}" if _may_run(provider) else "stop what writes to it"
    return ClusterError(
        f"{path} changed while it was being saved, so the backup would be inconsistent; try again, or {remedy}"
    )
