"""A registry at the machine's loopback, and a node with a network of its own."""

import asyncio
import os
import threading
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace

import pytest

from minik8s.images.errors import RuntimeServiceError
from minik8s.images.references import parse
from minik8s.kubelet.cri.native.images import NativeImages, RuntimeMode
from minik8s.kubelet.cri.native.imagestore import hosts
from minik8s.kubelet.cri.native.imagestore.store import ImageStore
from minik8s.kubelet.cri.shim import syscalls
from minik8s.kubelet.criapi import ImageService
from minik8s.kubelet.images.loopback_registry import LoopbackRegistryImages, around
from tests.kubelet.images.registry_server import FakeRegistry, build, tar_of
from tests.waiting import eventually_async

pytestmark = pytest.mark.root


@pytest.fixture
def machine() -> Iterator[int]:
    """The machine's network; the test may leave it."""
    network = os.open("/proc/thread-self/ns/net", os.O_RDONLY | os.O_CLOEXEC)
    yield network
    syscalls.setns(network, syscalls.CLONE_NEWNET)
    os.close(network)


@pytest.fixture
def images(tmp_path: Path) -> ImageService:
    return NativeImages(ImageStore(str(tmp_path)), RuntimeMode())


async def test_listed_host_loopback_registry_is_reachable_from_the_node(machine: int, images: ImageService) -> None:
    async with FakeRegistry() as registry:
        image = build([tar_of(("f", b"x"))])
        registry.add("app", "1", image)
        syscalls.unshare(syscalls.CLONE_NEWNET)
        name = f"localhost:{registry.port}/app:1"
        with pytest.raises(
            RuntimeServiceError, match="is the node's own, not the machine's: name it below registries:"
        ):
            await LoopbackRegistryImages(images, (), machine, hosts.contacted).pull_image(name)
        assert registry.requests == [], "nobody knocks at ports of the machine by naming an image"
        nearby = LoopbackRegistryImages(images, (f"localhost:{registry.port}",), machine, hosts.contacted)
        assert await nearby.pull_image(name) == image.config_digest
        assert await nearby.image_status(name)


async def test_a_cancelled_pull_stops_in_its_thread(machine):
    begun, stopped = threading.Event(), threading.Event()

    async def pull_slowly(image, auth):
        begun.set()
        try:
            await asyncio.sleep(100)
        except asyncio.CancelledError:
            stopped.set()
            raise

    images = LoopbackRegistryImages(
        SimpleNamespace(pull_image=pull_slowly), ("localhost:5001",), machine, hosts.contacted
    )
    pull = asyncio.create_task(images.pull_image("localhost:5001/slow:1"))
    await eventually_async(begun.is_set, "the pull begins")
    pull.cancel()
    await eventually_async(stopped.is_set, "the pull stops")


@pytest.mark.parametrize("settings", ['server = "http://{}"', '[host."http://{}"]'], ids=["server", "mirror"])
async def test_listed_registry_also_serves_the_names_whose_hosts_toml_leads_to_it(
    machine, images, settings, tmp_path, monkeypatch
):
    monkeypatch.setattr(hosts, "CERTIFICATES", (str(tmp_path / "certs.d"),))
    async with FakeRegistry() as registry:
        image = build([tar_of(("f", b"x"))])
        registry.add("app", "1", image)
        address = f"localhost:{registry.port}"
        (tmp_path / "certs.d/shop.test").mkdir(parents=True)
        (tmp_path / "certs.d/shop.test/hosts.toml").write_text(settings.format(address))
        syscalls.unshare(syscalls.CLONE_NEWNET)
        nearby = LoopbackRegistryImages(images, (address,), machine, hosts.contacted)
        assert await nearby.pull_image("shop.test/app:1") == image.config_digest


def test_a_mirror_for_all_names_does_not_take_any_name_to_the_machines_network(tmp_path, monkeypatch):
    monkeypatch.setattr(hosts, "CERTIFICATES", (str(tmp_path),))
    (tmp_path / "_default").mkdir()
    (tmp_path / "_default/hosts.toml").write_text('[host."http://localhost:5001"]')
    assert hosts.contacted(parse("shop.test/app")) == ["shop.test"]


def test_image_service_is_not_wrapped_when_the_node_shares_the_host_network(images: ImageService) -> None:
    assert around(images, (), hosts.contacted) is images
