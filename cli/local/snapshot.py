"""The output of ``mk8s snapshot save``, ``restore``, ``ls`` and ``rm``."""

import sys
import time
from collections.abc import Callable

from minik8s.cli import flags
from minik8s.cli.command import declare_local
from minik8s.cli.local.clusterflags import ListPhasesFlags, NameOptions
from minik8s.cluster import ClusterError
from minik8s.cluster.operations.lifecycle import restored
from minik8s.cluster.operations.recovery import snapshotrestore
from minik8s.cluster.operations.store import repair, snapshots
from minik8s.cluster.processes import snapshotschedule
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.registry import provider_of
from minik8s.cluster.state import failure, selection
from minik8s.cluster.state.home import Home


class SnapshotOptions(NameOptions):
    snapshot: str = flags.argument("NAME", "name of the snapshot")


@declare_local(
    "snapshot save", SnapshotOptions, "Save all API objects of a running cluster to a snapshot. It never replaces one."
)
def save(options: SnapshotOptions) -> int:
    def perform(home: Home) -> None:
        began = time.monotonic()
        _report(options, f"{_save(home, options.snapshot)} objects saved", began)

    return _run(options, perform)


class SnapshotRestoreOptions(SnapshotOptions, ListPhasesFlags):
    key: list[str] = flags.string_array(
        "restore only this key of the store, such as that of a corrupt object; may be repeated"
    )


@declare_local(
    "snapshot restore",
    SnapshotRestoreOptions,
    "Restore all API objects from a snapshot, also into a stopped or damaged cluster. Deleted pods start again "
    "shortly; volume contents are not restored.",
)
def restore(options: SnapshotRestoreOptions) -> int:
    def perform(home: Home) -> None:
        began = time.monotonic()
        saved = snapshots.load(home, options.snapshot)
        count = snapshotrestore.restore_snapshot(
            home, saved, options.key, Progress(), name=options.snapshot, dry_run=options.dry_run
        )
        if not options.dry_run:
            _report(options, f"{count} objects changed", began)

    return _run(options, perform, restores=not options.dry_run)


@declare_local("snapshot rm", SnapshotOptions, "Delete a snapshot.")
def rm(options: SnapshotOptions) -> int:
    def perform(home: Home) -> None:
        snapshots.remove(home, options.snapshot)
        print(f"snapshot {options.snapshot} removed")

    return _run(options, perform)


@declare_local("snapshot ls", NameOptions, "List the snapshots of a cluster, one per line.")
def ls(options: NameOptions) -> int:
    def perform(home: Home) -> None:
        for name in snapshots.names(home):
            print(name)

    return _run(options, perform)


def _run(options: NameOptions, perform: Callable[[Home], None], *, restores: bool = False) -> int:
    """Call ``perform`` if the cluster's data are here, else run the command where they are. Return the exit code."""
    try:
        home = Home(selection.cluster(options.name))
        provider = provider_of(home)
        words = [*options.command.split(), f"--name={home.name}", *options.argv]
        if (code := provider.data.run_beside_data(words)) is not None:
            if restores and code == 0 and not provider.is_running():
                restored.record_from_volume(home, Progress())
            return code
        with failure.explained(home):
            perform(home)
    except ClusterError as error:
        print(f"error: {error}", file=sys.stderr)
        return 1
    return 0


def _report(options: SnapshotOptions, outcome: str, began: float) -> None:
    print(f"snapshot {options.snapshot}: {outcome} in {time.monotonic() - began:.2f} s")


def _save(home: Home, name: str) -> int:
    snapshots.file(home, name)  # validates the name
    if snapshotschedule.is_scheduled(name):
        raise ClusterError(f"{name} is named like a scheduled snapshot, and would be deleted like one: choose another")
    provider_of(home).require_running()
    snapshot = repair.take_snapshot(home)
    snapshots.save(home, name, snapshot)
    return len(snapshot)
