"""A policy or webhook configuration is compiled once for each change of it."""

import asyncio

from minik8s.apiserver.admission.configuration import Configuration
from tests.apiserver.cacher.filled import Pods
from tests.apiserver.slices import count_time


def configuration_of(cache):
    """Return a configuration that lists the pods' nodes, and the names of the pods that it has compiled."""
    compiled = []

    def compile(pod):
        compiled.append(pod["metadata"]["name"])
        return pod["spec"]["nodeName"]

    configuration = Configuration(lambda pods: [configuration.compiled(compile, pod) for pod in pods], cache)
    return configuration, compiled


async def test_only_an_object_whose_content_changed_is_compiled_again():
    cache = Pods(3)
    configuration, compiled = configuration_of(cache)
    assert await configuration.current() == ["n0", "n1", "n2"]
    compiled.clear()

    cache.write("ns0/p00000", "n0", new="label")
    cache.write("ns1/p00001", "changed")
    cache.delete("ns2/p00002")
    assert await configuration.current() == ["n0", "changed"]
    assert compiled == ["p00001"]


async def test_a_change_during_a_build_reaches_later_requests_and_nothing_is_compiled_twice(monkeypatch):
    count_time(monkeypatch)
    cache = Pods(50)
    configuration, compiled = configuration_of(cache)
    earlier = asyncio.create_task(configuration.current())
    await asyncio.sleep(0)
    assert not earlier.done()

    cache.write("ns9/late", "late")
    assert "late" in await configuration.current()
    assert "late" not in await earlier
    assert len(compiled) == 51
