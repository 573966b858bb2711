"""Runs scenarios on a control plane, to record their states or to compare them."""

import asyncio
import json
import re
import traceback
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.kubeclient import Client, Config, InformerFactory
from minik8s.kubeclient.discovery import ApiResource, preferred
from minik8s.util.world import current_world
from tests.controllers.upstream import golden
from tests.controllers.upstream.golden import Steps
from tests.controllers.upstream.scenario import NAMESPACE, Scenario
from tests.controllers.upstream.script import ALWAYS_WATCHED, Script
from tests.controllers.upstream.snapshot import Observed, State
from tests.waiting import eventually_async

#: How long the expected state must last, so that a state on the way to another does not pass. Longer where no later step would tell.
_HOLD, _LAST_HOLD = 0.3, 1.5
_CONCURRENT = 40


@dataclass
class Result:
    steps: Steps = field(default_factory=dict)
    failures: list[str] = field(default_factory=list)


class _Differs(Exception):
    """Ends a scenario at its first difference."""


@dataclass
class _Run:
    """One scenario under way. ``expected`` is None while recording."""

    observed: Observed
    expected: Steps | None
    quiet: float
    keep_going: bool
    result: Result = field(default_factory=Result)
    shown: set[str] = field(default_factory=set)
    changed: asyncio.Event = field(default_factory=asyncio.Event)

    async def settle(self, title: str, after: float) -> None:
        assert title not in self.result.steps, f"two steps have the title {title!r}"
        wanted = None
        if self.expected is not None:
            assert title in self.expected, f"the step {title!r} has not been recorded: see tests.controllers.upstream"
            wanted = self.expected[title]
        last = self.expected is not None and title == list(self.expected)[-1] and not self.observed.scenario.alone
        state = self.result.steps[title] = await self._wait(wanted, after, _LAST_HOLD if last else _HOLD)
        if wanted is not None and state != wanted:
            # A difference that lasts is shown once.
            fresh = [block for block in golden.diff(wanted, state) if block not in self.shown]
            self.shown.update(fresh)
            self.result.failures.append("\n".join([f"--- {title}", *fresh]))
            if not self.keep_going:
                raise _Differs

    async def _wait(self, wanted: State | None, after: float, hold: float) -> State:
        """Return the state once it has equalled ``wanted`` for ``hold`` seconds, or has not changed for ``quiet`` seconds."""
        started = since = current_world().monotonic()
        state = self.observed.state()
        while True:
            end = since + hold if state == wanted else max(since, started + after) + self.quiet
            if current_world().monotonic() >= end:
                return state
            assert current_world().monotonic() < started + after + self.quiet + 120, "the state keeps changing"
            with suppress(TimeoutError):
                await asyncio.wait_for(self.changed.wait(), end - current_world().monotonic())
                await asyncio.sleep(0.1)  # changes come in bursts
                self.changed.clear()
                if (fresh := self.observed.state()) != state:
                    state, since = fresh, current_world().monotonic()

    async def play(self, client: Client, resources: dict[str, ApiResource]) -> None:
        script = Script(client, resources, self.observed, self.settle)
        try:
            await script.create({"kind": "Namespace", "metadata": {"name": "$ns"}})
            await script.until("the default ServiceAccount", lambda: script.get("ServiceAccount/default"))
            await self.observed.scenario.script(script)
            assert self.expected is None or list(self.expected) == list(self.result.steps), "other steps were recorded"
        except _Differs:
            pass
        except Exception:
            self.result.failures.append(traceback.format_exc(limit=-4))
        await script.clean_up()


async def run(
    config: Config,
    scenarios: Sequence[Scenario],
    expected: Mapping[str, Steps] | None,
    *,
    quiet: float,
    keep_going: bool,
) -> dict[str, Result]:
    """Play the scenarios and return their results by id. Without ``expected`` the settled states are only recorded.

    A step has settled when nothing has changed for ``quiet`` seconds. ``keep_going``: do not stop at the first difference.
    """
    runs = {s.namespace: _Run(Observed(s), expected and expected[s.id], quiet, keep_going) for s in scenarios}

    def route(apply: Callable[[Observed, Object], None], obj: Object) -> None:
        own = meta.namespace(obj)
        for namespace in sorted(runs.keys() & ([own] if own in runs else re.findall(NAMESPACE, json.dumps(obj)))):
            apply(runs[namespace].observed, obj)
            runs[namespace].changed.set()

    async with Client(config) as client:
        resources = {resource.kind: resource for resource in reversed(await preferred(client))}
        informers = InformerFactory(client)
        for kind in {*ALWAYS_WATCHED, *(kind for scenario in scenarios for kind in scenario.kinds)}:
            informers.informer(resources[kind].api_version, resources[kind].plural).on(
                lambda obj: route(Observed.update, obj),
                lambda _, obj: route(Observed.update, obj),
                lambda obj: route(Observed.remove, obj),
            )
        watching = asyncio.create_task(informers.run())
        slots = asyncio.Semaphore(_CONCURRENT)

        async def play(scenario: Scenario) -> None:
            async with slots:
                await runs[scenario.namespace].play(client, resources)

        try:
            await informers.wait_synced()
            await _wait_for_garbage_collector(client)
            await asyncio.gather(*(play(scenario) for scenario in scenarios if not scenario.alone))
            for scenario in scenarios:
                if scenario.alone:
                    await play(scenario)
        finally:
            watching.cancel()
            await asyncio.gather(watching, return_exceptions=True)
    return {scenario.id: runs[scenario.namespace].result for scenario in scenarios}


async def _wait_for_garbage_collector(client: Client) -> None:
    """It is the last controller to start working: wait until it has deleted an object whose owner does not exist."""
    api = client.resource("v1", "configmaps")
    owner = {"apiVersion": "v1", "kind": "ConfigMap", "name": "missing", "uid": "missing"}
    metadata = {"name": "garbage", "namespace": "kube-system", "ownerReferences": [owner]}
    await api.create({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata})

    async def is_collected() -> bool:
        return not (await api.list("kube-system", field_selector="metadata.name=garbage"))["items"]

    await eventually_async(is_collected, "the controller manager has started (see its log)", 180, interval=0.1)
