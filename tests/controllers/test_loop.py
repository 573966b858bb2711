"""A controller that does not ask for the shared cache cannot corrupt it."""

import copy

from minik8s.apimachinery import meta
from minik8s.controllers.loop import BaseController, Context
from minik8s.controllers.options import Options
from minik8s.kubeclient import Client, Config, InformerFactory
from tests.controllers.objects import pod


class Careless(BaseController):
    name = "careless-controller"


async def test_a_controller_gets_copies_of_cached_objects():
    async with Client(Config("https://nowhere")) as client:
        context = Context(client, InformerFactory(client), Options())
        shared = context.pods().informer
        controller = Careless(context)
        pods = controller.watch("v1", "pods")
        pods.add_index("all", lambda obj: ["all"])
        index = controller.watch_pods()
        received = []
        pods.on_any(received.append)
        original = pod("a")
        key = meta.key(original)
        shared._apply("ADDED", copy.deepcopy(original))

        received += [pods.get(key), *pods.list(), *pods.by_index("all", "all"), index.get(key)]
        assert received == [original] * 5
        for obj in received:
            obj["metadata"]["labels"]["changed"] = "yes"
        assert shared.list() == pods.list() == [original]
