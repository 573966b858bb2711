"""Runs fault points side by side, and decides which wrong runs are findings.

A run that ends wrong is only a suspect. It becomes a finding if the state stays wrong for the whole timeout, if an
undisturbed run that gets as much time does not end the same way, and if the fault does the same harm again.
"""

import asyncio
import time
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass

from minik8s.operatorcheck._audit import Observation
from minik8s.operatorcheck._baseline import Difference
from minik8s.operatorcheck._points import CLASSES, Point
from minik8s.operatorcheck._rbac import Permission
from minik8s.operatorcheck._report import Finding, Result, Status
from minik8s.operatorcheck._testbed import Plan, Pool
from minik8s.operatorcheck._trial import Expectation, Outcome, Patience, Trial

#: Runs that only wait for a recovery use no CPU, so this many may go on besides the jobs, with their controls.
WAITING_RUNS = 8
_WAITING_SUSPECTS = 5
#: How often a point is tried if a run takes another course, and to repeat its harm.
_ATTEMPTS = 3

#: What makes two wrong runs the same finding: their differences, without the values.
_Signature = frozenset[tuple[str, str, str]]


@dataclass(frozen=True)
class Limits:
    """No point starts after ``budget`` seconds, and a wrong state is final after ``timeout`` seconds of quiet.

    ``only`` replaces the points that would be derived, and has no budget. An empty one checks without faults.
    """

    jobs: int
    budget: float
    timeout: float
    seed: int = 0
    only: tuple[Point, ...] | None = None


@dataclass
class Display:
    """Receives the current activity, each milestone, and warnings."""

    status: Callable[[str], None]
    done: Callable[[str], None]
    warn: Callable[[str], None]


class _Job:
    """One of the places for runs that use the CPU. Releasing it twice does no harm."""

    def __init__(self, places: asyncio.Semaphore) -> None:
        self._places = places
        self._is_held = False

    async def acquire(self) -> None:
        await self._places.acquire()
        self._is_held = True

    def release(self) -> None:
        if self._is_held:
            self._is_held = False
            self._places.release()


class Search:
    """Fills in the points and findings of ``result``. ``permissions`` collects what its runs needed."""

    def __init__(
        self, plan: Plan, limits: Limits, pool: Pool, expectation: Expectation, result: Result, display: Display
    ) -> None:
        self.permissions: set[Permission] = set()
        self._plan = plan
        self._limits = limits
        self._pool = pool
        self._expectation = expectation
        self._result = result
        self._display = display
        self._jobs = asyncio.Semaphore(limits.jobs)
        self._controls: dict[tuple[int, bool], asyncio.Task[Observation]] = {}
        self._findings: dict[_Signature, Finding] = {}
        #: The suspects that are being waited for or confirmed, and the signatures of those that then recovered.
        self._pending: dict[Point, _Signature] = {}
        self._recovered: set[_Signature] = set()
        self._verdict = asyncio.Condition()
        self._deadline = 0.0

    async def explore(self, points: list[Point], deadline: float) -> None:
        """Start the points in order until the monotonic ``deadline``, but at least one of each class. Then wait for the
        verdicts of those under way.
        """
        self._result.points = dict.fromkeys(points, "not run")
        self._deadline = deadline if self._limits.only is None else float("inf")
        async with asyncio.TaskGroup() as tasks:
            for number, point in enumerate(points):
                job = _Job(self._jobs)
                await job.acquire()
                if self._is_late() and number >= len(set(CLASSES.values())):
                    job.release()
                    self._result.notes.append("the budget ran out: raise --budget, or try another --seed")
                    break
                self._show_progress()
                tasks.create_task(self._try(point, job))

    async def aclose(self) -> None:
        for control in self._controls.values():
            control.cancel()
        await asyncio.gather(*self._controls.values(), return_exceptions=True)

    def add(self, finding: Finding) -> None:
        self._result.findings.append(finding)
        if not finding.is_warning:
            self._display.done(f"found [{finding.category}]: {finding.summary}")

    def control(self, step: int, *, linger: bool) -> asyncio.Task[Observation]:
        """Return the one further undisturbed run up to this step, from which the baseline learns. ``linger`` makes it
        wait there as long as a suspect does.
        """

        async def run() -> Observation:
            timeout = self._limits.timeout if linger else 0.0
            observation = await self._pool.run(
                lambda bed: Trial(bed, self._plan, self._expectation).observe(step, timeout, linger=linger)
            )
            self.permissions |= observation.trace.permissions
            for number, checkpoint in enumerate(observation.checkpoints):
                self._expectation.baseline.learn(number, checkpoint)
            return observation

        if (step, linger) not in self._controls:
            self._controls[step, linger] = asyncio.create_task(run())
        return self._controls[step, linger]

    def _is_late(self) -> bool:
        return time.monotonic() > self._deadline

    def _show_progress(self) -> None:
        result = self._result
        counts = Counter(result.points.values())
        text = f"{result.explored} of {len(result.points)} fault points explored; findings: {len(result.bugs)}"
        text += f", suspects: {counts['suspect']}" if counts["suspect"] else ""
        seconds_left = self._deadline - time.monotonic()
        self._display.status(
            f"{text}; {seconds_left:.0f} s of the budget left" if 0 < seconds_left < float("inf") else text
        )

    # -- one point --

    async def _try(self, point: Point, job: _Job) -> None:
        """Run a point and give it its status. If it has to wait for its turn to be confirmed, it runs again."""
        try:
            while signature := await self._attempt(point, job):
                job.release()
                async with self._verdict:
                    await self._verdict.wait_for(lambda: signature in self._findings or self._has_turn(signature))
                if finding := self._findings.get(signature):
                    self._attach(point, finding)
                    return
                await job.acquire()
                if self._is_late():
                    return
        finally:
            job.release()
            self._pending.pop(point, None)
            self._show_progress()
            async with self._verdict:
                self._verdict.notify_all()

    def _has_turn(self, signature: _Signature) -> bool:
        """Return whether a suspect may be confirmed now. It waits for the verdict on an earlier one like it."""
        is_first = signature not in self._pending.values() or signature in self._recovered
        return is_first and signature not in self._findings and len(self._pending) < _WAITING_SUSPECTS

    def _take_turn(self, point: Point, differences: list[Difference]) -> bool:
        """Mark a point as a suspect, and return whether it may be confirmed now."""
        signature = _signature(differences)
        self._set_status(point, "suspect", f"{differences[0].text}; the budget ran out before it could be confirmed")
        if point in self._pending or self._has_turn(signature):
            self._pending[point] = signature
        self._show_progress()
        return point in self._pending

    async def _attempt(self, point: Point, job: _Job) -> _Signature | None:
        """Run a point. Return its signature if it is a suspect that did not get its turn."""

        def patience(step: int, differences: list[Difference]) -> float:
            if not self._take_turn(point, differences):
                return 0.0
            job.release()
            self.control(step, linger=True)
            return self._limits.timeout

        outcome = await self._run(point, patience)
        differences = self._differences(outcome)
        if not differences:
            if point in self._pending:
                self._recovered.add(self._pending[point])
            status: Status = "passed" if outcome.status in ("passed", "wrong") else "not reached"
            self._set_status(point, status, "" if outcome.waited_in is None else "it recovered, but slowly")
            return None
        can_heal = differences[0].can_heal
        has_turn = outcome.waited_in == outcome.step if can_heal else self._take_turn(point, differences)
        if not has_turn:
            self._pending.pop(point, None)
            return _signature(differences)
        await self._confirm(outcome, self.control(outcome.step, linger=can_heal))
        return None

    async def _run(self, point: Point, patience: Patience) -> Outcome:
        """Run a point, and again if the run took another course before the fault."""
        for _ in range(_ATTEMPTS):
            outcome = await self._pool.run(
                lambda bed: Trial(bed, self._plan, self._expectation, point).disturb(patience)
            )
            self.permissions |= outcome.trace.permissions
            is_wanted = self._limits.only is not None and outcome.status == "not reached"
            if outcome.status != "undisturbed" and not is_wanted:
                break
        return outcome

    def _differences(self, outcome: Outcome) -> list[Difference]:
        return outcome.differences(self._expectation.baseline) if outcome.status == "wrong" else []

    async def _confirm(self, outcome: Outcome, control: asyncio.Task[Observation]) -> None:
        """Give a suspect its final status, after repeating it and waiting for the undisturbed ``control`` run."""
        point = outcome.point
        is_repeated = self._limits.only is not None or await self._happens_again(outcome)
        await asyncio.shield(control)
        if not (differences := self._differences(outcome)):  # the baseline has learnt that this varies
            self._set_status(point, "passed")
        elif finding := self._findings.get(_signature(differences)):
            self._attach(point, finding)
        elif is_repeated:
            self._report(outcome, differences)
        else:
            self._set_status(point, "suspect", f"{differences[0].text}; that did not happen again")

    async def _happens_again(self, outcome: Outcome) -> bool:
        for _ in range(_ATTEMPTS - 1):
            first = _signature(self._differences(outcome))
            if not first:
                return True
            repetition = await self._run(outcome.point, patience=lambda *_: 0.0)
            if first & _signature(self._differences(repetition)):
                return True
        return False

    def _set_status(self, point: Point, status: Status, remark: str = "") -> None:
        self._result.points[point] = status
        self._result.remarks[point] = remark

    def _attach(self, point: Point, finding: Finding) -> None:
        finding.also.append(point.id)
        self._set_status(point, "failed")

    def _report(self, outcome: Outcome, differences: list[Difference]) -> None:
        point = outcome.point
        titles = self._plan.titles
        when = f"{self._limits.timeout:g} s after" if differences[0].can_heal else "By the end of"
        explanation = f"{point.describe(titles)} {when} {titles[outcome.step]}, unlike in the runs without a fault:"
        details = [difference.text for difference in differences]
        finding = Finding(CLASSES[point.fault], details[0], explanation, details, only=point.id, output=outcome.output)
        self._findings[_signature(differences)] = finding
        self._findings[self._pending[point]] = finding
        self._set_status(point, "failed")
        self.add(finding)


def _signature(differences: list[Difference]) -> _Signature:
    return frozenset((difference.category, difference.kind, difference.path) for difference in differences)
