"""Runs a whole check: the undisturbed runs and what they show, and then the search for faults that do harm."""

import asyncio
import contextlib
import time
from collections import defaultdict
from collections.abc import Iterator

from minik8s.operatorcheck import CheckError, _audit, _rbac
from minik8s.operatorcheck._audit import Observation
from minik8s.operatorcheck._points import Point, StepActions, all_points, common_actions, schedule
from minik8s.operatorcheck._rbac import Permission
from minik8s.operatorcheck._report import Finding, Result
from minik8s.operatorcheck._search import WAITING_RUNS, Display, Limits, Search
from minik8s.operatorcheck._testbed import Plan, Pool
from minik8s.operatorcheck._trial import Expectation, Trial


class Explorer:
    """Runs one check. ``run`` fills ``result``, which holds the findings so far even if it is cancelled."""

    def __init__(self, plan: Plan, limits: Limits, display: Display) -> None:
        self.result = Result(limits.seed)
        self._plan = plan
        self._limits = limits
        self._display = display
        self._pool = Pool(plan, limits.jobs + WAITING_RUNS, display.warn)
        self._permissions: set[Permission] = set()
        self._expectation: Expectation | None = None

    async def run(self) -> None:
        """Run the check, and remove all clusters however it ends. Raises CheckError or ClusterError."""
        began = time.monotonic()
        try:
            observations = await self._learn()
            assert self._expectation
            self._search = Search(self._plan, self._limits, self._pool, self._expectation, self.result, self._display)
            with _first_error():
                async with contextlib.aclosing(self._search), asyncio.TaskGroup() as self._tasks:
                    if not self._limits.only:
                        self._audit(observations)
                    await self._search.explore(self._points(observations), began + self._limits.budget)
            self._permissions |= self._search.permissions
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
        if not any(step.writes for observation in observations for step in observation.trace.steps[1:]):
            raise CheckError(
                "the operator wrote nothing in any step. Does it watch the samples' kind and namespace? If it needs "
                f"longer, raise --settle. Its output ends with:\n{observations[0].output}"
            )
        self._display.done(f"{len(observations)} runs without faults; the operator makes {writes} writes")
        return observations

    async def _observe(self, last: int) -> Observation:
        timeout = 0.0 if self._expectation else self._limits.timeout  # by the third run, a stuck deletion is known
        observation = await self._pool.run(lambda bed: Trial(bed, self._plan, self._expectation).observe(last, timeout))
        self._permissions |= observation.trace.permissions
        return observation

    def _step_lines(self) -> Iterator[str]:
        for number, step in enumerate(self._plan.steps, 1):
            parts = []
            for change in step.changes:
                if change.edit and change.target.kind != "Secret":
                    parts.append(f"{change.target} ({change.edit['path']} = {change.edit['value']})")
                else:
                    parts.append(str(change.target))
            yield f"{number}. {step.name}: {', '.join(parts)}"

    def _audit(self, observations: list[Observation]) -> None:
        """Report what the undisturbed runs show. Leftovers and stuck finalizers are first confirmed by a longer run."""
        assert self._expectation
        for finding in _audit.request_findings(observations[:2], self._plan.titles):
            self._search.add(finding)
        last = self._expectation.baseline.steps - 1
        reported: set[object] = set()
        for step in range(1, last + 1):
            observation = observations[0]
            lingering = {*_audit.stuck_finalizers(observation.checkpoints[step]), *_audit.leftovers(observation, step)}
            if step == last < len(self._plan.steps):
                self.result.notes.append(f"the steps after {self._plan.titles[step]} cannot run: its deletion is stuck")
                self._add_lasting(min(observations, key=lambda run: len(run.checkpoints)), step)
            elif lingering - reported:
                self._tasks.create_task(self._confirm_lasting(step))
            reported |= lingering

    async def _confirm_lasting(self, step: int) -> None:
        observation = await self._search.control(step, linger=True)
        if step < len(observation.checkpoints):
            self._add_lasting(observation, step)

    def _add_lasting(self, observation: Observation, step: int) -> None:
        for finding in _audit.lasting_findings(observation, step, self._plan.titles[step], self._limits.timeout):
            self._search.add(finding)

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
                subject = {"user": account.user, "groups": [*account.groups, "system:authenticated"]}
                review = await reviews.create({"spec": {**subject, "resourceAttributes": needed.attributes()}})
                return bool(review["status"]["allowed"])

            for unnamed in sorted({needed._replace(name="") for needed in self._permissions}):
                named = [needed for needed in self._permissions if needed._replace(name="") == unnamed]
                if not await is_allowed(unnamed) and not all([await is_allowed(needed) for needed in named]):
                    missing[str(unnamed)].add(unnamed.namespace or "the whole cluster")
        if missing:
            details = [f"{permission} in {', '.join(sorted(places))}" for permission, places in missing.items()]
            explanation = f"The setup's roles do not allow {account.user} these requests, which the operator made."
            self._search.add(Finding("rbac-missing", "The operator lacks permissions", explanation, details))
        unused = _rbac.unused(setup.objects, account, self._permissions)
        self.result.unused = list(map(str, unused))
        if unused:
            explanation = "No run needed these grants. Other samples or steps may."
            details = _rbac.by_resource(unused)
            self._search.add(
                Finding("rbac-unused", "Permissions that were never used", explanation, details, is_warning=True)
            )

    # -- faults --

    def _points(self, observations: list[Observation]) -> list[Point]:
        """Return the fault points in the order to try them."""
        assert self._expectation
        if self._limits.only is not None:
            return list(self._limits.only)
        baseline = self._expectation.baseline
        steps = []
        for step in range(baseline.steps):
            traces = [observation.trace.steps[step] for observation in observations]
            writes = common_actions([trace.writes for trace in traces], baseline.names, self._plan.namespace)
            events = common_actions([trace.events for trace in traces], baseline.names, self._plan.namespace)
            applied_next = self._applied_in(step + 1) if step + 1 < baseline.steps else set()
            deleted = {ref.kind for ref in observations[0].deleted[step]}
            steps.append(StepActions(writes, events, frozenset(deleted & applied_next)))
        accepts_stale = any(observation.trace.accepts_stale for observation in observations)
        if not accepts_stale:
            self.result.notes.append("no old view can reach this operator: it never reads with resourceVersion=0")
        return self._schedule(all_points(steps, stale=accepts_stale))

    def _schedule(self, points: list[Point]) -> list[Point]:
        return schedule(points, self._limits.seed)

    def _applied_in(self, step: int) -> set[str]:
        return {change.target.kind for change in self._plan.steps[step - 1].changes if change.verb == "apply"}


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
