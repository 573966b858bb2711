import pytest

from minik8s.cli.local import outdated

CURRENT = {"docker.io/library/shop:1": ["sha256:aaaa", "sha256:bbbb"]}


@pytest.mark.parametrize(
    ("image", "image_id", "is_old"),
    [
        ("shop:1", "sha256:cccc", True),
        ("shop:1", "docker://sha256:aaaa", False),
        ("shop:1", "docker.io/library/shop@sha256:bbbb", False),
        ("index.docker.io/shop:1", "sha256:cccc", True),
        ("Shop:1", "sha256:cccc", False),
        ("shop:1", "", False),
        ("shop:2", "sha256:cccc", False),
        ("shop:1@sha256:cccc", "sha256:cccc", False),
    ],
)
def test_a_container_is_outdated_if_its_name_now_means_another_image(image, image_id, is_old):
    pod = {
        "metadata": {},
        "spec": {"containers": [{"name": "main", "image": image}]},
        "status": {"containerStatuses": [{"name": "main", "imageID": image_id}]},
    }
    assert bool(outdated.old_images(pod, CURRENT)) == is_old
    pod["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"
    assert not outdated.old_images(pod, CURRENT)
