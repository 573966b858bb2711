"""Makes the three undisturbed runs, which show what to expect after each step."""

import asyncio
import math
import time
from functools import partial

from minik8s.cluster.progress import Progress
from minik8s.operatorcheck import CheckError
from minik8s.operatorcheck.audit import Observation
from minik8s.operatorcheck.editsearch import CONCURRENT_EDITS
from minik8s.operatorcheck.search import Limits
from minik8s.operatorcheck.testbed import Pool
from minik8s.operatorcheck.trial import Expectation, Trial

#: After this share of the budget, the first two runs begin no further derived step.
_LEARNING_SHARE = 0.45
#: The clusters besides the jobs' that nearly every check needs, for the edits and the first suspects.
_SPARE_CLUSTERS = CONCURRENT_EDITS + 2


class Learning:
    """Two runs on different clusters wait out each step, and a third follows at another time and at other revisions.

    Call ``start``, ``first_steps``, and then ``all_steps`` unless it ``is_complete`` already.
    """

    def __init__(self, pool: Pool, limits: Limits, display: Progress) -> None:
        self.observations: list[Observation] = []
        self.is_complete = False
        self._limits = limits
        self._pool = pool
        self._display = display
        self._expectation: Expectation
        # An earlier check is continued only if all steps are the same, so that must be known before any fault.
        has_two_stages = limits.only is None and limits.earlier is None
        self._last_early_step = sum(not (has_two_stages and step.is_derived) for step in pool.plan.steps)
        self._runs: list[asyncio.Task[Observation]] = []
        self._early: list[asyncio.Future[Observation]] = []
        self._varying: set[tuple[str, str]] = set()
        self._growth: asyncio.Task[None] | None = None

    def start(self, tasks: asyncio.TaskGroup) -> None:
        """Start the first two runs. They mostly wait, so the clusters for the faults start meanwhile."""
        self._display.update("starting a cluster, and running the steps without faults")
        has_budget = self._limits.only is None
        until = time.monotonic() + _LEARNING_SHARE * self._limits.budget if has_budget else math.inf
        self._early = [asyncio.Future(), asyncio.Future()]
        self._runs = [tasks.create_task(self._wait_out(early, until)) for early in self._early]
        if has_budget:
            self._growth = tasks.create_task(self._pool.grow(self._limits.jobs + _SPARE_CLUSTERS))

    async def _wait_out(self, early: asyncio.Future[Observation], until: float) -> Observation:
        """Make one of the first two runs. ``early`` gets its observation once only derived steps are left."""
        last = len(self._pool.plan.steps)

        def on_step(observation: Observation) -> None:
            is_past_early_steps = self._last_early_step < len(observation.checkpoints) <= last
            if is_past_early_steps and not early.done():
                early.set_result(observation)

        observe = partial(Trial.observe, last=last, timeout=self._limits.timeout, until=until, on_step=on_step)
        observation = await self._pool.run(lambda bed: observe(Trial(bed, None), accepted=self._limits.accepted))
        if not early.done():
            early.set_result(observation)
        return observation

    async def first_steps(self) -> Expectation:
        """Return what to expect in the steps before the derived ones, or in all. Raises CheckError."""
        observations = [await early for early in self._early]
        if self._growth:
            self._growth.cancel()
        steps = min(len(observation.checkpoints) for observation in observations)
        is_last_stage = all(run.done() for run in self._runs)
        if is_last_stage:
            observations = [run.result() for run in self._runs]
        else:
            steps = min(steps, self._last_early_step + 1)
        self._display.update("running the steps once more, to learn what varies")
        self.observations = [*observations, await self._repeat(observations, steps - 1)]
        self._expectation = Expectation(self.observations)
        if is_last_stage:
            self._complete()
        return self._expectation

    async def all_steps(self) -> None:
        """Extend the expectation to the derived steps. Raises CheckError."""
        observations = [await run for run in self._runs]
        steps = min(len(observation.checkpoints) for observation in observations)
        known_steps = self._expectation.baseline.steps
        third = await self._repeat(observations, steps - 1) if steps > known_steps else self.observations[-1]
        self.observations = [*observations, third]
        self._expectation.extend(self.observations)
        self._complete()

    async def _repeat(self, observations: list[Observation], last: int) -> Observation:
        """Make a third run. It needs no timeout, since the others have shown whether a deletion is stuck."""
        expectation = Expectation(observations)
        return await self._pool.run(lambda bed: Trial(bed, expectation, varying=self._varying).observe(last, 0.0))

    def _complete(self) -> None:
        observations = self.observations
        for observation in observations:
            observation.names = self._expectation.baseline.names
        if not any(step.writes for observation in observations for step in observation.trace.steps[1:]):
            raise CheckError(
                "the operator wrote nothing in any step. Does it watch the samples' kind and namespace? If it needs "
                f"longer, raise --settle. Its output ends with:\n{observations[0].output}"
            )
        self.is_complete = True
        writes = sum(len(step.writes) for step in observations[0].trace.steps)
        self._display.done(f"{len(observations)} runs without faults; the operator makes {writes} writes")
