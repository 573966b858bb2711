"""Finds what is damaged in a cluster's store, says how to repair it, and does so: ``mk8s store``.

Every repair is the same operation: stop the members, give them all the data of one source, and start them again if the
cluster is running. The previous data is kept in the cluster's ``replaced`` directory.
"""

import asyncio
import contextlib
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field

import orjson

from minik8s.api import storekeys
from minik8s.cluster import ClusterError
from minik8s.cluster.machines import store, storepeers
from minik8s.cluster.operations.rewrites import localize
from minik8s.cluster.operations.store import datadirs, livestore, rebuilding, rejoin, snapshots
from minik8s.cluster.operations.store.datadirs import Contents, DamagedStore
from minik8s.cluster.planning import apibalancer, machine
from minik8s.cluster.processes import control, snapshotschedule
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.interface import DOWN
from minik8s.cluster.providers.registry import provider_of, store_members
from minik8s.cluster.state import disk, failure, inventory, origin
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.kubeclient import ApiError, TransportError

_ROOT = "/registry/"
_NOT_OBJECTS = tuple(_ROOT + prefix for prefix in storekeys.NOT_OBJECTS)
#: The start of an object that is encrypted, or in protobuf.
_OPAQUE = b"k8s"
_ENCRYPTED = b"k8s:enc:"
_LISTED_KEYS = 10


@dataclass
class Report:
    """The state of the store members on this machine.

    - ``readable`` has the contents of each member whose database can be read.
    - ``damaged`` says why a member is unusable.
    - ``corrupt`` are the keys that no sound member can decode.
    """

    members: list[str]
    readable: dict[str, Contents] = field(default_factory=dict)
    damaged: dict[str, str] = field(default_factory=dict)
    corrupt: list[str] = field(default_factory=list)

    @property
    def sound(self) -> list[str]:
        return [member for member in self.members if member not in self.damaged]

    @property
    def has_quorum(self) -> bool:
        return len(self.sound) > len(self.members) // 2

    def newest(self) -> Contents | None:
        """Return the sound member with the latest write, else the best that is left of a damaged one."""
        candidates = [self.readable[member] for member in self.sound or self.readable]
        return max(candidates, key=lambda contents: contents.position, default=None)


# -- diagnosis --


def local_spec(home: Home) -> Spec:
    """Load the spec of a cluster whose store members are managed here. Raises ClusterError for any other."""
    spec = Spec.load(home)
    if not spec.role.runs_control_plane:
        raise ClusterError("this machine is a worker, and has no store: run this on a control plane")
    if not store_members(home):
        raise ClusterError(f"cluster {home.name} uses an external etcd: use etcdctl snapshot save and restore")
    return spec


def examine(home: Home) -> Report:
    """Read every member: through its API if it answers, else from its files."""
    report = Report(list(store_members(home)))
    for member in report.members:
        try:
            report.readable[member] = _read_member(home, member)
        except DamagedStore as error:
            report.damaged[member] = str(error)
            continue
        if log_damage := report.readable[member].log_damage:
            report.damaged[member] = log_damage
    _find_corrupt_objects(report)
    return report


async def corrupt_objects(home: Home, spec: Spec) -> list[str]:
    """Return the :func:`problems` of the members that answer: corrupt objects, which keep their clients waiting."""
    answers = {member: await _read_live(home, member) for member in spec.members}
    readable = {name: Contents(home.etcd(name), values) for name, values in answers.items() if values is not None}
    report = Report(list(readable), readable)
    _find_corrupt_objects(report)
    return problems(home, report)


def _find_corrupt_objects(report: Report) -> None:
    """Add to the report the objects that are corrupt on all members, and the members with further corrupt ones."""
    corrupt = {member: corrupt_keys(report.readable[member].values) for member in report.sound}
    everywhere = set.intersection(*corrupt.values()) if corrupt else set()
    for member, keys in corrupt.items():
        if keys - everywhere:
            report.damaged[member] = f"its copy of {min(keys - everywhere)} is corrupt"
    report.corrupt = sorted(everywhere)


def damage_of(home: Home, member: str) -> str:
    """Return why a member that does not answer cannot use its files; empty if it can."""
    if not inventory.has_store_data(home.etcd(member)):
        return ""  # a member starts without data, so it fails for another reason
    try:
        return _read_files(home, member).log_damage or _foreign_format(home, member)
    except DamagedStore as error:
        return str(error)


def describe_damage(home: Home, member: str, reason: str) -> str:
    return f"store member {member} is damaged: {reason}; to replace it: mk8s store repair --name {home.name}"


def _foreign_format(home: Home, member: str) -> str:
    return f"{home.etcd(member)} is in etcd's format" if datadirs.is_in_etcd_format(home.etcd(member)) else ""


def _read_member(home: Home, member: str) -> Contents:
    values = asyncio.run(_read_live(home, member)) if _is_alive(home, member) else None
    if values is not None:
        return Contents(home.etcd(member), values)
    contents = _read_files(home, member)
    contents.log_damage = contents.log_damage or _foreign_format(home, member)
    return contents


def _read_files(home: Home, member: str) -> Contents:
    directory = datadirs.directory_of(home, member)
    if not inventory.has_store_data(directory):
        raise DamagedStore(f"{directory}: the data is missing")
    return datadirs.read(home, directory)


async def _read_live(home: Home, member: str, *, serializable: bool = True) -> dict[str, bytes] | None:
    try:
        async with snapshots.store(home, member) as client:
            return await snapshots.take(client, serializable=serializable)
    except ApiError, TransportError:
        return None


def _is_alive(home: Home, member: str) -> bool:
    return provider_of(home).components.states().get(member, DOWN) != DOWN


def corrupt_keys(values: Mapping[str, bytes]) -> set[str]:
    """Return the keys whose values should be objects in JSON, and are not."""
    objects = (key for key in values if key.startswith(_ROOT) and not key.startswith(_NOT_OBJECTS))
    return {key for key in objects if not values[key].startswith(_OPAQUE) and not _is_object(values[key])}


def _is_object(value: bytes) -> bool:
    try:
        return isinstance(orjson.loads(value)["metadata"], dict)
    except ValueError, KeyError, TypeError:
        return False


def problems(home: Home, report: Report) -> list[str]:
    """Describe what is damaged and what to do, in lines; none for a sound store."""
    flag = f" --name {home.name}"
    lines = [f"store member {member} is damaged: {reason}" for member, reason in report.damaged.items()]
    if report.damaged and report.sound:
        lines.append(f"to replace it with the data of {' and '.join(report.sound)}: mk8s store repair{flag}")
    elif report.damaged:
        lines += rebuilding.remote_advice(home)
        if report.readable:
            lines.append(f"to go on with its database, which may lack the last writes: mk8s store repair{flag}")
        lines += _restore_advice(home)
    for key in report.corrupt[:_LISTED_KEYS]:
        lines += [f"the stored object {key} is corrupt", f"to delete it: mk8s store delete {key}{flag}"]
        if saved := _newest_snapshot(home):
            lines.append(f"to restore it: mk8s snapshot restore {saved} --key {key}{flag}")
    if len(report.corrupt) > _LISTED_KEYS:
        lines.append(f"{len(report.corrupt) - _LISTED_KEYS} more objects are corrupt")
    return lines


def _restore_advice(home: Home) -> list[str]:
    lines = [f"to restore a backup: mk8s backup restore FILE --replace --name {home.name}"]
    if saved := _newest_snapshot(home):
        lines.append(f"to restore the objects of a snapshot: mk8s snapshot restore {saved} --name {home.name}")
    return lines


def _newest_snapshot(home: Home) -> str:
    superseded = [file.stem for file in snapshotschedule.taken(home).values()][:-1]
    return next((name for name in reversed(snapshots.oldest_first(home)) if name not in superseded), "")


def newest_of_quorum(home: Home) -> Contents:
    """Return the contents of a member that has every acknowledged write. Raises ClusterError without a quorum."""
    report = examine(home)
    contents = report.newest()
    if contents is None or not report.has_quorum:
        raise ClusterError("\n".join(problems(home, report)))
    return contents


# -- before a start --


def prepare(home: Home, spec: Spec, progress: Progress) -> None:
    """Convert what ``etcdctl snapshot restore`` made, and refuse to start members that would lose the others' data."""
    datadirs.finish_rebuild(home)
    if not spec.members:
        return
    with_data = [member for member in spec.members if inventory.has_store_data(home.etcd(member))]
    from_etcdctl = [member for member in with_data if datadirs.is_in_etcd_format(home.etcd(member))]
    missing = [member for member in spec.members if member not in with_data]
    if from_etcdctl and from_etcdctl == with_data:
        rebuilding.rebuild_from(home, spec, datadirs.read(home, home.etcd(from_etcdctl[0])), {}, progress, rewinds=True)
        progress.done(f"converted the data that etcdctl restored into {home.etcd(from_etcdctl[0])}")
    elif from_etcdctl:
        raise ClusterError(
            f"etcdctl restored a snapshot into {from_etcdctl[0]}, but other members have their old data; to give the "
            f"snapshot to all: mk8s store repair --from {from_etcdctl[0]} --name {home.name}"
        )
    elif not with_data:
        _require_directories(home, spec)
    elif len(with_data) <= len(missing):
        raise ClusterError("\n".join(problems(home, examine(home))))
    elif missing:
        progress.note(f"the data of {' and '.join(missing)} is missing: the other members will send a copy")


def _require_directories(home: Home, spec: Spec) -> None:
    directories = [home.etcd(member) for member in spec.members]
    if all(directory.is_dir() for directory in directories):
        return
    lines = [
        f"the store's data is missing: {directories[0]} does not exist",
        *rebuilding.remote_advice(home),
        *_restore_advice(home),
        f"to start without any objects: mkdir -p {' '.join(map(str, directories))}",
    ]
    raise ClusterError("\n".join(lines))


# -- repairs --


@contextlib.contextmanager
def _locked(home: Home, progress: Progress) -> Iterator[Spec]:
    with failure.exclusively(home, progress.note):
        datadirs.finish_rebuild(home)
        yield local_spec(home)


def repair(home: Home, progress: Progress, source: str = "") -> bool:
    """Replace the damaged members, or with ``source`` all, by the newest sound member or that one.

    Members that are damaged, or that the store has gone on without, are copied from another machine if there is a
    quorum. ``source`` may be the client URL of a member there. Return False if there was nothing to repair. Raises
    ClusterError if no data is left to repair with.
    """
    spec = local_spec(home)
    if "://" in source and not source.startswith("https://"):
        raise ClusterError(f"--from {source}: want the client URL of a member, such as https://192.0.2.2:2379")
    urls = [] if source else rebuilding.elsewhere(home, spec)
    if "://" in source:
        urls = [source]
    if live := asyncio.run(storepeers.with_quorum(home, urls)):
        return _repair_through(home, live, progress)
    if "://" in source:
        raise ClusterError(f"--from {source}: no member of this cluster answers there, or it has no quorum")
    if urls and not answering_member(home):
        raise ClusterError(f"no member on another machine has a quorum: {storepeers.reset_advice(home)}")
    with _locked(home, progress) as spec:
        if source and source not in store_members(home):
            raise ClusterError(f"--from {source}: the members are {', '.join(store_members(home))}")
        report = examine(home)
        if not source and not report.damaged:
            if report.corrupt:
                raise ClusterError("\n".join(problems(home, report)))
            return False
        with rebuilding.stopped(home) as was_running:
            _replace_members(home, spec, examine(home) if was_running else report, source, progress)
    return True


def _repair_through(home: Home, live: storepeers.View, progress: Progress) -> bool:
    """Replace this machine's damaged or excluded members, while those elsewhere keep running."""
    with _locked(home, progress) as spec:
        if original := origin.original(home.path):
            raise ClusterError(f"{home.path} is a copy of {original}, whose member this would remove")
        record = storepeers.load(home)
        reason = asyncio.run(storepeers.exclusion(home, record, [live])) if record.others else ""
        unusable = dict.fromkeys(store_members(home), reason) if reason else examine(home).damaged
        if len(unusable) > 1 and not provider_of(home).is_running():
            raise ClusterError(
                "a stopped machine can bring back only one member: save what you need from its volumes, "
                f"run mk8s down --name {home.name} --purge, and join it as a new control plane"
            )
        if unusable:
            _expose_members(home, spec, progress)
        for member, reason in unusable.items():
            progress.note(f"{member}: {reason}")
            _replace_through(home, spec, live, member, progress)
    return bool(unusable)


def _expose_members(home: Home, spec: Spec, progress: Progress) -> None:
    """Give this machine's members an address that the others can reach."""
    if not spec.role.store_address:
        spec.config.store_address = machine.address(spec)  # a restore on another machine has dropped it
    rejoin.adopt_address(spec, progress)
    if not machine.address(spec) or not rejoin.is_local(machine.address(spec)):
        raise ClusterError("this machine has no address on its former network: join it as a new control plane")
    spec.save(home)


def _replace_through(home: Home, spec: Spec, live: storepeers.View, member: str, progress: Progress) -> None:
    """Give a member a new ID and no data. It is a learner until it has caught up, so it cannot cost the quorum."""
    peer_url = datadirs.peer_urls(home, spec)[member]
    for former in live.members:
        if former.get("name") == member and former["peerURLs"] != [peer_url]:
            asyncio.run(rejoin.require_silent(home, former))
            asyncio.run(store.expel(home, live.url, former["ID"]))
    identity = asyncio.run(store.replace(home, live.url, peer_url, as_learner=True))
    # At its start, the keeper lists this machine.
    with provider_of(home).components.stopped([member, "keeper"]) as is_running:
        aside = datadirs.reset_member(home, member, identity)
        record = storepeers.record_of(live, list(store_members(home)))
        record.own[member] = str(identity["member"])
        storepeers.save(home, record)
        rejoin.saved_address_file(home).unlink(missing_ok=True)  # a restored machine is part of the old cluster again
    if is_running:  # otherwise `up` does it
        asyncio.run(store.promote(home, live.url, peer_url))
    progress.done(f"replaced {member}" + (f"; its previous data is kept in {aside}" if aside else ""))


def reset(home: Home, progress: Progress) -> None:
    """Make this machine's members the whole store, after it has lost its quorum. Raises ClusterError if it has not."""
    with _locked(home, progress) as spec:
        if original := origin.original(home.path):
            raise ClusterError(f"{home.path} is a copy of {original}: run this there")
        urls = [member.client_url for member in store_members(home).values()] + rebuilding.elsewhere(home, spec)
        progress.note("looking for a quorum")
        if live := asyncio.run(storepeers.with_quorum(home, urls)):
            raise ClusterError(
                f"the store has a quorum at {live.url}, so nothing was reset. To remove a lost machine: mk8s node "
                f"remove NAME. To bring this one back: mk8s store repair --name {home.name}"
            )
        with rebuilding.stopped(home):
            report = examine(home)
            newest = report.newest()
            source = next((name for name, contents in report.readable.items() if contents is newest), "")
            _replace_members(home, spec, report, source, progress)


def _replace_members(home: Home, spec: Spec, report: Report, source: str, progress: Progress) -> None:
    contents = report.readable.get(source) if source else report.newest()
    if contents is None:
        raise ClusterError("\n".join(problems(home, report)))
    if not source:
        rebuilding.require_all_local(home, spec, contents)
    elif spec.role.joined_through:
        spec.config.part_from_others(keeps_address=True)
        spec.save(home)
    for member, reason in report.damaged.items():
        progress.note(f"{member}: {reason}")
    is_complete = report.has_quorum and not source
    changes = localize.without_other_planes(contents.values, spec, home) if source else {}
    rebuilding.rebuild_from(home, spec, contents, changes, progress, rewinds=not is_complete)
    storepeers.save(home, storepeers.Record())
    if source and apibalancer.servers_file(home).exists():
        if control.supervisor_alive(home):  # it would list them again from its cache; it restarts with the members
            control.ask_once(home, {"do": "remove", "names": ["keeper"]})
        apibalancer.servers_file(home).unlink()
    progress.done(f"every member has the data of {contents.source.name}")
    if not is_complete:
        progress.note("later writes than those in that data, if there were any, are lost")


def delete(home: Home, keys: list[str], progress: Progress) -> None:
    """Delete objects that the API server cannot: corrupt ones, and encrypted ones whose key may be lost.

    Raises ClusterError for any other key.
    """
    with _locked(home, progress) as spec:
        report = examine(home)
        for key in keys:
            is_encrypted = any(each.values.get(key, b"").startswith(_ENCRYPTED) for each in report.readable.values())
            if key not in report.corrupt and not is_encrypted:
                raise ClusterError(f"{key} is not a corrupt object; mk8s store check --name {home.name} lists those")
        has_remote_members = rebuilding.elsewhere(home, spec)  # a rebuild would cut them off
        if has_remote_members and (member := answering_member(home)):
            asyncio.run(livestore.write(home, member, dict.fromkeys(keys)))
            return
        with rebuilding.stopped(home):
            contents = newest_of_quorum(home)
            rebuilding.require_all_local(home, spec, contents)
            rebuilding.rebuild_from(home, spec, contents, dict.fromkeys(keys), progress, rewinds=True)


def take_snapshot(home: Home) -> snapshots.Snapshot:
    """Read all objects of a running cluster. Raises ClusterError if one is corrupt, since it could not be restored."""
    local_spec(home)  # raises if the store is elsewhere
    member = answering_member(home)
    values = asyncio.run(_read_live(home, member, serializable=False)) if member else None
    if values is None:
        raise ClusterError(
            f"the store of cluster {home.name} does not answer; see: mk8s status --name {home.name}{disk.hint(home)}"
        )
    if corrupt := corrupt_keys(values):
        raise ClusterError(f"the stored object {min(corrupt)} is corrupt; see: mk8s store check --name {home.name}")
    return values


def answering_member(home: Home) -> str:
    """Return a member that is running and part of a quorum; empty if there is none."""
    running = (member for member in store_members(home) if _is_alive(home, member))
    return next((member for member in running if asyncio.run(rebuilding.answers(home, member))), "")
