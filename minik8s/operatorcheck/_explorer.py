"""Runs a whole check: the undisturbed runs, then as many fault points as the budget allows, side by side.

A run that ends wrong is only a suspect. It becomes a finding if it ends the same way again, with more time to recover,
and an undisturbed run that gets as much time does not.
"""

import asyncio
import contextlib
import time
from collections import defaultdict, deque
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from minik8s.operatorcheck import CheckError, _audit, _rbac
from minik8s.operatorcheck._audit import Observation
from minik8s.operatorcheck._baseline import Difference
from minik8s.operatorcheck._points import CLASSES, Point, StepActions, all_points, common_actions, schedule
from minik8s.operatorcheck._rbac import Permission
from minik8s.operatorcheck._report import Finding, Result, Status
from minik8s.operatorcheck._testbed import Plan, Pool
from minik8s.operatorcheck._trial import Expectation, Outcome, Trial

#: Runs that confirm a suspect mostly wait, so this many may go on besides the jobs.
_WAITING_RUNS = 6
_ATTEMPTS = 3

#: What makes two wrong runs the same finding: their differences, without names and values.
_Signature = frozenset[tuple[str, str, str]]


@dataclass(frozen=True)
class Limits:
    """``budget`` is the seconds for the faults, and ``timeout`` the quiet after which a wrong state is final.

    ``only`` replaces the points that would be derived, and has no budget. An empty one checks without faults.
    """

    jobs: int
    budget: float
    timeout: float
    seed: int = 0
    only: tuple[Point, ...] | None = None

    @property
    def patience(self) -> float:
        return self.timeout if self.only is not None else min(self.timeout, self.budget / 3)


@dataclass
class Display:
    """Receives the current activity, each milestone, and warnings."""

    status: Callable[[str], None]
    done: Callable[[str], None]
    warn: Callable[[str], None]


class Explorer:
    """``run`` fills ``result``, which also holds what was found so far if it is cancelled."""

    def __init__(self, plan: Plan, limits: Limits, display: Display) -> None:
        self.result = Result(limits.seed)
        self._plan = plan
        self._limits = limits
        self._display = display
        self._pool = Pool(plan, limits.jobs + _WAITING_RUNS, display.warn)
        self._waiting = asyncio.Semaphore(_WAITING_RUNS)
        self._permissions: set[Permission] = set()
        self._controls: dict[tuple[int, bool], asyncio.Task[Observation]] = {}
        self._audit_controls: set[tuple[int, bool]] = set()
        self._findings: dict[_Signature, Finding] = {}
        self._first_of_kind: dict[_Signature, asyncio.Lock] = defaultdict(asyncio.Lock)
        self._cleared: set[_Signature] = set()
        self._expectation: Expectation | None = None

    async def run(self) -> None:
        """Raises CheckError or ClusterError. All clusters are gone when it ends, in whatever way."""
        began = time.monotonic()
        try:
            observations = await self._learn()
            with _first_error():
                async with asyncio.TaskGroup() as self._tasks:
                    if not self._limits.only:
                        self._audit(observations)
                    await self._explore(self._points(observations))
            if not self._limits.only:
                await self._check_permissions()
        except asyncio.CancelledError:
            self.result.is_interrupted = True
            raise
        finally:
            order = {point.id: number for number, point in enumerate(self.result.points)}
            self.result.findings.sort(key=lambda finding: order.get(finding.only, -1))
            self.result.seconds = time.monotonic() - began
            self._display.status("removing the clusters")
            await self._pool.close()

    # -- undisturbed runs --

    async def _learn(self) -> list[Observation]:
        """Make two runs on different clusters, and then a third at another time and at other revisions."""
        self._display.status("starting a cluster, and running the steps without faults")
        with _first_error():
            async with asyncio.TaskGroup() as group:
                tasks = [group.create_task(self._observe(len(self._plan.steps))) for _ in range(2)]
        observations = [task.result() for task in tasks]
        self._expectation = Expectation(observations)
        self._display.status("running the steps once more, to learn what varies")
        observations.append(await self._observe(self._expectation.baseline.steps - 1))
        self._expectation = Expectation(observations)
        self.result.steps = list(self._step_lines())
        writes = sum(len(step.writes) for step in observations[0].trace.steps)
        if not any(step.writes for seen in observations for step in seen.trace.steps[1:]):
            raise CheckError(
                "the operator wrote nothing in any step. Does it watch the samples' kind and namespace? If it needs "
                f"longer, raise --settle. Its output ends with:\n{observations[0].output}"
            )
        self._display.done(f"{len(observations)} runs without faults; the operator makes {writes} writes")
        return observations

    async def _observe(self, last: int, *, linger: bool = False) -> Observation:
        async with self._pool.testbed() as bed:
            trial = Trial(bed, self._plan, self._expectation)
            if self._expectation is None or linger:
                seen = await trial.observe(last, self._limits.patience, linger=linger)
            else:  # a stuck deletion is known by now
                seen = await trial.observe(last, 0)
        self._permissions |= seen.trace.permissions
        return seen

    def _step_lines(self) -> Iterator[str]:
        for number, step in enumerate(self._plan.steps, 1):
            parts = []
            for change in step.changes:
                edit = f" ({change.edit['path']} = {change.edit['value']})" if change.edit else ""
                parts.append(f"{change.target}{'' if change.target.kind == 'Secret' else edit}")
            yield f"{number}. {step.name}: {', '.join(parts)}"

    def _control(self, step: int, *, linger: bool) -> asyncio.Task[Observation]:
        """Return the one further undisturbed run up to this step, from which the baseline learns."""

        async def control() -> Observation:
            assert self._expectation
            seen = await self._observe(step, linger=linger)
            for number, checkpoint in enumerate(seen.checkpoints):
                self._expectation.baseline.learn(number, checkpoint)
            return seen

        if (step, linger) not in self._controls:
            self._controls[step, linger] = self._tasks.create_task(control())
        return self._controls[step, linger]

    def _audit(self, observations: list[Observation]) -> None:
        assert self._expectation
        for finding in _audit.request_findings(observations[:2], self._plan.titles):
            self._add(finding)
        last = self._expectation.baseline.steps - 1
        reported: set[object] = set()
        for step in range(1, last + 1):
            seen = observations[0]
            found = {*_audit.stuck_finalizers(seen.checkpoints[step]), *_audit.leftovers(seen, step)}
            if step == last < len(self._plan.steps):
                self.result.notes.append(f"the steps after {self._plan.titles[step]} cannot run: its deletion is stuck")
                self._add_lasting(min(observations, key=lambda each: len(each.checkpoints)), step)
            elif found - reported:
                self._audit_controls.add((step, True))
                self._tasks.create_task(self._confirm_lasting(step))
            reported |= found

    async def _confirm_lasting(self, step: int) -> None:
        seen = await self._control(step, linger=True)
        if step < len(seen.checkpoints):
            self._add_lasting(seen, step)

    def _add_lasting(self, seen: Observation, step: int) -> None:
        for finding in _audit.lasting_findings(seen, step, self._plan.titles[step], round(self._limits.patience, 1)):
            self._add(finding)

    def _add(self, finding: Finding) -> None:
        self.result.findings.append(finding)
        if not finding.is_warning:
            self._display.done(f"found [{finding.category}]: {finding.summary}")

    async def _check_permissions(self) -> None:
        """Compare what all runs used, including the paths that only a fault takes, with what the setup grants."""
        setup = self._plan.setup
        account = setup.account
        self.result.roles = _rbac.minimal_roles(self._permissions, account)
        if account is None:
            self.result.notes.append("to compare the used permissions with the granted ones, add the RBAC to --setup")
            return
        missing: dict[str, set[str]] = defaultdict(set)
        async with self._pool.testbed() as bed:
            reviews = bed.observer.client.resource("authorization.k8s.io/v1", "subjectaccessreviews")

            async def is_allowed(needed: Permission) -> bool:
                who = {"user": account.user, "groups": [*account.groups, "system:authenticated"]}
                review = await reviews.create({"spec": {**who, "resourceAttributes": needed.attributes()}})
                return bool(review["status"]["allowed"])

            for unnamed in sorted({needed._replace(name="") for needed in self._permissions}):
                named = [needed for needed in self._permissions if needed._replace(name="") == unnamed]
                if not await is_allowed(unnamed) and not all([await is_allowed(needed) for needed in named]):
                    missing[str(unnamed)].add(unnamed.namespace or "the whole cluster")
        if missing:
            details = [f"{what} in {', '.join(sorted(places))}" for what, places in missing.items()]
            explanation = f"The setup's roles do not allow {account.user} these requests, which the operator made."
            self._add(Finding("rbac-missing", "The operator lacks permissions", explanation, details))
        unused = _rbac.unused(setup.objects, account, self._permissions)
        self.result.unused = list(map(str, unused))
        if unused:
            explanation = "No run needed these grants. Other samples or steps may."
            details = _rbac.by_resource(unused)
            self._add(Finding("rbac-unused", "Permissions that were never used", explanation, details, is_warning=True))

    # -- faults --

    def _points(self, observations: list[Observation]) -> list[Point]:
        assert self._expectation
        if self._limits.only is not None:
            return list(self._limits.only)
        baseline = self._expectation.baseline
        steps = []
        for step in range(baseline.steps):
            traces = [seen.trace.steps[step] for seen in observations]
            writes = common_actions([trace.writes for trace in traces], baseline.names, self._plan.namespace)
            events = common_actions([trace.events for trace in traces], baseline.names, self._plan.namespace)
            applied_next = self._applied_in(step + 1) if step + 1 < baseline.steps else set()
            deleted = {ref.kind for ref in observations[0].deleted[step]}
            steps.append(StepActions(writes, events, frozenset(deleted & applied_next)))
        accepts_stale = any(seen.trace.accepts_stale for seen in observations)
        if not accepts_stale:
            self.result.notes.append("no old view can reach this operator: it never reads with resourceVersion=0")
        return schedule(all_points(steps, stale=accepts_stale), self._limits.seed)

    def _applied_in(self, step: int) -> set[str]:
        return {change.target.kind for change in self._plan.steps[step - 1].changes if change.verb == "apply"}

    async def _explore(self, points: list[Point]) -> None:
        limits = self._limits
        self.result.points = dict.fromkeys(points, "not run")
        if limits.only is not None:
            self._display.status("running the chosen fault points")
            jobs = asyncio.Semaphore(limits.jobs)
            await asyncio.gather(*(self._tasks.create_task(self._confirm_in(jobs, point, None)) for point in points))
            return
        queue = deque(points)
        self._deadline = time.monotonic() + limits.budget
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(limits.budget), asyncio.TaskGroup() as self._confirmations:
                for _ in range(limits.jobs):
                    self._confirmations.create_task(self._work(queue))
        for key, control in self._controls.items():
            if key not in self._audit_controls:
                control.cancel()
        if "not run" in self.result.points.values():
            self.result.notes.append("the budget ran out: raise --budget, or try other points with another --seed")

    async def _work(self, queue: deque[Point]) -> None:
        while queue:
            point = queue.popleft()
            self._show_progress()
            outcome = await self._disturb(point, 0.0, attempts=2)
            differences = self._differences(outcome)
            if differences:
                self.result.points[point] = "suspect"
                self.result.remarks[point] = f"{differences[0].text}; no time was left to confirm it"
                self._confirmations.create_task(self._triage(outcome))
            else:
                self.result.points[point] = "passed" if outcome.status in ("passed", "wrong") else "not reached"
            self._show_progress()

    def _show_progress(self) -> None:
        result = self.result
        suspects = sum(status == "suspect" for status in result.points.values())
        self._display.status(
            f"{result.explored} of {len(result.points)} fault points explored; findings: {len(result.bugs)}, suspects to "
            f"confirm: {suspects}; at most {max(0.0, self._deadline - time.monotonic()):.0f} s left"
        )

    async def _disturb(self, point: Point, patience: float, attempts: int) -> Outcome:
        """Run a point, and again if the run took another course before the fault."""
        for _ in range(attempts):
            async with self._pool.testbed() as bed:
                outcome = await Trial(bed, self._plan, self._expectation, point).disturb(patience)
            self._permissions |= outcome.trace.permissions
            if outcome.status != "undisturbed" and (outcome.status != "not reached" or not patience):
                break
        return outcome

    def _differences(self, outcome: Outcome) -> list[Difference]:
        assert self._expectation
        return outcome.differences(self._expectation.baseline) if outcome.status == "wrong" else []

    async def _triage(self, suspect: Outcome) -> None:
        """Confirm a suspect, unless it is like one that has become a finding. Those alike wait for the first's verdict."""
        point = suspect.point
        signature = _signature(self._differences(suspect))
        async with self._first_of_kind[signature]:
            if finding := self._findings.get(signature):
                finding.also.append(point.id)
                self._settle(point, "failed")
            elif signature not in self._cleared:
                await self._confirm_in(self._waiting, point, suspect)
                self._cleared.add(signature)
            else:
                self._confirmations.create_task(self._confirm_in(self._waiting, point, suspect))
        self._show_progress()

    async def _confirm_in(self, places: asyncio.Semaphore, point: Point, suspect: Outcome | None) -> None:
        async with places:
            await self._confirm(point, suspect)

    async def _confirm(self, point: Point, suspect: Outcome | None) -> None:
        """Run a point patiently, and give the verdict. ``suspect`` is its earlier run, if there was one."""
        before = self._differences(suspect) if suspect else []
        if suspect and not before:  # the baseline has learnt that this varies
            self._settle(point, "passed")
            return
        if suspect:
            self._control(suspect.step, linger=before[0].can_heal)
        outcome = await self._disturb(point, self._limits.patience, _ATTEMPTS)
        if differences := self._differences(outcome):
            await asyncio.shield(self._control(outcome.step, linger=differences[0].can_heal))
        if differences := self._differences(outcome):
            self._report(outcome, differences, _signature(before))
        elif outcome.status == "passed" and outcome.was_slow:
            self._settle(point, "passed", "it recovered, but slowly")
        elif suspect and (still := self._differences(suspect)) and outcome.status != "wrong":
            self._settle(point, "suspect", f"{still[0].text}; that did not happen again")
        else:
            self._settle(point, "passed" if suspect or outcome.status in ("passed", "wrong") else "not reached")

    def _settle(self, point: Point, status: Status, remark: str = "") -> None:
        self.result.points[point] = status
        self.result.remarks[point] = remark

    def _report(self, outcome: Outcome, differences: list[Difference], first_signature: _Signature) -> None:
        point = outcome.point
        self._settle(point, "failed")
        if known := self._findings.get(_signature(differences)):
            known.also.append(point.id)
        else:
            after = self._plan.titles[outcome.step]
            lasting = (
                f"{self._limits.patience:.0f} s after {after}" if differences[0].can_heal else f"By the end of {after}"
            )
            explanation = f"{point.describe(self._plan.titles)} {lasting}, this differed from the runs without a fault:"
            details = [difference.text for difference in differences]
            known = Finding(
                CLASSES[point.fault], details[0], explanation, details, only=point.id, output=outcome.output
            )
            self._findings[_signature(differences)] = known
            self._add(known)
        self._findings.setdefault(first_signature, known)


def _signature(differences: list[Difference]) -> _Signature:
    return frozenset(difference[:3] for difference in differences)


@contextlib.contextmanager
def _first_error() -> Iterator[None]:
    """Raise the first error of a task group instead of the group."""
    try:
        yield
    except ExceptionGroup as group:
        error: BaseException = group
        while isinstance(error, ExceptionGroup):
            error = error.exceptions[0]
        raise error from None
