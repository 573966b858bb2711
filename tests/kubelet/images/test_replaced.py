"""The native runtime's store frees images that have lost their names."""

import os
from pathlib import Path

import pytest

from minik8s.kubelet.cri.native.images import NativeImages, RuntimeMode
from minik8s.kubelet.cri.native.imagestore.store import ImageStore
from tests.kubelet.images.registry_server import FakeRegistry, build, digest_of, tar_of

pytestmark = pytest.mark.root


async def test_pulling_a_moved_tag_frees_the_old_layers_unless_the_image_was_pulled_by_digest(tmp_path: Path) -> None:
    kept, replaced, latest = (build([tar_of(("version", text))]) for text in (b"1", b"2", b"3"))
    store = ImageStore(str(tmp_path))
    images = NativeImages(store, RuntimeMode())
    async with FakeRegistry() as registry:
        name = f"localhost:{registry.port}/app"
        registry.add("app", "dev", kept)
        await images.pull_image(f"{name}@{digest_of(kept.manifest)}")
        for image in (kept, replaced, latest):
            registry.add("app", "dev", image)
            await images.pull_image(f"{name}:dev")
    assert {image.id for image in store.images()} == {kept.config_digest, latest.config_digest}
    assert sorted(path.read_bytes() for path in store.layers.glob("*/version")) == [b"1", b"3"]


async def test_nameless_images_that_an_earlier_release_pinned_are_freed(tmp_path: Path) -> None:
    store = ImageStore(str(tmp_path))
    async with FakeRegistry() as registry:
        registry.add("app", "dev", build([tar_of(("version", b"1"))]))
        id = await store.pull(f"localhost:{registry.port}/app:dev")
    with store._index.editing() as index:
        index[id].update(repo_tags=[], repo_digests=[], pinned=True)
        del index[id]["replaced"]
    await store.free_replaced()
    assert (store.images(), os.listdir(store.layers)) == ([], [])
