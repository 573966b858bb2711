"""A simulated process: the :class:`World` of one run of a component, with its tasks and sockets.

A crash first closes the process's sockets for good, and only then cancels its tasks. Their clean-up code runs, which
releases real file descriptors, but it can no longer connect, send or listen.
"""

import asyncio
import functools
from collections.abc import Callable, Coroutine, Iterator
from contextvars import Context
from random import Random
from typing import Any, override
from weakref import WeakKeyDictionary

from prometheus_client import CollectorRegistry

from minik8s.etcd_raft import environment
from minik8s.simulation.child import Child
from minik8s.simulation.loop import OWNER, Task, VirtualTimeLoop
from minik8s.simulation.network import Listener, Network, Socket
from minik8s.util.world import ClockListener, World, enter

#: The range of virtual seconds that a function takes in a thread.
_THREAD_SECONDS = (0.0005, 0.01)
#: How long the clean-up code of a crashed process may run before it is cancelled again.
_CLEAN_UP_SECONDS = 10.0


class Loop(VirtualTimeLoop):
    """The virtual-time loop with connections, threads and signals, each on behalf of the calling process."""

    #: The wall-clock time at loop time 0, in seconds since the epoch.
    epoch = 0.0

    @override
    async def create_connection(self, protocol_factory: Any, host: Any = None, port: Any = None, **options: Any) -> Any:
        """Connect over the simulated network. Raises OSError if TLS or an existing socket is asked for."""
        if options.get("ssl") or options.get("sock"):
            raise OSError("the simulated network has neither TLS nor proxies")
        process = current()
        return await process.network.connect(process, protocol_factory, (host, port))

    @override
    async def create_server(self, protocol_factory: Any, host: Any = None, port: Any = None, **options: Any) -> Any:
        """Listen on the simulated network. Raises OSError if TLS is asked for."""
        if options.get("ssl"):
            raise OSError("the simulated network has no TLS")
        listener: Listener = options.get("sock") or current().bind(host, port)
        return listener.accept(protocol_factory)

    @override
    def run_in_executor(self, executor: Any, func: Any, *args: Any) -> asyncio.Future[Any]:  # type: ignore[override]
        """Run a function on the loop itself, after the seeded delay that a thread would have taken."""
        future = self.create_future()

        def call() -> None:
            if not future.cancelled():
                try:
                    future.set_result(func(*args))
                except Exception as error:
                    future.set_exception(error)

        self.call_later(current().random.uniform(*_THREAD_SECONDS), call)
        return future

    @override
    async def subprocess_exec(self, protocol_factory: Any, *command: Any, **options: Any) -> Any:
        """Start a real child process that answers each request in no virtual time. See :mod:`.child`."""
        child = Child(protocol_factory(), command, options.get("env"))
        current().sockets[child] = None  # type: ignore[index]
        return child, child.protocol

    @override
    def add_signal_handler(self, sig: int, callback: Any, *args: Any) -> None:  # type: ignore[override]
        """Register a handler for a signal to the calling simulated process."""
        current().signal_handlers[sig] = functools.partial(callback, *args)


class _Listeners:
    """A weak set of clock listeners that keeps their order."""

    def __init__(self) -> None:
        self._members: WeakKeyDictionary[ClockListener, None] = WeakKeyDictionary()

    def add(self, listener: ClockListener) -> None:
        self._members[listener] = None

    def __iter__(self) -> Iterator[ClockListener]:
        return iter(self._members)


class StoreEnvironment(environment.Environment):
    """A process's clock and random numbers, for the store's code, which cannot import :class:`World`."""

    def __init__(self, process: Process) -> None:
        self._process = process
        self.random = process.random

    @override
    def time(self) -> float:
        """Return the simulated wall-clock time."""
        return self._process.time()

    @override
    def monotonic(self) -> float:
        """Return the virtual time."""
        return self._process.loop.now


class Process(World):
    """One run of a component on the host at ``address``. ``environ`` holds its environment variables."""

    has_private_network = True

    def __init__(self, name: str, address: str, loop: Loop, network: Network, seed: str) -> None:
        self.name = name
        self.address = address
        self.loop = loop
        self.network = network
        self.alive = True
        self.random = Random(seed)
        self.environ: dict[str, str] = {}
        self.tasks: dict[Task, None] = {}
        self.sockets: dict[Socket | Listener, None] = {}
        self.signal_handlers: dict[int, Callable[[], None]] = {}
        self._locals = {}
        self.clock_listeners = _Listeners()  # type: ignore[assignment]
        self._context = Context()
        self._context.run(OWNER.set, self)
        self._context.run(enter, self)
        self._context.run(environment.enter, StoreEnvironment(self))

    @override
    def __str__(self) -> str:
        return self.name

    @override
    def time(self) -> float:
        """Return the simulated wall-clock time."""
        return self.loop.epoch + self.loop.now

    @override
    def monotonic(self) -> float:
        """Return the virtual time."""
        return self.loop.now

    @override
    def urandom(self, size: int) -> bytes:
        """Return seeded bytes."""
        return self.random.randbytes(size)

    @override
    def getenv(self, name: str) -> str:
        """Return a variable of ``environ``."""
        return self.environ.get(name, "")

    @override
    def bind(self, host: str, port: int) -> Any:
        """Bind a port of this process's host, which has only one address."""
        return self.network.bind(self, port)

    @functools.cached_property
    @override
    def metrics_registry(self) -> CollectorRegistry:
        """A Prometheus registry of this process alone."""
        return CollectorRegistry()

    def context(self) -> Context:
        """Return a new context in which code runs as this process."""
        return self._context.copy()

    def spawn(self, work: Coroutine[Any, Any, Any]) -> Task:
        """Start a task in this process."""
        return self.loop.create_task(work, context=self.context())

    def crash(self) -> None:
        """End the process as SIGKILL does: its peers see their connections reset, and nothing more."""
        self.alive = False
        for socket in list(self.sockets):
            socket.abort()
        self.loop.resume(self)
        # Not at once: a task that is cancelled before its first step never awaits its coroutine.
        self.loop.call_soon(self._reap, context=Context())

    def _reap(self) -> None:
        if not self.tasks:
            self.loop.discard_timers(self)
            return
        for task in list(self.tasks):
            task.cancel()
        self.loop.call_later(_CLEAN_UP_SECONDS, self._reap)


def current() -> Process:
    """Return the process of the running code."""
    process: Process = OWNER.get()
    return process
