"""``mk8s snapshot restore``: writes a snapshot's objects into a running, stopped or damaged store."""

import asyncio
import shlex
from collections.abc import Mapping
from functools import partial

from minik8s.api import localvolumes
from minik8s.cluster import ClusterError
from minik8s.cluster.operations.lifecycle import restored
from minik8s.cluster.operations.rewrites import keyobjects, localize
from minik8s.cluster.operations.store import datadirs, livestore, rebuilding, repair, snapshots
from minik8s.cluster.operations.store.datadirs import Contents
from minik8s.cluster.operations.workflow import runner
from minik8s.cluster.operations.workflow.journal import Journal
from minik8s.cluster.operations.workflow.runner import Phase, Undo
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.interface import Handle
from minik8s.cluster.providers.registry import provider_of
from minik8s.cluster.state import failure
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Processes

_ROOT = "/registry/"


def restore_snapshot(
    home: Home, saved: snapshots.Snapshot, keys: list[str], progress: Progress, *, name: str = "", dry_run: bool = False
) -> int:
    """Restore the snapshot ``name``, or only its ``keys``, and return the number of objects changed.

    A store that has a quorum is changed through its API. Any other, also of a stopped cluster, is rebuilt.
    """
    command = ["mk8s", "snapshot", "restore", name or "NAME", *(f"--key={key}" for key in keys), "--name", home.name]
    with failure.exclusively(home, progress.note):
        datadirs.finish_rebuild(home)
        spec = repair.local_spec(home)
        journal = Journal(home, "restore-keys" if keys else "restore-snapshot", shlex.join(command))
        wanted = _restorable(saved, keys, spec, home, progress)
        needs_rebuild = keys and not rebuilding.elsewhere(home, spec)
        member = "" if needs_rebuild else repair.answering_member(home)
        counts = []

        def write() -> None:
            if keys:
                asyncio.run(livestore.write(home, member, wanted))
            counts.append(len(wanted) if keys else asyncio.run(_restore_live(home, member, wanted)))

        def source() -> Contents | None:
            contents = repair.newest_of_quorum(home) if keys else repair.examine(home).newest()
            rebuilding.require_all_local(home, spec, contents)
            return contents

        def rebuild() -> None:
            with rebuilding.stopped(home):
                contents = source()
                present = contents.values if contents else {}
                changes = wanted if keys else _differences(wanted, present)
                rebuilding.rebuild_from(home, spec, contents, changes, progress, rewinds=True)
            counts.append(len(changes))

        live = Phase("write", "write the snapshot's objects to the running store", write)
        offline = Phase("rebuild", "rebuild the store with the snapshot's objects", rebuild, check=source)
        phases = [live if member else offline, _verification(provider_of(home), wanted, keys, progress)]
        runner.run(phases, journal, progress, dry_run=dry_run)
        if not keys and not dry_run:
            _name_unclaimed_data(wanted, spec, home, progress)
        return sum(counts)


def _name_unclaimed_data(saved: snapshots.Snapshot, spec: Spec, home: Home, progress: Progress) -> None:
    """Name the directories of the volumes that the snapshot does not have. A restore deletes no data."""
    for node in spec.node_names:
        for path in sorted((home.node(node).resolve() / localvolumes.FOLDER).glob("pvc-*")):
            if f"{_ROOT}persistentvolumes/{path.name}" not in saved:
                progress.note(f"volume {path.name} is not in the snapshot: no claim uses its data, which is kept")
                progress.note(
                    f"to delete it: mk8s node shell {node} --name {home.name} -- rm -r {shlex.quote(str(path))}"
                )


def _verification(provider: Handle, wanted: snapshots.Snapshot, keys: list[str], progress: Progress) -> Phase:
    """Choose the phase that waits for the ``wanted`` workloads and, with ``keys``, for those that stay."""
    home = provider.home
    spec = provider.spec
    contents = repair.examine(home).newest() if keys else None
    present = contents.values if contents else {}
    values = {**present, **wanted}
    if not provider.is_running():
        return restored.verify_later(partial(restored.record, values, spec, home, keys))
    if repair.corrupt_keys(values):  # the components that list them wait
        advice = f"the workloads are not verified, since more objects are corrupt: mk8s store check --name {home.name}"
        return Phase("advise", "say what is left to repair", partial(progress.note, advice), undo=Undo.NOT_JOURNALLED)
    return restored.verify_now(values, spec, home, progress, keys=keys, deleted=set(keys) - present.keys())


def _restorable(
    saved: snapshots.Snapshot, keys: list[str], spec: Spec, home: Home, progress: Progress
) -> snapshots.Snapshot:
    """Return a snapshot, or its ``keys``, as the cluster needs it today. Raises ClusterError if it is unusable."""
    saved = _for_this_cluster(saved, spec, home)
    for key in keys:
        if key not in saved:
            raise ClusterError(f"the snapshot has no key {key}")
    if corrupt := repair.corrupt_keys(saved).intersection(keys or saved):
        raise ClusterError(f"the snapshot's copy of {min(corrupt)} is corrupt; nothing was restored: use another")
    knows_flags = isinstance(spec.layout, Processes)
    if knows_flags and (lost := localize.unreadable({key: saved[key] for key in keys or saved}, spec, home)):
        raise ClusterError(
            f"the cluster cannot decrypt the snapshot's copy of {lost[0]}; nothing was restored: add the key of "
            "that time, or the provider identity, to its encryption configuration, and run mk8s up"
        )
    derived = keyobjects.DerivedObjects(saved, spec, home)
    changes = derived.changes()
    if derived.are_of_other_keys():
        changes |= dict.fromkeys(keyobjects.join_credentials(saved))
        progress.note("the snapshot may predate the cluster's keys: its join tokens and signing requests are left out")
        if derived.has_unreadable_tokens():
            progress.note("to have a token in a Secret signed again, remove the Secret's key token")
    current = {key: value for key, value in (saved | changes).items() if value is not None}
    if revoked := [key for key in keys if key not in current]:
        raise ClusterError(f"{revoked[0]} is of the cluster's previous keys, and cannot be restored")
    return {key: current[key] for key in keys} or current


def _for_this_cluster(saved: snapshots.Snapshot, spec: Spec, home: Home) -> snapshots.Snapshot:
    """Adapt a snapshot to what changed since it was saved: the cluster's folder and subnet, and its removed nodes."""
    removed_nodes = {f"{_ROOT}minions/{node}" for node in spec.config.removed_nodes}
    localized = saved | localize.changes(saved, spec, home)
    return {key: value for key, value in localized.items() if key not in removed_nodes}


async def _restore_live(home: Home, member: str, saved: snapshots.Snapshot) -> int:
    async with livestore.client(home, member, "some objects may not be restored") as client:
        return await snapshots.restore(client, saved)


def _differences(saved: snapshots.Snapshot, present: Mapping[str, bytes]) -> dict[str, bytes | None]:
    corrupt = repair.corrupt_keys(present)
    objects = {key: value for key, value in present.items() if key.startswith(_ROOT) and key not in corrupt}
    wanted = {key: snapshots.restored_value(key, saved.get(key), objects.get(key)) for key in {*saved, *objects}}
    return dict.fromkeys(corrupt) | {key: value for key, value in wanted.items() if value != objects.get(key)}
