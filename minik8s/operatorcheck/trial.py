"""Takes the operator through the steps once: undisturbed to learn what is right, or with faults."""

import contextlib
import math
import time
from collections.abc import AsyncIterator, Callable, Sequence
from dataclasses import dataclass, field
from functools import partial

from minik8s.operatorcheck import CheckError
from minik8s.operatorcheck.audit import Observation, stuck_finalizers
from minik8s.operatorcheck.baseline import Baseline, Difference, Names
from minik8s.operatorcheck.checkpoint import Checkpoint, Ref
from minik8s.operatorcheck.completion import await_completion
from minik8s.operatorcheck.harm import is_harmless
from minik8s.operatorcheck.injector import Trace
from minik8s.operatorcheck.points import Numbering, Point
from minik8s.operatorcheck.rbac import Permission
from minik8s.operatorcheck.run import BRIEF_QUIET, OperatorFailed, Run
from minik8s.operatorcheck.steps import Change, StepRefused
from minik8s.operatorcheck.testbed import SavedState, Testbed

#: How often the operator may exit in one run, or for each fault. A Pod would be restarted, too.
_MAX_EXITS = 3
#: The quiet, in seconds, that lets the operator act on an old view before it catches up.
_STALE_QUIET = 1.0
_NO_OBJECT = Ref("", "", "", "")

#: Given a point, a step and how its state is wrong, returns for how many seconds the operator may still put it right.
type Patience = Callable[[Point, int, list[Difference]], float]
type _Fields = set[tuple[str, str]]


class NotResumable(Exception):
    """An operator that starts in a saved state takes another course than one that has gone through the steps."""


class Expectation:
    """What the undisturbed runs have shown: the states, the operator's watches, and how long it may pause.

    ``harmless`` collects the cosmetic differences that faults have left, by object and path. No run waits for them.
    """

    def __init__(self, observations: list[Observation]) -> None:
        self.baseline = Baseline([observation.checkpoints for observation in observations])
        self.watches = frozenset.intersection(*(observation.watches for observation in observations))
        self.harmless: dict[tuple[Ref, str], tuple[Point, Difference]] = {}
        self.extend(observations)

    def extend(self, observations: list[Observation]) -> None:
        """Add the later steps of runs that have gone further."""
        self.baseline.extend([observation.checkpoints for observation in observations])
        self.panics = {panic for observation in observations for panic in observation.panics}
        self.rejected = {write for observation in observations for write in observation.trace.rejected}
        self.pauses = [
            max(step_pauses) for step_pauses in zip(*(observation.pauses for observation in observations), strict=False)
        ]

    def quiet(self, step: int, settle: float) -> float:
        """Return the seconds of quiet after which the operator is done with a step."""
        return max(settle, 1.5 * self.pauses[step])


@dataclass
class Outcome:
    """The result of a run with faults. It ended after ``step``, and has a ``checkpoint`` if the state was wrong then.

    ``injected`` lists the points whose fault happened, and ``unreached`` those whose time passed without it.
    ``failures`` is what went wrong besides the state. ``waited_in`` is the last step that got time to recover.
    """

    trace: Trace
    injected: list[Point] = field(default_factory=list)
    unreached: list[Point] = field(default_factory=list)
    step: int = 0
    checkpoint: Checkpoint | None = None
    failures: list[Difference] = field(default_factory=list)
    waited_in: int | None = None
    output: str = ""

    def differences(self, baseline: Baseline) -> list[Difference]:
        """Return what is wrong by today's baseline. Damage that is beyond repair stands alone, since the run did not
        wait for the rest to heal.
        """
        if not self.injected:
            return []
        differences = _differences(baseline, self.injected[-1], self.step, self.checkpoint) if self.checkpoint else []
        differences = [*self.failures, *differences]
        if is_harmless(differences):
            return []
        return [each for each in differences if not each.can_heal] or differences


def _differences(baseline: Baseline, point: Point | None, step: int, checkpoint: Checkpoint) -> list[Difference]:
    fault = point.fault if point else ""
    differences = baseline.differences(step, checkpoint, saw_all=not fault.startswith("unseen"))
    if point and fault == "unseen-until-next" and step == point.step + 1:
        # The deletions of two steps have run together.
        return [difference for difference in differences if difference.category != "recreated"]
    return differences


def _failure(error: CheckError) -> Difference:
    text = str(error).partition("\n")[0]
    if isinstance(error, StepRefused):
        return Difference("refused", _NO_OBJECT, "a step is refused", text)
    return Difference("failure", _NO_OBJECT, "the operator keeps exiting", text)


class Trial:
    """One run on a testbed. Without an ``expectation``, only ``observe`` works.

    A step is not done before the operator has its usual watches open. An undisturbed run adds to ``varying`` the kinds
    and paths of the fields that stay unexpected for a whole wait, and does not wait for them again.
    """

    def __init__(self, bed: Testbed, expectation: Expectation | None, *, varying: _Fields | None = None) -> None:
        self._testbed = bed
        self._plan = bed.plan
        self._expectation = expectation
        self._point: Point | None = None
        self._names = expectation.baseline.names if expectation else Names()
        self._run = Run(bed.observer, bed.operator, Numbering(self._names, bed.plan.namespace), _MAX_EXITS)
        self._run.watches = expectation.watches if expectation else frozenset()
        self._injector = self._run.injector
        self.trace = self._injector.trace
        self.rest = self._run.rest
        self._applied: set[Ref] = set()
        self._deleted: set[Ref] = set()
        self._output_before_step = 0
        self._first_step = 0
        self._varying = set() if varying is None else varying

    @contextlib.asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        try:
            await self._run.start()
            yield
            self._check_ports()
        finally:
            if not self._injector.forbidden:  # after a refusal it may try what it does not otherwise need
                self._testbed.permissions |= self.trace.permissions
            await self._run.stop()

    def new_panics(self) -> list[str]:
        assert self._expectation
        return sorted(self._run.panics - self._expectation.panics)

    async def lacked_network(self) -> bool:
        """Return whether the operator has failed to reach a host since :meth:`take`, such as a Pod on a hollow node."""
        return await self._run.lacked_network(self._output_before_step)

    def _on_refusal(self) -> None:
        """End a watch's silence: a webhook may refuse a step because its cache is behind, and a user would retry."""
        self._check_ports()
        self._run.check_running()
        if self._injector.has_injected:
            self._injector.released.set()

    def _check_ports(self) -> None:
        if self._testbed.host and self._testbed.host.port_taken:
            raise self._testbed.host.port_taken

    async def take(self, changes: Sequence[Change], *, patience: float = 0.0) -> list[Ref]:
        """Begin a step with these changes, and return their objects. Raises StepRefused."""
        await self._run.output_tail()
        self._output_before_step = len(self._run.output)
        self._deleted = set()
        self._run.begin_step()
        return [await self._make(change, patience) for change in changes]

    async def _make(self, change: Change, patience: float = 0.0) -> Ref:
        ref = await self._testbed.user.perform(change, self._on_refusal, patience=patience)
        (self._deleted if change.verb == "delete" else self._applied).add(ref)
        return ref

    async def await_state(self, step: int, seconds: float = 0.0) -> Checkpoint:
        """Wait until the state is the expected one, or else nothing has happened for the usual quiet or ``seconds``."""
        if self._expectation is None:
            is_skipped = step and all(change.is_skipped for change in self._plan.steps[step - 1].changes)
            checkpoint = await self._run.rest(BRIEF_QUIET if is_skipped else max(seconds, self._plan.settle))
        else:
            quiet = max(seconds, self._expectation.quiet(step, self._plan.settle))
            checkpoint = await self._run.rest(quiet, partial(self._is_expected, step))
        self._check_ports()
        return checkpoint

    def _is_expected(self, step: int, checkpoint: Checkpoint) -> bool:
        assert self._expectation
        differences = self._all_differences(step, checkpoint)
        differences = [each for each in differences if (each.kind, each.path) not in self._varying]
        known = self._expectation.harmless
        return is_harmless(differences) and all((each.ref, each.path) in known for each in differences)

    def _differences(self, step: int, checkpoint: Checkpoint) -> list[Difference]:
        """Return how a state is wrong. Cosmetic differences alone do not make it so."""
        differences = self._all_differences(step, checkpoint)
        return [] if is_harmless(differences) else differences

    def _all_differences(self, step: int, checkpoint: Checkpoint) -> list[Difference]:
        assert self._expectation
        point = self._point if self._injector.has_injected else None
        return _differences(self._expectation.baseline, point, step, checkpoint)

    # -- without a fault --

    async def observe(
        self,
        last: int,
        timeout: float,
        *,
        linger: bool = False,
        until: float = math.inf,
        accepted: frozenset[str] = frozenset(),
        on_step: Callable[[Observation], None] = lambda _: None,
    ) -> Observation:
        """Run the steps up to ``last`` undisturbed, or until a deletion is stuck for ``timeout`` seconds. ``linger``
        waits that long after the last step in any case. The run ends at a derived step that fails, or that would begin
        after the monotonic time ``until``. ``on_step`` gets what is known after each step. Raises CheckError, and
        Unfinished unless that finding is ``accepted``.
        """
        observation = Observation(self.trace, names=self._names)
        async with self.running():
            for step in range(last + 1):
                is_derived = step > 0 and self._plan.steps[step - 1].is_derived
                if is_derived and time.monotonic() > until:
                    observation.failure = "they would leave no time for the faults; raise --budget"
                    break
                try:
                    if step:
                        await self.take(self._plan.steps[step - 1].changes)
                    checkpoint = await self.await_state(step)
                    if self._expectation is None:
                        observation.add_idle(step, self._run.idle_requests, self._run.idle_seconds)
                    else:
                        differences = self._all_differences(step, checkpoint)
                        self._varying |= {(each.kind, each.path) for each in differences if each.category == "field"}
                    if self._expectation is None and step == 1:
                        observation.troubles = await await_completion(
                            self._run, self._applied, self._plan.settle, timeout, accepted
                        )
                        checkpoint = self._run.checkpoint()
                    if linger and step == last:
                        checkpoint = await self._run.rest(timeout)
                    elif self._is_stuck(checkpoint):
                        await self._run.rest(timeout, lambda later: not self._is_stuck(later))
                        checkpoint = await self.await_state(step)
                        self._run.longest_pause += self._plan.settle  # the pause began in the first wait
                except (StepRefused, OperatorFailed) as error:
                    if not is_derived:
                        raise CheckError(await self._explanation(step, error)) from None
                    observation.failure = str(error).partition("\n")[0]
                    break
                observation.add(checkpoint, self._run.longest_pause, self._applied, self._deleted)
                if step == 0:
                    observation.watches = frozenset(+self._injector.watches)
                if self._is_stuck(checkpoint):
                    observation.lacked_network = await self.lacked_network()
                    break
                self._testbed.save(step, checkpoint)
                observation.output = await self._run.output_tail()
                observation.panics = self._run.panics
                on_step(observation)
        observation.troubles += sorted({*self._run.exceptions} - self._run.panics)
        observation.exits = self._run.exits[:]
        observation.panics = self._run.panics
        observation.output = await self._run.output_tail()
        return observation

    def _is_stuck(self, checkpoint: Checkpoint) -> bool:
        return not self._deleted.isdisjoint(stuck_finalizers(checkpoint))

    async def _explanation(self, step: int, error: CheckError) -> str:
        text = f"without any fault, in {self._plan.titles[step]}, {error}"
        if isinstance(error, StepRefused) and "failed calling webhook" in text:
            text += f"\nThe operator's output ends with:\n{await self._run.output_tail()}"
        return text

    async def refuse(self, forbidden: frozenset[Permission], timeout: float) -> list[Difference]:
        """Run the steps while requests that need these permissions get a 403, and return what went wrong. Each step
        gets ``timeout``, since a client may retry before it does without.
        """
        assert self._expectation
        self._injector.forbidden = forbidden
        self._run.watches = frozenset()
        async with self.running():
            try:
                await self.await_state(0)
                for step in range(1, self._expectation.baseline.steps):
                    await self.take(self._plan.steps[step - 1].changes, patience=timeout)
                    if differences := self._differences(step, await self.await_state(step, timeout)):
                        return differences
            except (StepRefused, OperatorFailed) as error:
                return [_failure(error)]
        return []

    # -- with faults --

    async def disturb(self, points: Sequence[Point], last: int, patience: Patience, *, resume: bool = False) -> Outcome:
        """Run the steps up to ``last`` with the faults of these points, until a state is wrong and stays so.

        The points' steps must not overlap. If the run takes a new course before any fault, the baseline learns it.
        With ``resume`` the run starts in a saved state if there is one, and such a course raises NotResumable.
        """
        outcome = Outcome(self.trace)
        saved = await self._testbed.restore_before(points[0].step) if resume else None
        self._arm(points[0])
        async with self.running():
            if saved:
                await self._resume(saved)
            try:
                await self._disturb(outcome, list(points[1:]), last, patience)
            except (StepRefused, OperatorFailed) as error:
                outcome.failures.append(_failure(error))
        self._note_injection(outcome)
        for panic in self.new_panics():
            outcome.failures.append(Difference("failure", _NO_OBJECT, panic, f"the operator panicked: {panic}"))
        outcome.output = await self._run.output_tail()
        return outcome

    async def _resume(self, saved: SavedState) -> None:
        """Wait until the operator has started in a saved state, and has left it as it is. Raises NotResumable."""
        assert self._expectation

        def differences(checkpoint: Checkpoint) -> list[Difference]:
            # What that step replaces had been replaced before the state was saved.
            found = [each for each in self._all_differences(saved.step, checkpoint) if each.category != "kept"]
            return [] if is_harmless(found) else found

        self._first_step = saved.step + 1
        self._run.continue_after(saved.step, saved.checkpoint)
        quiet = self._expectation.quiet(saved.step, self._plan.settle)
        try:
            checkpoint = await self._run.rest(quiet, lambda checkpoint: not differences(checkpoint))
        except OperatorFailed as error:
            raise NotResumable(_failure(error).text) from None
        if found := differences(checkpoint):
            raise NotResumable(found[0].text)

    def _arm(self, point: Point | None) -> None:
        self._point = point
        self._run.exits.clear()  # an operator may exit at each fault
        self._injector.released.set()
        self._injector.arm(point)

    def _note_injection(self, outcome: Outcome) -> None:
        if self._point and self._injector.has_injected and self._point not in outcome.injected:
            outcome.injected.append(self._point)

    async def _disturb(self, outcome: Outcome, later: list[Point], last: int, patience: Patience) -> None:
        """Run the steps, and record in ``outcome`` the first one after which the state is wrong."""
        assert self._expectation
        for step in range(self._first_step, last + 1):
            outcome.step = step
            checkpoint = await self._disturbed_step(outcome, patience)
            if checkpoint is None:
                continue
            if differences := self._differences(step, checkpoint):
                outcome.checkpoint = checkpoint
                if self._first_step and not outcome.injected:
                    raise NotResumable(differences[0].text)
                if not outcome.injected:
                    self._expectation.baseline.learn(step, checkpoint)
                return
            if not outcome.injected and self._point and step < self._point.step:
                self._testbed.save(step, checkpoint)
            if self._point and step >= self._point.last_step:
                if not self._injector.has_injected:
                    outcome.unreached.append(self._point)
                self._arm(later.pop(0) if later else None)
            has_nothing_to_show = self._point is None and not outcome.injected
            is_held_up = self._point is not None and outcome.waited_in is not None and self._point.step > step
            if has_nothing_to_show or is_held_up or self.new_panics():
                return

    async def _disturbed_step(self, outcome: Outcome, patience: Patience) -> Checkpoint | None:
        """Take a step, and return the state after it; None if a watch stays silent for the next one."""
        step = outcome.step
        point = self._point
        if step:
            await self._take_patiently(outcome, patience)
        is_unseen = point and point.fault.startswith("unseen") and step >= point.step
        if point and is_unseen and await self._keeps_watch_silent(step, point):
            return None
        checkpoint = await self._final_state(outcome, patience)
        may_restart = point and point.fault == "stale" and not self._differences(step, checkpoint)
        if point and may_restart and await self._restart_on_stale_view(step, point):
            return await self._final_state(outcome, patience)
        return checkpoint

    async def _take_patiently(self, outcome: Outcome, patience: Patience) -> None:
        """Take a step. After a fault, a refusal gets as much time to end as a wrong state does."""
        await self.take([])
        for change in self._plan.steps[outcome.step - 1].changes:
            try:
                await self._make(change)
            except StepRefused as error:
                if not (seconds := self._patience(outcome, patience, [_failure(error)])):
                    raise
                await self._make(change, seconds)

    def _patience(self, outcome: Outcome, patience: Patience, differences: list[Difference]) -> float:
        self._note_injection(outcome)
        seconds = patience(outcome.injected[-1], outcome.step, differences) if outcome.injected else 0.0
        if seconds:
            outcome.waited_in = outcome.step
        return seconds

    async def _final_state(self, outcome: Outcome, patience: Patience) -> Checkpoint:
        """Return the state after a step. If it is wrong but could heal, wait for as long as ``patience`` allows."""
        checkpoint = await self.await_state(outcome.step)
        differences = self._differences(outcome.step, checkpoint)
        can_heal = differences and all(difference.can_heal for difference in differences)
        if can_heal and (seconds := self._patience(outcome, patience, differences)):
            checkpoint = await self.await_state(outcome.step, seconds)
        self._note_injection(outcome)
        self._note_harmless(outcome, checkpoint)
        return checkpoint

    def _note_harmless(self, outcome: Outcome, checkpoint: Checkpoint) -> None:
        assert self._expectation
        differences = self._all_differences(outcome.step, checkpoint)
        for each in differences if outcome.injected and is_harmless(differences) else ():
            self._expectation.harmless.setdefault((each.ref, each.path), (outcome.injected[-1], each))

    async def _keeps_watch_silent(self, step: int, point: Point) -> bool:
        """Let the cluster come to rest behind the silent watch, and then expire it, unless it stays silent for the next
        step. It does so only if all that this step deleted is gone: else the next one would change dying objects.
        """
        injector = self._injector
        if injector.released.is_set():
            return False
        checkpoint = await self._run.rest(
            self._plan.settle, lambda checkpoint: injector.has_injected or not self._differences(step, checkpoint)
        )
        is_first = point.fault == "unseen-until-next" and step == point.step
        if injector.has_injected and is_first and self._deleted.isdisjoint(checkpoint.objects):
            return True
        if injector.has_injected and point.fault == "unseen-until-restart":
            await self._run.restart()  # an informer that only lists again still learns that its cached object is gone
        injector.released.set()
        return False

    async def _restart_on_stale_view(self, step: int, point: Point) -> bool:
        """If it is time, restart the operator onto the point's old view, let it catch up, and return true."""
        injector = self._injector
        if step == point.step and point.action is None:
            injector.view_revision = injector.revision
        if step != point.restart or not injector.view_revision:
            return False
        injector.is_stale = True
        await self._run.restart()
        await self._run.rest(self._plan.settle, lambda _: True)
        await self._run.rest(min(_STALE_QUIET, self._plan.settle))
        injector.is_stale = False
        injector.released.set()
        return True
