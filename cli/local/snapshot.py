"""The flags and output of ``mk8s snapshot save``, ``restore``, ``ls`` and ``rm``."""

from __future__ import annotations

import asyncio
import sys
import time
from typing import TYPE_CHECKING

from minik8s.cli.local.lifecycle import parser_of
from minik8s.cluster import ClusterError, selection
from minik8s.cluster.home import Home
from minik8s.cluster.processes import control

if TYPE_CHECKING:
    from minik8s.cli.options.local import SnapshotOptions


def save(argv: list[str]) -> int:
    return _run("save", "Save all API objects of a running cluster to a snapshot.", argv)


def restore(argv: list[str]) -> int:
    about = (
        "Restore all API objects from a snapshot. Deleted pods start again shortly; volume contents are not restored."
    )
    return _run("restore", about, argv)


def rm(argv: list[str]) -> int:
    return _run("rm", "Delete a snapshot.", argv)


def ls(argv: list[str]) -> int:
    return _run("ls", "List the snapshots of a cluster, one per line.", argv)


def _run(verb: str, about: str, argv: list[str]) -> int:
    parser = parser_of(f"snapshot {verb}", about)
    if verb != "ls":
        parser.add_argument("snapshot", metavar="NAME", help="name of the snapshot")
    options: SnapshotOptions = parser.parse_args(argv)
    try:
        home = Home(selection.cluster(options.name))
        if not home.exists():
            raise ClusterError(f"there is no cluster {home.name}")
        return _do(verb, home, options)
    except ClusterError as error:
        print(f"error: {error}", file=sys.stderr)
        return 1


def _do(verb: str, home: Home, options: SnapshotOptions) -> int:
    from minik8s.cluster.lifecycle import snapshots

    if verb == "ls":
        for name in snapshots.names(home):
            print(name)
        return 0
    file = snapshots.file(home, options.snapshot)
    if verb == "rm":
        snapshots.load(home, options.snapshot)
        file.unlink()
        print(f"snapshot {options.snapshot} removed")
        return 0
    if not control.supervisor_alive(home):
        raise ClusterError(f"cluster {home.name} is not running")
    began = time.monotonic()
    count = asyncio.run(_save(home, options.snapshot) if verb == "save" else _restore(home, options.snapshot))
    what = f"{count} objects saved" if verb == "save" else f"{count} objects changed"
    print(f"snapshot {options.snapshot}: {what} in {time.monotonic() - began:.2f} s")
    return 0


async def _save(home: Home, name: str) -> int:
    from minik8s.cluster.lifecycle import snapshots

    async with snapshots.store(home) as store:
        taken = await snapshots.take(store)
    snapshots.save(home, name, taken)
    return len(taken)


async def _restore(home: Home, name: str) -> int:
    from minik8s.cluster.lifecycle import snapshots

    saved = snapshots.load(home, name)
    async with snapshots.store(home) as store:
        return await snapshots.restore(store, saved)
