"""The phases that restore a backup into an orchestrator's volumes, where there is no directory to rename."""

import os
from functools import partial

from minik8s.cluster.operations.lifecycle.down import take_down
from minik8s.cluster.operations.phases import serviceranges
from minik8s.cluster.operations.rewrites import localize
from minik8s.cluster.operations.store import datadirs
from minik8s.cluster.operations.workflow.runner import Phase, Undo
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.orchestration import Restore, Volumes
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec


def from_outside(restore: Restore, home: Home, progress: Progress, *, dry_run: bool) -> list[Phase]:
    """Return the phases that create the cluster if need be, and repeat the command beside its volumes."""
    check = partial(restore.check, dry_run=dry_run)
    fill = Phase("toolbox", "restore into the cluster's volumes", restore.run, check=check, undo=Undo.NOT_JOURNALLED)
    if restore.new_cluster is None:
        return [fill]
    spec, options = restore.new_cluster
    serviceranges.choose(spec, home, options, progress)
    purge = partial(take_down, home, Progress(quiet=True), purge=True)
    return [
        Phase("project", "create the cluster's project", restore.create, undo=Undo.NOT_JOURNALLED, clean_up=purge),
        fill,
    ]


def moving_in(volumes: Volumes, staged: Home, home: Home, progress: Progress) -> Phase:
    """Return the phase that gives the volumes the keys, files and objects of ``staged``. It keeps the previous ones."""

    def move_in() -> None:
        spec = Spec.load(home)
        had_data = volumes.has_data()
        volumes.release()
        contents = datadirs.read(staged, staged.etcd("etcd-0"))
        changes = localize.changes(contents.values, spec, home)
        previous_store = datadirs.rebuild(home, spec, contents.source, changes, rewinds=True)
        assert previous_store
        place = volumes.move_in(staged, previous_store.parent)
        staged.unverified_restore.replace(home.unverified_restore)
        os.sync()
        if had_data:
            progress.done(f"the previous data is kept in {place}")

    return Phase("move-in", "fill the volumes", move_in)
