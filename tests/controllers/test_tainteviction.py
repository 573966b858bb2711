"""When the taint eviction controllers evict."""

from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from minik8s.controllers.devicetaints import DeviceTaintEvictionController
from minik8s.controllers.tainteviction import TaintEvictionController


async def test_each_taint_without_a_time_is_tolerated_from_when_it_appeared(monkeypatch) -> None:
    tolerations = [{"key": "old", "operator": "Exists"}, {"key": "new", "operator": "Exists", "tolerationSeconds": 60}]
    pod = {"metadata": {"name": "p", "namespace": "n"}, "spec": {"nodeName": "a", "tolerations": tolerations}}
    taints = [{"key": "old", "effect": "NoExecute"}]
    controller = TaintEvictionController(Mock())
    controller.pods = SimpleNamespace(get=lambda key: pod)
    controller.nodes = SimpleNamespace(get=lambda name: {"metadata": {"name": name}, "spec": {"taints": taints}})
    controller._evict = AsyncMock()

    async def is_evicted_at(now: float) -> bool:
        controller.clock = lambda: now
        await controller.reconcile("n/p")
        return controller._evict.called

    assert not await is_evicted_at(1000)
    taints.append({"key": "new", "effect": "NoExecute"})
    assert not await is_evicted_at(2000)
    monkeypatch.setattr("minik8s.util.world.MACHINE.clock_steps", lambda: 5000)  # which counts for nothing
    assert [await is_evicted_at(now) for now in (7000, 7059, 7060)] == [False, False, True]


@pytest.mark.parametrize("step", [5000, -500])
async def test_a_step_of_the_clock_does_not_change_a_devices_toleration(monkeypatch, step) -> None:
    controller = DeviceTaintEvictionController(Mock())
    controller.pods = {"n/p": {"metadata": {}, "spec": {"nodeName": "a"}, "status": {}}}
    controller._allocated_devices = lambda _: [{"tolerations": [{"operator": "Exists", "tolerationSeconds": 60}]}]
    controller._taints = lambda _: [{"key": "broken", "effect": "NoExecute", "timeAdded": "1970-01-01T00:10:00Z"}]
    controller._evict = AsyncMock()
    for age, stepped in ((10, 0), (59, step), (60, step)):
        monkeypatch.setattr("minik8s.util.world.MACHINE.clock_steps", Mock(return_value=stepped))
        controller.clock = Mock(return_value=600 + age + stepped)
        await controller.reconcile("n/p")
        assert controller._evict.called == (age == 60)


@pytest.mark.parametrize(("effect", "is_examined"), [("NoExecute", True), ("NoSchedule", False)])
def test_a_pod_that_arrives_on_a_tainted_node_is_examined(effect, is_examined) -> None:
    controller = TaintEvictionController(Mock())
    controller.nodes = {"a": {"spec": {"taints": [{"key": "broken", "effect": effect}]}}}
    controller.queue = set()
    controller._pod_added({"metadata": {"name": "p", "namespace": "n"}, "spec": {"nodeName": "a"}})
    assert ("n/p" in controller.queue) == is_examined


async def test_a_toleration_period_goes_on_when_one_taint_replaces_another() -> None:
    tolerations = [{"operator": "Exists", "tolerationSeconds": 60}]
    pod = {"metadata": {"name": "p", "namespace": "n"}, "spec": {"nodeName": "a", "tolerations": tolerations}}
    controller = TaintEvictionController(Mock())
    controller.pods = {"n/p": pod}
    controller._evict = AsyncMock()
    for now, key in ((1000, "not-ready"), (1059, "unreachable"), (1060, "not-ready")):
        controller.nodes = {"a": {"spec": {"taints": [{"key": key, "effect": "NoExecute"}]}}}
        controller.clock = Mock(return_value=now)
        await controller.reconcile("n/p")
        assert controller._evict.called == (now == 1060)
