"""The cause of a failed pull travels from the registry's answer to ``why`` as a field, whatever the words."""

import asyncio

import pytest

from minik8s.images.references import parse
from minik8s.kubelet.container.failures import ContainerFailure
from minik8s.kubelet.cri.native.imagestore import registry
from minik8s.kubelet.cri.native.imagestore.hosts import Endpoint
from minik8s.kubelet.kuberuntime.imagemanager import ImageManager
from tests.diagnosis.memory import ask, blocked, warned
from tests.kubelet.fake_runtime import FakeImages
from tests.kubelet.making import container, pod

MISLEADING = "no space left"


async def failed_pull(status, scheme):
    """Return the container's waiting message, and the event's message and annotations."""

    async def answer(reader, writer):
        await reader.read(65536)
        writer.write(f"HTTP/1.0 {status} No\r\n\r\n{MISLEADING}".encode() if status else b"")
        writer.close()

    class Images(FakeImages):
        async def pull_image(self, image, auth=None):
            async with registry.Registry(parse(image), auth, Endpoint(f"{scheme}://{host}/v2")) as client:
                await client.manifest("1")

    events = []
    async with await asyncio.start_server(answer, "127.0.0.1", 0) as server:
        host = f"127.0.0.1:{server.sockets[0].getsockname()[1]}"
        web = container(image=f"{host}/web:1")
        with pytest.raises(ContainerFailure) as raised:
            await ImageManager(Images()).ensure(
                pod(web), web, [], lambda *_: None, None, lambda *event: events.append(event)
            )
    [(_, _, message, annotations)] = events
    return raised.value.message, message, annotations


@pytest.mark.parametrize(
    ("status", "scheme", "advice"),
    [
        (404, "http", "no such image"),
        (403, "http", "The registry refuses"),
        (429, "http", "limits pulls"),
        (500, "http", "is unknown"),
        (None, "http", "does not reach"),
        (400, "https", "trust the registry"),
    ],
)
def test_advice_follows_the_cause_of_the_current_error(monkeypatch, status, scheme, advice):
    monkeypatch.setattr(registry, "_ATTEMPTS", 1)
    waiting, message, annotations = asyncio.run(failed_pull(status, scheme))
    for current, expected in ((waiting, advice), ("no matching manifest", "CPU architecture")):
        unpulled, event = warned(blocked("ErrImagePull", current), "Failed", message)
        event["metadata"]["annotations"] = annotations
        assert expected in ask(unpulled, event).findings[0].advice
