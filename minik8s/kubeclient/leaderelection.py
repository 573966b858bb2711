"""Leader election through a Lease. Upstream: ``client-go/tools/leaderelection``.

The holder of the Lease leads, and renews it. Another candidate takes over only after observing the Lease unchanged
for a whole lease duration on its own clock, so clocks need not agree. A leader that misses the renew deadline stops
before another may start.

The exception is a process started with ``--leader-elect-sole-candidate``. It has no standby, so exiting would only
add a restart to an overloaded machine. It keeps leading past the deadline, and stops when it sees another holder.
"""

import asyncio
import logging
import os
import socket
import uuid
from collections.abc import Awaitable, Callable

from minik8s.apimachinery import v1
from minik8s.apimachinery.meta import now_micro
from minik8s.componentbase.options import LeaderElection
from minik8s.componentbase.retrylog import RetryLog, describe
from minik8s.componentbase.world import current_world
from minik8s.kubeclient.rest import ApiError, Client, ResourceClient
from minik8s.kubeclient.wire import TransportError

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
        self._sole_candidate = sole_candidate
        self._lease: v1.Lease | None = None
        self._observed_at = 0.0
        self.is_leader = False

    async def run(self, lead: Callable[[], Awaitable[None]]) -> None:
        """Wait for the Lease, then run ``lead`` for as long as it is held. Raises :class:`LostLeadership`.

        On cancellation the Lease is given back, so that a successor need not wait for it to expire.
        """
        while not await self._try_acquire_or_renew():
            await asyncio.sleep(self._retry_period * current_world().random.uniform(0.8, 1.2))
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
            for task in (work, renewal):
                task.cancel()
            await asyncio.gather(work, renewal, return_exceptions=True)
            await self._release()

    async def _renew(self) -> None:
        renewed_at = current_world().monotonic()
        while True:
            await asyncio.sleep(self._retry_period)
            remaining = self._renew_deadline - (current_world().monotonic() - renewed_at)
            try:
                async with asyncio.timeout(max(remaining, 0.01)):
                    renewed = await self._try_acquire_or_renew()
            except TimeoutError:
                renewed = False
            if renewed:
                renewed_at = current_world().monotonic()
            elif current_world().monotonic() - renewed_at >= self._renew_deadline:
                raise LostLeadership(f"lease {self._name} not renewed within {self._renew_deadline:g} s")

    async def _renew_until_replaced(self) -> None:
        while True:
            await asyncio.sleep(self._retry_period)
            if not await self._try_acquire_or_renew() and self._lease is None:
                await self._try_acquire_or_renew()  # after a conflict, find out at once who holds it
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
        if self.is_leader and self._lease is not None:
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
        previous = self._lease
        if previous is None or previous["metadata"]["resourceVersion"] != current["metadata"]["resourceVersion"]:
            self._observed_at = current_world().monotonic()
        self._lease = current
        holder = current["spec"].get("holderIdentity")
        duration = current["spec"].get("leaseDurationSeconds") or self._lease_duration
        if holder and holder != self.identity and current_world().monotonic() < self._observed_at + duration:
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
            log.info("lease %s not released: %s", self._name, describe(error))
