"""How ``mk8s image load`` finds the image to load."""

import contextlib
import json
import os
import shutil
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.operations.images import builders, catalog, imagecopies
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.images import requests
from minik8s.images.requests import Build, Remove, Result
from minik8s.kubelet.cri.native.imagestore.store import ImageStore
from tests.e2e.private_engine import private_engine
from tests.kubelet.cri.conftest import running
from tests.kubelet.images.archives import REF, layout, packed
from tests.kubelet.images.registry_server import build, tar_of
from tests.runner import pinned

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
    assert catalog.load(home, "shop:1") == 0
    assert catalog.load(home, "shop:1", "shop:2") == 0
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
        catalog.load(home, what)


@pytest.mark.docker
@pytest.mark.long
def test_the_engine_that_runs_the_pods_needs_no_copy_and_keeps_the_old_build(tmp_path, monkeypatch, capfd) -> None:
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
            with catalog.building(home, str(tmp_path / "app"), "shop:1", [], loaded=loaded) as code:
                assert code == 0
        assert "built shop:1 in the engine" in capfd.readouterr().out
        listed = subprocess.check_output(["docker", "images", "--quiet", "--all", "--no-trunc"], text=True)
        assert sorted(listed.split()) == sorted(image.digests[0] for image in loaded)
        assert catalog.load(home, "shop:1") == 0
        assert "use this engine and have it already" in capfd.readouterr().out

        # This engine keeps its images in containerd, and so takes no archive that omits layers.
        assert (
            catalog.submit(home, requests.Build(folder=str(tmp_path / "app"), tag="more:1", base="shop:1", to="/more"))
            == 0
        )
        count = ["docker", "inspect", "--format={{len .RootFS.Layers}}", "more:1"]
        assert subprocess.check_output(count, text=True) == "2\n"


@contextlib.contextmanager
def runtime_spec(runtime):
    """Yield the spec of a cluster whose runtime is an engine of its own."""
    if runtime == "docker":
        with private_engine() as engine:
            yield Spec("shop", runtime=runtime, endpoint=engine.host)
    elif runtime == "classic docker":
        with private_engine(suite=pinned.OLDEST_SUITE) as engine:
            yield Spec("shop", runtime="docker", endpoint=engine.host)
    else:
        folder = Path("/tmp", f"mk8s-containerd-built-{os.getpid()}")
        with running(folder, [sys.executable, "-m", "minik8s.kubelet.cri.containerd", "--home", str(folder)]):
            yield Spec("shop", runtime=runtime, endpoint=f"unix://{folder}/cri.sock")


@pytest.mark.long
@pytest.mark.binary("buildah", "podman", "containerd", "ctr")
@pytest.mark.parametrize(
    "runtime", ["containerd", *(pytest.param(name, marks=pytest.mark.docker) for name in ("docker", "classic docker"))]
)
def test_podman_and_buildah_give_an_engine_one_name_and_if_it_can_take_that_only_new_layers(
    tmp_path, monkeypatch, capfd, runtime
) -> None:
    home = Home("shop", tmp_path)
    home.create()
    app = tmp_path / "app"
    app.mkdir()
    (app / "Dockerfile").write_text("FROM scratch\nCOPY base /\nCOPY file /\n")
    (app / "base").write_bytes(os.urandom(500_000))
    with tempfile.TemporaryDirectory(dir="/tmp") as storage, runtime_spec(runtime) as spec:
        settings = f'[storage]\ndriver="vfs"\ngraphroot="{storage}/root"\nrunroot="{storage}/run"\n'
        (tmp_path / "storage.conf").write_text(settings)
        (tmp_path / "containers.conf").write_text(f'[engine]\nlock_type="file"\ntmp_dir="{storage}/tmp"\n')
        monkeypatch.setenv("CONTAINERS_STORAGE_CONF", str(tmp_path / "storage.conf"))
        monkeypatch.setenv("CONTAINERS_CONF", str(tmp_path / "containers.conf"))
        spec.save(home)
        calls = tmp_path / "ctr-calls"
        wrapper = tmp_path / "bin/ctr"
        wrapper.parent.mkdir()
        wrapper.write_text(f'#!/bin/sh\necho "$*" >>{calls}\nexec {shutil.which("ctr")} "$@"\n')
        wrapper.chmod(0o755)
        monkeypatch.setenv("PATH", str(wrapper.parent), prepend=os.pathsep)
        ids = []
        buildah = builders.Buildah()
        podman = builders.Podman()
        for builder, edit, new_layers in [(buildah, 1, 2), (podman, 2, 1), (buildah, 3, 1), (buildah, 3, 0)]:
            monkeypatch.setattr(builders, "installed", lambda builder=builder: [builder])
            (app / "file").write_text(str(edit))
            with catalog.building(home, str(app), "shop:1", []) as code:
                assert code == 0
            if runtime == "containerd" or (runtime == "classic docker" and new_layers == 1):
                assert f"copying {new_layers} of 2 layers" in capfd.readouterr().err
            capfd.readouterr()
            assert catalog.submit(home, requests.List()) == 0
            [row] = [row for row in capfd.readouterr().out.splitlines()[1:] if not row.startswith("<none>")]
            name, image_id, size, _unit = row.split()
            assert name.removeprefix("docker.io/library/") == "shop:1"
            assert (image_id not in ids) == bool(new_layers)
            ids.append(image_id)
            assert float(size) >= 0.5
        if runtime == "containerd":
            # Tagging an image with its own name leaves its blobs unreferenced for a moment.
            assert "images import" in calls.read_text()
            assert "images tag" not in calls.read_text()
            # An export reads every blob, at the size that the manifest gives it.
            ctr = ["ctr", "--address", spec.endpoint.removeprefix("unix://"), "--namespace=k8s.io", "images", "export"]
            assert catalog.submit(home, requests.Build(folder=str(app), tag="shop:1", base="shop:1", to="/more")) == 0
            subprocess.run([*ctr, tmp_path / "whole.tar", "docker.io/library/shop:1"], check=True)
            assert (tmp_path / "whole.tar").stat().st_size > 1_000_000


@pytest.mark.docker
@pytest.mark.long
@pytest.mark.binary("containerd", "ctr")
@pytest.mark.parametrize("runtime", ["native", "containerd"])
def test_docker_exports_only_new_layers_and_keeps_the_old_image(tmp_path, monkeypatch, capfd, runtime):
    home = Home("shop", tmp_path / 'a "b", c')
    home.create()
    (tmp_path / "app").mkdir()
    (tmp_path / "app/Dockerfile").write_text("FROM scratch\nCOPY Dockerfile /\nCOPY file /\n")
    listing = ["docker", "images", "--quiet", "--all"]
    cluster = contextlib.nullcontext(Spec("shop")) if runtime == "native" else runtime_spec(runtime)
    with private_engine() as engine, cluster as spec:
        for name, value in engine.variables.items():
            monkeypatch.setenv(name, value)
        spec.save(home)
        loaded = []
        for edit, new_layers in [(1, 2), (2, 1), (2, 0)]:
            (tmp_path / "app/file").write_text(str(edit))
            with catalog.building(home, str(tmp_path / "app"), "shop:1", [], loaded=loaded) as code:
                assert code == 0
            errors = capfd.readouterr().err
            assert f"copying {new_layers} of 2 layers" in errors
            assert "copying the image" not in errors
            assert len(subprocess.check_output(listing).split()) >= edit
        assert catalog.load(home, "shop:1", loaded=loaded) == 0  # by docker save
        first, *others = (image.digests[0] for image in loaded)
        assert len(set(others)) == 1
        assert first not in others


@pytest.mark.docker
@pytest.mark.long
@pytest.mark.binary("containerd", "ctr")
@pytest.mark.parametrize("builder", ["classic docker", "docker"])
def test_an_image_that_docker_saves_by_its_id_has_its_tag_in_another_engine(tmp_path, monkeypatch, capfd, builder):
    (tmp_path / "app").mkdir()
    (tmp_path / "app/Dockerfile").write_text("FROM scratch\nCOPY Dockerfile /\n")
    monkeypatch.setattr(builders.Docker, "can_export", lambda *_, **__: False)
    with private_engine(suite=pinned.OLDEST_SUITE if builder == "classic docker" else None) as engine:
        for name, value in engine.variables.items():
            monkeypatch.setenv(name, value)
        for runtime in ("containerd", "docker"):
            home = Home("shop", tmp_path / runtime)
            home.create()
            with runtime_spec(runtime) as spec:
                spec.save(home)
                with catalog.building(home, str(tmp_path / "app"), "shop:1", []) as code:
                    assert code == 0
                capfd.readouterr()
                assert catalog.submit(home, requests.List()) == 0
                [row] = capfd.readouterr().out.splitlines()[1:]
                assert row.split()[0].removeprefix("docker.io/library/") == "shop:1"


def test_load_without_a_cluster_suggests_mk8s_up(tmp_path: Path) -> None:
    with pytest.raises(ClusterError, match=r"there is no cluster none .*mk8s up"):
        catalog.load(Home("none", tmp_path), "-")


def test_every_machine_gets_the_directory_as_it_was_first_packed(home, tmp_path, monkeypatch) -> None:
    (tmp_path / "app").mkdir()
    (tmp_path / "app/file").write_text("old")
    shared = []

    async def share(_home, _spec, archive, file, _thin):
        with tarfile.open(file) as saved:
            shared.append((archive.names, json.load(saved.extractfile("manifest.json"))[0]["Config"]))
        return 0

    monkeypatch.setattr(catalog, "_shares_images", lambda *_: True)
    monkeypatch.setattr(catalog, "_ask", lambda *_: (tmp_path / "app/file").write_text("saved between the two builds"))
    monkeypatch.setattr(imagecopies, "share", share)
    result = Result()
    assert catalog.submit(home, Build(str(tmp_path / "app"), "shop:1"), result=result) == 0
    [image] = result.loaded
    assert shared == [([image.name], image.digests[0].removeprefix("sha256:") + ".json")]
    assert not list(home.path.glob(".image.*"))


@pytest.mark.long
@pytest.mark.binary("containerd", "ctr")
def test_the_stores_of_one_machine_get_the_same_image(home, tmp_path, monkeypatch) -> None:
    (tmp_path / "app").mkdir()
    run_on = catalog._run_on

    def save_and_run(*arguments):
        (tmp_path / "app/file").write_bytes(os.urandom(8))
        return run_on(*arguments)

    with runtime_spec("containerd") as upstream:
        monkeypatch.setattr(catalog.selection, "nodes_with", lambda *_: ["upstream"])
        monkeypatch.setattr(catalog.selection, "runtime_endpoint", lambda *_: upstream.endpoint)
        monkeypatch.setattr(catalog, "_run_on", save_and_run)
        result = Result()
        assert catalog.submit(home, Build(str(tmp_path / "app"), "shop:1"), result=result) == 0
        first, second = result.loaded
        assert first.digests[0] == second.digests[0]
        assert catalog.submit(home, Remove(["shop:1"]), result=result) == 0
        assert result.removed == [first.name, first.name]
