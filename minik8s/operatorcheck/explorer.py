"""Runs a whole check: the undisturbed runs and what they show, and then the search for faults that do harm."""

import asyncio
import contextlib
import time
from collections.abc import Iterator

from minik8s.cluster.progress import Progress
from minik8s.operatorcheck import CheckError, audit, rbac
from minik8s.operatorcheck.audit import Observation
from minik8s.operatorcheck.completion import Unfinished
from minik8s.operatorcheck.editsearch import CONCURRENT_EDITS, EditSearch
from minik8s.operatorcheck.health import complaint
from minik8s.operatorcheck.learning import Learning
from minik8s.operatorcheck.permissions import PermissionCheck
from minik8s.operatorcheck.points import Point, StepActions, all_points, common_actions, merged, schedule, without_code
from minik8s.operatorcheck.report import Finding, Result
from minik8s.operatorcheck.search import WAITING_RUNS, Limits, Search
from minik8s.operatorcheck.testbed import Plan, Pool
from minik8s.operatorcheck.trial import Expectation

#: The end of the budget is kept for the last reviews and for removing the clusters: these seconds, or this share.
_RESERVE_SECONDS = 12.0
_RESERVE_SHARE = 0.15


class Explorer:
    """Runs one check. ``run`` fills ``result``, which holds the findings so far even if it is cancelled."""

    # These exist once the runs have begun.
    _tasks: asyncio.TaskGroup
    _expectation: Expectation
    _search: Search

    def __init__(self, plan: Plan, limits: Limits, display: Progress) -> None:
        self.result = Result(limits.seed, accepted=limits.accepted)
        self._plan = plan
        self._limits = limits
        self._display = display
        self._pool = Pool(plan, limits.jobs + WAITING_RUNS + CONCURRENT_EDITS, display.note)
        self._learning = Learning(self._pool, limits, display)
        account = plan.setup.account
        self._permission_check = PermissionCheck(self._pool, account) if account else None

    async def run(self) -> None:
        """Run the check, and remove all clusters however it ends. Raises CheckError or ClusterError."""
        began = time.monotonic()
        budget = self._limits.budget
        seconds = budget - min(_RESERVE_SECONDS, _RESERVE_SHARE * budget) if self._limits.only is None else None
        try:
            await self._explore_for(seconds)
            if not self._limits.only:
                await self._check_permissions()
        except Unfinished as error:
            self.result.findings.append(error.finding)
            self.result.notes.append(f"nothing else was checked, since {self._plan.titles[1]} never finished")
        except asyncio.CancelledError:
            self.result.is_interrupted = True
            raise
        finally:
            self._display.update("removing the clusters")
            await self._pool.close()
            self.result.seconds = time.monotonic() - began

    async def _explore_for(self, seconds: float | None) -> None:
        """Make all runs, and cancel those that are under way after ``seconds``."""
        deadline = time.monotonic() + (float("inf") if seconds is None else seconds)
        try:
            async with asyncio.timeout(seconds) as budget:
                async with contextlib.AsyncExitStack() as cleanup, asyncio.TaskGroup() as self._tasks:
                    await self._learn_and_search(cleanup, deadline)
        except ExceptionGroup as group:
            error: Exception = group
            while isinstance(error, ExceptionGroup):
                error = error.exceptions[0]
            raise error from None
        except TimeoutError:
            if not budget.expired():
                raise
            if not self._learning.is_complete:
                raise CheckError("the budget ran out during the runs without faults: raise --budget") from None
            self.result.notes.append("the budget ran out: raise --budget, or continue with --resume and --json's file")

    async def _learn_and_search(self, cleanup: contextlib.AsyncExitStack, deadline: float) -> None:
        """Start all runs. The faults in the first steps begin while the undisturbed runs still take the later ones."""
        learning = self._learning
        learning.start(self._tasks)
        self._expectation = await learning.first_steps()
        self.result.steps = list(self._step_lines())
        self._search = Search(self._pool, self._limits, self._expectation, self.result, self._display)
        cleanup.push_async_callback(self._search.aclose)
        cleanup.callback(self._add_harmless_differences)
        if self._plan.edits and not self._limits.only:
            first = learning.observations[0]
            objects = first.checkpoints[1].objects
            is_healthy = {ref: ref in objects and not complaint(objects[ref].obj) for ref in first.applied[1]}
            edits = EditSearch(self._pool, self._expectation, is_healthy, self._limits.timeout)
            self._tasks.create_task(edits.explore(self._search.announce))
            cleanup.callback(self._add_edit_findings, edits)
        if not learning.is_complete:
            self._tasks.create_task(self._search.explore(self._remaining(self._points()), deadline))
            await learning.all_steps()
            self.result.steps = list(self._step_lines())
        if not self._limits.only:
            self._audit(learning.observations)
        await self._search.explore(self._remaining(self._points()), deadline)

    def _add_edit_findings(self, edits: EditSearch) -> None:
        remark = "it made the operator follow a change that it otherwise ignores"
        self._search.withdraw(edits.explains, remark)
        known = {identity for finding in self.result.findings for identity in finding.identities}
        for finding in edits.findings():
            if not finding.is_among(frozenset(known)):
                self.result.findings.append(finding)
        counts = f"{edits.checked} of {len(self._plan.edits)} edits of the samples were checked one by one"
        self.result.notes.append(counts + (f"; {edits.refused} were refused" if edits.refused else ""))

    def _add_harmless_differences(self) -> None:
        if harmless := list(self._expectation.harmless.values()):
            explanation = "The state is right, but for notes on how it came about."
            details = [f"at {point.id}: {difference.text}" for point, difference in harmless]
            summary = "Notes that differ after a fault"
            self._search.add(
                Finding("cosmetic", summary, explanation, details, is_warning=True, only=harmless[0][0].id)
            )

    # -- undisturbed runs --

    def _step_lines(self) -> Iterator[str]:
        for number, step in enumerate(self._plan.steps, 1):
            parts = []
            for change in step.changes:
                if change.is_skipped:
                    parts.append(f"{change.target} (skipped: no such edit is accepted)")
                elif change.edit and change.target.kind != "Secret":
                    parts.append(f"{change.target} ({change.edit})")
                else:
                    parts.append(str(change.target))
            yield f"{number}. {step.name}: {', '.join(parts)}"

    def _audit(self, observations: list[Observation]) -> None:
        """Report what the undisturbed runs show. Leftovers and stuck finalizers are first confirmed by a longer run."""
        for finding in audit.request_findings(observations[:2], self._plan.titles):
            self._search.add(finding)
        last = self._expectation.baseline.steps - 1
        shortest = min(observations, key=lambda run: len(run.checkpoints))
        if shortest.failure:
            self.result.notes.append(f"the steps from {self._plan.titles[last + 1]} on cannot run: {shortest.failure}")
        if all(map(audit.never_healthy, observations)):
            self._tasks.create_task(self._confirm_unhealthy(observations[0]))
        if self._permission_check:
            used = {permission for observation in observations for permission in observation.trace.permissions}
            self._tasks.create_task(self._permission_check.try_refusals(used, self._expectation, self._limits.timeout))
        reported: set[object] = set()
        for step in range(1, last + 1):
            observation = observations[0]
            lingering = {*audit.stuck_finalizers(observation.checkpoints[step]), *audit.leftovers(observation, step)}
            if step == last < len(self._plan.steps) and not shortest.failure:
                self.result.notes.append(f"the steps after {self._plan.titles[step]} cannot run: its deletion is stuck")
                self._add_lasting(shortest, step)
            elif lingering - reported:
                self._tasks.create_task(self._confirm_lasting(step))
            reported |= lingering

    async def _confirm_unhealthy(self, observation: Observation) -> None:
        """Report the samples that never become healthy, and take that back if they only need more time."""
        complaints = audit.never_healthy(observation)
        finding = audit.health_finding(complaints, observation.output)
        self.result.findings.append(finding)
        step = next(number for number, applied in enumerate(observation.applied) if applied >= complaints.keys())
        later = audit.never_healthy(await asyncio.shield(self._search.control(step, linger=True)))
        self.result.findings.remove(finding)
        if lasting := {ref: text for ref, text in complaints.items() if ref in later}:
            self._search.add(audit.health_finding(lasting, observation.output))
        else:
            self.result.notes.append("the samples become healthy only after a step counts as done: raise --settle")

    async def _confirm_lasting(self, step: int) -> None:
        doubt = f"there was no time to confirm the objects that are left after {self._plan.titles[step]}"
        self.result.notes.append(doubt)
        observation = await asyncio.shield(self._search.control(step, linger=True))
        self.result.notes.remove(doubt)
        if step < len(observation.checkpoints):
            self._add_lasting(observation, step)

    def _add_lasting(self, observation: Observation, step: int) -> None:
        for finding in audit.lasting_findings(observation, step, self._plan.titles[step], self._limits.timeout):
            self._search.add(finding)

    async def _check_permissions(self) -> None:
        """Compare what all runs used, including the paths that only a fault takes, with what the setup grants."""
        setup = self._plan.setup
        account = setup.account
        self.result.roles = rbac.minimal_roles(self._pool.permissions, account)
        if account is None or self._permission_check is None:
            self.result.notes.append("to compare the used permissions with the granted ones, add the RBAC to --setup")
            return
        await self._permission_check.review(self._pool.permissions)
        for finding in self._permission_check.findings():
            self._search.add(finding)
        unused = rbac.unused(setup.objects, account, self._pool.permissions)
        self.result.unused = list(map(str, unused))
        if unused:
            explanation = "No run needed these grants. Other samples or steps may."
            details = rbac.by_resource(unused)
            self._search.add(
                Finding("rbac-unused", "Permissions that were never used", explanation, details, is_warning=True)
            )

    # -- faults --

    def _points(self) -> list[Point]:
        """Return the fault points in the steps that are known by now, in the order to try them."""
        if self._limits.only is not None:
            return list(self._limits.only)
        observations = self._learning.observations
        baseline = self._expectation.baseline
        steps = []
        for step in range(baseline.steps):
            traces = [observation.trace.steps[step] for observation in observations]
            writes = common_actions([trace.writes for trace in traces], baseline.names, self._plan.namespace)
            events = common_actions([trace.events for trace in traces], baseline.names, self._plan.namespace)
            following = self._plan.steps[step].changes if step + 1 < baseline.steps else ()
            applied_next = {change.target.kind for change in following if change.verb == "apply"}
            deleted = {ref.kind for ref in observations[0].deleted[step]}
            steps.append(StepActions(writes, events, frozenset(deleted & applied_next), self._repeated_by(step)))
        accepts_stale = any(observation.trace.accepts_stale for observation in observations)
        if self._learning.is_complete and not accepts_stale:
            self.result.notes.append("no old view can reach this operator: it never reads with resourceVersion=0")
        points = all_points(steps, stale=accepts_stale)
        distinct = merged(points, steps)
        left_out = len({*map(without_code, points)} - {*map(without_code, distinct)})
        if self._learning.is_complete and left_out:
            self.result.notes.append(f"{left_out} further fault points are equivalent to these, and are not counted")
        return schedule(distinct, self._limits.seed)

    def _remaining(self, points: list[Point]) -> list[Point]:
        """Enter the points that are new into the result, and return those that no earlier check has explored."""
        known = set(map(without_code, self.result.points))
        points = [point for point in points if without_code(point) not in known]
        self.result.points |= dict.fromkeys(points, "not run")
        earlier = self._limits.earlier
        if earlier is None:
            return points
        if obstacle := earlier.obstacle(self.result.steps):
            self.result.notes.append(f"the earlier check is not continued: {obstacle}")
            return points
        done, rest = earlier.split(points)
        self.result.points |= done
        self.result.resumed = self.result.explored
        return rest

    def _repeated_by(self, step: int) -> int | None:
        """Return the earlier step that this one repeats: the creation of the samples, or the same edit."""
        changes = [[], *(step.changes for step in self._plan.steps)]  # step 0 is the start, and step 1 the creation
        follows_deletion = step > 2 and all(change.verb == "delete" for change in changes[step - 1])
        if follows_deletion and all(change in changes[1] for change in changes[step]):
            return 1
        edits = [[(change.target, change.edit) for change in each if change.edit] for each in changes]
        return edits.index(edits[step]) if edits[step] and edits[step] in edits[:step] else None
