"""Runs an operation's phases under the cluster's lock: first every check, then every change.

After a failure or Ctrl-C, the phases that have begun are undone, last first. If one of them cannot be, the journal
stays, and the error and ``status`` name the command to repeat. A killed command leaves the journal too. A repetition
starts at the first phase, so each phase must cope with whatever any attempt has left.
"""

import contextlib
import enum
import signal
import threading
from collections.abc import Callable, Iterator, Sequence
from dataclasses import KW_ONLY, dataclass

from minik8s.cluster import ClusterError
from minik8s.cluster.host.networking import ports
from minik8s.cluster.operations.workflow.journal import Journal
from minik8s.cluster.progress import Progress
from minik8s.cluster.state import failure
from minik8s.cluster.state.home import Home

type Step = Callable[[], object]


class Undo(enum.Enum):
    """Why a phase has no function that takes it back."""

    #: It leaves nothing for this journal to finish: it only reads, mends what is broken, works on scratch files,
    #: cleans up after itself, or runs a command that has its own journal.
    NOT_JOURNALLED = enum.auto()
    #: Its changes may stay, or go with those of an earlier phase.
    KEEP = enum.auto()
    #: Going back is impossible or unsafe. Once it has begun, no phase is undone.
    IMPOSSIBLE = enum.auto()


@dataclass(frozen=True)
class Phase:
    """One step of an operation. Its functions raise ClusterError.

    - ``description`` follows the word "would" in a dry run.
    - ``check`` runs before any phase of the operation does, and changes nothing.
    - ``undo`` also runs if ``run`` failed halfway.
    - ``clean_up`` frees its scratch files or locks if this or a later phase fails, even if nothing can be undone.
    - ``recover`` gets the error in the same cases. It returns advice, or "".
    - ``postpone`` keeps a baseline that the journal lacks, if all changes stay but this phase does not succeed.
    """

    name: str
    description: str
    run: Step
    _: KW_ONLY
    check: Step | None = None
    undo: Step | Undo = Undo.IMPOSSIBLE
    clean_up: Step | None = None
    recover: Callable[[BaseException], str] | None = None
    postpone: Step | None = None

    @property
    def is_journalled(self) -> bool:
        return self.undo is not Undo.NOT_JOURNALLED


def run(
    phases: Sequence[Phase],
    journal: Journal,
    progress: Progress,
    *,
    dry_run: bool = False,
    checks: Sequence[Step] = (),
    explained: Callable[[ClusterError], ClusterError] = lambda error: error,
    is_part: bool = False,
) -> None:
    """Check and run the phases or, with ``dry_run``, check and list them. Raises ClusterError.

    ``checks`` run before the phases' own. ``explained`` adds the causes to a phase's error, before anything is undone.
    The ports that were claimed are released, unless the list ``is_part`` of an operation that goes on.
    """
    with contextlib.ExitStack() as stack:
        if not is_part:
            stack.callback(ports.release)
        stack.enter_context(locked(journal.home, progress, dry_run=dry_run))
        for check in filter(None, (*checks, *(phase.check for phase in phases))):
            check()
        if dry_run:
            for phase in phases:
                progress.note(f"{phase.name}: would {phase.description}")
            return
        begun: list[Phase] = []
        try:
            try:
                _run_each(phases, begun, journal, progress)
            except ClusterError as error:
                raise explained(error) from error.__cause__
        except BaseException as error:
            with uninterrupted():
                advice = "\n".join(filter(None, _recover(error, begun, phases[len(begun) :], journal, progress)))
            if advice and isinstance(error, ClusterError):
                raise ClusterError(f"{error}\n{advice}") from None
            if advice:
                progress.note(advice)
            raise
        journal.finish()


def locked(home: Home, progress: Progress, *, dry_run: bool) -> contextlib.AbstractContextManager[None]:
    """Hold the cluster's lock. The dry run of a new cluster takes none, since that would create files."""
    return failure.explained(home) if dry_run and not home.exists() else failure.exclusively(home, progress.note)


def _run_each(phases: Sequence[Phase], begun: list[Phase], journal: Journal, progress: Progress) -> None:
    with failure.explained(journal.home):
        for phase in phases:
            try:
                if phase.is_journalled:
                    journal.begin(phase.name)
                begun.append(phase)
            except KeyboardInterrupt:  # the record may be written, and no undo would take it back
                if not any(each.is_journalled for each in begun):
                    journal.revert()
                raise
            progress.update(phase.name, log=False)
            phase.run()


def _recover(
    error: BaseException, begun: list[Phase], remaining: Sequence[Phase], journal: Journal, progress: Progress
) -> list[str]:
    """Undo what can be undone after the last phase of ``begun`` has failed. Return what the user must know."""
    changes = [phase for phase in begun if phase.is_journalled]
    has_no_way_back = any(phase.undo is Undo.IMPOSSIBLE for phase in changes)
    is_going_back = not has_no_way_back
    advice = []
    for phase in reversed(begun):
        try:
            with failure.explained(journal.home):
                if phase.clean_up:
                    phase.clean_up()
                if phase.recover:
                    advice.append(phase.recover(error))
                if is_going_back and not isinstance(phase.undo, Undo):
                    phase.undo()
        except ClusterError as second_error:
            progress.note(f"undoing the phase {phase.name} failed too: {second_error}")
            is_going_back = is_going_back and not phase.is_journalled
    if not changes:
        return advice
    if is_going_back and _close([journal.revert], journal.home, progress):
        is_all_kept = all(phase.undo is Undo.KEEP for phase in changes)
        return advice if is_all_kept else ["the changes were undone"]  # the advice was for the state before that
    left = [begun[-1], *remaining]
    only_verification_failed = not any(phase.is_journalled for phase in left)
    closing = [*filter(None, (phase.postpone for phase in left)), journal.finish]
    if only_verification_failed and has_no_way_back and _close(closing, journal.home, progress):
        return advice
    return [*advice, f"to finish, repeat the command: {journal.command}"]


def _close(steps: Sequence[Step], home: Home, progress: Progress) -> bool:
    """Run the steps that keep what is left to verify, and end the journal. Return whether they could."""
    try:
        with failure.explained(home):
            for step in steps:
                step()
    except ClusterError as error:
        progress.note(f"cannot record what is left to verify: {error}")
        return False
    return True


@contextlib.contextmanager
def uninterrupted(*, also_children: bool = False) -> Iterator[list[int]]:
    """Keep Ctrl-C from ending the block, which gets a list of the signals that arrive.

    With ``also_children`` they are ignored instead, and for good by the processes that the block starts.
    """
    received: list[int] = []
    is_main_thread = threading.current_thread() is threading.main_thread()
    numbers = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP) if is_main_thread else ()
    handlers = {
        number: signal.signal(number, signal.SIG_IGN if also_children else lambda caught, _: received.append(caught))
        for number in numbers
        if signal.getsignal(number) != signal.SIG_IGN
    }
    try:
        yield received
    finally:
        for number, handler in handlers.items():
            signal.signal(number, handler)
