"""Tries edits of the samples without any fault, and has :mod:`.transitions` judge them."""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Iterator, Sequence
from dataclasses import replace
from functools import partial

from minik8s.operatorcheck import transitions
from minik8s.operatorcheck.baseline import Difference
from minik8s.operatorcheck.checkpoint import Checkpoint, Ref, is_custom
from minik8s.operatorcheck.edits import Edit
from minik8s.operatorcheck.harm import WrongRun, generic_name
from minik8s.operatorcheck.health import complaint
from minik8s.operatorcheck.report import Finding
from minik8s.operatorcheck.run import OperatorFailed
from minik8s.operatorcheck.steps import Change, StepRefused, Target
from minik8s.operatorcheck.testbed import Pool, Testbed
from minik8s.operatorcheck.transitions import Lag
from minik8s.operatorcheck.trial import Expectation, Trial

#: These runs mostly wait for quiet, so they are not counted as jobs.
CONCURRENT_EDITS = 4
_CREATE_STEP = 1


class EditSearch:
    """Checks the plan's edits. ``samples`` are the objects of its first step, and ``is_healthy`` says of each whether
    its status had no complaint in the undisturbed runs.
    """

    def __init__(self, pool: Pool, expectation: Expectation, is_healthy: dict[Ref, bool], timeout: float) -> None:
        self.checked = 0
        self.refused = 0
        self._plan = pool.plan
        self._pool = pool
        self._expectation = expectation
        self._is_healthy = is_healthy
        self._timeout = timeout
        self._quiet = expectation.quiet(_CREATE_STEP, pool.plan.settle)
        self._places = asyncio.Semaphore(CONCURRENT_EDITS)
        self._lags: list[Lag] = []
        self._without_effect: list[tuple[Ref, Edit]] = []
        self._failures: dict[str, list[str]] = {}

    async def explore(self, announce: Callable[[Finding], None]) -> None:
        """Check all edits. ``announce`` gets each finding when it appears, and again when its summary changes."""
        summaries = set()

        async def check(target: Target, edit: Edit) -> None:
            await self._check(target, edit)
            for finding in self.findings():
                if finding.summary not in summaries:
                    summaries.add(finding.summary)
                    announce(finding)

        async with asyncio.TaskGroup() as tasks:
            for target, edit in self._plan.edits:
                tasks.create_task(check(target, edit))

    def findings(self) -> Iterator[Finding]:
        yield from transitions.findings(self._lags, self._without_effect)
        for failure, edits in sorted(self._failures.items()):
            explanation = "It does so without any fault, with each of these values, which the API server accepts:"
            name = generic_name(failure.removeprefix("the operator panics: "), ())
            yield Finding("panic", failure.capitalize(), explanation, edits, identities=[f"failure:{name}"])

    def explains(self, run: WrongRun) -> bool:
        """Return whether a fault has only made the operator follow a change that it ignores in the undisturbed runs."""
        changes = [change for step in self._plan.steps[: run.step] for change in step.changes]
        made = {(change.target.kind, change.target.name, change.edit.path) for change in changes if change.edit}
        ignored = [lag for lag in self._lags if (lag.sample.kind, lag.sample.name, lag.edit.path) in made]
        return any(transitions.is_caught_up(lag, run.differences[0]) for lag in ignored)

    async def _check(self, target: Target, edit: Edit) -> None:
        """Check one edit. A lag counts only if a second creation of B leads to the same difference."""
        async with self._places:
            attempt = _Attempt(target, edit)
            try:
                await self._pool.run(partial(self._run, partial(self._create, undo=edit.is_reversible), attempt))
                if attempt.is_comparable and (not attempt.lag or attempt.lag.is_doubtful):
                    await self._pool.run(partial(self._run, self._change, attempt))
                if attempt.lag:
                    await self._confirm(attempt)
            except StepRefused:
                self.refused += 1
                return
            self.checked += 1
            if attempt.lag:
                self._lags.append(attempt.lag)

    async def _confirm(self, attempt: _Attempt) -> None:
        assert attempt.lag
        again = _Attempt(attempt.target, attempt.edit)
        await self._pool.run(partial(self._run, self._create, again))
        attempt.created = [each for each in attempt.created if each in again.created or each.category == "extra"]
        is_doubtful = attempt.lag.is_doubtful
        attempt.lag = self._lag(attempt, attempt.changed, is_undo=attempt.lag.is_undo) if again.is_comparable else None
        if attempt.lag and is_doubtful:
            attempt.lag = attempt.lag._replace(is_doubtful=True)

    async def _create(self, attempt: _Attempt, trial: Trial, *, undo: bool = False) -> None:
        """Create the samples with the edit made, and then undo it."""
        changes = [
            replace(change, body=attempt.edit.applied_to(change.body)) if change.target == attempt.target else change
            for change in self._plan.steps[0].changes
        ]
        refs = await trial.take(changes)
        attempt.sample = refs[[change.target for change in changes].index(attempt.target)]
        checkpoint = await trial.rest(self._quiet)
        attempt.created = self._differences(checkpoint)
        is_accepted = not trial.trace.rejected - self._expectation.rejected
        attempt.is_comparable = (
            is_accepted
            and not self._complains(attempt, checkpoint)
            and transitions.is_comparable(attempt.edit, attempt.created, self._is_healthy)
        )
        if undo and attempt.is_comparable:
            with contextlib.suppress(StepRefused):  # the other direction may be allowed
                await self._follow(trial, attempt, is_undo=True)

    async def _change(self, attempt: _Attempt, trial: Trial) -> None:
        """Create the samples as they are, and then make the edit."""
        await trial.take(self._plan.steps[0].changes)
        await trial.await_state(_CREATE_STEP)
        await self._follow(trial, attempt, is_undo=False)
        sample = attempt.sample
        has_effect = transitions.has_effect([*attempt.created, *attempt.changed], sample)
        if is_custom(sample.group) and not has_effect and attempt.edit.sort != "remove":
            self._without_effect.append((sample, attempt.edit))

    async def _follow(self, trial: Trial, attempt: _Attempt, *, is_undo: bool) -> None:
        """Make or undo the edit, and wait until the operator has followed it, or will not."""

        def has_followed(checkpoint: Checkpoint) -> bool:
            differences = self._differences(checkpoint)
            is_visible = is_undo or transitions.has_effect(differences, attempt.sample)
            return is_visible and not self._lag(attempt, differences, is_undo=is_undo)

        edit = attempt.edit.inverse() if is_undo else attempt.edit
        change = Change("update", attempt.target, candidates=[edit])
        await trial.take([change])
        if change.is_skipped:
            raise StepRefused("the edit is not accepted")
        checkpoint = await trial.rest(self._quiet, has_followed)
        found = self._lag(attempt, self._differences(checkpoint), is_undo=is_undo)
        is_novel = found and transitions.likeness(found) not in map(transitions.likeness, self._lags)
        if found and is_novel and not found.is_doubtful:
            checkpoint = await trial.rest(self._timeout, has_followed)
        changed = self._differences(checkpoint)
        found = self._lag(attempt, changed, is_undo=is_undo)
        if found and await self._needs_explicit_false(trial, attempt, found):
            found = found._replace(is_doubtful=True)
        if found or not attempt.lag:
            attempt.changed = changed
            attempt.lag = found
        # The operator refuses the change and says so, or needs an answer that it cannot get here.
        if found and (self._complains(attempt, checkpoint) or await trial.lacked_network()):
            attempt.lag = found._replace(is_doubtful=True)

    async def _needs_explicit_false(self, trial: Trial, attempt: _Attempt, found: Lag) -> bool:
        """Return whether ``false`` switches off what the removal of ``true`` has left. Absent then means "as it is"."""
        if not (found.is_undo and attempt.edit.old is None and attempt.edit.new is True):
            return False

        def is_off(checkpoint: Checkpoint) -> bool:
            return not transitions.persists(found, self._differences(checkpoint))

        await trial.take([Change("update", attempt.target, candidates=[attempt.edit._replace(new=False)])])
        return is_off(await trial.rest(self._quiet, is_off))

    async def _run(self, work: Callable[[_Attempt, Trial], Awaitable[None]], attempt: _Attempt, bed: Testbed) -> None:
        """Do some work once the operator has started, and record whether it panicked or kept exiting."""
        trial = Trial(bed, self._expectation)
        failures = []
        try:
            async with trial.running():
                await trial.await_state(0)
                await work(attempt, trial)
        except OperatorFailed:
            attempt.is_comparable = False
            failures = ["the operator keeps exiting"]
        for failure in [f"the operator panics: {panic}" for panic in trial.new_panics()] or failures:
            line = f"{attempt.target}: {transitions.describe(attempt.sample, attempt.edit)}"
            self._failures[failure] = sorted({*self._failures.get(failure, ()), line})

    def _differences(self, checkpoint: Checkpoint) -> list[Difference]:
        return self._expectation.baseline.differences(_CREATE_STEP, checkpoint)

    def _lag(self, attempt: _Attempt, changed: Sequence[Difference], *, is_undo: bool) -> Lag | None:
        samples = self._is_healthy
        return transitions.lag(attempt.sample, attempt.edit, attempt.created, changed, samples, is_undo=is_undo)

    def _complains(self, attempt: _Attempt, checkpoint: Checkpoint) -> bool:
        version = checkpoint.objects.get(attempt.sample)
        return version is None or (self._is_healthy[attempt.sample] and bool(complaint(version.obj)))


class _Attempt:
    """What the runs for one edit have shown. ``created`` and ``changed`` are differences from the samples' state."""

    def __init__(self, target: Target, edit: Edit) -> None:
        self.target = target
        self.edit = edit
        self.sample = Ref("", target.kind, target.namespace, target.name)
        self.created: list[Difference] = []
        self.changed: list[Difference] = []
        self.is_comparable = False
        self.lag: Lag | None = None
