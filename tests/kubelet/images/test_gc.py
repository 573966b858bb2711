"""Tests for image garbage collection."""

from unittest import mock

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.criapi import Image, Mount
from minik8s.kubelet.images.gc import ImageGCManager, oldest
from minik8s.kubelet.thresholds import Observations
from tests.kubelet.fake_runtime import FakeImages, FakeRuntime

MI = 1 << 20


def image(name: str, size: int = 10 * MI, pinned: bool = False) -> Image:
    return Image(f"sha256:{name}", [name], [], size, pinned=pinned)


def test_images_are_collected_least_recently_used_first_except_protected_ones() -> None:
    images = [image("recent"), image("old"), image("never"), image("used"), image("loaded", pinned=True), image("new")]
    first = {i.id: 10.0 for i in images} | {"sha256:new": 95.0}
    last = {"sha256:recent": 80.0, "sha256:old": 20.0, "sha256:used": 90.0}
    found = oldest(images, {"sha256:used"}, last, first, before=90.0)
    assert [i.repo_tags[0] for i in found] == ["never", "old", "recent"]


async def test_image_gc_frees_disk_down_to_the_low_threshold() -> None:
    images, runtime = FakeImages(), FakeRuntime()
    images.present = {i.id: i for i in (image("a"), image("b"), image("c"), image("loaded", pinned=True))}

    def room() -> Observations:
        """A disk of 100 MiB, of which others take 50."""
        left = 50 * MI - sum(i.size for i in images.present.values())
        return Observations({"nodefs.available": left}, {"nodefs.available": 100 * MI})

    assert await ImageGCManager(runtime, images, room, high=95, low=70, min_age=0).collect() == 0
    assert await ImageGCManager(runtime, images, room, high=90, low=70, min_age=60).collect() == 0, "all are too young"
    assert await ImageGCManager(runtime, images, room, high=90, low=70, min_age=0).collect() == 20 * MI
    assert len(images.present) == 2
    assert await ImageGCManager(runtime, images, room, high=100, low=80, min_age=0).free_all() == 10 * MI
    assert [i.repo_tags[0] for i in images.present.values()] == ["loaded"]


async def test_an_image_that_a_container_names_by_its_digest_is_in_use() -> None:
    """CRI-O names it so."""
    images = FakeImages()
    images.present = {"a": Image("a", ["app:1"], ["app@sha256:1"], MI)}
    runtime = mock.AsyncMock(**{"list_containers.return_value": [mock.Mock(image_ref="app@sha256:1")]})
    assert "a" in (await ImageGCManager(runtime, images, mock.Mock(), 90, 70, min_age=0)._detect_images())[1]


async def test_layers_that_no_cluster_needs_go_before_any_image() -> None:
    class Runtime(FakeRuntime):
        unneeded = 40 * MI

        async def free_unneeded_layers(self, free: int | None) -> int:
            freed, self.unneeded = self.unneeded, 0
            return freed

    images = FakeImages()
    images.present = {"sha256:a": image("a")}
    full = Observations({"nodefs.available": 0}, {"nodefs.available": 100 * MI})
    for free in (ImageGCManager.collect, ImageGCManager.free_all):
        assert await free(ImageGCManager(Runtime(), images, lambda: full, high=90, low=70, min_age=0)) == 40 * MI
    assert len(images.present) == 1


async def test_an_image_volume_stays_and_a_failed_removal_stops_no_other() -> None:
    images = mock.AsyncMock()
    images.list_images.return_value = [image("volume"), image("stuck"), image("idle")]
    images.image_status.side_effect = image
    images.remove_image.side_effect = [RuntimeServiceError("busy"), None]
    runtime = mock.AsyncMock(spec=FakeRuntime)
    runtime.list_containers.return_value = [mock.Mock(image_ref="other")]
    runtime.container_status.return_value = mock.Mock(mounts=[Mount("/data", "", image="volume")])
    assert await ImageGCManager(runtime, images, mock.Mock(), 90, 70, min_age=0).free_all() == 10 * MI
    assert [call.args[0] for call in images.remove_image.call_args_list] == ["sha256:stuck", "sha256:idle"]


async def test_a_collection_that_frees_too_little_warns_and_a_second_one_counts_as_failed() -> None:
    full = Observations({"nodefs.available": 5 * MI}, {"nodefs.available": 100 * MI})
    record = mock.Mock()
    collector = ImageGCManager(FakeRuntime(), FakeImages(), lambda: full, 90, 70, 0, record)
    await collector.collect()
    await collector.collect()
    reasons = [call.args[1] for call in record.call_args_list]
    assert reasons == ["FreeDiskSpaceFailed", "FreeDiskSpaceFailed", "ImageGCFailed"]
    assert "(95% of 100.0 MiB used)" in record.call_args.args[2]
