"""An informer of many objects lists in pages, yields while it fills, shares memory, and finds objects by label."""

import asyncio
import copy

import orjson

from minik8s.apimachinery.selectors import parse_labels
from minik8s.controllers.options import read
from minik8s.kubeclient import Controller, Informer, labelindex
from minik8s.kubeclient.leaderelection import run_with_leader_election
from minik8s.kubeclient.sharing import Deduplicator
from minik8s.kubeclient.transport.http import MAX_IN_FLIGHT
from tests.holding import held
from tests.kubeclient.apiserver import answer, serving, status, stream
from tests.waiting import eventually_async


def pod(number, **labels):
    metadata = {"name": f"p{number}", "namespace": "d", "uid": f"u{number}", "resourceVersion": "1", "labels": labels}
    containers = [{"name": f"c{n}", "image": "web", "env": [{"name": "A", "value": "b"}]} for n in range(5)]
    spec = {"nodeName": f"n{number}", "containers": containers, "priority": [0, False][number % 2]}
    return orjson.loads(orjson.dumps({"kind": "Pod", "metadata": metadata, "spec": spec}))


def filled(objects):
    informer = Informer(None)
    informer._replace({f"d/{obj['metadata']['name']}": obj for obj in objects})
    return informer


async def longest_slice(progress, done):
    """Return the most by which `progress()` advances in one turn of the event loop."""
    longest = 0
    while not done():
        before = progress()
        await asyncio.sleep(0)
        longest = max(longest, progress() - before)
    return longest


async def test_a_list_comes_in_pages_and_reaches_the_handlers_in_slices():
    pages, added = [], []

    async def handle(request):
        if "watch" in request.query_params:
            return stream(then_hang=True)
        first, limit = int(request.query_params.get("continue", 0)), int(request.query_params["limit"])
        pages.append(request.query_params.get("resourceVersion"))
        metadata = {"resourceVersion": "5", "continue": str(first + limit) if first + limit < 1200 else ""}
        items = [pod(number) for number in range(first, min(first + limit, 1200))]
        return answer({"apiVersion": "v1", "kind": "PodList", "metadata": metadata, "items": items})

    async with serving(handle) as client, asyncio.timeout(60):
        informer = Informer(client.resource("v1", "pods"))
        informer.on(added.append)
        running = asyncio.create_task(informer.run())
        assert await longest_slice(lambda: len(added), lambda: informer.has_synced) == 200
        running.cancel()
        await asyncio.gather(running, return_exceptions=True)
    assert (pages, len(added), informer.count()) == ([None] * 3, 1200, 1200)


async def test_a_long_queue_of_keys_that_need_no_write_does_not_block_the_loop():
    done = []

    async def reconcile(key):
        done.append(key)

    controller = Controller("test", reconcile, workers=2)
    for number in range(100):
        controller.queue.add(str(number))
    running = asyncio.create_task(controller.run())
    assert await longest_slice(lambda: len(done), lambda: len(done) == 100) <= 3
    running.cancel()
    await asyncio.gather(running, return_exceptions=True)


async def test_replicas_share_their_equal_parts_and_lose_nothing():
    originals = [pod(number, app="web") for number in range(100)]
    shared = list(map(Deduplicator(), copy.deepcopy(originals)))
    assert orjson.dumps(shared) == orjson.dumps(originals)
    assert held(shared)["dict"] < held(originals)["dict"] / 4


def test_a_selector_tests_only_the_objects_with_its_rarest_label(monkeypatch):
    informer = filled(pod(number, tier="web", app=f"a{number % 50}") for number in range(500))
    labelindex.index_labels(informer)
    selector, tested = parse_labels("tier=web,app=a7"), []
    monkeypatch.setattr(type(selector), "matches", lambda self, labels: not tested.append(labels))
    assert len(labelindex.selected(informer, "d", selector)) == len(tested) == 10
    assert len(labelindex.selected(informer, "d", parse_labels("tier"))) == 500
    assert labelindex.selected(informer, "other", selector) == []


def test_an_object_is_offered_only_to_selectors_that_may_match():
    services = filled([*(pod(number, app=f"app-{number}", tier="web") for number in range(50)), pod(50)])
    labelindex.index_selectors(services, lambda service: service["metadata"]["labels"])
    found = labelindex.may_select(services, pod(0, app="app-7", tier="web"))
    assert sorted(service["metadata"]["name"] for service in found) == ["p50", "p7"]


async def test_the_leader_lease_does_not_wait_behind_the_clients_other_requests():
    release, blocked = asyncio.Event(), []

    async def handle(request):
        if "leases" not in request.url.path:
            blocked.append(request)
            await release.wait()
            return answer({})
        return status(404, "NotFound") if request.method == "GET" else answer(await request.json())

    async def lead():
        release.set()

    async with serving(handle) as client, asyncio.timeout(60):
        others = asyncio.gather(*(client.json("GET", "/api/v1/pods") for _ in range(MAX_IN_FLIGHT)))
        await eventually_async(lambda: len(blocked) == MAX_IN_FLIGHT)
        await run_with_leader_election(read([]), client, lead)
        assert len(await others) == MAX_IN_FLIGHT
