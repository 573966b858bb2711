"""The :class:`SimulatedCluster` that tests use: :class:`testing.cluster.Cluster`'s interface over a simulation."""

import asyncio
import contextlib
import re
import signal
import time
from collections.abc import Callable, Coroutine, Iterator, Sequence
from datetime import UTC, datetime, timedelta
from functools import cached_property, partial
from pathlib import Path
from random import Random
from typing import Any, NoReturn, override

from minik8s.apimachinery.meta import Object
from minik8s.cli.util.warnings import print_warnings
from minik8s.cluster import ClusterError
from minik8s.cluster.operations.store import snapshots
from minik8s.kubeclient import ApiError, Client, Config, TransportError
from minik8s.simulation.bridge import Bridge
from minik8s.simulation.components import Topology
from minik8s.simulation.errors import Violation
from minik8s.simulation.faults import KINDS
from minik8s.simulation.simulation import DEFAULT_START, Simulation
from minik8s.simulation.supervisor import Component
from minik8s.testing.background import EXPECTED
from minik8s.testing.clock import Clock
from minik8s.testing.cluster import Cluster, Names, Snapshot
from minik8s.testing.objects import NotInTime, Objects
from minik8s.testing.report import FailureReporter
from minik8s.testing.timeouts import scaled

#: ``wait_until`` polls at first this often, in seconds, and later after this fraction of the time that it has waited.
_POLL_SECONDS = 0.02
_POLL_FRACTION = 0.01
#: While ``wait_for`` waits for a real program, it checks this often whether that is still attached.
_ATTACHED_SECONDS = 0.5


class SimulatedCluster(Cluster):
    """A cluster of hollow nodes in this process, in virtual time. It starts on construction and ends with ``close``.

    Time passes only while one of its methods waits, and jumps whenever nothing is to be done. ``start`` is the time
    at which its clock starts. Any method raises :class:`simulation.Violation` once an invariant is broken.
    """

    def __init__(
        self, *, nodes: int = 3, etcd: int = 1, apiservers: int = 1, seed: int = 0, start: datetime = DEFAULT_START
    ) -> None:
        if start.tzinfo is None:
            raise ValueError(f"start={start} has no time zone: give it one, such as tzinfo=UTC")
        #: A line for each write, fault and restart so far.
        self.trace: list[str] = []
        self.simulation = Simulation(seed, Topology(nodes, etcd, apiservers), start=start, trace=self.trace.append)
        self._random = Random(f"{seed}/names")
        self._background = _SimulationDriver(self.simulation)  # type: ignore[assignment]
        self._folder = self.simulation.folder
        self.namespace = "default"
        self.own = None
        self.client = self.simulation.client
        self.client.on_warning = partial(print_warnings, set())
        self.objects = _Objects(self.client, str(self.simulation.folder / "discovery"), self._waits_for_program)
        self.since = _Reporter(self)

    @override
    def close(self) -> None:
        """Stop the cluster and remove its files. Raises a Violation that no call has raised yet."""
        if (bridge := self.__dict__.pop("_bridge", None)) is not None:
            bridge.close()
        if "_backend" in vars(self):
            self._backend.close()
        self.simulation.close()
        self.simulation.raise_deferred()

    # -- time --

    def run[T](self, work: Coroutine[Any, Any, T]) -> T:
        """Run a coroutine in virtual time and return its result. It may use ``client``, and start tasks that go on."""
        __tracebackhide__ = True
        return self._background.run(work)

    def sleep(self, seconds: float) -> None:
        """Let the cluster run for some virtual seconds."""
        __tracebackhide__ = True
        self.run(asyncio.sleep(seconds))

    def settle(self) -> None:
        """Run until every controller has done its work and rests. Raises Violation if that takes 15 virtual minutes."""
        __tracebackhide__ = True
        self.run(self.simulation.settle())

    @override
    def wait_until(self, holds: Callable[[], Any], timeout: float = 30.0, what: str = "") -> Any:
        """Poll ``holds`` and return its first true result. Exceptions count as false. Raises NotInTime after
        ``timeout`` virtual seconds, or, while a real program is attached, after as many real ones.
        """
        __tracebackhide__ = True
        loop = self.simulation.loop
        began = loop.now
        real_deadline = time.monotonic() + scaled(timeout)
        while True:
            try:
                if last := holds():
                    return last
            except Violation:
                raise
            except Exception as error:
                last = error
            waited = loop.now - began
            if waited < timeout:
                self.sleep(min(max(_POLL_SECONDS, waited * _POLL_FRACTION), timeout - waited))
            elif self._waits_for_program(real_deadline):
                self.sleep(_POLL_SECONDS)
            else:
                subject = f": {what}" if what else ""
                raise NotInTime(f"not within {timeout:g} s{subject}; the last result was {last!r}")

    @cached_property
    @override
    def clock(self) -> Clock:
        """The cluster's wall clock. ``advance`` makes it jump, as on a real cluster; ``sleep`` lets the time pass."""
        return _Clock(self.simulation)

    @contextlib.contextmanager
    @override
    def fresh_namespace(self, name: str = "test") -> Iterator[str]:
        """Create a namespace named after ``name`` and the seed, and make it the default in the block."""
        readable = re.sub(r"[^a-z0-9]+", "-", name.lower()).strip("-")[:40].strip("-") or "test"
        namespace = f"{readable}-{self._random.randbytes(3).hex()}"
        previous = self.namespace
        self.run(self._make_namespace(namespace))
        self.namespace = namespace
        try:
            yield namespace
        finally:
            self.namespace = previous
            self._background.spawn(self.client.resource("v1", "namespaces").delete(namespace))

    # -- processes and faults --

    @property
    @override
    def components(self) -> Names:
        """The names of the simulated processes, such as ``apiserver-0``, ``scheduler`` and ``kubelet-hollow-1``."""
        return list(self.simulation.components)

    def _component(self, name: str) -> Component:
        if name not in self.simulation.components:
            raise ClusterError(f"there is no {name}; the components are {', '.join(self.components)}")
        return self.simulation.components[name]

    @override
    def kill(self, component: str, number: int = signal.SIGKILL) -> int:
        """Send a signal to a component, and return which of its runs got it. One that exits restarts after a second."""
        target = self._component(component)
        if not target.running:
            raise ClusterError(f"{component} is not running; the components are {', '.join(self.components)}")
        self.simulation.note(f"kill {component} with {signal.Signals(number).name}")
        self._call(lambda: target.signal(number))
        return target.runs

    @override
    def reboot(self, node: str) -> None:
        """Restart a node's kubelet, and wait until it runs again. A hollow node then adopts its pods."""
        if node not in self.nodes:
            raise ClusterError(f"there is no node {node}; the nodes are {', '.join(self.nodes)}")
        kubelet = self._component(f"kubelet-{node}")
        self._call(kubelet.crash)
        self.wait_until(lambda: kubelet.running)

    @contextlib.contextmanager
    def partition(self, *components: str) -> Iterator[None]:
        """Cut some components off from all others during the block. The test itself still reaches the API server."""
        names = [self._component(name).name for name in components]
        heal = self._call(lambda: self.simulation.isolate(*names))
        try:
            yield
        finally:
            heal()

    @contextlib.contextmanager
    def seeded_faults(self, kinds: Sequence[str] = KINDS) -> Iterator[None]:
        """Let the seed inject faults during the block. The test's own calls may then fail, like any client's."""
        if unknown := [kind for kind in kinds if kind not in KINDS]:
            raise ValueError(f"there is no fault {unknown[0]!r}; the kinds are {', '.join(KINDS)}")
        injected = self.simulation.faults.injected(kinds)
        self.run(injected.__aenter__())
        try:
            yield
        finally:
            self.run(injected.__aexit__(None, None, None))

    def _call[T](self, action: Callable[[], T]) -> T:
        """Call a function inside the simulation, and return its result."""

        async def call() -> T:
            return action()

        return self.run(call())

    @override
    def logs(self, name: str) -> str:
        """Return the log of a component, with virtual timestamps, or of a pod (``pod/web-0``)."""
        return super().logs(name) if "/" in name else "".join(f"{line}\n" for line in self._component(name).log)

    @override
    def log_file(self, component: str) -> Path:
        """Write a component's log so far to a file, and return its path."""
        text = self.logs(self._component(component).name)
        path = self.simulation.folder / f"{component}.log"
        path.write_text(text)
        return path

    # -- other programs --

    @cached_property
    def _bridge(self) -> Bridge:
        return self._call(lambda: Bridge(self.simulation, self.simulation.folder / "bridge"))

    def _waits_for_program(self, real_deadline: float) -> bool:
        return "_bridge" in self.__dict__ and self._bridge.waits_for_program(real_deadline)

    @property
    @override
    def kubeconfig(self) -> Path:  # type: ignore[override]
        """A kubeconfig for real programs. While they are active, virtual time keeps pace with real time."""
        return self._bridge.kubeconfig

    @property
    @override
    def url(self) -> str:  # type: ignore[override]
        """The API server's address for real programs."""
        return self._bridge.url

    @override
    def snapshot(self) -> Snapshot:
        """Take a snapshot of all API objects, for ``restore``."""
        return self.run(snapshots.take(self._store))

    @override
    def restore(self, snapshot: Snapshot) -> int:
        """Restore all API objects to a snapshot and return how many changed."""
        return self.run(snapshots.restore(self._store, snapshot))

    @cached_property
    def _store(self) -> Client:
        return Client(Config(self.simulation.topology.store_urls[0]), user_agent="mk8s-snapshot")

    @property
    @override
    def _path(self) -> NoReturn:
        """Raise ClusterError: a simulated cluster has no directory, no real processes and no images."""
        raise ClusterError("this operation needs a real cluster: a simulated one has no processes and no images")


class _Objects(Objects):
    """Extends ``wait_for`` past its virtual timeout for as long as ``should_continue(real deadline)`` is true."""

    def __init__(self, client: Client, cache: str, should_continue: Callable[[float], bool]) -> None:
        super().__init__(client, cache)
        self._should_continue = should_continue

    @override
    def _scaled(self, timeout: float) -> float:
        """Virtual time is the same on every machine."""
        return timeout

    @override
    async def _watch(self, resource: Any, name: str, namespace: str | None, wait: Any, timeout: float) -> Object:
        real_deadline = time.monotonic() + scaled(timeout)
        while True:
            try:
                return await super()._watch(resource, name, namespace, wait, timeout)
            except TimeoutError:
                if not self._should_continue(real_deadline):
                    raise
            timeout = _ATTACHED_SECONDS


class _SimulationDriver:
    """Runs the coroutines of :class:`Cluster`'s methods in the simulation, in place of its background loop."""

    def __init__(self, simulation: Simulation) -> None:
        self.simulation = simulation

    def run[T](self, work: Coroutine[Any, Any, T]) -> T:
        __tracebackhide__ = True
        try:
            result = self.simulation.run(work)
        except EXPECTED as error:
            raise error.with_traceback(None) from None  # point the traceback at the test's line
        self.simulation.raise_deferred()
        return result

    def spawn(self, work: Coroutine[Any, Any, Any]) -> None:
        async def attempt() -> None:
            with contextlib.suppress(ApiError, TransportError):
                await work

        self.run(attempt())


class _Clock(Clock):
    """The simulated wall clock."""

    def __init__(self, simulation: Simulation) -> None:
        self.simulation = simulation

    @override
    def now(self) -> datetime:
        loop = self.simulation.loop
        return datetime.fromtimestamp(loop.epoch + loop.now, UTC)

    @override
    def advance(self, **by: float) -> datetime:
        step = timedelta(**by).total_seconds()
        if step < 0:
            raise ValueError("the cluster's clock cannot move back: existing timestamps would lie in the future")
        self.simulation.jump(step)
        return self.now()


class _Reporter(FailureReporter):
    """Reports the end of the trace since its creation, for a failed test."""

    _LINES = 60

    def __init__(self, cluster: SimulatedCluster) -> None:
        self._trace = cluster.trace
        self._seed = cluster.simulation.seed
        self._first = len(cluster.trace)

    @override
    def sections(self) -> list[tuple[str, str]]:
        lines = self._trace[self._first :][-self._LINES :]
        return [(f"end of the simulation's trace, seed {self._seed}", "\n".join(lines))]
