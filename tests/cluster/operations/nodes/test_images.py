"""How ``mk8s image load`` finds the image to load."""

import os
import subprocess
from pathlib import Path

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.operations.nodes import images
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.kubelet.cri.native.imagestore.store import ImageStore
from tests.e2e.private_engine import private_engine
from tests.kubelet.images.archives import REF, layout, packed
from tests.kubelet.images.registry_server import build, tar_of

pytestmark = pytest.mark.root

ENGINE = """#!/bin/sh
case "$1 $2 $3" in
    "image inspect {image}") exec echo '[{{"Id": "{id}", "RootFS": {{"Layers": ["{layer}"]}}}}]' ;;
    "save --format=oci-dir --uncompressed") exec tar -xf {archive} --skip-old-files -C "${{4#--output=}}" ;;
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
    built = build([tar_of(("f", b"x"))], compress=False)
    archive.write_bytes(packed(layout(built, {REF: "localhost/shop:1"})))
    (tmp_path / "bin").mkdir()
    for name, image in (("docker", "none"), ("podman", "shop:1"), ("buildah", "none")):
        script = ENGINE.format(image=image, archive=archive, id=built.config_digest, layer=built.layer_digests[0])
        (tmp_path / "bin" / name).write_text(script)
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


@pytest.mark.docker
@pytest.mark.long
def test_the_engine_that_runs_the_pods_needs_no_copy_and_keeps_no_old_build(tmp_path, monkeypatch, capfd) -> None:
    home = Home("shop", tmp_path)
    home.create()
    (tmp_path / "app").mkdir()
    (tmp_path / "app/Dockerfile").write_text("FROM scratch\nCOPY file /\n")
    with private_engine() as engine:
        for name, value in engine.variables.items():
            monkeypatch.setenv(name, value)
        Spec("shop", runtime="docker", endpoint=engine.host).save(home)
        loaded = []
        for edit in "12":
            (tmp_path / "app/file").write_text(edit)
            with images.building(home, str(tmp_path / "app"), "shop:1", [], loaded=loaded) as code:
                assert code == 0
        assert "built shop:1 in the engine" in capfd.readouterr().out
        listed = subprocess.check_output(["docker", "images", "--quiet", "--all", "--no-trunc"], text=True)
        assert listed.split() == loaded[1].digests[:1] != loaded[0].digests[:1]
        assert images.load(home, "shop:1") == 0
        assert "use this engine and have it already" in capfd.readouterr().out

        # This engine keeps its images in containerd, and so takes no archive that omits layers.
        assert images.run(home, "build", "--tag=more:1", "--from=shop:1", "--to=/more", str(tmp_path / "app")) == 0
        count = ["docker", "inspect", "--format={{len .RootFS.Layers}}", "more:1"]
        assert subprocess.check_output(count, text=True) == "2\n"


def test_load_without_a_cluster_suggests_mk8s_up(tmp_path: Path) -> None:
    with pytest.raises(ClusterError, match=r"there is no cluster none .*mk8s up"):
        images.load(Home("none", tmp_path), "-")
