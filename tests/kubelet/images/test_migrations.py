"""The layers that release 0.5.0 left in the cache directory move to the data directory."""

import asyncio
import itertools
import os
import tarfile
from contextlib import ExitStack
from unittest import mock

import pytest

from minik8s.images import imagecache
from minik8s.kubelet.cri.native.imagestore import cache, layers, seals
from minik8s.kubelet.cri.native.imagestore.migrations import migrate
from minik8s.util.host import trees
from tests.kubelet.images import sharing
from tests.kubelet.images.registry_server import build, tar_of
from tests.kubelet.images.sharing import store_of

pytestmark = pytest.mark.root

OWNED = tarfile.TarInfo()
OWNED.uid = 999
IMAGE = build([tar_of(("file", b"content"), ("owned", OWNED), (".wh.gone", b""), ("opaque/.wh..wh..opq", b""))])


@pytest.fixture(scope="module")
def registry():
    with sharing.serving({"1": IMAGE}) as server:
        yield server


@pytest.fixture
def name(registry):
    return f"localhost:{registry.port}/app:1"


@pytest.fixture(params=["one disk", "two disks"])
def home(request, tmp_path):
    home = tmp_path / "home"
    with sharing.own_disk(home), sharing.at_home(home), ExitStack() as stack:
        if request.param == "two disks":
            stack.enter_context(sharing.own_disk(home / ".cache"))
        yield home


def layer_of(cluster):
    [layer] = (cluster / "nodes/.images/layers").glob("?" * 24)
    return layer


def test_layers_move_without_a_download_and_outlast_the_cache(home, name, monkeypatch):
    old, renamed, new = (home / ".mk8s" / each for each in ("old", "renamed", "new"))
    sharing.pull_as_released(old, name)
    monkeypatch.setattr(layers, "_unpack", lambda *_: pytest.fail("a layer was downloaded"))
    old.rename(renamed)
    migrate()
    assert os.listdir(imagecache.location()) == []
    layer = layer_of(renamed)
    assert layer.resolve().is_relative_to(home / ".local/share/mk8s/images")
    assert ((layer / "owned").stat().st_uid, (layer / "gone").is_char_device()) == (999, True)
    assert os.getxattr(layer / "opaque", "trusted.overlay.opaque") == b"y"
    asyncio.run(store_of(new).pull(name))
    assert layer_of(new).samefile(layer)


def test_a_cluster_that_nobody_knew_of_follows_when_it_is_opened(home, name):
    sharing.pull_as_released(home / ".mk8s/old", name)
    (home / ".mk8s/old").rename(home / "elsewhere")
    migrate()
    assert asyncio.run(store_of(home / "elsewhere").prepare(name))


def test_a_layer_that_was_damaged_in_the_cache_is_pulled_again(home, name):
    cluster = home / ".mk8s/old"
    sharing.pull_as_released(cluster, name)
    (layer_of(cluster) / "file").write_bytes(b"c0ntent")
    migrate()
    assert not imagecache.needs_migration()
    assert not asyncio.run(store_of(cluster).prepare(name))
    asyncio.run(store_of(cluster).pull(name))
    assert (layer_of(cluster) / "file").read_bytes() == b"content"


def test_a_running_container_keeps_its_files_until_it_is_gone(home, name):
    cluster = home / ".mk8s/old"
    image_id = sharing.pull_as_released(cluster, name)
    (cluster / "nodes/.images/in-use").mkdir()
    (cluster / "nodes/.images/in-use/old").write_text(image_id)
    mounted = os.open(layer_of(cluster), os.O_RDONLY)
    try:
        migrate()
        store = store_of(cluster)
        store.use("new", [image_id])
        asyncio.run(store.free_replaced())
        assert [each.prune() for each in cache.existing()] == [0, 0]
        assert ("file" in os.listdir(mounted), store.loss()) == (True, "")
    finally:
        os.close(mounted)
    store.release("old")
    asyncio.run(store.free_replaced())
    assert (imagecache.needs_migration(), store.loss()) == (False, "")


@pytest.mark.long
def test_a_killed_migration_loses_nothing_and_is_finished_by_the_next(home, name):
    cluster = home / ".mk8s/old"
    for step in itertools.count():
        sharing.pull_as_released(cluster, name)
        was_killed = sharing.run_killed(migrate, step)
        assert (layer_of(cluster) / "file").read_bytes() == b"content", step
        for each in cache.existing():
            each.prune()
        migrate()
        trees.remove(imagecache.location())
        assert asyncio.run(store_of(cluster).prepare(name)), step
        trees.remove(home / ".local")
        trees.remove(cluster)
        if not was_killed:
            break
    assert step > 10


def test_layers_that_do_not_fit_stay_in_use_and_are_not_read(tmp_path, name, caplog):
    with sharing.at_home(tmp_path), sharing.own_disk(tmp_path / ".local", "1m"):
        sharing.pull_as_released(tmp_path / ".mk8s/old", name)
        with mock.patch.object(seals, "_checksum", side_effect=AssertionError("a file was read")):
            migrate()
        assert "cannot be moved" in caplog.text
        assert asyncio.run(store_of(tmp_path / ".mk8s/old").prepare(name))


def test_a_directory_that_the_user_chose_is_checked_in_place(tmp_path, name, monkeypatch):
    monkeypatch.setenv(imagecache.VARIABLE, str(tmp_path / "chosen"))
    sharing.pull_as_released(tmp_path / "old", name)
    assert imagecache.needs_migration()
    migrate()
    assert not imagecache.needs_migration()
    assert layer_of(tmp_path / "old").resolve(strict=True).is_relative_to(tmp_path / "chosen")


def test_downloads_are_still_kept_in_the_cache_directory(home, registry, name):
    """The action saves ``archives`` between runs, and nothing else."""
    (home / ".cache/mk8s/images/archives").mkdir(parents=True)
    asyncio.run(store_of(home / "first").pull(name))
    trees.remove(home / ".local")
    with mock.patch.dict(registry.blobs, {IMAGE.layer_digests[0]: b"not what a download must be"}):
        asyncio.run(store_of(home / "second").pull(name))
    assert (layer_of(home / "second") / "file").read_bytes() == b"content"
    assert os.listdir(imagecache.location()) == ["archives"]


def test_layers_move_out_of_a_cache_that_has_become_a_symlink(home, name):
    cluster = home / ".mk8s/old"
    sharing.pull_as_released(cluster, name)
    (home / ".cache/mk8s").rename(home / ".cache/moved")
    (home / ".cache/mk8s").symlink_to("moved")
    migrate()
    assert not imagecache.needs_migration()
    assert (layer_of(cluster) / "file").read_bytes() == b"content"
