"""One priority level: a fixed number of seats, and fair queues for waiting requests. No I/O; the caller passes the
time.

A flow hashes to a few queues and waits in the shortest. Two flows rarely share all their queues, so a flood delays
few other flows (shuffle sharding). The queue that has had the least service goes next (start-time fair queueing:
Goyal, Vin and Cheng, 1996).

Upstream: ``fairqueuing/queueset``.
"""

import hashlib
from collections import deque
from dataclasses import dataclass, field
from typing import Any

#: The assumed duration of a request, in seconds, until the real one is known (upstream's value).
EXPECTED = 0.003
type Flow = tuple[str, str]


class FullError(Exception):
    """No seat is free and the request cannot be queued. The message is upstream's rejection reason."""


@dataclass(frozen=True)
class Limits:
    """The concurrency and queuing limits of a priority level.

    - ``seats``: its concurrency limit, or None if unlimited.
    - ``queues``: the number of queues; with 0, excess requests are rejected at once.
    - ``hand``: how many queues one flow may use (``handSize``).
    - ``length``: the most requests in one queue (``queueLengthLimit``).
    """

    seats: int | None
    queues: int = 0
    hand: int = 0
    length: int = 0


@dataclass(eq=False, slots=True)
class Queue:
    waiting: deque[Ticket] = field(default_factory=deque)
    served: float = 0.0
    """The queue's virtual time in seat-seconds, by which queues are ordered."""


@dataclass(eq=False, slots=True)
class Ticket:
    """One request's claim on the seats (concurrency slots) of a priority level.

    ``began`` is the time at which it was dispatched, or None while it is queued. ``wake`` is a future that the
    caller may store here and resolve on dispatch.
    """

    flow: Flow
    seats: int
    arrived: float
    began: float | None = None
    queue: Queue | None = None
    left: bool = False
    wake: Any = None


class PriorityLevel:
    """A priority level's seats and queues. ``counts`` has the dispatched and rejected requests, by FlowSchema and
    reason.
    """

    def __init__(self, name: str, limits: Limits) -> None:
        self.name = name
        self.taken = 0
        self.executing: dict[Ticket, None] = {}
        self.busy: dict[Queue, None] = {}
        self.counts: dict[tuple[str, str], int] = {}
        self.configure(limits)
        self._virtual_time = 0.0

    def configure(self, limits: Limits) -> None:
        """Apply new limits. Requests that are already waiting stay in their old queues."""
        self.limits = limits
        self.queues = [Queue() for _ in range(limits.queues)]

    @property
    def waiting(self) -> int:
        return sum(len(queue.waiting) for queue in self.busy)

    def counted(self, *outcomes: str) -> int:
        """Return how many requests had one of these outcomes."""
        return sum(count for (_, outcome), count in self.counts.items() if outcome in outcomes)

    def enter(self, flow: Flow, seats: int, now: float) -> Ticket:
        """Seat or queue a request and return its ticket. Raises FullError if it cannot be queued."""
        ticket = Ticket(flow, min(seats, self.limits.seats or 1), now)
        if not self.busy and self._has_room(ticket):
            self._dispatch(ticket, now)
        else:
            self._enqueue(ticket)
        return ticket

    def leave(self, place: Ticket, now: float) -> list[Ticket]:
        """Release a request's seats or remove it from its queue; return the requests dispatched as a result."""
        place.left = True
        if place.began is None:
            self._withdraw(place)
        else:
            self.taken -= place.seats
            del self.executing[place]
            if place.queue is not None:
                place.queue.served += place.seats * (now - place.began - EXPECTED)
        return self._dispatch_waiting(now) if self.busy else []

    def count(self, flow: Flow, what: str) -> None:
        key = (flow[0], what)
        self.counts[key] = self.counts.get(key, 0) + 1

    def _has_room(self, ticket: Ticket) -> bool:
        seats = self.limits.seats
        return seats is None or not self.taken or self.taken + ticket.seats <= seats

    def _dispatch(self, ticket: Ticket, now: float) -> None:
        ticket.began = now
        self.taken += ticket.seats
        self.executing[ticket] = None
        self.count(ticket.flow, "dispatched")

    def _enqueue(self, ticket: Ticket) -> None:
        if not self.queues:
            self.count(ticket.flow, "concurrency-limit")
            raise FullError("concurrency-limit")
        hand = deal(ticket.flow, len(self.queues), self.limits.hand)
        queue = min((self.queues[i] for i in hand), key=lambda q: sum(p.seats for p in q.waiting))
        if len(queue.waiting) >= self.limits.length:
            self.count(ticket.flow, "queue-full")
            raise FullError("queue-full")
        if not queue.waiting:
            queue.served = max(queue.served, self._virtual_time)  # an idle queue accumulates no credit
            self.busy[queue] = None
        ticket.queue = queue
        queue.waiting.append(ticket)

    def _withdraw(self, ticket: Ticket) -> None:
        assert ticket.queue is not None, "a request that was not dispatched is queued"
        ticket.queue.waiting.remove(ticket)
        if not ticket.queue.waiting:
            del self.busy[ticket.queue]

    def _dispatch_waiting(self, now: float) -> list[Ticket]:
        dispatched = []
        while self.busy:
            queue = min(self.busy, key=lambda q: q.served)  # ties go to the longest-waiting queue
            ticket = queue.waiting[0]
            if not self._has_room(ticket):
                break
            queue.waiting.popleft()
            del self.busy[queue]
            if queue.waiting:
                self.busy[queue] = None
            self._virtual_time = max(self._virtual_time, queue.served)
            queue.served += ticket.seats * EXPECTED
            self._dispatch(ticket, now)
            dispatched.append(ticket)
        return dispatched


def deal(flow: Flow, queues: int, hand: int) -> list[int]:
    """Shuffle-shard a flow: deterministically pick ``hand`` distinct queue indexes below ``queues``."""
    entropy = int.from_bytes(hashlib.sha256("\0".join(flow).encode()).digest()[:8], "little")
    deck = list(range(queues))
    dealt = []
    for _ in range(hand):
        entropy, card = divmod(entropy, len(deck))
        dealt.append(deck.pop(card))
    return dealt
