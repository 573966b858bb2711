"""The output of ``mk8s snapshot save``, ``restore``, ``ls`` and ``rm``."""

from __future__ import annotations

import sys
import time
from typing import TYPE_CHECKING

from minik8s.cli.util.arguments import parser_for
from minik8s.cluster import ClusterError
from minik8s.cluster.operations.lifecycle import restored
from minik8s.cluster.operations.recovery import snapshotrestore
from minik8s.cluster.operations.store import repair, snapshots
from minik8s.cluster.processes import snapshotschedule
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.registry import provider_of
from minik8s.cluster.state import failure, selection
from minik8s.cluster.state.home import Home

if TYPE_CHECKING:
    from minik8s.cli.options.commands import SnapshotRestoreOptions


def save(argv: list[str]) -> int:
    return _run("save", argv)


def restore(argv: list[str]) -> int:
    return _run("restore", argv)


def rm(argv: list[str]) -> int:
    return _run("rm", argv)


def ls(argv: list[str]) -> int:
    return _run("ls", argv)


def _run(verb: str, argv: list[str]) -> int:
    """Parse the arguments of the subcommand ``verb``, run it, and return its exit code."""
    options: SnapshotRestoreOptions = parser_for(f"snapshot {verb}").parse_args(argv)
    try:
        home = Home(selection.cluster(options.name))
        provider = provider_of(home)
        if (code := provider.data.run_beside_data(["snapshot", verb, f"--name={home.name}", *argv])) is not None:
            is_restored = verb == "restore" and code == 0 and not options.dry_run
            if is_restored and not provider.is_running():
                restored.record_from_volume(home, Progress())
            return code
        with failure.explained(home):
            return _perform(verb, home, options)
    except ClusterError as error:
        print(f"error: {error}", file=sys.stderr)
        return 1


def _perform(verb: str, home: Home, options: SnapshotRestoreOptions) -> int:
    if verb == "ls":
        for name in snapshots.names(home):
            print(name)
        return 0
    if verb == "rm":
        snapshots.remove(home, options.snapshot)
        print(f"snapshot {options.snapshot} removed")
        return 0
    began = time.monotonic()
    if verb == "save":
        outcome = f"{_save(home, options.snapshot)} objects saved"
    else:
        saved = snapshots.load(home, options.snapshot)
        count = snapshotrestore.restore_snapshot(
            home, saved, options.key, Progress(), name=options.snapshot, dry_run=options.dry_run
        )
        if options.dry_run:
            return 0
        outcome = f"{count} objects changed"
    print(f"snapshot {options.snapshot}: {outcome} in {time.monotonic() - began:.2f} s")
    return 0


def _save(home: Home, name: str) -> int:
    snapshots.file(home, name)  # validates the name
    if snapshotschedule.is_scheduled(name):
        raise ClusterError(f"{name} is named like a scheduled snapshot, and would be deleted like one: choose another")
    provider_of(home).require_running()
    snapshot = repair.take_snapshot(home)
    snapshots.save(home, name, snapshot)
    return len(snapshot)
