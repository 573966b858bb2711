"""Makes a cluster from the file that :mod:`.saving` wrote: ``mk8s backup restore``.

The file is a gzipped tar archive of ``backup.json``, then the cluster's directory without what running leaves there,
then ``store.db``, a snapshot in etcd's format. A restored directory is to ``up`` a copied or moved one.
"""

import contextlib
import gzip
import os
import shlex
import tarfile
import zlib
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Any

import orjson

from minik8s.api import storekeys
from minik8s.apimachinery import names
from minik8s.cluster import ClusterError, unsupported
from minik8s.cluster.certs import keyfiles, kubeconfig
from minik8s.cluster.machines import sharedsettings, storepeers
from minik8s.cluster.operations.lifecycle import down, restarting, restored
from minik8s.cluster.operations.podowners import with_pod_owners
from minik8s.cluster.operations.recovery import archive, volumerestore
from minik8s.cluster.operations.recovery.archive import HEADER, STORE
from minik8s.cluster.operations.rewrites import localize, sharedvolumes, userfiles
from minik8s.cluster.operations.store import datadirs, rejoin
from minik8s.cluster.operations.workflow import runner
from minik8s.cluster.operations.workflow.journal import RESTORE_BACKUP, Journal
from minik8s.cluster.operations.workflow.runner import Phase, Undo
from minik8s.cluster.planning import apibalancer
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers import placement
from minik8s.cluster.providers.registry import provider_for, provider_of, store_members
from minik8s.cluster.state import failure, origin
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Bridged, HostBridge, Rootless
from minik8s.images import layout
from minik8s.images.tarentries import open_tar
from minik8s.util.host import statefile
from minik8s.util.linux.privileges import has_root

_API_SERVERS = f"/registry/{storekeys.MASTER_LEASES}"
_MAX_HEADER_BYTES = 1 << 16
_CHUNK_BYTES = 1 << 20


def saved_name(file: Path) -> str:
    """Return the name of the cluster that was saved to ``file``."""
    return str(_header(file, verify=True)["name"])


def _header(file: Path, *, verify: bool) -> dict[str, Any]:
    with _reading(file, verify=verify) as (_, _, header):
        return header


def restore(file: Path, home: Home, progress: Progress, *, replace: bool = False, dry_run: bool = False) -> None:
    """Make the stopped cluster ``home`` from a backup.

    With ``replace``, an existing cluster is stopped and moved aside, but only once the backup has proved to be whole.
    A ``dry_run`` proves that too, on scratch files.
    """
    command = ["mk8s", "backup", "restore", str(file.absolute()), "--replace", "--name", home.name]
    with failure.exclusively(home, progress.note):
        journal = Journal(home, RESTORE_BACKUP, shlex.join(command))
        phases = _restore_phases(file, journal, progress, replace=replace, dry_run=dry_run)
        runner.run(phases, journal, progress, dry_run=dry_run)


def _restore_phases(file: Path, journal: Journal, progress: Progress, *, replace: bool, dry_run: bool) -> list[Phase]:
    home = journal.home
    staged = Home(home.name, home.restoring)
    header = _header(file, verify=dry_run)
    if elsewhere := placement.restore_elsewhere(file, header, home, progress, replace=replace):
        return [  # the phases below run beside the volumes, and recover there
            *volumerestore.from_outside(elsewhere, home, progress, dry_run=dry_run),
            restored.verify_later(partial(restored.record_from_volume, home, progress)),
        ]
    if volumes := placement.mounted_volumes(home):
        has_data = volumes.has_data()
        other_place = volumes.other_place
        swap = [volumerestore.moving_in(volumes, staged, home, progress)]
    else:
        has_data = os.path.lexists(home.path)
        other_place = "choose another --name"
        swap = [*(_making_way(journal, progress) if has_data else ()), _moving_in(staged, home)]
    if has_data and not replace:
        raise ClusterError(f"cluster {home.name} exists: {other_place}, or add --replace to move that one aside")

    def in_staged(work: Callable[[], None]) -> Callable[[], None]:
        return lambda: with_pod_owners(staged, work, is_rootless=False if volumes else None)

    unpack = in_staged(partial(_stage, file, staged, home, progress, is_relocated=not volumes))
    derive = in_staged(partial(_derive, staged, home, progress))
    record = in_staged(partial(_record, staged, volumes.original(header) if volumes else ""))
    discard = in_staged(partial(_discard, staged))

    def rehearse() -> None:
        try:
            for step in (unpack, derive, record):
                step()
        finally:
            with runner.uninterrupted():
                discard()

    check = rehearse if dry_run else None
    return [
        Phase(
            "unpack", "unpack and verify the backup", unpack, check=check, undo=Undo.NOT_JOURNALLED, clean_up=discard
        ),
        Phase("derive", "match its ConfigMaps and Secrets to its keys", derive, undo=Undo.NOT_JOURNALLED),
        restored.verify_later(record),
        *swap,
        Phase("clean-up", "remove the scratch files", discard, undo=Undo.NOT_JOURNALLED),
    ]


def _record(staged: Home, original: str) -> None:
    """Record the ready workloads. With an ``original``, first make the check that ``up`` makes of other copies."""
    member = next(iter(store_members(staged).values()))
    values = datadirs.read(staged, member.directory).values
    if original:
        sharedvolumes.refuse_second_writers(values, Spec.load(staged), staged, str(staged.path), original)
    restored.record(values, Spec.load(staged), staged)


def _derive(staged: Home, home: Home, progress: Progress) -> None:
    spec = Spec.load(staged)
    rejoin.derive_from_keys(staged, spec)
    saved, replaced = (keyfiles.read_certificate(each.pki / "ca.crt") for each in (staged, home))
    if saved and replaced and saved.public_key() != replaced.public_key():
        command = provider_for(home, spec).outliving("mk8s rotate-ca")
        progress.note(f"the backup has other keys than the cluster; if they leaked: {command}")


def _stage(file: Path, staged: Home, home: Home, progress: Progress, *, is_relocated: bool) -> None:
    """Turn a backup into a complete, synced cluster directory, which is to become ``home``.

    Only if it ``is_relocated`` by the next ``up`` does it get the saved location, which marks it as a copy until then.
    """
    _discard(staged)
    staged.path.mkdir(mode=0o700, parents=True)
    with (
        _reading(file) as (tar, header_entry, header),
        contextlib.closing(archive.Extraction(tar, staged.path, header_entry)) as extraction,
    ):
        for entry in archive.entries(tar):
            is_special_store = entry.name == STORE and not entry.isreg()
            if is_special_store or not archive.is_saved(entry.name):
                raise archive.InvalidArchive(f"unexpected entry {entry.name!r}")
            extraction.extract(entry)
        extraction.finish()
        spec = _restored_spec(staged)
    _require_complete(extraction.incomplete, progress)
    try:
        changes = _part_from_others(staged, spec, home, header["location"], progress)
        datadirs.rebuild(staged, spec, staged.path / STORE, changes, rewinds=True)
    except datadirs.DamagedStore as error:
        raise _invalid(file, str(error).replace(f"{staged.path}/", "")) from None
    (staged.path / STORE).unlink()
    staged.create()
    spec.save(staged)
    if not spec.config.joined:  # a machine that joined stays a part of the same cluster
        kubeconfig.disconnect(staged)
    if is_relocated:
        statefile.write(staged.path / origin.LOCATION, os.fsencode(header["location"]) + b"\n")
    for seal in (staged.path / layout.CLUSTER_STORE / layout.SEALS).glob("*"):  # a layer's checksum counts its devices
        layer = f"{layout.CLUSTER_LAYERS}/{seal.name}/"
        if header["format"] == 1 or any(name.startswith(layer) for name in extraction.incomplete):
            seal.unlink()
    statefile.sync_tree(staged.path)
    for path in userfiles.missing(spec, staged, header["location"]):
        progress.note(f"{path} is neither in the backup nor on this machine: put it there before up")


def _require_complete(incomplete: list[str], progress: Progress) -> None:
    """Raise ClusterError if pods' files have lost owners, attributes or devices, unless the user allows that.

    An image's files are then as this user would have pulled them.
    """
    lost = sorted({name for name in incomplete if not name.startswith(f"{layout.CLUSTER_STORE}/")})
    if not lost:
        return
    loss = f"{len(lost)} files, such as {lost[0]}, are devices, or have owners or attributes, beyond this user"
    if not unsupported.is_allowed():
        raise ClusterError(
            f"{loss}; nothing was changed: restore as root or with subordinate ids (see: mk8s doctor), "
            f"or set {unsupported.VARIABLE}=1 to go without those"
        )
    progress.note(loss)


def _restored_spec(staged: Home) -> Spec:
    """Check that the extracted files make a cluster, and return its spec as it is for this user."""
    for name in (staged.spec_file.name, "pki/ca.key", STORE):
        if not (staged.path / name).is_file():
            raise archive.InvalidArchive(f"{name} is missing")
    try:
        spec = Spec.from_dict(orjson.loads(staged.spec_file.read_bytes()))
        is_valid = datadirs.peer_urls(staged, spec) and not any(map(names.dns1123_subdomain, spec.all_node_names))
    except ClusterError, ValueError, TypeError, KeyError, AttributeError:
        is_valid = False
    if not is_valid:
        raise archive.InvalidArchive(f"{staged.spec_file.name} is invalid")
    spec.name = staged.name
    if isinstance(spec.network, Bridged):
        needs_namespace = spec.runtime != "docker" and not has_root()
        spec.network = Rootless() if needs_namespace else HostBridge()
        if needs_namespace:
            del spec.config.subnet
    return spec


def _part_from_others(staged: Home, spec: Spec, home: Home, former: str, progress: Progress) -> dict[str, bytes | None]:
    """Prepare a control plane that was one of several to be the only one. Return the changes to its stored objects."""
    address = spec.role.store_address
    if not address:
        return {}
    values = datadirs.read(staged, staged.path / STORE).values
    # stored by <= 0.3.0: such a backup names the other control planes only in its objects
    servers = {key.removeprefix(_API_SERVERS) for key in values if key.startswith(_API_SERVERS)}
    guessed = [f"https://{server}:2379" for server in sorted(servers - {address, spec.host_address})]
    others = storepeers.load(staged).others or guessed
    storepeers.save(staged, storepeers.Record(others))
    apibalancer.servers_file(staged).unlink(missing_ok=True)
    if others:
        progress.note("the restored store has only this machine's members: up refuses while another control plane runs")
    changes = localize.without_other_planes(values, spec, staged)
    is_elsewhere = not rejoin.is_local(address)
    if is_elsewhere:
        statefile.write(rejoin.saved_address_file(staged), address.encode())
        changes[sharedsettings.KEY] = None  # a new CA could not decrypt it; the host agent stores this machine's copy
        progress.note(f"to take the saved machine's place, give this one the address {address} before up")
        progress.note("otherwise up makes it a separate cluster, with new CAs")
    spec.config.part_from_others(keeps_address=not is_elsewhere)
    if not spec.role.store_address:
        return changes  # `up` relocates a store that has only local members
    return {**localize.changes(values, spec, home, former, keys_in=staged), **changes}


@contextlib.contextmanager
def _reading(file: Path, *, verify: bool = True) -> Iterator[tuple[tarfile.TarFile, tarfile.TarInfo, dict[str, Any]]]:
    """Yield a backup's archive, and the entry and content of its header. Raises ClusterError for any other file."""
    try:
        with gzip.open(file) as stream, open_tar(stream, is_seekable=False) as tar:
            yield tar, *_read_header(tar)
            while verify and stream.read(_CHUNK_BYTES):  # gzip verifies its checksum at the end
                pass
    except (archive.InvalidArchive, tarfile.TarError, gzip.BadGzipFile, zlib.error, EOFError) as error:
        raise _invalid(file, str(error)) from None
    except (ValueError, ArithmeticError) as error:  # a number or name that no file can have
        raise _invalid(file, str(error)) from None


def _read_header(tar: tarfile.TarFile) -> tuple[tarfile.TarInfo, dict[str, Any]]:
    entry = tar.next()
    is_header = entry and entry.name == HEADER and entry.isreg() and entry.size < _MAX_HEADER_BYTES
    content = tar.extractfile(entry) if entry and is_header else None
    header = orjson.loads(content.read()) if content else None
    if not isinstance(header, dict) or not all(isinstance(header.get(key), str) for key in ("name", "location")):
        raise archive.InvalidArchive(f"it does not start with a valid {HEADER}")
    if header.get("format") not in range(1, archive.FORMAT + 1):
        raise archive.InvalidArchive(f"it has format {header.get('format')}, which needs a newer minik8s")
    assert entry is not None
    return entry, header


def _invalid(file: Path, reason: str) -> ClusterError:
    return ClusterError(
        f"{file} is damaged, or not from mk8s backup save ({reason}); nothing was changed: use another backup"
    )


def _making_way(journal: Journal, progress: Progress) -> list[Phase]:
    """Return the phases that stop the existing cluster and set it aside."""
    home = journal.home
    asides: list[Path] = []

    def stop() -> None:
        with contextlib.suppress(ClusterError):
            Spec.load(home)  # renames a damaged cluster.json, which would keep the cluster from being stopped
            journal.facts["was-running"] = provider_of(home).is_running()
        restarting.stop(home, progress)

    def start() -> None:
        if journal.facts.get("was-running"):
            restarting.start(home, progress)

    def set_aside() -> None:
        asides.append(aside := down.set_aside(home))
        journal.finish(moved_to=Home.at(aside))
        progress.done(f"the previous cluster {home.name} is kept in {aside}")
        progress.done(f"to delete it: {down.purge_command(aside)}")

    def put_back() -> None:
        for aside in asides:
            _rename(aside, home.path)
            aside.parent.rmdir()

    return [
        Phase("stop", f"stop cluster {home.name}", stop, undo=start),
        Phase("set-aside", f"move {home.path} aside", set_aside, undo=put_back),
    ]


def _moving_in(staged: Home, home: Home) -> Phase:
    def move_out() -> None:
        if not staged.path.exists():
            staged.path.parent.mkdir(mode=0o700, exist_ok=True)
            _rename(home.path, staged.path)

    return Phase("move-in", f"create {home.path}", partial(_rename, staged.path, home.path), undo=move_out)


def _rename(source: Path, target: Path) -> None:
    source.rename(target)
    statefile.sync(target.parent)


def _discard(staged: Home) -> None:
    if staged.path.parent.exists():
        down.remove_folder(staged.path.parent)
