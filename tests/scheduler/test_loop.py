"""The scheduling loop against a fake API server that records writes and delivers watch events."""

import asyncio
import copy
import functools
import random
import time
from collections.abc import AsyncIterator
from typing import Any

import pytest

from minik8s.apimachinery.meta import Object
from minik8s.kubeclient import ApiError, Client, Config, TransportError
from minik8s.scheduler.algorithm import Algorithm
from minik8s.scheduler.backend.cache import Cache
from minik8s.scheduler.backend.nominator import Nominator
from minik8s.scheduler.backend.queue import SchedulingQueue
from minik8s.scheduler.eventhandlers import EventHandlers
from minik8s.scheduler.framework.pod import PodInfo
from minik8s.scheduler.loop import SchedulingLoop
from minik8s.scheduler.plugins import default_plugins
from minik8s.scheduler.volumes import Storage
from tests.holding import leaked
from tests.scheduler.objects import node, pod
from tests.waiting import eventually_async


class Server:
    """A fake API server that stores pods and calls the event handlers as informers would."""

    def __init__(self) -> None:
        self.pods: dict[str, Object] = {}
        self.handlers: EventHandlers
        self.failures: list[Exception] = []
        self.reports: list[tuple[str, str, str]] = []
        self.events: list[tuple[str, str, str]] = []
        self.sources: dict[str, str] = {}
        self.bindings_under_way = self.most_bindings = 0

    def create(self, obj: Object) -> None:
        self.pods[obj["metadata"]["uid"]] = obj
        self.handlers.pod_added(obj)

    def delete(self, name: str) -> None:
        self.handlers.pod_deleted(self.pods.pop(f"uid-{name}"))

    def change(self, uid: str, change: Any) -> None:
        old = self.pods[uid]
        new = self.pods[uid] = copy.deepcopy(old)
        change(new)
        self.handlers.pod_updated(old, new)

    def place(self, name: str) -> str:
        return self.pods[f"uid-{name}"]["spec"].get("nodeName", "")

    # What the loop writes.

    async def bind(self, info: PodInfo, node_name: str) -> None:
        self.bindings_under_way += 1
        self.most_bindings = max(self.most_bindings, self.bindings_under_way)
        await asyncio.sleep(0)
        self.bindings_under_way -= 1
        if self.failures:
            raise self.failures.pop(0)
        self.change(info.uid, lambda p: p["spec"].update(nodeName=node_name))

    async def report_unscheduled(
        self, info: PodInfo, reason: str, message: str, nominated_node: str | None = None
    ) -> None:
        self.reports.append((info.name, reason, message))
        if nominated_node is not None:
            self.change(info.uid, lambda p: p["status"].update(nominatedNodeName=nominated_node))

    async def clear_nomination(self, info: PodInfo) -> None:
        self.change(info.uid, lambda p: p["status"].pop("nominatedNodeName", None))

    async def evict(self, victim: PodInfo) -> bool:
        await asyncio.sleep(0)
        self.delete(victim.name)
        return True

    def event(self, obj: Object, type_: str, reason: str, message: str, annotations=None, component="") -> None:
        self.events.append((obj["metadata"]["name"], reason, message))
        self.sources[reason] = component


until = functools.partial(eventually_async, interval=0.001)


@pytest.fixture
async def server() -> AsyncIterator[Server]:
    made = Server()
    cache, nominator, plugins = Cache(), Nominator(), default_plugins()
    queue = SchedulingQueue(plugins, time.monotonic, on_change=lambda: loop.wake())
    rng = random.Random(1)
    algorithm = Algorithm(cache, plugins, nominator, rng=rng)
    loop = SchedulingLoop(cache, queue, lambda pod: algorithm, nominator, made, made, budgets=list, rng=rng)  # type: ignore[arg-type]
    made.handlers = EventHandlers(
        cache, queue, nominator, {"default-scheduler", "second"}, [Storage(Client(Config("https://nowhere")))]
    )
    running = asyncio.ensure_future(loop.run())
    yield made
    running.cancel()
    await asyncio.gather(running, return_exceptions=True)


ONE_CPU = {"requests": {"cpu": "1"}}


async def test_new_pod_is_bound_and_a_scheduled_event_names_the_node(server: Server) -> None:
    server.handlers.node_changed(node("a"))
    server.create(pod("web"))
    await until(lambda: server.place("web"), "the pod is bound")
    assert server.events == [("web", "Scheduled", "Successfully assigned default/web to a")]


async def test_events_name_the_profile_of_their_pod(server: Server) -> None:
    server.create(pod("web", schedulerName="second"))
    await until(lambda: server.sources, "the pod fits nowhere")
    server.handlers.node_changed(node("a"))
    await until(lambda: "Scheduled" in server.sources, "the pod is bound")
    assert server.sources == {"FailedScheduling": "second", "Scheduled": "second"}


async def test_many_pods_are_bound_with_limited_concurrency_and_no_overcommit(server: Server) -> None:
    for number in range(20):
        server.handlers.node_changed(node(f"n{number}", cpu="5"))
    for number in range(100):
        server.create(pod(f"p{number}", **ONE_CPU))
    await until(lambda: all(server.place(f"p{n}") for n in range(100)), "all pods are bound")
    places = [server.place(f"p{n}") for n in range(100)]
    assert {places.count(name) for name in places} == {5}
    assert 1 < server.most_bindings <= 32


async def test_pods_of_other_schedulers_are_left_alone(server: Server) -> None:
    server.handlers.node_changed(node("a"))
    server.create(pod("theirs", schedulerName="mine"))
    server.create(pod("ours"))
    await until(lambda: server.place("ours"), "our pod is bound")
    assert not server.place("theirs")


async def test_unschedulable_pod_is_reported_and_bound_when_a_node_is_added(server: Server) -> None:
    server.handlers.node_changed(node("small", cpu="1"))
    server.create(pod("big", requests={"cpu": "2"}))
    await until(lambda: server.reports, "the refusal is reported")
    message = (
        "0/1 nodes are available: 1 Insufficient cpu. "
        "preemption: 0/1 nodes are available: 1 Preemption is not helpful for scheduling."
    )
    assert server.reports == [("big", "Unschedulable", message)]
    assert server.events == [("big", "FailedScheduling", message)]
    server.handlers.node_changed(node("large"))
    await until(lambda: server.place("big") == "large", "the pod is bound to the new node")


async def test_pending_pod_is_bound_when_resources_are_freed(server: Server) -> None:
    server.handlers.node_changed(node("a", cpu="1"))
    server.create(pod("first", **ONE_CPU))
    await until(lambda: server.place("first"), "the first pod is bound")
    server.create(pod("second", **ONE_CPU))
    await until(lambda: server.reports, "the second pod waits")
    server.delete("first")
    await until(lambda: server.place("second"), "the second pod is bound")


async def test_failed_binding_forgets_the_assumed_pod_and_is_retried(server: Server) -> None:
    server.failures = [TransportError("connection refused")]
    server.handlers.node_changed(node("a", cpu="1"))
    server.create(pod("web", **ONE_CPU))
    await until(lambda: server.place("web"), "the pod is bound by the second try")
    assert ("web", "SchedulerError", "binding rejected: connection refused") in server.reports


async def test_a_pod_that_is_gone_when_it_is_bound_is_forgotten(server: Server) -> None:
    server.failures = [ApiError(404, {"reason": "NotFound", "message": "pods not found"})]
    server.handlers.node_changed(node("a", cpu="1"))
    server.create(pod("gone", **ONE_CPU))
    await until(lambda: not server.failures, "the binding was tried")
    server.create(pod("next", **ONE_CPU))
    await until(lambda: server.place("next"), "its place is free")
    assert server.reports == []


async def test_higher_priority_pod_preempts_a_lower_priority_one(server: Server) -> None:
    server.handlers.node_changed(node("a", cpu="1"))
    server.create(pod("lesser", priority=1, **ONE_CPU))
    await until(lambda: server.place("lesser"), "the lesser pod is bound")
    server.create(pod("vip", priority=100, **ONE_CPU))
    await until(lambda: server.place("vip") == "a", "the important pod is bound")
    assert "uid-lesser" not in server.pods
    assert ("lesser", "Preempted", "Preempted by pod uid-vip on node a") in server.events
    assert ("vip", "Unschedulable", "0/1 nodes are available: 1 Insufficient cpu.") in server.reports


async def test_a_pod_deleted_before_its_turn_is_not_bound(server: Server) -> None:
    server.create(pod("brief"))
    await until(lambda: server.reports, "there is no node yet")
    server.delete("brief")
    server.handlers.node_changed(node("a"))
    server.create(pod("other"))
    await until(lambda: server.place("other"), "the other pod is bound")
    assert [name for name, reason, _ in server.events if reason == "Scheduled"] == ["other"]


async def test_a_gated_pod_waits_until_its_gates_are_gone(server: Server) -> None:
    server.handlers.node_changed(node("a"))
    server.create(pod("gated", schedulingGates=[{"name": "x"}]))
    server.create(pod("free"))
    await until(lambda: server.place("free"), "the free pod is bound")
    assert not server.place("gated")
    server.change("uid-gated", lambda p: p["spec"].pop("schedulingGates"))
    await until(lambda: server.place("gated"), "the pod is bound")


async def test_uncordoning_a_node_lets_waiting_pods_in(server: Server) -> None:
    server.handlers.node_changed(node("a", unschedulable=True))
    server.create(pod("web"))
    await until(lambda: server.reports, "the pod waits")
    server.handlers.node_changed(node("a"))
    await until(lambda: server.place("web"), "the pod is bound")


async def test_exception_while_scheduling_one_pod_does_not_block_others(server: Server) -> None:
    server.handlers.node_changed(node("a"))
    server.create(pod("broken", topologySpreadConstraints=[{"whenUnsatisfiable": "DoNotSchedule"}]))
    server.create(pod("fine"))
    await until(lambda: server.place("fine"), "the other pod is bound")
    assert ("broken", "SchedulerError") in [(name, reason) for name, reason, _ in server.reports]


async def test_scheduler_retains_nothing_of_deleted_pods(server: Server) -> None:
    server.handlers.node_changed(node("a", cpu="100"))

    async def round_of_pods(letter: str) -> None:
        names = [f"{letter}{number}" for number in range(50)]
        for name in names:
            server.create(pod(name, **ONE_CPU))
        server.create(pod("huge", requests={"cpu": "101"}))  # waits for a node that never comes
        await until(lambda: all(map(server.place, names)) and server.reports, "the pods are bound, or refused")
        for name in (*names, "huge"):
            server.delete(name)
        server.reports.clear()

    assert not await leaked(round_of_pods, 50, server.handlers, apart=(server,))
