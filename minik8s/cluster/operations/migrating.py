"""Makes phases of the migrations that a cluster needs."""

from functools import partial

from minik8s.cluster import migrations
from minik8s.cluster.operations.workflow.runner import Phase, Undo
from minik8s.cluster.progress import Progress
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec


def phases(stage: migrations.Stage, home: Home, stored: Spec | None, progress: Progress) -> list[Phase]:
    """Return a phase for each pending migration of the stage. Most starts have none."""
    return [
        Phase(each.name, each.description, partial(each.run, home, stored, progress), undo=Undo.NOT_JOURNALLED)
        for each in migrations.pending(stage, home, stored)
    ]
