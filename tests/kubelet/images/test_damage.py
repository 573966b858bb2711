"""The image store detects damaged layers, and repairs them when their image arrives again."""

import os
import shutil

import pytest

from minik8s.kubelet.cri.native.imagestore.store import ImageStore
from minik8s.kubelet.images.host import HostLayer
from tests.kubelet.images.registry_server import FakeRegistry, build, tar_of

pytestmark = pytest.mark.root


@pytest.fixture
async def name(tmp_path):
    """Yield the name of an image that is in a registry, and in the store at ``tmp_path``."""
    async with FakeRegistry() as registry:
        registry.add("app", "1", build([tar_of(("bin", None), ("bin/tool", b"program"))]))
        await ImageStore(str(tmp_path)).pull(f"localhost:{registry.port}/app:1")
        yield f"localhost:{registry.port}/app:1"


@pytest.mark.parametrize("has_seal", [True, False], ids=["sealed", "from an older version"])
@pytest.mark.parametrize("content", [b"", b"pr0gram"], ids=["emptied", "changed"])
async def test_pulling_again_replaces_a_damaged_layer(tmp_path, name, content, has_seal):
    [tool] = tmp_path.glob("layers/*/bin/tool")
    tool.write_bytes(content)
    if not has_seal:
        shutil.rmtree(tmp_path / "seals")
    store = ImageStore(str(tmp_path), repairs=True)
    await store.pull(name)
    assert tool.read_bytes() == b"program"
    assert await store.damage(name) == ""


async def test_intact_layer_from_an_older_version_is_sealed_in_place(tmp_path, name):
    [tool] = tmp_path.glob("layers/*/bin/tool")
    inode = tool.stat().st_ino
    shutil.rmtree(tmp_path / "seals")
    store = ImageStore(str(tmp_path), repairs=True)
    assert await store.damage(name) == ""
    await store.pull(name)
    assert (tool.stat().st_ino, len(os.listdir(store.layers))) == (inode, 1)
    tool.unlink()
    assert str(tool.parents[1]) in await store.damage(name)


async def test_replaced_layer_stays_until_its_containers_are_gone(tmp_path, name):
    store = ImageStore(str(tmp_path), repairs=True)
    store.use("container", [store.image(name).id])
    next(tmp_path.glob("layers/*/bin/tool")).write_bytes(b"")
    await store.pull(name)
    store._sweep_index()
    assert sorted(tool.read_bytes() for tool in tmp_path.glob("layers/*/bin/tool")) == [b"", b"program"]
    store.release("container")
    store._sweep_index()
    assert [tool.read_bytes() for tool in tmp_path.glob("layers/*/bin/tool")] == [b"program"]


def test_host_layer_gets_its_emptied_and_lost_entries_back(tmp_path):
    layer = tmp_path / HostLayer(tmp_path).name
    users = (layer / "etc/passwd").read_bytes()
    (layer / "etc/passwd").write_bytes(b"")
    shutil.rmtree(layer / "var")
    assert HostLayer(tmp_path).name == layer.name
    assert (layer / "etc/passwd").read_bytes() == users
    assert (os.readlink(layer / "var/run"), (layer / "var/tmp").stat().st_mode & 0o7777) == ("/run", 0o1777)
