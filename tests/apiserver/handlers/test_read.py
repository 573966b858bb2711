"""A read that waits while its CRD changes never answers from the cache that the change has left behind."""

from dataclasses import replace
from unittest.mock import AsyncMock

import orjson
import pytest

from minik8s.apimachinery import resources
from minik8s.apiserver.cacher import Cacher
from minik8s.apiserver.encoding.pieces import whole
from minik8s.apiserver.endpoint import Endpoint
from minik8s.apiserver.handlers.read import get, list_
from minik8s.apiserver.handlers.watch import watch
from minik8s.apiserver.registry import Strategy
from minik8s.apiserver.request import Request
from minik8s.apiserver.storage import KeyValue, Page

WIDGETS = replace(
    resources.lookup("", "v1", "configmaps"),
    group="left.example.com",
    plural="widgets",
    storage_prefix="left.example.com/widgets",
    definition=object(),
)


@pytest.fixture
def endpoint():
    """An endpoint whose CRD is replaced during the first wait, after which the store gets the object ``a``."""
    store = AsyncMock()
    cacher = Cacher(store, [(WIDGETS, lambda obj: {})])
    served = Endpoint(WIDGETS, Strategy(WIDGETS), cacher, store)
    successor = replace(WIDGETS)

    async def replace_the_crd():
        resources.change(remove=[WIDGETS], add=[successor])
        cacher.drop(served.cache)
        cacher.revision = 9
        return 9

    stored = KeyValue(served.storage_key("ns/a"), served.encode({"metadata": {"name": "a"}}), 9)
    store.revision.side_effect = replace_the_crd
    store.get.return_value = stored
    store.range.return_value = Page([stored], False, 1, 9)
    resources.change(add=[WIDGETS])
    yield served
    resources.change(remove=[successor])


def request(name="", query=b""):
    path = f"/apis/left.example.com/v1/namespaces/ns/widgets{name}"
    return Request({"method": "GET", "path": path, "query_string": query, "headers": []}, None, None)


async def test_a_get_reads_the_store(endpoint):
    assert orjson.loads((await get(request("/a"), endpoint)).body)["metadata"]["name"] == "a"


async def test_a_list_reads_the_store(endpoint):
    listed = orjson.loads(whole((await list_(request(), endpoint)).body))
    assert [item["metadata"]["name"] for item in listed["items"]] == ["a"]


async def test_a_watch_ends_at_once(endpoint):
    stream = await watch(request(query=b"watch=1&allowWatchBookmarks=1"), endpoint)
    assert endpoint.cache.watchers == 0
    assert not any([chunk async for chunk in stream.chunks])
