"""A plain user's images keep their files' owners when the user's ids change."""

import os
import shutil
import tarfile

import pytest

from minik8s.images.archive import opened
from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.cri.native.imagestore import layers
from minik8s.kubelet.cri.native.imagestore.store import ImageStore
from tests.kubelet.images.registry_server import FakeRegistry, build, digest_of, tar_of
from tests.kubelet.images.samples import NET_BIND_SERVICE, directory, entry

pytestmark = [pytest.mark.root, pytest.mark.binary("unshare")]

PROGRAM = entry(mode=0o4755, owner=7, xattrs={"security.capability": NET_BIND_SERVICE})
LAYERS = [
    tar_of(("data", directory(0o755, 1000)), ("program", PROGRAM), ("link", entry(tarfile.SYMTYPE, 0o777, 7, to="/"))),
    tar_of(("data/file", b"")),
]


@pytest.fixture
def single_id(monkeypatch):
    """Unpack in a user namespace with one id, until ``undo`` is called on the result."""
    run = layers.programs.run_async
    with monkeypatch.context() as patch:
        patch.setattr(layers.programs, "run_async", lambda command, **k: run(["unshare", "-Ur", *command], **k))
        patch.setattr(layers, "current_mapping", lambda: "single-0")
        yield patch


async def load(root):
    config = build(LAYERS, {"User": "1000"})
    files = {digest_of(layer)[7:]: layer for layer in LAYERS}
    manifest = str([{"Config": "c", "RepoTags": ["app:1"], "Layers": list(files)}]).replace("'", '"').encode()
    archive = tar_of(*files.items(), ("c", config.blobs[config.config_digest]), ("manifest.json", manifest))
    (root / "image.tar").write_bytes(archive)
    with opened(str(root / "image.tar"), root, 0) as source:
        await ImageStore(str(root), repairs=True).load(source, source.images[0].digest, ["app:1"])


def shown(store, name, path):
    files = store.files(name)
    return next(copy for layer in files.lower if (copy := store.layers / layer / path).exists())


async def test_a_loaded_image_gains_its_owners_with_the_ids(tmp_path, single_id):
    await load(tmp_path)
    assert shown(ImageStore(str(tmp_path)), "app:1", "data").stat().st_uid == 0
    single_id.undo()
    store = ImageStore(str(tmp_path))
    assert await store.prepare("app:1")
    assert shown(store, "app:1", "data").stat().st_uid == 1000
    program = shown(store, "app:1", "program")
    assert (program.stat().st_uid, program.stat().st_mode & 0o7777) == (7, 0o4755)
    assert "security.capability" in os.listxattr(program)
    assert (await store.warning("app:1"), await store.damage("app:1")) == ("", "")


def as_of_an_earlier_release(root, monkeypatch):
    """Remove all records of owners, and go on with subordinate ids."""
    shutil.rmtree(root / "mappings")
    for path in (root / "layers").glob("*/*"):
        if "user.overlay.mk8s.owner" in os.listxattr(path, follow_symlinks=False):
            os.removexattr(path, "user.overlay.mk8s.owner")
    monkeypatch.setattr(layers, "current_mapping", lambda: "range-0")


async def test_an_earlier_releases_loaded_image_runs_and_loading_it_again_helps(tmp_path, single_id, monkeypatch):
    await load(tmp_path)
    single_id.undo()
    as_of_an_earlier_release(tmp_path, monkeypatch)
    store = ImageStore(str(tmp_path))
    assert await store.prepare("app:1")
    assert "load, build or pull it again" in await store.warning("app:1")
    await load(tmp_path)
    assert (shown(store, "app:1", "data").stat().st_uid, await store.warning("app:1")) == (1000, "")


@pytest.mark.parametrize("had_ids", [True, False])
async def test_an_earlier_releases_image_is_pulled_again_only_without_owners(tmp_path, single_id, monkeypatch, had_ids):
    if had_ids:
        single_id.undo()
    async with FakeRegistry() as registry:
        registry.add("app", "1", build(LAYERS, {"User": "1000"}))
        name = f"localhost:{registry.port}/app:1"
        await ImageStore(str(tmp_path)).pull(name)
        single_id.undo()
        as_of_an_earlier_release(tmp_path, monkeypatch)
        store = ImageStore(str(tmp_path))
        assert await store.prepare(name) == had_ids
        await store.pull(name)
    assert await store.prepare(name)
    assert shown(store, name, "data").stat().st_uid == 1000


async def test_a_loaded_image_with_ids_that_are_gone_names_the_remedy(tmp_path, monkeypatch):
    await load(tmp_path)
    store = ImageStore(str(tmp_path))
    os.chown(shown(store, "app:1", "program"), 65534, 65534)
    monkeypatch.setattr(layers, "current_mapping", lambda: "range-1")
    monkeypatch.setattr("minik8s.kubelet.cri.native.imagestore.owners._is_unmapped", lambda *_: True)
    with pytest.raises(RuntimeServiceError, match="ids than you have now: load"):
        await store.prepare("app:1")
    await load(tmp_path)
    assert await store.prepare("app:1")
    assert shown(store, "app:1", "program").stat().st_uid == 7
