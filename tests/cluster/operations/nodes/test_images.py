"""How ``mk8s image load`` finds the image to load."""

import os
from pathlib import Path

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.operations.nodes import images
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.kubelet.cri.native.imagestore.store import ImageStore
from tests.kubelet.images.archives import docker_files, packed
from tests.kubelet.images.registry_server import build, tar_of

pytestmark = pytest.mark.root

ENGINE = """#!/bin/sh
case "$1 $2 $3" in
    "image inspect {image}") exit 0 ;;
    "save {image} ") exec cat {archive} ;;
esac
echo "Error: no such image" >&2
exit 1
"""


@pytest.fixture
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Home:
    """Return the home of a stopped cluster, with a fake docker that has no images and a fake podman that has one."""
    home = Home("shop", tmp_path)
    home.create()
    Spec("shop").save(home)
    archive = tmp_path / "saved"
    archive.write_bytes(packed(docker_files((build([tar_of(("f", b"x"))], compress=False), ["localhost/shop:1"]))))
    (tmp_path / "bin").mkdir()
    for name, image in (("docker", "none"), ("podman", "shop:1")):
        (tmp_path / "bin" / name).write_text(ENGINE.format(image=image, archive=archive))
        (tmp_path / "bin" / name).chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path / 'bin'}:{os.environ['PATH']}")
    return home


def test_image_is_loaded_from_the_engine_that_has_it(home: Home) -> None:
    assert images.load(home, "shop:1") == 0
    assert images.load(home, "shop:1", "shop:2") == 0
    [image] = ImageStore(str(home.path / "nodes" / ".images")).images()
    assert image.repo_tags == ["docker.io/library/shop:2", "localhost/shop:1"]


@pytest.mark.parametrize(
    ("what", "complaint"),
    [
        ("other:1", "no such file or image; docker says: Error: no such image; podman says: Error: no such image"),
        ("./shop.tar", "there is no such file"),
        ("--privileged", "there is no such file"),
    ],
)
def test_missing_image_or_file_is_reported(home: Home, what: str, complaint: str) -> None:
    with pytest.raises(ClusterError, match=complaint):
        images.load(home, what)


def test_docker_runtime_needs_no_load_of_a_docker_image(home: Home, capfd: pytest.CaptureFixture[str]) -> None:
    docker = home.path.parent / "bin" / "docker"
    docker.write_text((home.path.parent / "bin" / "podman").read_text())
    Spec("shop", runtime="docker").save(home)
    assert images.load(home, "shop:1") == 0
    assert "use this engine and have it already" in capfd.readouterr().out


def test_load_without_a_cluster_suggests_mk8s_up(tmp_path: Path) -> None:
    with pytest.raises(ClusterError, match=r"there is no cluster none .*mk8s up"):
        images.load(Home("none", tmp_path), "-")
