"""Scheduler extenders, served on a real socket."""

import orjson
import pytest
from starlette.requests import Request
from starlette.responses import Response

from minik8s.kubeclient import Client, Config
from minik8s.scheduler.configuration.extenders import ExtendedWriter, ExtenderError, Extenders
from minik8s.scheduler.configuration.schema import Extender
from minik8s.scheduler.plugins import default_plugins
from tests.kubeclient.apiserver import answer, serving
from tests.scheduler.objects import Cluster, info, node


async def test_node_added_during_an_extender_call_is_also_sent_to_the_extender() -> None:
    asked: list[list[str]] = []

    async def refuse_the_old(request: Request) -> Response:
        names = [one["metadata"]["name"] for one in orjson.loads(await request.body())["Nodes"]["items"]]
        asked.append(names)
        cluster.cache.set_node(node("new"))
        return answer({"nodes": {"items": [node(name) for name in names if name != "old"]}})

    async with serving(refuse_the_old) as there:
        extenders = Extenders([Extender(urlPrefix=there.config.server, filterVerb="filter")])
        cluster = Cluster(node("old"), plugins=[*default_plugins(), extenders.plugin])
        pod = info("web")
        opinion = extenders.consult(pod, cluster.algorithm)
        assert opinion is not None
        async with opinion:
            assert cluster.algorithm.decide(pod).node.name == "new"
        assert asked == [["old"], ["new"]]
        assert not extenders.plugin.results


async def test_extender_binds_the_pods_it_manages() -> None:
    bound = []

    async def bind(request: Request) -> Response:
        bound.append(orjson.loads(await request.body()))
        return answer({"Error": ""})

    async with serving(bind) as there:
        extenders = Extenders([Extender(urlPrefix=there.config.server, bindVerb="bind")])
        await ExtendedWriter(Client(Config("https://nowhere")), "default-scheduler", extenders).bind(info("web"), "a")
    assert bound == [{"PodName": "web", "PodNamespace": "default", "PodUID": "uid-web", "Node": "a"}]


@pytest.mark.parametrize(
    "nonsense", [7, [], {"nodenames": [1, "a"]}, {"nodenames": ["elsewhere"]}, {"failednodes": 5}, {"error": "broken"}]
)
async def test_malformed_extender_response_leaves_the_pod_pending(nonsense: object) -> None:
    async def talk(request: Request) -> Response:
        return answer(nonsense)

    async with serving(talk) as there:
        extenders = Extenders([Extender(urlPrefix=there.config.server, filterVerb="filter")])
        cluster = Cluster(node("a"), plugins=[*default_plugins(), extenders.plugin])
        opinion = extenders.consult(info("web"), cluster.algorithm)
        assert opinion is not None
        async with opinion:
            with pytest.raises(ExtenderError):
                cluster.algorithm.decide(info("web"))
