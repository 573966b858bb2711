"""A user's clusters share pulled layers."""

import asyncio
import base64
import os
import shutil
import subprocess
from unittest import mock

import pytest

from minik8s.cluster.operations.recovery import packing
from minik8s.images import imagecache
from minik8s.images.archive import opened
from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.cri.native.imagestore import layers as layers_module
from minik8s.kubelet.cri.native.imagestore import seals
from minik8s.kubelet.cri.native.imagestore.cache import LayerCache, free_disk
from minik8s.kubelet.cri.native.imagestore.registry import Registry as RealRegistry
from minik8s.kubelet.cri.native.imagestore.store import ImageStore
from tests.kubelet.images.registry_server import FakeRegistry, build, digest_of, tar_of

pytestmark = pytest.mark.root

LAYER = tar_of(("file", b"content"))
IMAGE = build([LAYER])
BY_AGE = ["-type", "f", "-mtime", "+30"]


class Registry(FakeRegistry):
    downloads = 0

    def name(self, tag="1"):
        return f"localhost:{self.port}/app:{tag}"


@pytest.fixture
async def registry(monkeypatch):
    """A registry with ``IMAGE``. ``downloads`` counts the layers that any pull has fetched."""
    download = RealRegistry.blob

    async def count(self, blob, file):
        server.downloads += file.name.endswith("blob")
        await download(self, blob, file)

    monkeypatch.setattr(RealRegistry, "blob", count)
    async with Registry() as server:
        server.add("app", "1", IMAGE)
        yield server


@pytest.fixture(autouse=True)
def cache(tmp_path, monkeypatch):
    monkeypatch.setenv(imagecache.VARIABLE, str(tmp_path / "cache"))
    return LayerCache(tmp_path / "cache")


@pytest.fixture
def cluster(tmp_path):
    return lambda name, **options: ImageStore(str(tmp_path / name / ".images"), **options)


def clean(cache, *tests):
    subprocess.run(["find", cache.directory, *tests, "-delete"], check=True)


def file_in(store, name):
    return store.layers / store.files(name).lower[0] / "file"


async def test_clusters_that_pull_at_once_share_one_download_and_one_copy(registry, cluster):
    stores = [cluster(name) for name in "abc"]
    await asyncio.gather(*(store.pull(registry.name()) for store in stores))
    assert registry.downloads == 1
    assert len({file_in(store, registry.name()).stat().st_ino for store in stores}) == 1


async def test_a_cached_layer_needs_the_registrys_permission(registry, cluster):
    registry.token = "t0ken"
    registry.credentials = base64.b64encode(b"me:pass").decode()
    await cluster("a").pull(registry.name(), {"username": "me", "password": "pass"})
    with pytest.raises(RuntimeServiceError, match="failed to authorize"):
        await cluster("b").pull(registry.name())


@pytest.mark.parametrize("is_same_registry", [True, False])
async def test_a_manifest_that_only_names_a_cached_layer_does_not_get_it(registry, cluster, cache, is_same_registry):
    await cluster("a").pull(registry.name())
    async with Registry() as other:
        other.add("app", "1", IMAGE)
        other.blobs[IMAGE.layer_digests[0]] = b"something else"
        del registry.blobs[IMAGE.layer_digests[0]]
        with pytest.raises(RuntimeServiceError, match=r"not in the registry|its content has digest"):
            await cluster("b").pull((registry if is_same_registry else other).name())
    assert (os.listdir(cluster("b").layers), len(cache.entries())) == ([], 1)


async def test_another_registry_proves_its_layer_once(registry, cluster, cache):
    await cluster("a").pull(registry.name())
    async with Registry() as other:
        other.add("app", "1", IMAGE)
        for name in "bc":
            await cluster(name).pull(other.name())
    assert (registry.downloads, len(cache.entries())) == (2, 1)


async def test_a_loaded_image_holds_the_shared_layers_that_it_sits_on(registry, cluster, cache, tmp_path):
    store = cluster("a")
    await store.pull(registry.name())
    manifest = b'[{"Config": "c", "RepoTags": ["own:1"], "Layers": ["l"]}]'
    archive = tar_of(("l", LAYER), ("c", IMAGE.blobs[IMAGE.config_digest]), ("manifest.json", manifest))
    (tmp_path / "image.tar").write_bytes(archive)
    with opened(str(tmp_path / "image.tar"), tmp_path, 0) as source:
        await store.load(source, source.images[0].digest, ["own:1"])
    cache.prune()
    assert await store.prepare("own:1")
    assert file_in(store, "own:1").read_bytes() == b"content"


async def test_layers_that_a_cluster_already_has_stay_there(registry, cluster, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setenv(imagecache.VARIABLE, imagecache.OFF)
        await cluster("a").pull(registry.name())
    await cluster("a").pull(registry.name())
    assert registry.downloads == 1
    assert not file_in(cluster("a"), registry.name()).parent.is_symlink()


@pytest.mark.parametrize("cleaner", [["-name", "layer"], BY_AGE], ids=["rm", "by age"])
async def test_a_lost_layer_is_pulled_again_and_reported_while_a_container_runs_on_it(
    registry, cluster, cache, cleaner
):
    store = cluster("a")
    store.use("old", [await store.pull(registry.name())])
    assert await store.containers_with_loss(["old"]) == []
    clean(cache, *cleaner)
    assert await store.containers_with_loss(["old"]) == ["old"]
    assert not await store.prepare(registry.name())
    store.use("new", [await store.pull(registry.name())])
    await store.free_replaced()
    assert file_in(store, registry.name()).read_bytes() == b"content"
    assert await store.containers_with_loss(["old", "new"]) == ["old"]
    assert "delete those pods" in store.loss()
    store.unmounted("old")
    await store.free_replaced()
    assert (store.loss(), len(cache.entries())) == ("", 1)


async def test_a_second_cluster_reads_none_of_a_layers_directories(registry, cluster, monkeypatch):
    await cluster("a").pull(registry.name())
    monkeypatch.setattr(seals, "walk", lambda layer: pytest.fail(f"{layer} was compared"))
    await cluster("b").pull(registry.name())
    assert await cluster("b").prepare(registry.name())


async def test_a_layer_that_fails_a_containers_start_is_pulled_again(registry, cluster):
    store = cluster("a")
    await store.pull(registry.name())
    file_in(store, registry.name()).unlink()
    assert "damaged" in await store.damage(registry.name())
    assert not await store.prepare(registry.name())


@pytest.mark.parametrize("change", ["cleaned", "copied", "mapping"])
async def test_an_entry_that_is_not_as_it_was_made_is_not_used(registry, cluster, cache, monkeypatch, change):
    await cluster("a").pull(registry.name())
    [entry] = cache.entries()
    if change == "cleaned":
        clean(cache, *BY_AGE)
    elif change == "copied":
        shutil.copytree(entry.files.rename(entry.directory / "original"), entry.files)
    else:
        monkeypatch.setattr(layers_module, "current_mapping", lambda: "range-0")
        assert not await cluster("a").prepare(registry.name())
    await cluster("b").pull(registry.name())
    assert (registry.downloads, file_in(cluster("b"), registry.name()).read_bytes()) == (2, b"content")
    assert entry.files.exists(), "the first cluster may have it mounted"


async def test_a_holder_that_cannot_be_read_fails_nothing_and_keeps_its_layers(registry, cluster, cache, tmp_path):
    await cluster("a").pull(registry.name())
    shutil.rmtree(tmp_path / "a")
    (tmp_path / "a").symlink_to("a")  # root can read all else
    (cache.directory / "stores/junk").touch()
    registry.add("app", "other", build([tar_of(("other", b""))]))
    await cluster("b").pull(registry.name("other"))
    assert cache.prune() == 0
    (tmp_path / "a").unlink()
    assert cache.prune() > 0


async def test_a_short_disk_loses_the_unneeded_layers_only(registry, cluster, cache, tmp_path):
    registry.add("app", "other", build([tar_of(("other", b""))]))
    await cluster("a").pull(registry.name())
    await cluster("gone").pull(registry.name("other"))
    shutil.rmtree(tmp_path / "gone")
    assert free_disk(tmp_path, 1) == 0
    assert free_disk(tmp_path, None) > 0
    assert (len(cache.entries()), await cluster("a").prepare(registry.name())) == (1, True)


async def test_the_least_recently_used_layers_that_no_cluster_needs_go_first(registry, cluster, cache, monkeypatch):
    monkeypatch.setenv(imagecache.SIZE_VARIABLE, "350k")
    layers = {tag: tar_of(("file", os.urandom(100_000))) for tag in ("needed", "reused", "old", "new")}
    for tag, layer in layers.items():
        registry.add("app", tag, build([layer]))
    await cluster("stopped").pull(registry.name("needed"))
    for tag in ("reused", "old", "reused", "new"):
        await cluster("test").pull(registry.name(tag))
        shutil.rmtree(cluster("test").layers.parent)
    names = {layers_module.layer_name(digest_of(layer)): tag for tag, layer in layers.items()}
    assert [names[entry.directory.name[:24]] for entry in cache.entries()] == ["needed", "reused", "new"]
    assert cache.prune() > 200_000
    assert [names[entry.directory.name[:24]] for entry in cache.entries()] == ["needed"]


async def test_removing_an_image_from_its_last_cluster_frees_the_disk(registry, cluster, cache):
    for name in "ab":
        await cluster(name).pull(registry.name())
    for name, remaining in (("a", 1), ("b", 0)):
        cluster(name).remove(registry.name())
        assert len(cache.entries()) == remaining


async def test_a_node_that_cannot_see_other_clusters_goes_by_the_machines_records(registry, cluster, cache, tmp_path):
    await cluster("a").pull(registry.name())
    shutil.rmtree(tmp_path / "a")
    on_node = mock.patch.dict(os.environ, {imagecache.ON_NODE_VARIABLE: str(cache.directory)})
    with on_node:
        assert cache.trim(0) == 0
    cache.needed()
    with on_node:
        assert cache.trim(0) > 0


@pytest.fixture
def small_disk(cache):
    cache.directory.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=16m", "tmpfs", cache.directory], check=True)
    yield
    subprocess.run(["umount", cache.directory], check=True)


async def test_a_cache_on_a_small_disk_of_its_own_keeps_nothing_half_made(registry, cluster, cache, small_disk):
    registry.add("app", "large", build([tar_of(("file", bytes([number]) * (12 << 20))) for number in range(2)]))
    with pytest.raises(RuntimeServiceError, match="unpacks to more than"):
        await cluster("a").pull(registry.name("large"))
    assert all(entry.size for entry in cache.entries())
    cache.new_entry("k" * 24, "root").files.mkdir(parents=True)  # of a pull that was killed
    await cluster("a").pull(registry.name())
    assert all(entry.size for entry in cache.entries())
    assert file_in(cluster("a"), registry.name()).read_bytes() == b"content"


async def test_another_users_directory_is_not_used(registry, cluster, cache, caplog):
    cache.directory.mkdir()
    os.chown(cache.directory, 1000, 1000)
    await cluster("a").pull(registry.name())
    assert os.listdir(cache.directory) == []
    assert "belongs to another user" in caplog.text


async def test_kept_archives_spare_the_download(registry, cluster, cache):
    (cache.directory / "archives").mkdir(parents=True)
    await cluster("a").pull(registry.name())
    shutil.rmtree(cache.directory / "layers")
    await cluster("b").pull(registry.name())
    assert (registry.downloads, file_in(cluster("b"), registry.name()).read_bytes()) == (1, b"content")


@pytest.mark.parametrize(("variable", "value"), [(imagecache.VARIABLE, "relative"), (imagecache.SIZE_VARIABLE, "big")])
async def test_an_invalid_setting_fails_the_pull(registry, cluster, monkeypatch, variable, value):
    monkeypatch.setenv(variable, value)
    with pytest.raises(RuntimeServiceError, match=variable):
        await cluster("a").pull(registry.name())


async def test_a_failed_layer_stops_the_others_and_leaves_nothing_half_made(registry, cluster, cache):
    registry.add("app", "bad", build([tar_of(("large", os.urandom(2 << 20))), tar_of(("../out", b""))]))
    with pytest.raises(RuntimeServiceError, match="failed to unpack"):
        await cluster("a").pull(registry.name("bad"))
    assert all(entry.size for entry in cache.entries())


def test_a_backup_takes_cached_layers_as_files_and_skips_deleted_ones(tmp_path):
    layers = tmp_path / "nodes/.images/layers"
    layers.mkdir(parents=True)
    (tmp_path / "entry/bin").mkdir(parents=True)
    (layers / "cached").symlink_to(tmp_path / "entry")
    (layers / "deleted").symlink_to(tmp_path / "nowhere")
    names = [name for name, _ in packing.walk(tmp_path, "nodes/.images/layers", lambda _: True)]
    assert names == [f"nodes/.images/layers{name}" for name in ("", "/cached", "/cached/bin")]


@pytest.mark.parametrize("moved", ["cache", "cache/layers"])
async def test_layers_stay_held_when_their_directory_is_replaced_by_a_symlink(registry, cluster, tmp_path, moved):
    registry.add("app", "other", build([tar_of(("other", b""))]))
    await cluster("a").pull(registry.name())
    await cluster("b").pull(registry.name("other"))
    store = cluster("b")
    shutil.copytree(tmp_path / moved, tmp_path / "larger disk", symlinks=True)  # as with mv, no lease follows
    shutil.rmtree(tmp_path / moved)
    (tmp_path / moved).symlink_to(tmp_path / "larger disk")
    store.remove(registry.name("other"))
    LayerCache(imagecache.layer_directory()).prune()
    assert file_in(cluster("a"), registry.name()).read_bytes() == b"content"


async def test_pruning_a_directory_that_the_user_chose_keeps_their_files(registry, cluster, cache):
    await cluster("a").pull(registry.name())
    (cache.directory / "locks/backup.lock").write_text("theirs")
    links = ("layers/unplugged", "stores/unplugged")
    for name in links:
        (cache.directory / name).symlink_to("/nowhere")
    cache.prune()
    assert (cache.directory / "locks/backup.lock").read_text() == "theirs"
    assert all((cache.directory / name).is_symlink() for name in links)
