"""A member sleeps through ticks, and still acts on time. A tick is a second of a clock that the test moves."""

import math
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from minik8s.etcd_raft.raft.core import Role
from minik8s.etcd_raft.raft.messages import Message, MessageType
from minik8s.etcd_raft.server import ticker
from tests.etcd_raft.raft.network import Network, member


class Loop:
    """Drives one member's ticker, as the Raft loop does."""

    def __init__(self, raft, monkeypatch):
        monkeypatch.setattr(ticker, "asyncio", SimpleNamespace(get_running_loop=lambda: self))
        self.ticker = ticker.Ticker(raft, 1.0, lambda: self.wakes.append(self.now))
        self.raft = raft
        self.now = 0.0
        self.wakes = []

    def time(self):
        return self.now

    def call_later(self, delay, callback):
        self.due = self.now + delay
        self.callback = callback
        return Mock()

    def run_until(self, end, lease_expiry=math.inf):
        self.ticker.schedule(self.now, lease_expiry)
        while self.due <= end:
            self.now = max(self.now, self.due)
            self.callback()
            self.ticker.tick()
            self.ticker.schedule(self.now, lease_expiry)
        self.now = end

    def hear_leader(self):
        self.raft.step(Message(MessageType.HEARTBEAT, to=1, sender=2, term=2))
        self.ticker.heard_leader()


@pytest.fixture
def follower(monkeypatch):
    loop = Loop(member(1, [1, 2, 3]).raft, monkeypatch)
    loop.hear_leader()
    return loop


def leader(size, monkeypatch):
    ids = list(range(1, size + 1))
    network = Network(*(member(id, ids, check_quorum=True) for id in ids))
    network.elect(1)
    return Loop(network.nodes[1].raft, monkeypatch)


@pytest.mark.parametrize("last_heard", [0.5, 2.5, 4.5, 7.5])
def test_follower_campaigns_at_the_tick_of_its_election_timeout(follower, last_heard):
    follower.run_until(last_heard)
    follower.hear_leader()
    follower.raft.election_timeout = 10
    follower.run_until(last_heard + 9)
    assert follower.raft.role == Role.FOLLOWER
    assert len(follower.wakes) <= 4
    follower.run_until(last_heard + 10)
    assert follower.raft.role != Role.FOLLOWER


def test_follower_that_was_paused_does_not_campaign_at_once(follower):
    follower.run_until(6)
    follower.now = 100
    follower.run_until(100)
    assert follower.raft.leader == 2


def test_follower_that_loses_its_leader_ticks_again_in_its_own_phase(follower):
    follower.run_until(0.25)
    follower.raft.step(Message(MessageType.UNREACHABLE, sender=2))
    follower.run_until(3)
    assert follower.wakes == [1, 2, 3]
    assert follower.raft.role != Role.FOLLOWER


def test_leader_at_rest_sends_every_third_heartbeat_and_still_checks_its_quorum(monkeypatch):
    loop = leader(3, monkeypatch)
    loop.run_until(9)
    assert [message.type for message in loop.raft.messages if message.to == 2] == [MessageType.HEARTBEAT] * 3
    loop.run_until(21)
    assert loop.raft.role == Role.FOLLOWER


def test_only_member_wakes_for_a_lease_that_was_granted_while_it_slept(monkeypatch):
    loop = leader(1, monkeypatch)
    loop.run_until(100.5)
    loop.run_until(131, lease_expiry=130.5)
    assert loop.wakes == [101, 131]
