"""Runs fault points side by side, and decides which wrong runs are findings.

A run that ends wrong is only a suspect. It becomes a finding if the state stays wrong for the whole timeout, if an
undisturbed run that gets as much time does not end the same way, and if a fault does the same harm again.
"""

import asyncio
import time
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, replace
from functools import partial

from minik8s.cluster.progress import Progress
from minik8s.operatorcheck.audit import Observation
from minik8s.operatorcheck.baseline import Difference
from minik8s.operatorcheck.earlier import EarlierReport
from minik8s.operatorcheck.harm import Severity, Symptom, WrongRun, by_cause, worst_first
from minik8s.operatorcheck.points import CLASSES, Point, next_chain
from minik8s.operatorcheck.report import Finding, Result, Status
from minik8s.operatorcheck.testbed import Pool
from minik8s.operatorcheck.trial import Expectation, NotResumable, Outcome, Patience, Trial
from minik8s.util.formats.printable import printable

#: Runs that only wait for a recovery use no CPU, so this many may go on besides the jobs, with their controls.
WAITING_RUNS = 12
#: A suspect is waited for only while fewer than this many others are, which keeps places free for worse ones.
_WAITING_SUSPECTS = {Severity.LOSS: 8, Severity.WRONG: 7, Severity.STATUS: 5}
#: So many of those places are kept from suspects like one that has recovered.
_KEPT_FOR_NOVEL = 3
#: How often a fault is repeated to see its harm again, which may take a race.
_REPETITIONS = {Severity.LOSS: 6, Severity.WRONG: 4, Severity.STATUS: 2}
#: How often a point is tried if its run does not get to the fault.
_ATTEMPTS = 3


@dataclass(frozen=True)
class Limits:
    """The check ends within ``budget`` seconds, and a wrong state is final after ``timeout`` seconds of quiet.

    ``only`` replaces the points that would be derived, and has no budget. An empty one checks without faults.
    ``earlier`` is the report to continue, and ``accepted`` has the identities of findings that do not fail the check.
    """

    jobs: int
    budget: float
    timeout: float
    seed: int = 0
    only: tuple[Point, ...] | None = None
    earlier: EarlierReport | None = None
    accepted: frozenset[str] = frozenset()


class Search:
    """Fills in the points and findings of ``result``."""

    def __init__(self, pool: Pool, limits: Limits, expectation: Expectation, result: Result, display: Progress) -> None:
        self._plan = pool.plan
        self._limits = limits
        self._pool = pool
        self._expectation = expectation
        self._result = result
        self._display = display
        self._jobs = asyncio.Semaphore(limits.jobs)
        self._controls: dict[tuple[int, bool], asyncio.Task[Observation]] = {}
        self._queue: list[Point] = []
        self._under_way = 0
        self._attempts: Counter[Point] = Counter()
        #: The suspects that are being waited for or confirmed, and those that then recovered.
        self._pending: dict[Point, Symptom] = {}
        self._recovered: dict[Point, Symptom] = {}
        self._unrepeated: list[WrongRun] = []
        self._wrong: list[WrongRun] = []
        self._findings: list[Finding] = []
        self._progress = asyncio.Event()
        self._deadline = float("inf")
        self._may_resume = limits.only is None

    async def explore(self, points: list[Point], deadline: float) -> None:
        """Give each point its status. The caller cancels this at the monotonic ``deadline``, and may add points with
        another call meanwhile.
        """
        self._queue = sorted([*self._queue, *points], key=lambda point: point.step == 0)
        self._deadline = deadline
        async with asyncio.TaskGroup() as tasks:
            while True:
                await self._until(lambda: bool(self._queue) or not self._under_way)
                if not self._queue:
                    return
                job = ExitStack()
                await self._occupy(job)
                if not self._queue:  # the other call has taken the rest
                    job.close()
                    continue
                self._show_progress()
                self._under_way += 1
                tasks.create_task(self._try(self._take_chain(), job))

    async def _occupy(self, job: ExitStack) -> None:
        """Hold one of the places for runs that use the CPU, until ``job`` is closed."""
        job.close()
        await self._jobs.acquire()
        job.callback(self._jobs.release)

    async def _until(self, condition: Callable[[], bool]) -> None:
        while not condition():
            await self._progress.wait()

    def _notify(self) -> None:
        self._progress.set()
        self._progress = asyncio.Event()

    async def aclose(self) -> None:
        for control in self._controls.values():
            control.cancel()
        await asyncio.gather(*self._controls.values(), return_exceptions=True)

    def add(self, finding: Finding) -> None:
        self._result.findings.append(finding)
        self.announce(finding)

    def announce(self, finding: Finding) -> None:
        if self._result.severity(finding) == "error":
            self._display.done(f"found [{finding.category}]: {printable(finding.summary)}")

    def control(self, step: int, *, linger: bool) -> asyncio.Task[Observation]:
        """Return the one further undisturbed run up to this step, from which the baseline learns. ``linger`` makes it
        wait there as long as a suspect does.
        """

        async def run() -> Observation:
            timeout = self._limits.timeout if linger else 0.0
            observation = await self._pool.run(
                lambda bed: Trial(bed, self._expectation).observe(step, timeout, linger=linger)
            )
            for number, checkpoint in enumerate(observation.checkpoints):
                self._expectation.baseline.learn(number, checkpoint)
            return observation

        if (step, linger) not in self._controls:
            self._controls[step, linger] = asyncio.create_task(run())
        return self._controls[step, linger]

    def _show_progress(self) -> None:
        result = self._result
        counts = Counter(result.points.values())
        text = f"{result.explored} of {len(result.points)} fault points explored; findings: {len(result.bugs)}"
        text += f", suspects: {counts['suspect']}" if counts["suspect"] else ""
        seconds_left = self._deadline - time.monotonic()
        self._display.update(
            f"{text}; {seconds_left:.0f} s of the budget left" if 0 < seconds_left < float("inf") else text
        )

    # -- one chain of points --

    def _take_chain(self) -> list[Point]:
        wrong = [point for point, status in self._result.points.items() if status in ("failed", "suspect")]
        chain = self._queue[:1] if self._limits.only else next_chain(self._queue, wrong)
        self._queue = [point for point in self._queue if point not in chain]
        return chain

    async def _try(self, chain: list[Point], job: ExitStack) -> None:
        """Run a chain, and give its points their status. A suspect that could not be waited for runs again, alone."""
        try:
            while (suspect := await self._attempt(chain, job)) and await self._await_turn(suspect, job):
                await self._occupy(job)
        finally:
            job.close()
            for point in chain:
                self._pending.pop(point, None)
            self._under_way -= 1
            self._show_progress()
            self._notify()

    async def _await_turn(self, suspect: WrongRun, job: ExitStack) -> bool:
        """Wait until a suspect may be confirmed. Return false if a finding explains it by then."""
        symptom = suspect.symptom
        self._pending.pop(suspect.point, None)
        self._take_note(suspect, "there was no time to confirm it")
        has_turn = partial(self._has_turn, suspect.point, symptom)
        if not has_turn():
            job.close()
            self._notify()
            await self._until(lambda: self._resembles_finding(symptom) or has_turn())
        if self._resembles_finding(symptom):
            self._record(replace(suspect, is_confirmed=False))
            return False
        self._pending[suspect.point] = symptom
        return True

    def _resembles_finding(self, symptom: Symptom) -> bool:
        return any(run.is_confirmed and run.symptom.resembles(symptom) for run in self._wrong)

    def _has_turn(self, point: Point, symptom: Symptom) -> bool:
        """Return whether a suspect may be confirmed now. It waits for the verdict on an earlier one with a like harm,
        but only from the same class of fault: an operator may recover from a failed write, and not from a crash.
        """

        def is_like_any(suspects: dict[Point, Symptom]) -> bool:
            same_class = (other for other in suspects if CLASSES[other.fault] == CLASSES[point.fault])
            return any(symptom.resembles(suspects[other]) for other in same_class)

        may_recover = is_like_any(self._recovered)
        is_first = may_recover or not is_like_any(self._pending)
        places = _WAITING_SUSPECTS[symptom.severity] - (_KEPT_FOR_NOVEL if may_recover else 0)
        return is_first and len(self._pending) < places and not self._resembles_finding(symptom)

    def _take_turn(self, point: Point, differences: list[Difference]) -> bool:
        """Mark a point as a suspect, and return whether it may be confirmed now."""
        symptom = Symptom.of(differences, self._plan.sample_names)
        self._set_status(point, "suspect", f"{worst_first(differences)[0].text}; there was no time to confirm it")
        if point in self._pending or self._has_turn(point, symptom):
            self._pending[point] = symptom
        self._show_progress()
        return point in self._pending

    async def _attempt(self, chain: list[Point], job: ExitStack) -> WrongRun | None:
        """Run a chain, and leave only its suspect in it. Return that if it might heal, but got no time to."""

        def patience(point: Point, step: int, differences: list[Difference]) -> float:
            if not self._take_turn(point, differences):
                return 0.0
            # The run ends after its wait, and the points of its later steps need not wait with it.
            self._requeue([later for later in chain if later.step > step])
            chain[:] = [earlier for earlier in chain if earlier.step <= step]
            job.close()
            self.control(step, linger=True)
            return self._limits.timeout

        is_alone = len(chain) == 1 and (self._limits.only or chain[0] in self._pending)
        last = self._expectation.baseline.steps - 1 if is_alone else chain[-1].last_step
        outcome = await self._run(chain, last, patience, resume=self._may_resume)
        suspect = self._wrong_run(outcome)
        self._settle(chain, outcome, suspect)
        chain[:] = [suspect.point] if suspect else []
        if suspect is None:
            return None
        can_heal = suspect.differences[0].can_heal
        if can_heal and outcome.waited_in != outcome.step:
            return suspect
        if can_heal or await self._await_turn(suspect, job):
            await self._confirm(outcome, suspect, self.control(outcome.step, linger=can_heal))
        return None

    def _settle(self, chain: list[Point], outcome: Outcome, suspect: WrongRun | None) -> None:
        """Give the points of a run, but for its suspect, their status, and queue those that it did not get to."""
        unfinished = []
        for point in chain:
            if suspect and point == suspect.point:
                continue
            symptom = self._pending.pop(point, None)
            if point in outcome.injected:
                self._recovered |= {point: symptom} if symptom else {}
                self._set_status(point, "passed", "it recovered, but slowly" if symptom else "")
                continue
            is_unreached = point in outcome.unreached
            self._attempts[point] += is_unreached or not outcome.injected
            if self._attempts[point] >= _ATTEMPTS:
                self._set_status(point, "not reached")
            elif is_unreached:  # a race decides whether the operator gets there, so try again after all others
                self._set_status(point, "not reached")
                self._queue.append(point)
            else:
                unfinished.append(point)
        self._requeue(unfinished)

    def _requeue(self, points: list[Point]) -> None:
        self._queue[:0] = points
        self._notify()

    async def _run(self, chain: Sequence[Point], last: int, patience: Patience, *, resume: bool = False) -> Outcome:
        """Run the steps from the first, or with ``resume`` from a saved state if the operator can start in those."""
        try:
            return await self._pool.run(
                lambda bed: Trial(bed, self._expectation).disturb(chain, last, patience, resume=resume)
            )
        except NotResumable as error:
            if self._may_resume:
                self._may_resume = False
                self._result.notes.append(f"runs replayed the earlier steps, since after a saved state {error}")
            return await self._run(chain, last, patience)

    def _wrong_run(self, outcome: Outcome) -> WrongRun | None:
        """Return what is wrong with an outcome by today's baseline, if anything."""
        differences = worst_first(outcome.differences(self._expectation.baseline))
        if not differences:
            return None
        symptom = Symptom.of(differences, self._plan.sample_names)
        return WrongRun(outcome.injected[-1], outcome.step, differences, symptom, outcome.output)

    # -- suspects --

    async def _confirm(self, outcome: Outcome, suspect: WrongRun, control: asyncio.Task[Observation]) -> None:
        """Give a suspect its final status, after repeating it and waiting for the undisturbed ``control`` run."""
        culprit = suspect.point if self._limits.only else await self._culprit(outcome)
        await asyncio.shield(control)
        wrong = self._wrong_run(outcome)
        if wrong is None:  # the baseline has learnt that this varies
            self._set_status(suspect.point, "passed")
        elif culprit:
            self._set_status(suspect.point, "withdrawn", f"the harm came from {culprit.id}")
            self._record(replace(wrong, point=culprit))
        elif self._resembles_finding(wrong.symptom):
            self._record(replace(wrong, is_confirmed=False))
        elif self._has_happened_before(wrong):
            self._record(wrong)
        else:
            self._unrepeated.append(wrong)
            self._take_note(wrong, "that did not happen again")

    def _has_happened_before(self, wrong: WrongRun) -> bool:
        """Return whether another fault has done this harm. A field's value does not count: among so many runs, two
        may share a rare one by chance.
        """
        is_field = wrong.differences[0].category == "field"
        return not is_field and any(wrong.symptom.resembles(other.symptom) for other in self._unrepeated)

    async def _culprit(self, outcome: Outcome) -> Point | None:
        """Return the point that does an outcome's harm again when it runs alone: its last, or else an earlier one."""
        first = self._wrong_run(outcome)
        repetitions = [first.point] * _REPETITIONS[first.symptom.severity] if first else []
        for point in [*repetitions[:1], *reversed(outcome.injected[:-1]), *repetitions[1:]]:
            if not (first := self._wrong_run(outcome)):
                return None
            repetition = self._wrong_run(await self._run([point], outcome.step, patience=lambda *_: 0.0))
            if repetition and not first.symptom.harms.isdisjoint(repetition.symptom.all):
                return point
        return None

    def _take_note(self, suspect: WrongRun, remark: str) -> None:
        self._set_status(suspect.point, "suspect", f"{suspect.differences[0].text}; {remark}")

    def _set_status(self, point: Point, status: Status, remark: str = "") -> None:
        self._result.points[point] = status
        self._result.remarks[point] = remark

    def _record(self, wrong: WrongRun) -> None:
        """Count a run as failed, with the unconfirmed ones like it, and group all such runs into findings again."""
        alike = [other for other in self._unrepeated if other.symptom.resembles(wrong.symptom)]
        self._unrepeated = [other for other in self._unrepeated if other not in alike]
        for run in [wrong, *(replace(other, is_confirmed=False) for other in alike)]:
            self._wrong.append(run)
            self._set_status(run.point, "failed")
        self._regroup()
        for finding in self._findings:
            if finding.only == wrong.point.id:
                self.announce(finding)

    def withdraw(self, is_explained: Callable[[WrongRun], bool], remark: str) -> None:
        """Take the wrong runs that have another cause than their fault out of the findings."""
        for run in filter(is_explained, self._wrong):
            self._set_status(run.point, "withdrawn", remark)
        self._wrong = [run for run in self._wrong if not is_explained(run)]
        self._regroup()

    def _regroup(self) -> None:
        others = [finding for finding in self._result.findings if finding not in self._findings]
        self._findings = [self._finding(groups) for groups in by_cause(self._wrong)]
        self._result.findings = [*others, *self._findings]

    def _finding(self, groups: list[list[WrongRun]]) -> Finding:
        """Return the finding for one cause, from its runs grouped by their harm."""
        lead = groups[0][0]
        runs = [run for group in groups for run in group]
        titles = self._plan.titles
        when = f"{self._limits.timeout:g} s after" if lead.differences[0].can_heal else "By the end of"
        explanation = f"{lead.point.describe(titles)} {when} {titles[lead.step]}, unlike in the runs without a fault:"
        worst, *milder = (difference.text for difference in lead.differences)
        other_harms = [f"at {first.point.id}: {first.differences[0].text}" for first, *_ in groups[1:]]
        return Finding(
            CLASSES[lead.point.fault],
            worst,
            explanation,
            [worst, *other_harms, *milder],
            only=lead.point.id,
            also=list(dict.fromkeys(run.point.id for run in runs if run.point != lead.point)),
            output=lead.output,
            identities=sorted({harm for run in runs for harm in run.symptom.harms}),
            aliases=list(map(_worst_harms, groups)),
        )


def _worst_harms(group: list[WrongRun]) -> frozenset[str]:
    worst = [run for run in group if run.symptom.severity == group[0].symptom.severity]
    return frozenset(harm for run in worst for harm in run.symptom.harms)
