"""ReadIndex: linearizable reads without a log entry (thesis 6.4).

The leader records its commit index and confirms its leadership with a heartbeat quorum. A member may serve the read
once it has applied that index. Confirming a request also confirms all earlier ones.
"""

from dataclasses import dataclass, field

from minik8s.etcd_raft.raft.messages import Message


@dataclass(slots=True)
class ReadState:
    """The answer to a ReadIndex request: the read ``context`` may be served once entry ``index`` is applied."""

    index: int
    context: bytes


@dataclass(slots=True)
class _Pending:
    request: Message
    index: int
    acks: set[int] = field(default_factory=set)


class ReadOnly:
    """The leader's pending ReadIndex requests, by context, oldest first."""

    def __init__(self) -> None:
        self._pending: dict[bytes, _Pending] = {}

    def add(self, index: int, request: Message, own: int) -> None:
        self._pending.setdefault(request.context, _Pending(request, index, {own}))

    def acknowledge(self, sender: int, context: bytes) -> set[int]:
        """Record a member's heartbeat acknowledgement. Return all members that have acknowledged the request."""
        pending = self._pending.get(context)
        if pending is None:
            return set()
        pending.acks.add(sender)
        return pending.acks

    def advance(self, context: bytes) -> list[tuple[Message, int]]:
        """Remove the ReadIndex request identified by ``context``, which a quorum has confirmed, and all older ones.

        Return each of them with the commit index recorded for it, oldest first.
        """
        if context not in self._pending:
            return []
        confirmed: list[tuple[Message, int]] = []
        for key in list(self._pending):
            pending = self._pending.pop(key)
            confirmed.append((pending.request, pending.index))
            if key == context:
                break
        return confirmed

    def last_context(self) -> bytes:
        return next(reversed(self._pending)) if self._pending else b""

    def __len__(self) -> int:
        return len(self._pending)
