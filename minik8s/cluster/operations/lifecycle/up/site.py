"""The phases that make a place fit for a cluster. They precede the others of ``up``, which depend on them."""

from collections.abc import Sequence
from functools import partial

from minik8s.cluster.operations.lifecycle import orphans, relocation
from minik8s.cluster.operations.lifecycle.down import remove_orphan
from minik8s.cluster.operations.workflow import runner
from minik8s.cluster.operations.workflow.journal import journal_of_up_part
from minik8s.cluster.operations.workflow.runner import Phase, Undo
from minik8s.cluster.progress import Progress
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec


def predecessor(home: Home, progress: Progress) -> list[Phase]:
    """Return the phase that removes what still runs of a deleted cluster, which would use the new one's files.

    Run it outside the new cluster's user namespace, since it enters that of the old.
    """
    if home.temporary or home.is_marked() or not orphans.of(home):
        return []
    description = f"remove what still runs of the cluster that was deleted from {home.path}"
    return [Phase("predecessor", description, partial(remove_orphan, home, progress), undo=Undo.NOT_JOURNALLED)]


def claim(home: Home, stored: Spec | None, progress: Progress) -> list[Phase]:
    """Return the phase that detaches a directory from its former place. It changes ``stored``."""
    if not relocation.needs_claim(home, stored):
        return []
    description = f"make {home.path} independent of any place from which it was copied or moved"
    return [Phase("claim", description, partial(relocation.claim, home, stored, progress), undo=Undo.KEEP)]


def run(phases: Sequence[Phase], home: Home, progress: Progress, *, dry_run: bool = False) -> None:
    """Run phases that precede or follow those of ``up``. Most starts have none, and pay for no check."""
    if phases:
        runner.run(phases, journal_of_up_part(home), progress, dry_run=dry_run, is_part=True)
