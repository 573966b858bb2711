"""Fans container events out to subscribers. Duplicates of an unread event are coalesced."""

import asyncio
from collections.abc import AsyncIterator

from minik8s.kubelet.criapi import ContainerEvent


class _Subscription:
    """One subscriber's unread events, oldest first, keyed so that duplicates collapse."""

    def __init__(self) -> None:
        self.waiting: dict[tuple[str, str, str], ContainerEvent] = {}
        self.arrived = asyncio.Event()
        self.closed = False


class EventHub:
    """Delivers each published container event to every subscriber, in order."""

    def __init__(self) -> None:
        self._subscriptions: list[_Subscription] = []

    def publish(self, sandbox: str, container: str, kind: str) -> None:
        for subscription in self._subscriptions:
            subscription.waiting.setdefault((sandbox, container, kind), ContainerEvent(sandbox, container, kind))
            subscription.arrived.set()

    def subscribe(self) -> AsyncIterator[ContainerEvent]:
        """Return an iterator of the events published from this call on (not from the first ``anext``), until the hub
        closes.
        """
        subscription = _Subscription()
        self._subscriptions.append(subscription)
        return self._deliver(subscription)

    async def _deliver(self, subscription: _Subscription) -> AsyncIterator[ContainerEvent]:
        try:
            while True:
                while subscription.waiting:
                    oldest = next(iter(subscription.waiting))
                    yield subscription.waiting.pop(oldest)
                if subscription.closed:
                    return
                subscription.arrived.clear()
                await subscription.arrived.wait()
        finally:
            self._subscriptions.remove(subscription)

    def close(self) -> None:
        for subscription in self._subscriptions:
            subscription.closed = True
            subscription.arrived.set()
