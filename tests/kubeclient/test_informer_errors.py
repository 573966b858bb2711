"""An exception in a handler, an index function or a transform costs that callback one event."""

import asyncio
import random

import pytest

from minik8s.apimachinery import meta
from minik8s.componentbase import handlererrors
from minik8s.kubeclient.informer import Informer
from tests.kubeclient.apiserver import answer, serving, stream
from tests.waiting import eventually_async


class Pods:
    plural = "pods"


def pod(name, version, node=None, uid=""):
    """Without a node, the pod makes this file's callbacks raise."""
    metadata = {"name": name, "namespace": "d", "uid": uid or name, "resourceVersion": str(version)}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": {"nodeName": node} if node else {}}


def nodes_of(obj):
    yield "any"
    yield obj["spec"]["nodeName"]


class Placements:
    """State that handlers derive from the events, and that a lost event would leave wrong."""

    def __init__(self):
        self.pairs = set()

    def add(self, obj):
        self.pairs.add((meta.key(obj), obj["spec"]["nodeName"]))

    def update(self, old, new):
        before = (meta.key(old), old["spec"]["nodeName"])
        after = (meta.key(new), new["spec"]["nodeName"])
        self.pairs = self.pairs - {before} | {after}

    def delete(self, obj):
        self.pairs.remove((meta.key(obj), obj["spec"]["nodeName"]))


def test_an_error_is_logged_with_the_key_and_counted_and_the_other_handlers_run(handler_errors):
    informer = Informer(Pods())
    seen = []
    informer.on(Placements().add)
    informer.on(lambda obj: seen.append(meta.key(obj)))
    before = handlererrors.samples().get(("pods", "add handler"), 0)
    informer._replace({"d/bad": pod("bad", 1), "d/good": pod("good", 2, "n")})
    assert seen == ["d/bad", "d/good"]
    assert handler_errors() == ["pods d/bad: add handler failed"]
    assert handlererrors.samples()["pods", "add handler"] == before + 1


@pytest.mark.parametrize("seed", range(20))
async def test_indexes_and_derived_state_are_right_once_every_object_is_mended_or_gone(seed, handler_errors):
    draw = random.Random(seed)
    informer = Informer(Pods())
    placements = Placements()
    joins_at = draw.randrange(30)
    for version in range(60):
        if version == joins_at:
            informer.add_index("node", nodes_of)
            handlers = (placements.add, placements.update, placements.delete)
            await informer.on_in_slices(*handlers) if seed % 2 else informer.on(*handlers)
        name = draw.choice("abc")
        obj = pod(name, version, draw.choice([None, "n1", "n2"]), uid=name + draw.choice("1112"))
        if draw.random() < 0.2:
            informer._replace({meta.key(other): other for other in informer.list() if meta.key(other) != meta.key(obj)})
        else:
            informer._apply("MODIFIED", obj)
        if version >= joins_at:
            indexed = {(meta.key(o), node) for node in ("any", "n1", "n2") for o in informer.by_index("node", node)}
            good = [o for o in informer.list() if o["spec"]]
            assert indexed == {(meta.key(o), node) for o in good for node in nodes_of(o)}
            bad_keys = {meta.key(o) for o in informer.list() if not o["spec"]}
            pairs = {(key, node) for key, node in placements.pairs if key not in bad_keys}
            assert pairs == {(meta.key(o), o["spec"]["nodeName"]) for o in good}
    assert handler_errors()


def test_an_index_function_that_raises_only_later_leaves_no_entry_behind(handler_errors):
    informer = Informer(Pods())
    zones = {"n": "east"}
    informer.add_index("zone", lambda obj: [zones[obj["spec"]["nodeName"]]])
    informer._apply("ADDED", pod("a", 1, "n"))
    zones.clear()
    informer._apply("DELETED", pod("a", 2, "n"))
    assert informer.index_values("zone") == set()


async def test_an_object_whose_transform_raises_is_cached_untrimmed(handler_errors):
    async def handle(request):
        if "watch" in request.query_params:
            return stream(("ADDED", pod("watched", 3)), ("ADDED", pod("last", 4, "n")), then_hang=True)
        items = [pod("listed", 1), pod("good", 2, "n")]
        return answer({"apiVersion": "v1", "kind": "PodList", "metadata": {"resourceVersion": "2"}, "items": items})

    async with serving(handle) as client:
        pods = client.resource("v1", "pods")
        informer = Informer(pods, transform=lambda obj: {**obj, "spec": obj["spec"]["nodeName"]})
        task = asyncio.create_task(informer.run())
        await eventually_async(lambda: informer.get("d/last"))
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)
    assert [obj["spec"] for obj in informer.list()] == [{}, "n", {}, "n"]
    assert handler_errors() == ["pods d/listed: transform failed", "pods d/watched: transform failed"]
