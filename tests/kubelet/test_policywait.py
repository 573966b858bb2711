"""On a node whose proxy has not started yet, only the pods that a NetworkPolicy selects wait."""

import asyncio
import contextlib
import logging
import uuid

import pytest

from minik8s._policies import gate
from minik8s.kubelet import _policywait
from minik8s.kubelet.component import Kubelet
from minik8s.proxy.policies import _backends, activation

pytestmark = pytest.mark.linux


@pytest.fixture
async def start(node, api_server, tmp_path, monkeypatch, caplog):
    """Return a function that starts the kubelet with the pod network's credential. A policy selects the pod web."""
    name = f"\0{uuid.uuid4()}"  # other tests' nodes have this one's name
    for module in ("minik8s._policies.gate", "minik8s.proxy.policies._gate"):
        monkeypatch.setattr(f"{module}.socket_name", lambda _: name)
    monkeypatch.setattr(gate, "TIMEOUT", 300)
    monkeypatch.setattr(_policywait, "_LIST_SECONDS", 300)
    monkeypatch.setattr(Kubelet, "_new_route_syncer", lambda _: IdleRoutes())
    caplog.set_level(logging.INFO, _policywait.__name__)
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


async def create_waiting_pod(node, caplog, name="web"):
    await node.create(name)
    await node.until("the pod's wait", lambda: f"/{name}: waiting" in caplog.text or node.runtime.find("c", name))
    assert not node.runtime.find("c", name)


async def test_selected_pod_starts_only_once_a_late_proxy_has_written_its_rules(node, start, caplog, monkeypatch):
    is_started_at_each_write = []

    class Backend:
        async def write(self, decisions):
            is_started_at_each_write.append((len(decisions.isolation), bool(node.runtime.find("c", "web"))))

        async def is_intact(self):
            return True

    async def has_rules(family):
        return False

    monkeypatch.setattr(_backends, "BACKENDS", {"fake": _backends.Entry(has_rules, lambda _: Backend())})
    await start()
    await create_waiting_pod(node, caplog)
    await node.create("other")
    await node.running("other")
    assert not node.runtime.find("c", "web")
    async with running(activation.enforce(node.api, node.name, "cbr0", backend="fake")):
        await node.running("web")
    assert next(is_started for pods, is_started in is_started_at_each_write if pods == 2) is False


async def test_proxy_that_enforces_nothing_releases_the_pod(node, start, caplog):
    await start()
    await create_waiting_pod(node, caplog)
    async with running(activation.leave_unenforced(node.name)):
        await node.running("web")


async def test_pod_waits_if_the_policies_cannot_be_listed(node, start, caplog):
    await start(user="nobody")
    await create_waiting_pod(node, caplog, "other")
    assert "cannot list the NetworkPolicies" in caplog.text


async def test_pod_starts_on_a_node_that_never_gets_a_proxy(node, start, monkeypatch):
    monkeypatch.setattr(_policywait, "_PROXY_START_SECONDS", 1.0)
    await start()
    await node.create("web")
    await node.running("web")


async def test_no_pod_waits_under_a_cni_plugin(node, start, tmp_path):
    await start(f"--cni-conf-dir={tmp_path}")
    await node.create("web")
    await node.running("web")
