"""Leader election through a Lease. Upstream: ``client-go/tools/leaderelection``.

The holder of the Lease leads, and renews it. Another candidate takes over only after observing the Lease unchanged
for a whole lease duration on its own clock, so clocks need not agree. A leader that misses the renew deadline stops
before another may start.

Every renewal is a write to disk, so ours are rarer than upstream's. With the defaults, a leader renews after
4 s, retries every 2 s, and stops 12 s after its last renewal, as upstream's does. A standby watches the Lease, and
polls only while renewals fail to arrive.

The exception is a process started with ``--leader-elect-sole-candidate``. It has no standby, so exiting would only
add a restart to an overloaded machine. It keeps leading past the deadline, and stops when it sees another holder.
It renews after 8 s.
"""

import asyncio
import contextlib
import logging
import os
import socket
import uuid
from collections.abc import Awaitable, Callable

from minik8s.apimachinery import v1
from minik8s.apimachinery.meta import now_micro
from minik8s.componentbase import liveness
from minik8s.componentbase.options import LeaderElection
from minik8s.kubeclient.rest import ApiError, Client, ResourceClient
from minik8s.kubeclient.transport.wire import TransportError
from minik8s.util import wait
from minik8s.util.errors import error_text
from minik8s.util.retrylog import RetryLog
from minik8s.util.world import current_world

log = logging.getLogger(__name__)


#: A stable identity, set by a supervisor that runs one process per name, so that a restarted leader regains its Lease
#: at once.
IDENTITY_VARIABLE = "LEADER_ELECTION_IDENTITY"


class LostLeadership(Exception):
    """The Lease was not renewed in time. The process must stop acting as leader, and should exit."""


async def run_with_leader_election(
    options: LeaderElection, client: Client, lead: Callable[[], Awaitable[None]]
) -> None:
    """Run ``lead`` while holding the Lease, or immediately with ``--leader-elect=false``."""
    if not options.leader_elect:
        await lead()
        return
    # As upstream, on a connection of its own: a renewal must not queue behind a relist or a burst of writes.
    async with client.with_own_pool() as lease_client:
        elector = LeaderElector(
            lease_client,
            options.leader_elect_resource_name,
            namespace=options.leader_elect_resource_namespace,
            lease_duration=options.leader_elect_lease_duration,
            renew_deadline=options.leader_elect_renew_deadline,
            retry_period=options.leader_elect_retry_period,
            sole_candidate=options.leader_elect_sole_candidate,
        )
        await elector.run(lead)


class LeaderElector:
    """A candidate in a leader election.

    Requires ``lease_duration`` > ``renew_deadline`` > ``retry_period``, all in seconds.
    """

    def __init__(
        self,
        client: Client,
        name: str,
        *,
        namespace: str = "kube-system",
        identity: str = "",
        lease_duration: float = 15.0,
        renew_deadline: float = 10.0,
        retry_period: float = 2.0,
        sole_candidate: bool = False,
    ) -> None:
        if not lease_duration > renew_deadline > retry_period > 0:
            raise ValueError("want lease duration > renew deadline > retry period > 0")
        self._leases: ResourceClient[v1.Lease] = client.resource("coordination.k8s.io/v1", "leases")
        self._retries = RetryLog(log, client.config.server)
        self._name = name
        self._namespace = namespace
        unique_identity = f"{socket.gethostname()}_{os.getpid()}_{uuid.uuid4()}"
        self.identity = identity or current_world().getenv(IDENTITY_VARIABLE) or unique_identity
        self._lease_duration = lease_duration
        self._renew_deadline = renew_deadline
        self._retry_period = retry_period
        # Renewals and their deadline both start this much later, so an outage may last just as long.
        self._rest = min(retry_period, (lease_duration - renew_deadline) / 2)
        self._sole_candidate = sole_candidate
        self._may_watch = True
        self._expires_at = 0.0  # when another holder's Lease runs out
        self._lease: v1.Lease | None = None
        self.is_leader = False

    async def run(self, lead: Callable[[], Awaitable[None]]) -> None:
        """Wait for the Lease, then run ``lead`` for as long as it is held. Raises :class:`LostLeadership`.

        On cancellation the Lease is given back, so that a successor need not wait for it to expire.
        """
        while not await self._try_acquire_or_renew():
            await self._stand_by()
        log.info("%s leads %s", self.identity, self._name)
        self.is_leader = True
        work = asyncio.ensure_future(lead())
        renewal = asyncio.ensure_future(self._renew_until_replaced() if self._sole_candidate else self._renew())
        try:
            done, _ = await asyncio.wait({work, renewal}, return_when=asyncio.FIRST_COMPLETED)
            for task in done:
                task.result()
        finally:
            self.is_leader = False
            with liveness.stopping():
                if await wait.cancel(work, renewal):  # no successor may start early while this leader still acts
                    await self._release()

    async def _stand_by(self) -> None:
        """Wait until another attempt to acquire the Lease is worthwhile."""
        world = current_world()
        retry_at = world.monotonic() + self._retry_period * world.random.uniform(0.8, 1.2)
        if self._expires_at > world.monotonic():
            retry_at = min(retry_at, self._expires_at)
            if self._may_watch and self._lease is not None and await self._watch_renewals(self._lease, retry_at):
                return
        await asyncio.sleep(max(0.0, retry_at - world.monotonic()))

    async def _watch_renewals(self, lease: v1.Lease, first_due: float) -> bool:
        """Follow the Lease for as long as its renewals arrive on time. Return whether it has become free.

        Silence proves nothing, since the watch may be broken. Only a read decides that the Lease has expired.
        """
        events = self._leases.watch(
            self._namespace,
            resource_version=lease["metadata"]["resourceVersion"],
            field_selector=f"metadata.name={self._name}",
            bookmarks=False,
        )
        try:
            async with asyncio.timeout(first_due - current_world().monotonic()) as timeout:
                async for event in events:
                    if event.type == "DELETED" or not self._observe(event.object):
                        return True
                    silence = min(1.5 * self._retry_period + self._rest, self._expires_at - current_world().monotonic())
                    timeout.reschedule(asyncio.get_running_loop().time() + silence)
        except (ApiError, TransportError, TimeoutError) as error:
            if isinstance(error, ApiError) and error.code == 403:
                log.info("polling lease %s, since this user may not watch it", self._name)
                self._may_watch = False
        return False

    def _observe(self, lease: v1.Lease) -> bool:
        """Record the Lease's current state, and return whether another candidate still holds it."""
        now = current_world().monotonic()
        if self._lease is None or self._lease["metadata"]["resourceVersion"] != lease["metadata"]["resourceVersion"]:
            self._expires_at = now + (lease["spec"].get("leaseDurationSeconds") or self._lease_duration)
        self._lease = lease
        return lease["spec"].get("holderIdentity") not in (None, "", self.identity) and now < self._expires_at

    async def _renew(self) -> None:
        with contextlib.suppress(TimeoutError):
            while True:
                async with asyncio.timeout(self._rest + self._renew_deadline):
                    await asyncio.sleep(self._rest + self._retry_period)
                    while not await self._try_acquire_or_renew():
                        await asyncio.sleep(self._retry_period)
        raise LostLeadership(f"lease {self._name} not renewed within {self._renew_deadline:g} s")

    async def _renew_until_replaced(self) -> None:
        period = max(self._retry_period, self._renew_deadline - self._retry_period)
        is_renewed = True
        while True:
            await asyncio.sleep(period if is_renewed else self._retry_period)
            is_renewed = await self._try_acquire_or_renew()
            if not is_renewed and self._lease is None:
                is_renewed = await self._try_acquire_or_renew()  # after a conflict, find out at once who holds it
            holder = self._lease["spec"].get("holderIdentity") if self._lease else None
            if holder and holder != self.identity:
                raise LostLeadership(f"lease {self._name} is now held by {holder}")

    async def _try_acquire_or_renew(self) -> bool:
        """Try once to acquire or renew the Lease; return whether we hold it."""
        try:
            return await self._acquire_or_renew()
        except ApiError as error:
            if not (error.conflict or error.already_exists):
                self._retries.failed(f"lease {self._name}", error, logging.WARNING)
            if error.conflict or error.not_found:
                self._lease = None
        except TransportError as error:
            self._retries.failed(f"lease {self._name}", error)
        return False

    async def _acquire_or_renew(self) -> bool:
        if self.is_leader and self._lease is not None and self._lease["spec"].get("holderIdentity") == self.identity:
            # The holder's fast path: no read, the resourceVersion guards the write.
            self._lease = await self._leases.update(self._renewed(self._lease))
            return True
        try:
            current = await self._leases.get(self._name, self._namespace)
        except ApiError as error:
            if not error.not_found:
                raise
            self._lease = await self._leases.create(self._new_lease())
            return True
        if self._observe(current):
            return False
        self._lease = await self._leases.update(self._renewed(current))
        return True

    def _new_lease(self) -> v1.Lease:
        now = now_micro()
        return {
            "apiVersion": "coordination.k8s.io/v1",
            "kind": "Lease",
            "metadata": {"name": self._name, "namespace": self._namespace},
            "spec": {
                "holderIdentity": self.identity,
                "leaseDurationSeconds": max(1, round(self._lease_duration)),
                "acquireTime": now,
                "renewTime": now,
                "leaseTransitions": 0,
            },
        }

    def _renewed(self, lease: v1.Lease) -> v1.Lease:
        spec: v1.LeaseSpec = {**lease["spec"]}
        now = now_micro()
        if spec.get("holderIdentity") != self.identity:
            spec["acquireTime"] = now
            spec["leaseTransitions"] = (spec.get("leaseTransitions") or 0) + 1
        spec["holderIdentity"] = self.identity
        spec["leaseDurationSeconds"] = max(1, round(self._lease_duration))
        spec["renewTime"] = now
        return {**lease, "spec": spec}

    async def _release(self) -> None:
        lease = self._lease
        if lease is None or lease["spec"].get("holderIdentity") != self.identity:
            return
        spec: v1.LeaseSpec = {
            **lease["spec"],
            "holderIdentity": "",
            "leaseDurationSeconds": 1,
            "renewTime": now_micro(),
        }
        try:
            async with asyncio.timeout(2):
                await self._leases.update({**lease, "spec": spec})
        except (ApiError, TransportError, TimeoutError) as error:
            log.info("lease %s not released: %s", self._name, error_text(error))
