"""Injects seeded faults: crashes, pauses, partitions, delays, broken connections and lost unsynced writes.

A race needs a fault in the middle of some work, so most faults wait for a component's next write and strike then.
Each seed also draws its own weights for the kinds of fault, since an even mix hides the bugs that need many of one
kind (swarm testing).
"""

import asyncio
import contextlib
import math
import signal
from collections.abc import AsyncIterator, Callable, Sequence
from contextvars import Context
from random import Random

from minik8s.simulation.components import ApiServer, Controllers, Kubelet, Site, StoreMember
from minik8s.simulation.supervisor import Component
from minik8s.simulation.traffic import Request, Traffic

KINDS = ("crash", "pause", "partition", "delay", "reset", "disk")
#: A node is sometimes cut off for up to this long, which is enough for the node controller to notice.
_NODE_OUTAGE_SECONDS = 120.0
_OUTAGE_SECONDS = 20.0
#: The mean distance between two faults, in writes or in seconds, whichever is reached first.
_MEAN_WRITES = 20
_MEAN_IDLE_SECONDS = 30.0
#: With more faults at once, little would work that a further one could disturb.
_MAX_OVERLAP = 3
#: How likely a fault is to hit the component whose write is in flight, and to hit either that or the controllers.
_WRITER_CHANCE = 0.3
_WRITER_OR_CONTROLLERS_CHANCE = 0.5
#: How likely a delay is to hit only watches, and then to include that of pods.
_WATCH_DELAY_CHANCE = 0.75
_POD_WATCH_CHANCE = 0.6


class Faults:
    """The fault injector of one simulation. ``note`` gets a line for the trace at each fault; ``count`` counts them."""

    def __init__(
        self, site: Site, components: Sequence[Component], traffic: Traffic, note: Callable[[str], None]
    ) -> None:
        self.count = 0
        self._loop = site.loop
        self._network = site.network
        self._traffic = traffic
        self.note = note
        self._random = Random(f"{site.seed}/faults")
        self._weights = {kind: self._random.random() ** 2 + 0.05 for kind in KINDS}
        self._components = {component.name: component for component in components}
        self._members = [component for component in components if isinstance(component, StoreMember)]
        #: The function that ends each active fault, by the fault's number and description.
        self._active: dict[tuple[int, str], Callable[[], object]] = {}

    @contextlib.asynccontextmanager
    async def injected(self, kinds: Sequence[str] = KINDS) -> AsyncIterator[None]:
        """Inject faults of the given kinds, which may be none, during the block."""
        task = asyncio.create_task(self._run(kinds) if kinds else asyncio.sleep(0))
        try:
            yield
        finally:
            task.cancel()
            await asyncio.wait([task])
        if not task.cancelled():
            task.result()

    async def _run(self, kinds: Sequence[str]) -> None:
        """Inject faults of the given kinds until cancelled, and then end those that still last."""
        weights = [self._weights[kind] for kind in kinds]
        try:
            while True:
                (kind,) = self._random.choices(kinds, weights)
                request = await self._await_random_write()
                victim = self._choose_victim(request)
                if victim.running and len(self._active) < _MAX_OVERLAP:
                    self.count += 1
                    getattr(self, f"_{kind}")(victim, request)
        finally:
            for member in self._members:
                member.disk.during_sync = None
            for fault in list(self._active):
                self._end(fault)

    async def _await_random_write(self) -> Request | None:
        """Wait for a random one of the next writes, and return it while it is in flight.

        Heartbeats and events do not count. Return None if the cluster is idle for long.
        """
        chosen: asyncio.Future[Request] = self._loop.create_future()
        skip = int(self._random.expovariate(1 / _MEAN_WRITES))
        timeout = self._random.expovariate(1 / _MEAN_IDLE_SECONDS)

        def on_request(request: Request) -> None:
            nonlocal skip
            if request.method != "GET" and not request.is_heartbeat and "/events" not in request.target:
                skip -= 1
                if skip < 0 and not chosen.done():
                    chosen.set_result(request)

        self._traffic.on_request.append(on_request)
        try:
            await asyncio.wait([chosen], timeout=timeout)
        finally:
            self._traffic.on_request.remove(on_request)
        return chosen.result() if chosen.done() else None

    def _choose_victim(self, request: Request | None) -> Component:
        """Pick the writer, the controllers, or a component of any kind."""
        chance = self._random.random()
        if request is not None and chance < _WRITER_CHANCE and request.socket.host.name in self._components:
            return self._components[request.socket.host.name]
        everyone = list(self._components.values())
        kinds = list(dict.fromkeys(map(type, everyone)))
        kind = Controllers if chance < _WRITER_OR_CONTROLLERS_CHANCE else self._random.choice(kinds)
        return self._random.choice([component for component in everyone if type(component) is kind])

    def _begin(self, description: str, max_seconds: float, repair: Callable[[], object]) -> None:
        """Trace a fault, and schedule its end. Short faults are more common than long ones."""
        seconds = max_seconds * math.exp(-4 * self._random.random() ** 2)

        self.note(f"fault {description} for {seconds:.3f} s")
        self._active[self.count, description] = repair
        self._loop.call_later(seconds, self._end, (self.count, description), context=Context())

    def _end(self, fault: tuple[int, str]) -> None:
        if (repair := self._active.pop(fault, None)) is not None:
            repair()

    def _crash(self, victim: Component, request: Request | None) -> None:
        self._begin(f"crash {victim.name}", _OUTAGE_SECONDS, victim.start)
        victim.crash(None)

    def _pause(self, victim: Component, request: Request | None) -> None:
        process = victim.process
        victim.signal(signal.SIGSTOP)
        self._begin(f"pause {victim.name}", _OUTAGE_SECONDS, lambda: self._loop.resume(process))

    def _partition(self, victim: Component, request: Request | None) -> None:
        """Cut the victim off from all other components, or only from the store's members."""
        others = list(self._components.values())
        description = victim.name
        if isinstance(victim, ApiServer | StoreMember) and len(self._members) > 1 and self._random.random() < 0.5:
            # Clients still reach it, so it may serve them stale data.
            others = list(self._members)
            description = f"{victim.name} from the store"
        heal = self._network.partition([victim.address], [other.address for other in others])
        self._begin(
            f"partition {description}", _NODE_OUTAGE_SECONDS if isinstance(victim, Kubelet) else _OUTAGE_SECONDS, heal
        )

    def _delay(self, victim: Component, request: Request | None) -> None:
        """Hold back some of the victim's watches, or slow down all of its traffic."""
        watches = self._traffic.watches(victim.address)
        if watches and self._random.random() < _WATCH_DELAY_CHANCE:
            self._delay_watches(victim, watches)
            return
        slow = self._network.slow
        max_delay = self._random.choice((0.02, 0.2, 2.0))
        slow[victim.address] = max_delay
        self._begin(
            f"delay {victim.name} by up to {max_delay:g} s", _OUTAGE_SECONDS, lambda: slow.pop(victim.address, None)
        )

    def _delay_watches(self, victim: Component, watches: list[Request]) -> None:
        """Hold back the events of some kinds, so that one cache is stale while the others are current."""
        kinds = sorted({_watched_resource(watch) for watch in watches})
        share = self._random.choice((0.0, 0.3))
        held = [
            kind for kind in kinds if self._random.random() < (_POD_WATCH_CHANCE if kind == "pods" else share)
        ] or kinds
        sockets = [watch.socket for watch in watches if _watched_resource(watch) in held]
        for socket in sockets:
            socket.pause_reading()
        names = "all kinds" if held == kinds else ",".join(held)

        def release() -> None:
            for socket in sockets:
                socket.resume_reading()

        self._begin(f"delay {victim.name}'s watches of {names}", _OUTAGE_SECONDS, release)

    def _reset(self, victim: Component, request: Request | None) -> None:
        """Lose the response to the write in flight, or reset all of the victim's connections."""
        if request is not None and self._random.random() < 0.5:
            # The request is already on its way, so it is applied, but its sender never learns that.
            self.note(f"fault lose the response to {request.socket.host.name}'s {request.method} {request.target}")
            request.socket.lose_response()
            return
        self.note(f"fault reset the connections of {victim.name}")
        for socket in list(victim.process.sockets):
            if isinstance(socket, asyncio.Transport):
                socket.reset()

    def _disk(self, victim: Component, request: Request | None) -> None:
        """Slow down a store member's disk, or cut the power of one member or all during its next sync."""
        member = self._random.choice(self._members)
        disk = member.disk
        chance = self._random.random()
        if chance < 0.25:
            disk.sync_seconds = self._random.uniform(0.005, 0.05)
            self._begin(f"slow disk {member.name}", _OUTAGE_SECONDS, lambda: setattr(disk, "sync_seconds", 0.0))
            return
        victims = self._members if chance < 0.5 else [member]

        def cut_power() -> None:
            for target in victims:
                if target.running:
                    self._crash(target, None)

        disk.during_sync = cut_power


def _watched_resource(watch: Request) -> str:
    return watch.target.partition("?")[0].rpartition("/")[2]
