"""Makes phases of the migrations that a cluster needs, and refuses to run beside too old a release."""

from functools import partial

from minik8s.cluster import ClusterError, migrations
from minik8s.cluster.operations.workflow.runner import Phase, Undo
from minik8s.cluster.processes import releases
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.interface import Handle
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec


def refuse_old_release(provider: Handle) -> None:
    """Raise ClusterError if the cluster runs a release that is too old to be upgraded live. Call before any change."""
    if not any(map(releases.is_too_old, provider.running_releases())):
        return
    raise ClusterError(
        f"cluster {provider.home.name} runs a release of minik8s before {releases.PREVIOUS}, and this version can "
        f"take over only from {releases.PREVIOUS}. Nothing was changed.\n"
        f"To keep the pods running, go through {releases.PREVIOUS}: run that release's mk8s upgrade, then this one's.\n"
        f"To restart the pods, with all data kept: {provider.restart_command}"
    )


def phases(stage: migrations.Stage, home: Home, stored: Spec | None, progress: Progress) -> list[Phase]:
    """Return a phase for each pending migration of the stage. Most starts have none."""
    return [
        Phase(each.name, each.description, partial(each.run, home, stored, progress), undo=Undo.NOT_JOURNALLED)
        for each in migrations.pending(stage, home, stored)
    ]
