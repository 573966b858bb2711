"""Leader election against a store of one Lease with optimistic concurrency, as the API server has it."""

import asyncio
import contextlib
import copy
from typing import Any

import pytest

from minik8s.kubeclient.config.kubeconfig import Config
from minik8s.kubeclient.leaderelection import LeaderElector, LostLeadership
from minik8s.kubeclient.rest import ApiError, WatchEvent
from minik8s.kubeclient.transport.wire import ConnectError
from tests.steady import steady
from tests.waiting import eventually_async


class Leases:
    """A fake Lease client with get, create, update and watch. Setting ``broken`` makes every call fail with a connection
    error.
    """

    def __init__(self) -> None:
        self.lease: dict[str, Any] | None = None
        self.version = 0
        self.broken = False
        self.reads = 0
        self.watches = "work"
        self._stored = asyncio.Event()
        self.config = Config("http://leases.invalid")

    def resource(self, api_version: str, plural: str) -> Leases:
        return self

    def _store(self, lease: dict[str, Any]) -> dict[str, Any]:
        self.version += 1
        self._stored.set()
        self._stored.clear()
        self.lease = copy.deepcopy(lease)
        self.lease["metadata"]["resourceVersion"] = str(self.version)
        return copy.deepcopy(self.lease)

    def _check(self) -> None:
        if self.broken:
            raise ConnectError("refused")

    async def watch(self, namespace: str, *, resource_version: str, **options: Any):
        self._check()
        if self.watches == "are forbidden":
            raise ApiError(403, {"reason": "Forbidden"})
        while True:
            while resource_version == str(self.version) or self.watches == "are silent":
                await self._stored.wait()
            resource_version = str(self.version)
            yield WatchEvent("MODIFIED", copy.deepcopy(self.lease))

    async def get(self, name: str, namespace: str) -> dict[str, Any]:
        self.reads += 1
        self._check()
        if self.lease is None:
            raise ApiError(404, {"reason": "NotFound"})
        return copy.deepcopy(self.lease)

    async def create(self, lease: dict[str, Any]) -> dict[str, Any]:
        self._check()
        if self.lease is not None:
            raise ApiError(409, {"reason": "AlreadyExists"})
        return self._store(lease)

    async def update(self, lease: dict[str, Any]) -> dict[str, Any]:
        self._check()
        assert self.lease is not None
        if lease["metadata"]["resourceVersion"] != self.lease["metadata"]["resourceVersion"]:
            raise ApiError(409, {"reason": "Conflict"})
        return self._store(lease)


def elector(leases: Leases, name: str) -> LeaderElector:
    return LeaderElector(
        leases,  # type: ignore[arg-type]
        "manager",
        identity=name,
        lease_duration=0.6,
        renew_deadline=0.3,
        retry_period=0.05,
    )


class Candidate:
    def __init__(self, leases: Leases, name: str) -> None:
        self.elector = elector(leases, name)
        self.leading = asyncio.Event()
        self.task = asyncio.create_task(self.elector.run(self._lead))

    async def _lead(self) -> None:
        self.leading.set()
        try:
            await asyncio.Event().wait()
        finally:
            self.leading.clear()

    async def stop(self) -> None:
        self.task.cancel()
        await asyncio.gather(self.task, return_exceptions=True)


@pytest.mark.parametrize("watches", ["work", "are forbidden", "are silent"])
@steady
async def test_the_second_candidate_waits_until_the_first_stops(watches: str) -> None:
    leases = Leases()
    leases.watches = watches
    first = Candidate(leases, "a")
    async with asyncio.timeout(5):
        await first.leading.wait()
    second = Candidate(leases, "b")
    await asyncio.sleep(0.8)  # longer than the lease: renewing must keep the second out
    assert first.leading.is_set()
    assert not second.leading.is_set()
    assert leases.version <= 9
    assert (leases.reads < 5) == (watches == "work")
    await first.stop()
    async with asyncio.timeout(0.07):  # a retry period, with its jitter
        await second.leading.wait()
    await second.stop()


@steady
async def test_a_leader_does_not_take_its_lease_back_from_another_holder() -> None:
    leases = Leases()
    first = Candidate(leases, "a")
    await first.leading.wait()
    leases._store({**leases.lease, "spec": {"holderIdentity": "b", "leaseDurationSeconds": 60}})
    with pytest.raises(LostLeadership):
        await asyncio.wait_for(first.task, 0.6)
    assert leases.lease["spec"]["holderIdentity"] == "b"


@steady
async def test_stopping_leader_releases_the_lease() -> None:
    leases = Leases()
    first = Candidate(leases, "a")
    async with asyncio.timeout(5):
        await first.leading.wait()
    await first.stop()
    assert leases.lease is not None
    assert leases.lease["spec"]["holderIdentity"] == ""
    second = Candidate(leases, "b")
    async with asyncio.timeout(5):
        await second.leading.wait()
    assert leases.lease["spec"]["leaseTransitions"] == 1
    await second.stop()


@steady
async def test_a_leader_that_vanished_is_replaced_after_the_lease_ran_out() -> None:
    leases = Leases()
    dead = elector(leases, "dead")
    assert await dead._try_acquire_or_renew()
    second = Candidate(leases, "b")
    await asyncio.sleep(0.99)  # the Lease has whole seconds
    assert not second.leading.is_set()
    async with asyncio.timeout(0.02):
        await second.leading.wait()
    await second.stop()


@steady
async def test_a_leader_that_cannot_renew_stops_leading_before_the_lease_runs_out() -> None:
    leases = Leases()
    first = Candidate(leases, "a")
    async with asyncio.timeout(5):
        await first.leading.wait()
    leases.broken = True
    with pytest.raises(LostLeadership):
        async with asyncio.timeout(0.4):
            await first.task
    assert not first.leading.is_set()


@steady
async def test_candidates_racing_for_a_free_lease_elect_one_leader() -> None:
    leases = Leases()
    candidates = [Candidate(leases, name) for name in "abc"]
    await asyncio.sleep(0.3)
    assert sum(c.leading.is_set() for c in candidates) == 1
    for candidate in candidates:
        await candidate.stop()


def test_renew_deadline_longer_than_the_lease_is_rejected() -> None:
    with pytest.raises(ValueError, match="renew deadline"):
        LeaderElector(Leases(), "x", lease_duration=5, renew_deadline=10)  # type: ignore[arg-type]


@steady
async def test_a_supervised_process_that_was_killed_takes_its_own_lease_back_at_once(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    leases = Leases()
    monkeypatch.setenv("LEADER_ELECTION_IDENTITY", "host_controllers_demo")
    killed = Candidate(leases, "")
    async with asyncio.timeout(5):
        await killed.leading.wait()
    leases.broken = True  # what kill -9 looks like from the store: nothing is given back
    await killed.stop()
    leases.broken = False
    assert leases.lease is not None
    assert leases.lease["spec"]["holderIdentity"] == "host_controllers_demo"
    restarted = Candidate(leases, "")
    async with asyncio.timeout(0.5):  # the lease lasts 0.6 s
        await restarted.leading.wait()
    await restarted.stop()


@steady
async def test_a_sole_candidate_leads_through_an_outage_until_it_sees_another_holder() -> None:
    leases = Leases()
    only = Candidate(leases, "a")
    only.elector._sole_candidate = True
    async with asyncio.timeout(30):
        await only.leading.wait()
        leases.broken = True
        done, _ = await asyncio.wait({only.task}, timeout=1)  # three renew deadlines
        assert not done
        leases.broken, version = False, leases.version
        await eventually_async(lambda: leases.version != version)
        assert leases.lease
        leases._store({**leases.lease, "spec": {"holderIdentity": "b", "leaseDurationSeconds": 60}})
        with pytest.raises(LostLeadership, match="now held by b"):
            await only.task


@steady
async def test_a_leader_whose_work_ignores_the_cancellation_ends_and_keeps_the_lease() -> None:
    leases = Leases()
    leading = asyncio.Event()

    async def lead() -> None:
        leading.set()
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.Event().wait()
        await asyncio.Event().wait()

    task = asyncio.create_task(elector(leases, "a").run(lead))
    await leading.wait()
    task.cancel()
    await asyncio.wait([task], timeout=60)
    assert task.cancelled()
    assert leases.lease["spec"]["holderIdentity"] == "a"
