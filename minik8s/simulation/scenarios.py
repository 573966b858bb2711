"""Runs a scenario file in a simulation, under the faults of one seed.

A run has three phases: the scenario's steps, the deletion of its workloads, and the deletion of its namespaces. Faults
strike during each, and after each the cluster must settle.
"""

import asyncio
import itertools
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from random import Random

from minik8s.apimachinery import meta, resources
from minik8s.cli.util.warnings import print_warnings
from minik8s.kubeclient import ApiError
from minik8s.scenario import ScenarioError
from minik8s.scenario.calls import retried
from minik8s.scenario.engine import Run
from minik8s.scenario.model import Scenario
from minik8s.simulation.components import Topology
from minik8s.simulation.errors import Guarantee, Violation
from minik8s.simulation.faults import KINDS
from minik8s.simulation.simulation import DEFAULT_START, Simulation

_WORKLOADS = ("Deployment", "StatefulSet", "DaemonSet", "CronJob", "Job", "Service")
_PROPAGATION_POLICIES = ("Background", "Background", "Foreground", "Orphan")
#: Faults go on for this long after the last deletion was requested.
_DELETION_SECONDS = 5.0
#: Under faults, a step may stall for this much longer than its file allows: two of upstream's five-minute timeouts.
_EXTRA_TIMEOUT = 600.0
#: Shared by the seeds of one process, which would all repeat the same warnings.
_printed_warnings: set[str] = set()


@dataclass(frozen=True)
class Settings:
    """How to simulate a scenario. The seed decides ``etcd`` and ``apiservers`` where they are 0."""

    faults: Sequence[str] = KINDS
    etcd: int = 0
    apiservers: int = 0
    start: datetime = DEFAULT_START

    def topology(self, scenario: Scenario, seed: int) -> Topology:
        """Return the cluster for a seed. Raises ValueError if it cannot be simulated."""
        random = Random(f"{seed}/topology")
        etcd = random.choice((1, 1, 3))
        apiservers = random.choice((1, 1, 2))
        return Topology(scenario.hollowNodes, self.etcd or etcd, self.apiservers or apiservers)


@dataclass(frozen=True)
class Summary:
    """What happened in a run that broke no guarantee. ``seconds`` are virtual."""

    topology: Topology
    seconds: float
    writes: int
    faults: int


def simulate(
    scenario: Scenario,
    seed: int,
    settings: Settings | None = None,
    *,
    trace: Callable[[str], object] | None = None,
    repeat: str = "",
    on_phase: Callable[[str], object] = lambda title: None,
) -> Summary:
    """Run a scenario with one seed. Raises Violation, or ScenarioError if the cluster refuses what the file asks for.

    ``trace`` gets the lines of the trace, and ``on_phase`` the title of each step and phase that has ended.
    """
    settings = settings or Settings()
    topology = settings.topology(scenario, seed)
    with Simulation(seed, topology, start=settings.start, trace=trace, repeat=repeat) as simulation:
        simulation.client.on_warning = partial(print_warnings, _printed_warnings)
        simulation.run(_Phases(simulation, scenario, settings.faults, on_phase).run())
        return Summary(topology, simulation.loop.now, simulation.history.revision - 1, simulation.faults.count)


class _Partitioner:
    """Fails a node, for a ``fail`` step, by cutting it off. Its containers keep running."""

    def __init__(self, simulation: Simulation) -> None:
        self._simulation = simulation
        self._heal: dict[str, Callable[[], None]] = {}

    async def fail(self, node: str) -> None:
        if node not in self._heal:
            self._heal[node] = self._simulation.isolate(f"kubelet-{node}")

    async def recover(self, node: str) -> None:
        if node in self._heal:
            self._heal.pop(node)()


class _Phases:
    """The three phases of one run: the steps, the deletion of the workloads, and that of the namespaces."""

    def __init__(
        self, simulation: Simulation, scenario: Scenario, faults: Sequence[str], on_phase: Callable[[str], object]
    ) -> None:
        timeout = scenario.timeout + (_EXTRA_TIMEOUT if faults else 0.0)
        self._simulation = simulation
        self._scenario = scenario.model_copy(update={"timeout": timeout})
        self._faults = faults
        self._on_phase = on_phase
        self._random = Random(f"{simulation.seed}/deletions")

    def _ended(self, title: str) -> None:
        self._simulation.note(f"done: {title}")
        self._on_phase(title)

    async def run(self) -> None:
        simulation = self._simulation
        run = Run(
            simulation.client,
            self._scenario,
            failer=_Partitioner(simulation),
            probe=False,
            on_step=lambda step: None if step.error else self._ended(step.title),
        )
        try:
            async with simulation.faults.injected(self._faults):
                await run.execute(keep=True)
        except ScenarioError as error:
            # The file is at fault if the API refused a request, or if nothing disturbed the cluster.
            if not simulation.faults.count or isinstance(error.__context__, ApiError):
                raise
            raise Violation(
                Guarantee.PROGRESS, f"{error}\nIf it also fails with --faults=none, the file is at fault."
            ) from None
        await simulation.settle(rest=not self._crashes_at_random())
        workloads = []
        for kind, namespace in itertools.product(_WORKLOADS, run.namespaces):
            workloads += simulation.history.list(kind, namespace)
        await self._delete("delete the workloads", [obj for obj in workloads if not meta.controller_of(obj)])
        existing = simulation.history.objects["Namespace"]
        await self._delete("delete the namespaces", [existing[name] for name in run.namespaces if name in existing])

    def _crashes_at_random(self) -> bool:
        return any(step.create and "crash-rate" in step.create.behavior for step in self._scenario.steps)

    async def _delete(self, title: str, objects: list[meta.Object]) -> None:
        """Delete objects under faults, each with a seeded propagation policy, and let the cluster settle."""
        simulation = self._simulation
        async with simulation.faults.injected(self._faults):
            for obj in objects:
                resource = resources.by_kind(obj["apiVersion"], obj["kind"])
                assert resource is not None, "it is a built-in kind"
                policy = self._random.choice(_PROPAGATION_POLICIES) if resource.namespaced else None
                api = simulation.client.resource(resource.api_version, resource.plural)
                call = partial(api.delete, meta.name(obj), meta.namespace(obj) or None, propagation_policy=policy)
                await retried(call, self._scenario.timeout, ignore=(404, 409))
            await asyncio.sleep(_DELETION_SECONDS)
        await simulation.settle(rest=not self._crashes_at_random())
        self._ended(title)
