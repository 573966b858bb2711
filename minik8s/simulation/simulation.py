"""One simulated cluster: its components, the observers that check the invariants, and the fault injector."""

import asyncio
import contextlib
import gc
import os
import shutil
import tempfile
import threading
import traceback
from collections.abc import Callable, Coroutine, Iterator
from contextvars import Context
from datetime import UTC, datetime
from pathlib import Path
from random import Random
from typing import Any

import fastapi.dependencies.models

from minik8s.apimachinery import meta
from minik8s.etcd_raft.client import EtcdClient
from minik8s.kubeclient import Client
from minik8s.simulation import components, trace
from minik8s.simulation.components import Kubelet, Site, StoreMember, Topology
from minik8s.simulation.errors import Guarantee, Violation
from minik8s.simulation.faults import Faults
from minik8s.simulation.history import Change, History
from minik8s.simulation.invariants import outcome
from minik8s.simulation.invariants.rest import QUIET_SECONDS, Rest
from minik8s.simulation.invariants.storage import Durability, WatchProbe
from minik8s.simulation.invariants.workloads import AtMostOne, Budgets, JobCounts
from minik8s.simulation.logs import LogCollector
from minik8s.simulation.loop import Stalled
from minik8s.simulation.network import Network
from minik8s.simulation.process import Loop, Process
from minik8s.simulation.supervisor import Component
from minik8s.simulation.traffic import Request, Traffic
from minik8s.util import wait
from minik8s.util.formats.printable import printable

DEFAULT_START = datetime(2030, 1, 1, tzinfo=UTC)
#: The virtual seconds that a cluster has to start, and to settle.
_START_SECONDS = 120.0
_SETTLE_SECONDS = 900.0
#: A cluster that has rested for this long will do nothing more. Unmet expectations, a failed node's pods and a
#: container's back-off wait for five minutes, a failed Job's next pod for ten.
_LONGEST_TIMER_SECONDS = 630.0
_CHECKS_PER_QUIET_PERIOD = 10
_VERIFY_SECONDS = 600.0
#: Enough for the clean-up code of all processes.
_STOP_SECONDS = 60.0
_PROBED = (("Pod", "pods"), ("ConfigMap", "configmaps"))
#: A RAM disk, if it has this much room.
_RAM_DISK = "/dev/shm"
_RAM_DISK_BYTES = 1 << 30


class Simulation:
    """A cluster in virtual time, which starts on construction. Time passes only inside ``run``.

    ``start`` is its wall-clock time at first, and ``trace`` gets a line for each write, fault and restart. ``repeat``
    is the command that a Violation names. Raises Violation if the cluster does not start.
    """

    def __init__(
        self,
        seed: int = 0,
        topology: Topology | None = None,
        *,
        start: datetime = DEFAULT_START,
        trace: Callable[[str], object] | None = None,
        repeat: str = "",
    ) -> None:
        self.seed = seed
        self.topology = topology or Topology()
        self._trace = trace
        self.repeat = repeat
        self._cleanup = contextlib.ExitStack()
        self._closing = False
        self._lock = threading.RLock()
        self._deferred: Violation | None = None
        self._client_processes: list[Process] = []
        try:
            self._build(start)
            self.run(self._start())
        except BaseException:
            self.close()
            raise

    def _build(self, start: datetime) -> None:
        self.folder = Path(
            self._cleanup.enter_context(tempfile.TemporaryDirectory("", "mk8s-simulation-", _scratch_directory()))
        )
        self.loop = Loop(self._on_error)  # type: ignore[abstract]  # the other methods are for real sockets and pipes
        self.loop.epoch = start.timestamp()
        self.loop.on_interval = lambda: gc.collect(0)
        self.network = Network(self.loop, Random(f"{self.seed}/network"))
        self.traffic = Traffic()
        self.network.on_connect = self.traffic.tap
        site = Site(self.topology, self.folder, self.loop, self.network, self.seed)
        self.components = {component.name: component for component in components.build(site)}
        for component in self.components.values():
            component.note = self.note
        self._logs = LogCollector(self.components, self._on_error)
        self.faults = Faults(site, list(self.components.values()), self.traffic, self.note)
        self._user = self.new_process("client")
        self._observer = self.new_process("observer")
        self.client = Client(self.topology.client_config("admin"), user_agent="mk8s-simulation")
        self._build_invariants()
        self._cleanup.callback(self._stop_processes)

    def _build_invariants(self) -> None:
        history = History(EtcdClient(self.topology.store_urls))
        self.history = history
        if self._trace is not None:
            history.listeners.append(self._trace_change)
        # Each invariant registers itself as a listener of the history.
        self._durability = Durability(history)
        self._rest = Rest(history)
        budgets = Budgets(history)
        AtMostOne(history, [component for component in self.components.values() if isinstance(component, Kubelet)])
        JobCounts(history)
        clients = [Client(self.topology.client_config("admin", n)) for n in range(self.topology.apiservers)]
        self._probes = [WatchProbe(history, client, *kind) for client in clients for kind in _PROBED]
        self.traffic.on_request += [self._rest.requested, budgets.requested]
        self.traffic.on_written.append(self._acknowledged)

    def new_process(self, name: str) -> Process:
        """Return a process for a client on a host of its own, which no seeded fault picks. It ends with ``close``."""
        address = f"10.0.0.{len(self._client_processes) + 1}"
        self._client_processes.append(Process(name, address, self.loop, self.network, f"{self.seed}/{address}"))
        return self._client_processes[-1]

    # -- running --

    def run[T](self, work: Coroutine[Any, Any, T]) -> T:
        """Run the cluster until a coroutine has finished, and return its result. The coroutine may use ``client``.

        Raises Violation as soon as an invariant is broken.
        """
        __tracebackhide__ = True
        try:
            try:
                with self._lock, self._logs.installed(), _without_automatic_collection():
                    return self.loop.run(work, self._user.context())
            except Stalled as error:
                raise Violation(Guarantee.REST, str(error)) from None
        except Violation as violation:
            violation.seed = self.seed
            violation.time = self.loop.now
            violation.repeat = self.repeat
            raise violation.with_traceback(None) from None

    def defer(self, violation: Violation) -> None:
        """Keep a violation that another thread ran into, for ``raise_deferred``."""
        self._deferred = self._deferred or violation

    def raise_deferred(self) -> None:
        """Raise the first deferred violation, once."""
        __tracebackhide__ = True
        violation = self._deferred
        self._deferred = None
        if violation is not None:
            raise violation

    def note(self, line: str) -> None:
        """Add a line to the trace, with the virtual time."""
        if self._trace is not None and not self._closing:
            self._trace(f"{self.loop.now:12.6f} {printable(line)}")

    def isolate(self, *names: str) -> Callable[[], None]:
        """Partition some components from all others, and return the function that heals the partition."""
        inside = [self.components[name].address for name in names]
        heal = self.network.partition(inside, [c.address for c in self.components.values() if c.address not in inside])
        self.note(f"partition {', '.join(names)}")

        def end() -> None:
            heal()
            self.note(f"heal {', '.join(names)}")

        return end

    def jump(self, seconds: float) -> None:
        """Move the wall clock forward, without letting any time pass for timers."""
        self.loop.epoch += seconds
        self.note(f"clock jumps by {seconds:g} s")
        for component in self.components.values():
            if component.running:
                self.loop.call_soon(component.process.notify_clock_jump, context=component.process.context())

    async def _start(self) -> None:
        """Start the store and the API servers, then the rest, and wait until the cluster could run a pod."""
        early: list[Component] = [
            c for c in self.components.values() if isinstance(c, StoreMember | components.ApiServer)
        ]
        for component in early:
            component.start()
        self._observe(self.history.run())
        self._observe(self._verify_store())
        try:
            async with asyncio.timeout(_START_SECONDS):
                await self.client.wait_ready()
                for component in self.components.values():
                    component.start()
                for probe in self._probes:
                    self._observe(probe.run())
                await wait.until_async(self._is_ready, None)
        except TimeoutError:
            raise Violation(Guarantee.PROGRESS, f"the cluster was not ready within {_START_SECONDS:g} s") from None
        self.note("ready")

    def _is_ready(self) -> bool:
        objects = self.history.objects
        ready = [node for node in objects["Node"].values() if meta.condition_is_true(node, "Ready")]
        nodes = [node for node in ready if not node["spec"].get("taints")]
        leading = "kube-system/kube-scheduler" in objects["Lease"]
        return len(nodes) == self.topology.nodes and leading and "default/default" in objects["ServiceAccount"]

    # -- invariants --

    def _observe(self, check: Coroutine[Any, Any, None]) -> None:
        """Run a check in the observer's process, and stop the simulation if it raises."""

        def ended(task: asyncio.Task[None]) -> None:
            if not task.cancelled() and (error := task.exception()) is not None and not self._closing:
                self.loop.fail(error)

        self._observer.spawn(check).add_done_callback(ended)

    def _acknowledged(self, request: Request, body: bytes) -> None:
        try:
            self._durability.acknowledged(request, body)
        except Violation as violation:  # not into the API server, in whose write this runs
            self.loop.fail(violation)

    async def _verify_store(self) -> None:
        """Compare the store with the history after each restart of a member, and every ten minutes."""
        members = [component for component in self.components.values() if isinstance(component, StoreMember)]
        restarted = asyncio.Event()
        for member in members:
            member.on_start = restarted.set
        while True:
            await wait.for_event(restarted, _VERIFY_SECONDS)
            restarted.clear()
            await self._durability.verify()

    async def settle(self, *, rest: bool = True) -> None:
        """Wait until the cluster has reached its desired state and, with ``rest``, has come to rest.

        Call it once the faults have stopped. Raises Violation if that takes more than 15 virtual minutes.
        """
        began = self.loop.now
        last_active = began
        while True:
            activity = await self._watch_activity(until_active=rest)
            last_active = self.loop.now if activity else last_active
            problem = self._final_problem(activity if rest else "")
            if problem is None:
                break
            if self.loop.now > min(began + _SETTLE_SECONDS, last_active + _LONGEST_TIMER_SECONDS):
                raise problem
        await self._observer.spawn(self._durability.verify())
        self.note("settled")

    async def _watch_activity(self, *, until_active: bool) -> str:
        """Describe the cluster's activity in the next quiet period; empty if there is none."""
        self._rest.reset()
        for _ in range(_CHECKS_PER_QUIET_PERIOD):
            await asyncio.sleep(QUIET_SECONDS / _CHECKS_PER_QUIET_PERIOD)
            if until_active and self._rest.activity():
                break
        return self._rest.activity()

    def _final_problem(self, activity: str) -> Violation | None:
        """Return the first guarantee about the final state that does not hold now, if any."""
        if activity:
            return Violation(Guarantee.REST, activity)
        missing = next(filter(None, (probe.missing() for probe in self._probes)), None)
        return Violation(Guarantee.WATCH, missing) if missing else outcome.first_problem(self.history)

    def _trace_change(self, change: Change) -> None:
        if change.kind != "Lease" or change.type != "MODIFIED":
            self.note(trace.line(change))

    def _on_error(self, process: Process | None, message: str, error: BaseException | None) -> None:
        """Stop the run with a Violation for an exception that no component handled."""
        if self._closing or (process is not None and not process.alive):
            return
        if not isinstance(error, Violation):
            stack = "".join(traceback.format_exception(error)) if error is not None else ""
            error = Violation(Guarantee.NO_EXCEPTIONS, f"{process or 'the simulation'}: {message}\n{stack}")
        self.loop.fail(error)

    # -- stopping --

    def close(self) -> None:
        """Stop all components and remove their files."""
        self._closing = True
        self._cleanup.close()
        _clear_route_caches()

    def _stop_processes(self) -> None:
        async def stop() -> None:
            for component in self.components.values():
                component.stop()
            for process in self._client_processes:
                process.crash()
            await asyncio.sleep(_STOP_SECONDS)

        self.loop.clear_failure()
        with self._lock, self._logs.installed(), _without_automatic_collection():
            self.loop.run(stop(), Context())
        self.loop.close()

    def __enter__(self) -> Simulation:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


@contextlib.contextmanager
def _without_automatic_collection() -> Iterator[None]:
    """Keep the cycle collector from running at points that differ between two runs: finalizers can have effects."""
    enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if enabled:
            gc.enable()


def _clear_route_caches() -> None:
    """Clear FastAPI's caches of route functions, through which every stopped API server would stay in memory."""
    for value in vars(fastapi.dependencies.models).values():
        if hasattr(value, "cache_clear"):
            value.cache_clear()


def _scratch_directory() -> str | None:
    """Return the directory for the store's files: a RAM disk if there is one with room, else the default."""
    usable = os.access(_RAM_DISK, os.W_OK) and shutil.disk_usage(_RAM_DISK).free >= _RAM_DISK_BYTES
    return _RAM_DISK if usable and "TMPDIR" not in os.environ else None
