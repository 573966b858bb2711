"""Takes the operator through the steps once: undisturbed to learn what is right, or with the fault of one point."""

import contextlib
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass, field
from typing import Literal

from minik8s.operatorcheck import CheckError
from minik8s.operatorcheck._audit import Idle, Observation, stuck_finalizers
from minik8s.operatorcheck._baseline import Baseline, Difference, Names
from minik8s.operatorcheck._checkpoint import Checkpoint, Ref
from minik8s.operatorcheck._injector import Trace
from minik8s.operatorcheck._points import Point
from minik8s.operatorcheck._run import OperatorFailed, Run, RunOptions
from minik8s.operatorcheck._steps import StepRefused
from minik8s.operatorcheck._testbed import Plan, Testbed

#: How often the operator may exit in one run. A Pod would be restarted, too.
_MAX_EXITS = 3
#: The quiet, in seconds, that lets the operator act on an old view before it catches up.
_STALE_QUIET = 1.0

#: Given a step and how its state is wrong, returns for how many seconds of quiet the operator may still put it right.
Patience = Callable[[int, list[Difference]], float]


class Expectation:
    """What the undisturbed runs have shown: the states, the operator's watches, and how long it may pause."""

    def __init__(self, observations: list[Observation]) -> None:
        self.baseline = Baseline([observation.checkpoints for observation in observations])
        self.watches = frozenset.intersection(*(observation.watches for observation in observations))
        self.panics = {panic for observation in observations for panic in observation.panics}
        self.pauses = [
            max(step_pauses) for step_pauses in zip(*(observation.pauses for observation in observations), strict=False)
        ]


@dataclass
class Outcome:
    """The result of a run with a fault. One that is ``wrong`` ended after ``step``, in the state ``checkpoint``.

    ``failures`` is what went wrong besides that state. ``waited_in`` is the last step that got time to recover.
    A run is ``undisturbed`` if it took a new course before its fault, which the baseline has now learnt.
    """

    point: Point
    status: Literal["passed", "not reached", "undisturbed", "wrong"]
    trace: Trace
    step: int = 0
    checkpoint: Checkpoint | None = None
    failures: list[Difference] = field(default_factory=list)
    waited_in: int | None = None
    output: str = ""

    def differences(self, baseline: Baseline) -> list[Difference]:
        """Return what is wrong by today's baseline. Damage that is beyond repair stands alone, since the run did not
        wait for the rest to heal.
        """
        differences = _differences(baseline, self.point, self.step, self.checkpoint) if self.checkpoint else []
        differences = [*self.failures, *differences]
        return [difference for difference in differences if not difference.can_heal] or differences


def _differences(baseline: Baseline, point: Point | None, step: int, checkpoint: Checkpoint) -> list[Difference]:
    fault = point.fault if point else ""
    differences = baseline.differences(step, checkpoint, saw_all=not fault.startswith("unseen"))
    if point and fault == "unseen-until-next" and step == point.step + 1:
        # The deletions of two steps have run together.
        return [difference for difference in differences if difference.category != "recreated"]
    return differences


class Trial:
    """One run on a testbed. Without an ``expectation``, only ``observe`` works."""

    def __init__(
        self, testbed: Testbed, plan: Plan, expectation: Expectation | None, point: Point | None = None
    ) -> None:
        self._testbed = testbed
        self._plan = plan
        self._expectation = expectation
        self._point = point
        names = expectation.baseline.names if expectation else Names()
        watches = expectation.watches if expectation else frozenset()
        self._run = Run(
            testbed.observer, testbed.operator, point, RunOptions(plan.namespace, names, watches, _MAX_EXITS)
        )
        self._injector = self._run.injector
        self._applied: set[Ref] = set()
        self._deleted: set[Ref] = set()
        self._waited_in: int | None = None

    @contextlib.asynccontextmanager
    async def _running(self) -> AsyncIterator[None]:
        try:
            await self._run.start()
            yield
            self._check_ports()
        finally:
            await self._run.stop()

    def _check(self) -> None:
        self._check_ports()
        self._run.check_running()

    def _check_ports(self) -> None:
        if self._testbed.host:
            self._testbed.host.check()

    async def _perform(self, step: int) -> None:
        self._deleted = set()
        if step:
            self._run.begin_step()
            for change in self._plan.steps[step - 1].changes:
                ref = await self._testbed.user.perform(change, self._check)
                (self._deleted if change.verb == "delete" else self._applied).add(ref)

    async def _await_state(self, step: int, seconds: float = 0.0) -> Checkpoint:
        """Wait until the state is the expected one, or else nothing has happened for the usual quiet or ``seconds``."""
        if self._expectation is None:
            checkpoint = await self._run.rest(max(seconds, self._plan.settle))
        else:
            quiet = max(seconds, self._plan.settle, 1.5 * self._expectation.pauses[step])
            checkpoint = await self._run.rest(quiet, lambda checkpoint: not self._differences(step, checkpoint))
        self._check_ports()
        return checkpoint

    def _differences(self, step: int, checkpoint: Checkpoint) -> list[Difference]:
        assert self._expectation
        return _differences(
            self._expectation.baseline, self._point if self._injector.has_injected else None, step, checkpoint
        )

    # -- without a fault --

    async def observe(self, last: int, timeout: float, *, linger: bool = False) -> Observation:
        """Run the steps up to ``last`` undisturbed, or until a deletion is stuck for ``timeout`` seconds. ``linger``
        waits that long after the last step in any case. Raises CheckError.
        """
        observation = Observation(self._injector.trace)
        async with self._running():
            for step in range(last + 1):
                try:
                    await self._perform(step)
                    checkpoint = await self._await_state(step)
                    if self._expectation is None:
                        observation.idle.append(Idle(self._run.idle_requests, self._run.idle_seconds))
                    if linger and step == last:
                        checkpoint = await self._run.rest(timeout)
                    elif self._is_stuck(checkpoint):
                        await self._run.rest(timeout, lambda later: not self._is_stuck(later))
                        checkpoint = await self._await_state(step)
                        self._run.longest_pause += self._plan.settle  # the pause began in the first wait
                except StepRefused as error:
                    raise CheckError(await self._refusal(step, error)) from None
                except OperatorFailed as error:
                    raise CheckError(f"without any fault, in {self._plan.titles[step]}, {error}") from None
                observation.add(checkpoint, self._run.longest_pause, self._applied, self._deleted)
                if step == 0:
                    observation.watches = frozenset(+self._injector.watches)
                if self._is_stuck(checkpoint):
                    break
        observation.exits = self._run.exits[:]
        observation.panics = self._run.panics
        observation.output = await self._run.output_tail()
        return observation

    def _is_stuck(self, checkpoint: Checkpoint) -> bool:
        return not self._deleted.isdisjoint(stuck_finalizers(checkpoint))

    async def _refusal(self, step: int, error: StepRefused) -> str:
        text = f"without any fault, in {self._plan.titles[step]}, {error}"
        if "failed calling webhook" in text:
            text += f"\nThe operator's output ends with:\n{await self._run.output_tail()}"
        return text

    # -- with a fault --

    async def disturb(self, patience: Patience) -> Outcome:
        """Run the steps with the point's fault, until a state is wrong and stays so."""
        assert self._point
        assert self._expectation
        outcome = Outcome(self._point, "passed", self._injector.trace)
        async with self._running():
            try:
                await self._disturb(outcome, self._expectation.baseline, patience)
            except (StepRefused, OperatorFailed) as error:
                outcome.status = "wrong" if self._injector.has_injected else "undisturbed"
                outcome.failures.append(Difference("failure", "", type(error).__name__, str(error).partition("\n")[0]))
        for panic in sorted(self._run.panics - self._expectation.panics) if self._injector.has_injected else ():
            outcome.status = "wrong"
            outcome.failures.append(Difference("failure", "", panic, f"the operator panicked: {panic}"))
        outcome.waited_in = self._waited_in
        outcome.output = await self._run.output_tail()
        return outcome

    async def _disturb(self, outcome: Outcome, baseline: Baseline, patience: Patience) -> None:
        """Run the steps, and record in ``outcome`` the first one after which the state is wrong."""
        point = outcome.point
        for step in range(baseline.steps):
            outcome.step = step
            await self._perform(step)
            if point.fault.startswith("unseen") and step >= point.step and await self._keeps_watch_silent(step, point):
                continue
            checkpoint = await self._final_state(step, patience)
            if point.fault == "stale" and not self._differences(step, checkpoint):
                checkpoint = await self._restart_on_stale_view(step, point, patience) or checkpoint
            if self._differences(step, checkpoint):
                outcome.status = "wrong" if self._injector.has_injected else "undisturbed"
                outcome.checkpoint = checkpoint
                if not self._injector.has_injected:
                    baseline.learn(step, checkpoint)
                return
            if step == max(point.step, point.restart) and not self._injector.has_injected:
                break
        outcome.status = "passed" if self._injector.has_injected else "not reached"

    async def _final_state(self, step: int, patience: Patience) -> Checkpoint:
        """Return the state after a step. If it is wrong but could heal, wait for as long as ``patience`` allows."""
        checkpoint = await self._await_state(step)
        differences = self._differences(step, checkpoint)
        can_heal = differences and all(difference.can_heal for difference in differences)
        if self._injector.has_injected and can_heal and (seconds := patience(step, differences)):
            self._waited_in = step
            return await self._await_state(step, seconds)
        return checkpoint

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
        injector.released.set()
        return False

    async def _restart_on_stale_view(self, step: int, point: Point, patience: Patience) -> Checkpoint | None:
        """If it is time, restart the operator onto the point's old view, let it catch up, and return the state."""
        injector = self._injector
        if step == point.step and point.action is None:
            injector.view_revision = injector.revision
        if step != point.restart or not injector.view_revision:
            return None
        injector.is_stale = True
        await self._run.restart()
        await self._run.rest(self._plan.settle, lambda _: True)
        await self._run.rest(min(_STALE_QUIET, self._plan.settle))
        injector.is_stale = False
        injector.released.set()
        return await self._final_state(step, patience)
