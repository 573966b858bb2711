"""A new pod waits until the rules cover it, and only while policies exist."""

import asyncio
import uuid
from typing import cast

import pytest

from minik8s.api.policies import gate
from minik8s.kubeclient.informer import Informer
from minik8s.proxy.policies import backends
from minik8s.proxy.policies.enforcer import Enforcer
from minik8s.proxy.policies.gate import Gate
from minik8s.proxy.program import ProgramError
from tests.proxy.policies.chains import Listed
from tests.proxy.policies.cluster import NODE, pod, policy
from tests.waiting import eventually_async

pytestmark = pytest.mark.linux


class Recorder:
    """A back end that only keeps the last decisions."""

    decisions = None
    error = None

    async def write(self, decisions):
        if self.error:
            raise self.error
        self.decisions = decisions

    async def remove(self):
        self.decisions = None


class Proxy:
    def __init__(self, families):
        self.node = uuid.uuid4().hex
        self.policies = Listed()
        self.policies.objects = [policy({})]
        self.gate = Gate(self.node, families, lambda: bool(self.policies.objects))
        informer = cast(Informer, self.policies)
        self.enforcers = [Enforcer(informer, NODE, family=each, backend="fake", gate=self.gate) for each in families]

    async def arrive(self, name, *ips):
        """Return the task in which a kubelet waits, once the gate has read its message."""
        waiting = asyncio.create_task(gate.ask(self.node, f"x/{name}", ips, lambda: True))
        await eventually_async(lambda: self.holds(name), "the kubelet's message")
        return waiting

    def holds(self, name):
        return any(f"x/{name}" in words for words in self.gate._waiting.values())


@pytest.fixture
def recorder(monkeypatch):
    made = Recorder()

    async def has_rules(family):
        return False

    monkeypatch.setattr(backends, "BACKENDS", {"fake": backends.Entry(has_rules, lambda family: made)})
    monkeypatch.setattr(gate, "TIMEOUT", 300)
    return made


@pytest.fixture
async def proxy(recorder):
    made = Proxy((4, 6))
    made.gate.start()
    yield made
    made.gate.stop()


async def test_pod_waits_until_the_rules_of_both_families_have_it(proxy):
    waiting = await proxy.arrive("a", "10.244.0.1", "fd00:0::1")
    obj = pod("x", "a", "10.244.0.1")
    obj["status"]["podIPs"] = [{"ip": "10.244.0.1"}, {"ip": "fd00::1"}]
    for enforcer in proxy.enforcers:
        await enforcer.sync()
        enforcer.pod_changed(obj)
        assert proxy.holds("a")
        await enforcer.sync()
    assert not proxy.holds("a")
    assert await waiting is gate.Answer.COVERED


async def test_pod_does_not_start_under_the_rules_of_its_addresss_last_owner(proxy):
    enforcer = proxy.enforcers[0]
    await proxy.enforcers[1].sync()
    enforcer.pod_changed(pod("x", "old", "10.244.0.1"))
    await enforcer.sync()
    waiting = await proxy.arrive("new", "10.244.0.1")
    enforcer.pod_changed(pod("x", "new", "10.244.0.1"))
    await enforcer.sync()
    assert proxy.holds("new")
    enforcer.pod_deleted(pod("x", "old", "10.244.0.1"))
    await enforcer.sync()
    assert await waiting is gate.Answer.COVERED


async def test_failed_write_releases_no_pod(proxy, recorder):
    waiting = await proxy.arrive("a", "10.244.0.1")
    proxy.enforcers[0].pod_changed(pod("x", "a", "10.244.0.1"))
    recorder.error = ProgramError("refused")
    with pytest.raises(ProgramError):
        await proxy.enforcers[0].sync()
    assert proxy.holds("a")
    waiting.cancel()
    await eventually_async(lambda: not proxy.holds("a"), "the end of the connection")


async def test_no_pod_waits_or_is_published_early_once_the_last_policy_is_gone(proxy):
    waiting = await proxy.arrive("a", "10.244.0.1")
    proxy.policies.objects = []
    await proxy.enforcers[0].sync()
    assert await waiting is gate.Answer.NO_POLICIES
    await gate.ask(proxy.node, "x/b", ["10.244.0.2"], lambda: pytest.fail("published"))


async def test_neither_silence_nor_the_proxys_end_counts_as_an_answer(proxy, monkeypatch):
    waiting = await proxy.arrive("a", "10.244.0.1")
    monkeypatch.setattr(gate, "TIMEOUT", 0.01)
    assert await gate.ask(proxy.node, "x/b", ["10.244.0.2"], lambda: True) is gate.Answer.NONE
    proxy.gate.stop()
    assert await waiting is gate.Answer.NONE


async def test_pod_whose_address_cannot_be_published_waits_until_any_rules_are_written(proxy):
    waiting = asyncio.create_task(gate.ask(proxy.node, "x/a", ["10.244.0.1"], lambda: False))
    await eventually_async(lambda: proxy.holds("a"), "the kubelet's message")
    for enforcer in proxy.enforcers:
        assert proxy.holds("a")
        await enforcer.sync()
    assert await waiting is gate.Answer.COVERED
