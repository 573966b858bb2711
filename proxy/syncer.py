"""Keeps the node's kernel rules in sync with the tracker: the loop that the kernel's modes share.

A partial sync writes only the chains of changed ports. A full sync runs at start, hourly, after a failure and after
the tables were flushed. Upstream: ``syncProxyRules`` in ``pkg/proxy/iptables``.

Unlike upstream, a Service whose rules the kernel refuses is *held back*: it keeps the rules that it had, if any, and
the others go on. It is tried again when it changes, and with each full sync.
"""

import asyncio
import logging
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Iterable, Sequence
from functools import partial

from minik8s.componentbase.tracing import tracehooks
from minik8s.proxy import metrics
from minik8s.proxy.conntrack import stale
from minik8s.proxy.endpoint import Endpoint
from minik8s.proxy.program import ProgramError
from minik8s.proxy.rules import Settings
from minik8s.proxy.service import ServicePort
from minik8s.proxy.sync_runner import MAX_RETRY, run_bounded_frequency
from minik8s.proxy.tracker import ChangeTracker, PortId
from minik8s.util.linux import rulewatch
from minik8s.util.linux.conntrack import Conntrack
from minik8s.util.world import current_world

log = logging.getLogger(__name__)

FULL_SYNC_PERIOD = 3600.0
#: Seconds between looks for any change of the packet filter, after which the rules are checked.
_WATCH_PERIOD = 2.0
#: As upstream, they are checked this often in any case, since iptables-legacy reports no change.
_CANARY_PERIOD = 30.0
#: Seconds between full syncs while a Service is held back.
_HELD_BACK_PERIOD = 300.0


class BaseProxier[Rules](ABC):
    """The sync loop shared by the kernel's modes, for the IP family of ``settings`` and ``tracker``.

    Pass ``open_conntrack`` to manage another network namespace.
    """

    def __init__(
        self, tracker: ChangeTracker, settings: Settings, *, open_conntrack: Callable[[], Conntrack] | None = None
    ) -> None:
        self._tracker = tracker
        self._settings = settings
        self._open_conntrack = open_conntrack or partial(Conntrack, settings.family)
        #: Removes the rules of another mode, which served until ours were written.
        self.retire: Callable[[], Awaitable[None]] | None = None
        #: Called with the key of a Service that is newly held back, and the reason.
        self.on_held_back: Callable[[str, str], None] | None = None
        self._held_back: set[str] = set()
        self._failed_syncs = 0  # consecutive ones
        self._is_half_written = False
        self._rules: dict[PortId, Rules] = {}
        self._by_service: dict[str, list[PortId]] = {}
        self._sync_requested = asyncio.Event()
        self._full = True
        self._last_full_sync = 0.0
        self._pending_since: float | None = None
        self._causes = tracehooks.Causes()
        self.synced = False

    @abstractmethod
    def _port_rules(self, port: ServicePort, endpoints: Sequence[Endpoint]) -> Rules: ...

    @abstractmethod
    async def _write(self, services: set[str], *, full: bool) -> list[PortId]:
        """Regenerate and write the rules of these Services, and return the ids of their ports.

        With ``full``, rely on nothing in the kernel, and write the other Services' rules too.
        """

    @abstractmethod
    async def _alive(self) -> bool:
        """Return whether the written rules still exist, that is, have not been flushed."""

    def trigger(self) -> None:
        """Request a sync because something changed."""
        if self._pending_since is None:
            self._pending_since = current_world().monotonic()
        self._causes.add()
        self._sync_requested.set()

    def trigger_full(self) -> None:
        self._full = True
        self.trigger()

    def set_settings(self, settings: Settings) -> None:
        if settings != self._settings:
            self._settings = settings
            self.trigger_full()

    def unhealthy(self) -> str | None:
        """Return the reason if changes have been pending for too long, or None if the proxy is healthy."""
        since = self._pending_since
        if since is not None and current_world().monotonic() - since > 2 * MAX_RETRY:
            return f"changes have been waiting for {current_world().monotonic() - since:.0f} s"
        return None

    async def run(self) -> None:
        """Sync rules on each trigger and watch for flushed tables, until cancelled."""
        async with asyncio.TaskGroup() as group:
            group.create_task(
                run_bounded_frequency(self._await_trigger, self.sync, self._on_sync_failure), name="services sync"
            )
            group.create_task(self._watch_canary(), name="services canary")

    def _full_sync_period(self) -> float:
        return _HELD_BACK_PERIOD if self._held_back else FULL_SYNC_PERIOD

    async def _await_trigger(self) -> None:
        """Wait for a trigger, or until it is time to write everything again."""
        due = self._last_full_sync + self._full_sync_period() - current_world().monotonic() if self.synced else None
        try:
            async with asyncio.timeout(due):
                await self._sync_requested.wait()
        except TimeoutError:
            self._full = True
        self._sync_requested.clear()

    def _on_sync_failure(self) -> None:
        self._full = True
        self._sync_requested.set()

    async def _watch_canary(self) -> None:
        """Notice when another program has flushed the tables, which also removes our empty canary chains."""
        changes = rulewatch.Changes()
        checked_at = current_world().monotonic()
        while True:
            await asyncio.sleep(_WATCH_PERIOD)
            now = current_world().monotonic()
            if not (self.synced and (changes.occurred() or now - checked_at >= _CANARY_PERIOD)):
                continue
            checked_at = now
            if not await self._alive():
                log.warning("the proxy's rules were flushed: running a full sync")
                self.trigger_full()

    # --- one sync -----------------------------------------------------------------------------------------------

    async def sync(self) -> None:
        full = self._full
        self._full = False  # now, so that a request during the write is not lost
        started = current_world().monotonic()
        pending = self._pending_since
        changed = self._tracker.services() | set(self._by_service) | self._held_back if full else set()
        changed |= self._tracker.take_changes()
        self._pending_since = None
        try:
            with self._causes.resume(None, "syncProxyRules", self._write) as span:
                if span is not None:
                    span.summary = "all Services" if full else ", ".join(sorted(changed))
                ids = await self._write_all_that_can_be(changed, full=full)
        except BaseException:
            self._full = True
            self._failed_syncs += 1
            self._pending_since = pending or started
            raise
        self._failed_syncs = 0
        if full:
            self._last_full_sync = started
        self.synced = True
        metrics.synced(current_world().monotonic() - started, full=full)
        log.debug("%s sync of %d services", "full" if full else "partial", len(changed))
        if any(protocol == "udp" for _, protocol in ids):
            self._forget_stale_flows()
        if (retire := self.retire) is not None:
            self.retire = None
            await retire()

    async def _write_all_that_can_be(self, services: set[str], *, full: bool) -> list[PortId]:
        """Write these Services, and hold back those that are refused. Raises ProgramError if none is to blame."""
        batches = [[key] for key in sorted(services & self._held_back)]
        others = services - self._held_back
        try:
            ids = await self._attempt(others, full=full)
        except ProgramError:
            if not self._failed_syncs or not others:  # most failures pass, and the search may interrupt Services
                raise
            ids = await self._attempt(set())
            batches.append(sorted(others))
        while batches:
            batch = batches.pop()
            try:
                ids += await self._attempt(set(batch))
            except ProgramError as error:
                if middle := len(batch) // 2:
                    batches += [batch[middle:], batch[:middle]]
                else:
                    self._hold_back(batch[0], str(error))
            else:
                self._held_back.difference_update(batch)
        if self._is_half_written:
            await self._attempt(set())
        return ids

    async def _attempt(self, services: set[str], *, full: bool = False) -> list[PortId]:
        """Write these Services. If that fails, the next write has their previous rules."""
        rules = {port_id: self._rules[port_id] for port_id in self._ids(services)}
        by_service = {key: self._by_service[key] for key in services if key in self._by_service}
        try:
            ids = await self._write(services, full=full or self._is_half_written)
        except BaseException:
            for key in services:
                self._remove(key)
            self._rules |= rules
            self._by_service |= by_service
            self._is_half_written = True
            raise
        self._is_half_written = False
        return ids

    def _hold_back(self, key: str, reason: str) -> None:
        if key in self._held_back:
            return
        self._held_back.add(key)
        log.error("the rules of Service %s cannot be written, so it stays as it was: %s", key, reason)
        if self.on_held_back:
            self.on_held_back(key, reason)

    def _ids(self, services: Iterable[str]) -> list[PortId]:
        return [port_id for key in services for port_id in self._by_service.get(key, ())]

    def _remove(self, key: str) -> list[PortId]:
        """Forget a Service's rules, and return the ids of its ports."""
        ids = self._by_service.pop(key, [])
        for port_id in ids:
            self._rules.pop(port_id, None)  # generating them may have failed
        return ids

    def _sorted_rules(self) -> dict[PortId, Rules]:
        """Return all rules in an order that does not depend on that of the events, so that all nodes agree."""
        return dict(sorted(self._rules.items()))

    def _regenerate(self, services: set[str]) -> list[PortId]:
        """Regenerate the rules of these Services and return the ids of their ports, including removed ones."""
        touched: list[PortId] = []
        for key in services:
            touched += self._remove(key)
            for port in self._tracker.ports(key):
                port_id = (port.name, port.protocol)
                self._by_service.setdefault(key, []).append(port_id)
                self._rules[port_id] = self._port_rules(port, self._tracker.endpoints(key, port))
                touched.append(port_id)
        return sorted(set(touched))

    def _forget_stale_flows(self) -> None:
        """Delete the conntrack entries that would keep sending UDP packets to an endpoint that no longer serves."""
        by_address: dict[tuple[str, int], set[tuple[str, int]]] = {}
        by_node_port: dict[int, set[tuple[str, int]]] = {}
        for key in self._tracker.services():
            for port in self._tracker.ports(key):
                if port.protocol != "udp":
                    continue
                serving = {(e.ip, e.port) for e in self._tracker.endpoints(key, port) if e.serving}
                for ip in (port.cluster_ip, *port.external_ips, *port.load_balancer_ips):
                    by_address[ip, port.port] = serving
                if port.node_port:
                    by_node_port[port.node_port] = serving
        try:
            with self._open_conntrack() as table:
                for flow in stale(table.udp_flows(), by_address, by_node_port):
                    table.forget(flow)
        except OSError as error:
            log.warning("stale UDP flows not removed: %s", error)
