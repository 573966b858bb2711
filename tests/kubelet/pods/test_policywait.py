"""A pod that a NetworkPolicy selects waits for the rules, however long that takes. No other pod needs the proxy."""

import asyncio
import contextlib
import uuid

import pytest

from minik8s.api.policies import gate
from minik8s.kubelet.component import Kubelet
from minik8s.kubelet.pods import policywait
from minik8s.proxy.policies import activation, backends
from minik8s.proxy.policies.gate import Gate

pytestmark = pytest.mark.linux


@pytest.fixture
async def start(node, api_server, tmp_path, monkeypatch):
    """Return a function that starts the kubelet with the pod network's credential. A policy selects the pod web."""
    name = f"\0{uuid.uuid4()}"  # other tests' nodes have this one's name
    for module in ("minik8s.api.policies.gate", "minik8s.proxy.policies.gate"):
        monkeypatch.setattr(f"{module}.socket_name", lambda _: name)
    monkeypatch.setattr(gate, "TIMEOUT", 300)
    monkeypatch.setattr(policywait, "_EVENT_SECONDS", 0.001)
    monkeypatch.setattr(Kubelet, "_new_route_syncer", lambda _: IdleRoutes())
    policy = {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": {"name": "deny", "namespace": node.namespace},
        "spec": {"podSelector": {"matchLabels": {"app": "web"}}},
    }
    await node.api.resource("networking.k8s.io/v1", "networkpolicies").create(policy)

    async def start_kubelet(*flags, user="system:kube-proxy"):
        api_server.write_kubeconfig(tmp_path / "network.conf", f"{node.name}-network", user)
        await node.start(*flags)

    return start_kubelet


class IdleRoutes:
    async def run(self):
        await asyncio.Event().wait()


@contextlib.asynccontextmanager
async def running(coroutine):
    task = asyncio.create_task(coroutine)
    try:
        yield
    finally:
        task.cancel()
        await asyncio.wait([task])


async def create_waiting_pod(node, name="web", cause="NetworkPolicy deny selects this pod"):
    await node.create(name)

    async def has_event():
        events = (await node.api.resource("v1", "events").list(node.namespace))["items"]
        return any(cause in event["message"] for event in events) or node.runtime.find("c", name)

    await node.until("the pod's wait", has_event)
    assert not node.runtime.find("c", name)


async def test_selected_pod_starts_only_once_a_late_proxy_has_written_its_rules(node, start, monkeypatch):
    is_started_at_each_write = []

    class Backend:
        async def write(self, decisions):
            is_started_at_each_write.append((len(decisions.isolation), bool(node.runtime.find("c", "web"))))

        async def is_intact(self):
            return True

    async def has_rules(family):
        return False

    monkeypatch.setattr(backends, "BACKENDS", {"fake": backends.Entry(has_rules, lambda _: Backend())})
    await start()
    await create_waiting_pod(node)
    await node.create("other")
    await node.running("other")
    assert not node.runtime.find("c", "web")
    async with running(activation.enforce(node.api, node.name, "cbr0", backend="fake")):
        await node.running("web")
    assert next(is_started for pods, is_started in is_started_at_each_write if pods == 2) is False


async def test_waiting_pod_starts_when_its_policy_is_deleted(node, start):
    await start()
    await create_waiting_pod(node)
    await node.api.resource("networking.k8s.io/v1", "networkpolicies").delete("deny", node.namespace)
    await node.running("web")


async def test_pod_waits_if_the_policies_cannot_be_listed(node, start):
    await start(user="nobody")
    await create_waiting_pod(node, "other", "has read the NetworkPolicies yet")


async def test_selected_pod_waits_for_a_proxy_that_has_not_seen_the_policy(node, start):
    with gate.announce_proxy(node.name):
        await start()
        await node.create("other")
        await node.running("other")
        await create_waiting_pod(node)


async def test_selected_pod_outwaits_a_proxy_that_cannot_write_its_rules(node, start, monkeypatch):
    monkeypatch.setattr(gate, "TIMEOUT", 0.01)
    silent = Gate(node.name, [4], lambda: True)
    silent.start()
    try:
        await start()
        await create_waiting_pod(node)
    finally:
        silent.stop()


async def test_no_pod_waits_where_policies_are_switched_off(node, start):
    await start("--network-policies-enforced=false")
    await node.create("web")
    await node.running("web")


async def test_no_pod_waits_under_a_cni_plugin(node, start, tmp_path):
    await start(f"--cni-conf-dir={tmp_path}")
    await node.create("web")
    await node.running("web")
