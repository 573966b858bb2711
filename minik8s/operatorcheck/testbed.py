"""Temporary clusters with the setup applied, on which the operator runs again and again."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from dataclasses import dataclass
from functools import cache, partial
from typing import NamedTuple

from minik8s.cluster import ClusterError
from minik8s.cluster.operations.lifecycle import temporary
from minik8s.cluster.operations.lifecycle.up import UpOptions
from minik8s.cluster.operations.store import snapshots
from minik8s.cluster.planning.parts import Request
from minik8s.cluster.progress import Progress
from minik8s.kubeclient import Client, Config
from minik8s.operatorcheck import CheckError
from minik8s.operatorcheck.checkpoint import Checkpoint
from minik8s.operatorcheck.edits import Edit
from minik8s.operatorcheck.host import Host, PortTaken
from minik8s.operatorcheck.pod import OperatorPod, load_images
from minik8s.operatorcheck.process import Operator
from minik8s.operatorcheck.rbac import Permission
from minik8s.operatorcheck.run import Observer
from minik8s.operatorcheck.setup import Setup
from minik8s.operatorcheck.steps import Step, StepRefused, Target, User, applying

_HOLLOW_NODES = 3
#: How often a restore is repeated while controllers still react to it.
_RESTORES = 20
#: How many taken ports an operator may choose for its webhook's URL before a run is given up.
_PORT_CHOICES = 10


@dataclass(frozen=True)
class Plan:
    """What to check. Without a ``command`` the operator is the setup's Deployment.

    ``settle`` is the quiet, in seconds, after which the operator counts as done with a step. ``edits`` are
    checked one by one, each on the objects of the first step.
    """

    setup: Setup
    steps: Sequence[Step]
    command: Sequence[str] = ()
    namespace: str = "default"
    settle: float = 5.0
    host_network: bool = False
    edits: Sequence[tuple[Target, Edit]] = ()
    in_cluster: bool = False

    @property
    def sample_names(self) -> set[str]:
        return {change.target.name for step in self.steps for change in step.changes}

    @property
    def titles(self) -> list[str]:
        return ["its start", *(f"step {number} ({step.name})" for number, step in enumerate(self.steps, 1))]


class SavedState(NamedTuple):
    """A testbed's store after a step, and the checkpoint of the run that got there."""

    step: int
    checkpoint: Checkpoint
    snapshot: snapshots.Snapshot


class Testbed:
    """One cluster and its operator. ``close`` must follow ``start_cluster``, even if that fails."""

    __test__ = False  # not for pytest to collect

    def __init__(self, plan: Plan, permissions: set[Permission], warn: Callable[[str], None]) -> None:
        self.permissions = permissions
        self.plan = plan
        self._warn = warn
        self._saved: dict[int, SavedState] = {}
        self._cleanup = contextlib.AsyncExitStack()
        self.host: Host | None = None
        self.operator: Operator

    async def start_cluster(self) -> None:
        options = UpOptions(nodes=0 if self.plan.command else 1)
        options.config.hollow = {"nodes": str(_HOLLOW_NODES), "taint": "false", "probe-delays": "false"}

        def start() -> None:
            self._cluster = temporary.start(options, Progress(quiet=True))
            self._cleanup.push_async_callback(_run_uninterrupted, self._cluster.stop)

        await _run_uninterrupted(start)

    async def set_up(self) -> None:
        """Apply the setup, prepare the operator's surroundings, and remember this state for ``reset``."""
        plan = self.plan
        home = self._cluster.home
        folder = self._cluster.kept.folder / "operator"
        folder.mkdir()
        client = Client(Config.from_kubeconfig(str(home.kubeconfig)), user_agent="mk8s-operator-check")
        await self._cleanup.enter_async_context(client)
        self.observer = Observer(home, client, folder)
        self._cleanup.push_async_callback(self.observer.close)
        await self.observer.start()
        self.user = User(self.observer, plan.namespace, plan.settle)

        certificate = self._serving_certificate()
        try:
            for change in applying(plan.setup.to_apply(certificate, relayed=bool(plan.command))):
                await User(self.observer, plan.namespace, 0).perform(change)
        except StepRefused as error:
            raise CheckError(f"in the setup, {error}") from None
        await self.observer.calm()

        if plan.command:

            def isolate() -> None:
                own_network = not plan.host_network
                self.host = Host(plan.setup, plan.command, folder, own_network=own_network, in_cluster=plan.in_cluster)
                self._cleanup.push_async_callback(self.host.close)

            await _run_uninterrupted(isolate)
            assert self.host
            await self.host.prepare(self.observer, certificate)
            self.operator = self.host.operator
        else:
            await _run_uninterrupted(partial(load_images, home, plan.setup))
            pod = OperatorPod(home, self.observer, plan.setup)
            self.operator = pod
            await pod.prepare()
        await self.observer.calm()
        await self.observer.discover()
        self._snapshot = self.observer.recorder.snapshot()

    def _serving_certificate(self) -> dict[str, bytes]:
        services = [f"{ref.name}.{ref.namespace}.svc" for ref in self.plan.setup.webhook_services()]
        names = ("localhost", "127.0.0.1", *services, *(f"{name}.cluster.local" for name in services))
        proxy = self.observer.proxy
        proxy.pki.ensure(Request("webhook", "webhook", sans=names, server=True))
        files = {"tls.crt": proxy.pki.certificate("webhook"), "tls.key": proxy.pki.key("webhook")}
        return {name: path.read_bytes() for name, path in {**files, "ca.crt": proxy.authority}.items()}

    async def reset(self) -> None:
        """Return to the state after the setup. The operator has stopped."""
        recorder = self.observer.recorder
        for _ in range(_RESTORES):
            await recorder.restore(self._snapshot)
            restored = dict(recorder.objects)
            await self.observer.calm()
            if recorder.objects == restored:
                break
        else:
            changing = {ref.kind for ref, _ in recorder.objects.items() ^ restored.items()}
            self._warn(f"runs are slow, since these keep changing without the operator: {', '.join(sorted(changing))}")
        if self.host:
            await self.host.reset()

    def save(self, step: int, checkpoint: Checkpoint) -> None:
        """Keep the present state, which is that after ``step`` without any fault. An operator's Pod would be in it."""
        if self.host and step and step not in self._saved:
            self._saved[step] = SavedState(step, checkpoint, self.observer.recorder.snapshot())

    async def restore_before(self, step: int) -> SavedState | None:
        """Go from the state after the setup to the last saved one before ``step``, if there is one."""
        earlier = [number for number in self._saved if number < step]
        if not earlier:
            return None
        saved = self._saved[max(earlier)]
        await self.observer.recorder.restore(saved.snapshot)
        await self.observer.calm()  # the controllers replace their Pods
        return saved

    async def close(self) -> None:
        await self._cleanup.aclose()


class Pool:
    """Lends testbeds, and starts another while all are in use, up to ``size``. ``warn`` shows the user a warning."""

    def __init__(self, plan: Plan, size: int, warn: Callable[[str], None]) -> None:
        self.plan = plan
        #: What the runs on all testbeds have needed.
        self.permissions: set[Permission] = set()
        self._warn = cache(warn)  # each only once
        self._size = 1 if plan.host_network else size
        self._all: list[Testbed] = []
        self._idle: list[Testbed] = []
        self._slots = asyncio.Semaphore(1)
        self._starting = asyncio.Lock()

    @contextlib.asynccontextmanager
    async def testbed(self) -> AsyncIterator[Testbed]:
        """Yield a testbed in the state after the setup."""
        testbed = await self._acquire()
        try:
            await testbed.reset()
            yield testbed
        finally:
            self._idle.append(testbed)
            self._slots.release()

    async def run[T](self, work: Callable[[Testbed], Awaitable[T]]) -> T:
        """Do a run on a testbed. Repeat it if the operator chose a random port, and this machine had it in use."""
        taken: set[int] = set()
        while True:
            try:
                async with self.testbed() as testbed:
                    return await work(testbed)
            except PortTaken as error:
                if error.port in taken or len(taken) == _PORT_CHOICES:
                    raise
                taken.add(error.port)

    async def grow(self, count: int) -> None:
        """Start testbeds ahead of their use until there are ``count``. Those that have been used are lent first."""
        while len(self._all) < min(count, self._size):
            self._idle.insert(0, await self._acquire(prefers_new=True))
            self._slots.release()

    async def _acquire(self, *, prefers_new: bool = False) -> Testbed:
        while True:
            await self._slots.acquire()
            try:
                must_start = not self._idle or (prefers_new and len(self._all) < self._size)
                return await self._start() if must_start else self._idle.pop()
            except ClusterError as error:  # its place stays taken
                if len(self._all) == 1:
                    raise
                self._warn(f"going on with fewer clusters, since another did not start: {error}")
            except asyncio.CancelledError:
                self._slots.release()
                raise

    async def _start(self) -> Testbed:
        """Start one more testbed. Once the first is up, open the pool's other slots."""
        testbed = Testbed(self.plan, self.permissions, self._warn)
        self._all.append(testbed)
        async with self._starting:  # ``up`` keeps the ports that it reserves in a global
            await testbed.start_cluster()
        await testbed.set_up()
        if len(self._all) == 1:  # the first shows that the setup is valid, and whether copies can run side by side
            if testbed.host and testbed.host.isolation_problem:
                self._size = 1
                self._warn(
                    f"{testbed.host.isolation_problem}. So one copy of the operator runs at a time, on this machine's "
                    "ports, and without its Deployment's volumes and arguments"
                )
            for _ in range(self._size - 1):
                self._slots.release()
        return testbed

    async def close(self) -> None:
        results = await asyncio.gather(*(testbed.close() for testbed in self._all), return_exceptions=True)
        for error in filter(None, results):
            self._warn(f"cleaning up failed: {error}")


async def _run_uninterrupted[T](work: Callable[[], T]) -> T:
    """Run blocking work in a thread. A cancellation waits for it, so that what it makes can be removed."""
    future = asyncio.ensure_future(asyncio.to_thread(work))
    try:
        return await asyncio.shield(future)
    except asyncio.CancelledError:
        await asyncio.gather(future, return_exceptions=True)
        raise
