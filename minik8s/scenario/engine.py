"""Runs a scenario: creates its namespaces, performs and measures its steps, and cleans up."""

import asyncio
import contextlib
import itertools
import shlex
from collections.abc import AsyncIterator, Awaitable, Callable
from functools import partial

from minik8s.api import hollow
from minik8s.kubeclient import ApiError, Client
from minik8s.kubeclient.rest import ResourceClient
from minik8s.scenario import ScenarioError, model
from minik8s.scenario.calls import AnnotationFailer, NodeFailer, for_each, retried
from minik8s.scenario.observer import Observer
from minik8s.scenario.results import Latency, Result, StepResult
from minik8s.scenario.steps import OnProgress, Steps, title
from minik8s.util.world import current_world

_LABEL = "scenario.minik8s.io/name"
_SAMPLE_SECONDS = 0.5
_MAX_SAMPLES = 1200
_CALL_SECONDS = 0.25
_LIST_SECONDS = 10.0
_POLL_SECONDS = 0.5


class Run:
    """One run of a scenario. ``result`` fills as it goes, so it is there after a failure or cancellation too.

    ``failer`` replaces the annotation by which nodes are failed. ``probe`` times a few API calls a second.
    ``on_progress(what, done, total)`` reports within a step, and ``on_step(result)`` after each. ``cleaning_up``
    is true from the start of the clean-up, and stays so if that is cancelled or fails.
    """

    def __init__(
        self,
        client: Client,
        scenario: model.Scenario,
        *,
        failer: NodeFailer | None = None,
        probe: bool = True,
        on_progress: OnProgress = lambda what, done, total: None,
        on_step: Callable[[StepResult], None] = lambda result: None,
    ) -> None:
        self._client = client
        self._scenario = scenario
        self._probe = probe
        self._on_progress = on_progress
        self._on_step = on_step
        prefix = f"{scenario.name}-{current_world().random.getrandbits(20):05x}"
        numbers = range(1, scenario.namespaces + 1)
        self.namespaces = [f"{prefix}-{number}" for number in numbers] if len(numbers) > 1 else [prefix]
        self.result = Result(scenario.name)
        self.cleaning_up = False
        self._observer = Observer(client, self.namespaces, self.result)
        failer = failer or AnnotationFailer(client)
        self._steps = Steps(client, self._observer, self.namespaces, failer, scenario.timeout, on_progress)
        self._namespace_api = client.resource("v1", "namespaces")

    async def execute(self, *, keep: bool = False) -> Result:
        """Perform all steps and return the result. Raises ScenarioError.

        However it ends, it recovers and uncordons its nodes and, unless ``keep`` is set, deletes what it created.
        A cancellation during that clean-up ends it.
        """
        async with _running(self._observer.run):
            await self._check()
            try:
                await for_each(self.namespaces, self._create_namespace)
                probes = [self._time_calls, self._time_lists] if self._probe else []
                async with _running(self._sample, *probes):
                    for step in self._scenario.steps:
                        await self._perform(step.action)
            except ApiError as error:
                raise ScenarioError(str(error)) from None
            finally:
                await self._clean_up(keep)
        return self.result

    async def _check(self) -> None:
        """Raise ScenarioError, before anything is created, unless the cluster has the nodes that the steps need."""
        try:
            for plural in ("nodes", "pods"):  # an informer would retry a 403 for ever
                await retried(partial(self._client.resource("v1", plural).list, limit=1), self._scenario.timeout)
        except ApiError as error:
            raise ScenarioError(str(error)) from None
        await self._observer.wait_synced()
        available = len(self._observer.nodes)
        needed = self._scenario.hollowNodes
        if available < needed:
            raise ScenarioError(
                f"the scenario needs {needed} hollow node{'s' if needed > 1 else ''}, and the cluster has {available}: "
                f"add them with mk8s up --hollow-nodes {needed}"
            )
        for step in self._scenario.steps:
            if isinstance(step.action, model.Drain):
                self._steps.select(step.action)

    async def _create_namespace(self, name: str) -> None:
        namespace = {"metadata": {"name": name, "labels": {_LABEL: self._scenario.name}}}
        await retried(partial(self._namespace_api.create, namespace), self._scenario.timeout, ignore=(409,))

    async def _perform(self, action: model.Action) -> None:
        step = StepResult(title(action), self._observer.now(), error="interrupted")
        self.result.steps.append(step)
        try:
            await self._steps.perform(action)
            step.error = ""
        except (ScenarioError, ApiError) as error:
            step.error = str(error)
            raise ScenarioError(f"step {len(self.result.steps)} ({step.title}): {error}") from None
        finally:
            step.ended = self._observer.now()
            self.result.samples.append(self._observer.sample())
            self._on_step(step)

    # --- measuring

    async def _sample(self) -> None:
        """Record the counts periodically. A long run halves its resolution, which bounds the report's size."""
        samples = self.result.samples
        interval = _SAMPLE_SECONDS
        while True:
            samples.append(self._observer.sample())
            if len(samples) > _MAX_SAMPLES:
                del samples[1::2]
                interval *= 2
            await asyncio.sleep(interval)

    async def _timed(self, call: Callable[[], Awaitable[object]], latencies: list[Latency]) -> None:
        began = self._observer.now()
        with contextlib.suppress(ScenarioError, ApiError):  # the steps report what is wrong with the cluster
            await retried(call, self._scenario.timeout)
            latencies.append(Latency(self._observer.now(), self._observer.now() - began))

    async def _time_calls(self) -> None:
        """Time reads and writes of one ConfigMap in turn, until cancelled."""
        config_maps = self._client.resource("v1", "configmaps")
        namespace = self.namespaces[0]
        calls = self.result.calls
        await self._timed(partial(config_maps.create, {"metadata": {"name": "scenario-probe"}}, namespace), calls)
        for count in itertools.count():
            await asyncio.sleep(_CALL_SECONDS)
            write = partial(config_maps.patch, "scenario-probe", {"data": {"count": str(count)}}, namespace)
            await self._timed(write if count % 2 else partial(config_maps.get, "scenario-probe", namespace), calls)

    async def _time_lists(self) -> None:
        """Time a list of each namespace's pods in turn, until cancelled."""
        pods = self._client.resource("v1", "pods")
        for namespace in itertools.cycle(self.namespaces):
            # The response is not decoded: that would stall this loop, and with it the other measurements.
            await self._timed(partial(self._client.request, "GET", pods.path(namespace)), self.result.lists)
            await asyncio.sleep(_LIST_SECONDS)

    # --- cleaning up

    async def _clean_up(self, keep: bool) -> None:
        self.cleaning_up = True
        try:
            await self._steps.recover()
            await self._steps.uncordon()
            if not keep:
                await for_each(self.namespaces, partial(self._delete, self._namespace_api))
                for resource, name in reversed(self._steps.changes.objects):
                    await self._delete(resource, name)
                await self._await_namespaces_gone()
        except (ScenarioError, ApiError) as error:
            failures = [f"{step.title}: {step.error}" for step in self.result.steps if step.error]
            raise ScenarioError("\n".join([*failures, f"cannot clean up: {error}"])) from None
        self.cleaning_up = False

    def leftovers(self) -> list[str]:
        """Return the ``kubectl`` arguments that undo whatever a kept or unfinished run has left in the cluster."""
        changes = self._steps.changes
        commands = []
        if changes.failed:
            commands.append(f"annotate nodes -l {hollow.LABEL} {hollow.FAILED}-")
        if changes.cordoned:
            commands.append(f"uncordon {' '.join(changes.cordoned)}")
        commands.append(f"delete namespaces -l {_LABEL}={self._scenario.name}")
        return commands + [f"delete {resource.plural} {shlex.quote(name)}" for resource, name in changes.objects]

    async def _delete(self, resource: ResourceClient, name: str) -> None:
        await retried(partial(resource.delete, name), self._scenario.timeout, ignore=(403, 404, 409))

    async def _await_namespaces_gone(self) -> None:
        """Wait until the namespaces are gone. The deadline restarts whenever fewer pods and namespaces remain."""
        pods = self._observer.pods
        remaining = list(self.namespaces)
        timeout = self._scenario.timeout
        total = len(pods)
        fewest_objects = None
        deadline = 0.0
        while remaining:
            self._on_progress("pods removed", max(0, total - len(pods)), total)
            if fewest_objects is None or len(pods) + len(remaining) < fewest_objects:
                fewest_objects = len(pods) + len(remaining)
                deadline = current_world().monotonic() + max(timeout, 60.0)
            elif current_world().monotonic() > deadline:
                raise ScenarioError(f"namespace {remaining[-1]} is still terminating")
            if await retried(partial(self._namespace_api.get, remaining[-1]), timeout, ignore=(404,)):
                await asyncio.sleep(_POLL_SECONDS)
            else:
                remaining.pop()


@contextlib.asynccontextmanager
async def _running(*loops: Callable[[], Awaitable[None]]) -> AsyncIterator[None]:
    """Run endless loops in the background during the block, and raise afterwards if one of them failed."""
    tasks = [asyncio.ensure_future(loop()) for loop in loops]
    try:
        yield
    finally:
        for task in tasks:
            task.cancel()
        for outcome in await asyncio.gather(*tasks, return_exceptions=True):
            if isinstance(outcome, Exception):
                raise outcome
