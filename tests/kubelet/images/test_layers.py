"""Layers as real builders write them: omitted parent directories, repetitions, missing end markers."""

import json
import os
import shutil
from pathlib import Path

import pytest

from minik8s.kubelet.cri.native.imagestore.store import ImageStore
from minik8s.kubelet.images import progress
from tests.kubelet.images.registry_server import FakeRegistry, build, tar_of
from tests.kubelet.images.samples import EMPTY, directory, symlink

pytestmark = pytest.mark.root

STICKY = tar_of(("tmp", directory(0o1777)), ("home", directory(0o711)), ("home/app", directory(0o700, 101)))
OMITTING = tar_of(("tmp/file", b""), ("home/app/file", b""))


async def pull(store, *layers):
    async with FakeRegistry() as registry:
        registry.add("app", "latest", build(list(layers)))
        return await store.pull(f"localhost:{registry.port}/app")


def shown(store, id, path):
    """The mode and owner of the topmost copy, which is what overlayfs shows."""
    files = store.files(id)
    info = next(copy for layer in files.lower if (copy := Path(files.layers, layer, path)).exists()).stat()
    return info.st_mode & 0o7777, info.st_uid


async def test_shared_layer_inherits_parent_directory_attributes_per_image(tmp_path):
    store = ImageStore(str(tmp_path))
    first = await pull(store, STICKY, OMITTING, tar_of(("tmp/another", b"")))
    second = await pull(store, tar_of(("tmp", directory(0o770, 5))), OMITTING)
    assert [shown(store, first, path) for path in ("tmp", "home", "home/app")] == [
        (0o1777, 0),
        (0o711, 0),
        (0o700, 101),
    ]
    assert [shown(store, second, path) for path in ("tmp", "home/app")] == [(0o770, 5), (0o755, 0)]
    store.use("container", [first, second])
    store.remove(first)
    assert shown(store, first, "tmp") == (0o1777, 0)
    store.release("container")
    store.remove(first)
    store.remove(second)
    assert [*(tmp_path / "layers").iterdir(), *(tmp_path / "implicit").iterdir()] == []


@pytest.mark.parametrize(
    "top",
    [
        [(".wh.tmp", b""), (".wh.home", b"")],
        [("tmp", symlink("/var/tmp")), ("home", directory()), ("home/.wh..wh..opq", b"")],
        [("tmp/x", b""), ("tmp", directory()), ("home", directory()), ("home/app", b"")],
    ],
)
async def test_parent_directory_attributes_are_not_restored_over_a_higher_layer(tmp_path, top):
    store = ImageStore(str(tmp_path))
    assert len(store.files(await pull(store, STICKY, OMITTING, tar_of(*top))).lower) == 3


async def test_an_older_store_still_serves_its_images_and_layers(tmp_path):
    id = await pull(ImageStore(str(tmp_path)), STICKY, EMPTY, OMITTING, EMPTY)
    index = json.loads((tmp_path / "images.json").read_bytes())
    del index[id]["parents"]
    (tmp_path / "images.json").write_text(json.dumps(index))
    shutil.rmtree(tmp_path / "implicit")
    store = ImageStore(str(tmp_path))
    assert len(store.files(id).lower) == 3
    assert shown(store, await pull(store, OMITTING), "tmp/file") == (0o755, 0)


async def test_archives_without_an_end_marker_or_padding_are_unpacked(tmp_path):
    store = ImageStore(str(tmp_path))
    files = store.files(await pull(store, b"", tar_of(("file", b"abc"))[: 512 + 3]))
    assert Path(files.layers, files.lower[0], "file").read_bytes() == b"abc"


async def test_progress_counts_only_the_layers_that_are_missing(tmp_path):
    store = ImageStore(str(tmp_path))
    present, missing = (tar_of(("file", os.urandom(size))) for size in (500_000, 200_000))
    await pull(store, present)
    with progress.tracking() as tracker:
        await pull(store, present, missing, missing)
    assert str(tracker) == "unpacking 0.2 MB"
