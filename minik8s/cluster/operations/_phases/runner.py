"""Runs an operation's phases under the cluster's lock: first every check, then every change.

After a failure or Ctrl-C, the phases that have begun are undone, last first. If one of them cannot be, the journal
stays, and the error and ``status`` name the command to repeat. A killed command leaves the journal too. A repetition
starts at the first phase, so each phase must cope with whatever any attempt has left.
"""

import contextlib
import signal
import threading
from collections.abc import Callable, Iterator, Sequence
from dataclasses import KW_ONLY, dataclass

from minik8s.cluster import ClusterError
from minik8s.cluster.operations._phases.journal import Journal
from minik8s.cluster.progress import Progress
from minik8s.cluster.state import failure

_Step = Callable[[], object]


@dataclass(frozen=True)
class Phase:
    """One step of an operation. Its functions raise ClusterError.

    - ``description`` follows the word "would" in a dry run.
    - ``check`` runs before any phase of the operation does, and changes nothing.
    - ``undo`` also runs if ``run`` failed halfway. Leave it out where going back is impossible or unsafe.
    - ``changes_cluster`` is false for a phase that only reads, or works on scratch files that its ``undo`` removes.
    """

    name: str
    description: str
    run: _Step
    _: KW_ONLY
    check: _Step | None = None
    undo: _Step | None = None
    changes_cluster: bool = True


def run(phases: Sequence[Phase], journal: Journal, progress: Progress, *, dry_run: bool = False) -> None:
    """Check and run the phases or, with ``dry_run``, check and list them. Raises ClusterError."""
    with failure.exclusively(journal.home, progress.note):
        for phase in phases:
            if phase.check:
                phase.check()
        if dry_run:
            for phase in phases:
                progress.note(f"{phase.name}: would {phase.description}")
            return
        begun: list[Phase] = []
        try:
            with failure.explained(journal.home):
                for phase in phases:
                    if phase.changes_cluster:
                        journal.begin(phase.name)
                    begun.append(phase)
                    progress.update(phase.name, log=False)
                    phase.run()
        except BaseException as error:
            with _uninterrupted():
                advice = _recover(begun, phases[len(begun) :], journal, progress)
            if advice and isinstance(error, ClusterError):
                raise ClusterError(f"{error}\n{advice}") from None
            if advice:
                progress.note(advice)
            raise
        journal.finish()


def _recover(begun: list[Phase], remaining: Sequence[Phase], journal: Journal, progress: Progress) -> str:
    """Undo what can be undone after the last phase of ``begun`` has failed. Return what the user must know."""
    changes = [phase for phase in begun if phase.changes_cluster]
    is_reversible = all(phase.undo for phase in changes)
    repeat = f"to finish, repeat the command: {journal.command}"
    for phase in reversed(begun):
        if phase.undo and (is_reversible or not phase.changes_cluster):
            try:
                with failure.explained(journal.home):
                    phase.undo()
            except ClusterError as error:
                progress.note(f"undoing the phase {phase.name} failed too: {error}")
                is_reversible = is_reversible and not phase.changes_cluster
    if not changes:
        return ""
    if is_reversible:
        journal.revert()
        return "the changes were undone"
    only_verification_failed = not any(phase.changes_cluster for phase in (begun[-1], *remaining))
    if only_verification_failed and not all(phase.undo for phase in changes):
        journal.finish()
        return ""
    return repeat


@contextlib.contextmanager
def _uninterrupted() -> Iterator[None]:
    """Keep a second Ctrl-C from ending the block. Processes that it starts would inherit ``SIG_IGN``."""
    is_main_thread = threading.current_thread() is threading.main_thread()
    numbers = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP) if is_main_thread else ()
    handlers = {number: signal.signal(number, lambda *_: None) for number in numbers}
    try:
        yield
    finally:
        for number, handler in handlers.items():
            signal.signal(number, handler)
