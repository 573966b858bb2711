"""Tests for loading images from archives and building them from directories."""

import asyncio
import gzip
import json
import os
import subprocess
import tarfile
from pathlib import Path

import pytest

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.cri.native.imagestore.store import ImageStore
from tests.imagecommand import main
from tests.kubelet.cri import conftest as cri
from tests.kubelet.images.archives import FULL, REF, docker_files, layout, load, packed
from tests.kubelet.images.registry_server import build, digest_of, tar_of

pytestmark = pytest.mark.root

own_network, node = cri.own_network, cri.native


def names(place: Path) -> list[str]:
    return sorted(name for image in ImageStore(str(place / "store")).images() for name in image.repo_tags)


def content(place: Path, name: str, path: str) -> bytes:
    files = ImageStore(str(place / "store")).files(name)
    assert files is not None, f"{name} is not there"
    return Path(files.layers, files.lower[0], path).read_bytes()


def test_docker_archive_with_several_images_and_a_shared_layer_loads(tmp_path: Path) -> None:
    base = tar_of(("base", b"B"))
    one, two = (build([base, tar_of(("own", own))], {"Cmd": ["c"]}, compress=False) for own in (b"1", b"2"))
    files = docker_files((one, ["shop:1", "shop:one"]), (two, ["registry.example/team/shop:2"]))
    shared = next(name for name in files if name.startswith(one.layer_digests[0].removeprefix("sha256:")))
    link = tarfile.TarInfo()
    link.type, link.linkname = tarfile.SYMTYPE, f"../{shared}"
    entries = files.pop("manifest.json").replace(f'"{shared}"'.encode(), b'"another/layer.tar"', 1)
    assert load(tmp_path, packed({**files, "another/layer.tar": link, "manifest.json": entries})) == 0
    assert names(tmp_path) == ["docker.io/library/shop:1", "docker.io/library/shop:one", "registry.example/team/shop:2"]
    assert (content(tmp_path, "shop:1", "own"), content(tmp_path, "shop:one", "own")) == (b"1", b"1")
    assert content(tmp_path, "registry.example/team/shop:2", "own") == b"2"
    store = ImageStore(str(tmp_path / "store"))
    assert {image.id for image in store.images()} == {one.config_digest, two.config_digest}
    assert all(image.pinned for image in store.images()), "no garbage: no registry may have them"
    assert len(os.listdir(tmp_path / "store" / "layers")) == 3


@pytest.mark.parametrize("annotations", [{FULL: "docker.io/library/shop:1", REF: "1"}, {REF: "shop:1"}])
@pytest.mark.parametrize("form", ["tar", "gz", "folder"])
def test_oci_layout_loads_from_a_directory_or_tar(tmp_path: Path, annotations: dict[str, str], form: str) -> None:
    image = build([tar_of(("f", b"x"))])
    files = layout(image, annotations)
    if form == "folder":
        for name, data in files.items():
            (tmp_path / "layout" / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / "layout" / name).write_bytes(data)
        assert main(["--store", str(tmp_path / "store"), "load", str(tmp_path / "layout")]) == 0
    else:
        assert load(tmp_path, packed(files) if form == "tar" else gzip.compress(packed(files))) == 0
    assert content(tmp_path, "shop:1", "f") == b"x"
    by_digest = f"docker.io/library/shop@{digest_of(image.manifest)}"
    assert ImageStore(str(tmp_path / "store")).image(by_digest), "it has the digest that a registry would give it"


@pytest.mark.parametrize("mark", ["io.containerd.manifest.subject", "vnd.docker.reference.digest"])
@pytest.mark.parametrize(("flags", "name"), [([], "shop:1"), (["--tag=shop:2"], "shop:2")])
def test_an_attestation_beside_the_image_is_skipped(tmp_path: Path, mark: str, flags: list[str], name: str) -> None:
    image = build([tar_of(("f", b"x"))])
    files = layout(image, {FULL: "docker.io/library/shop:1"})
    attestation = layout(build([b'{"predicateType": "provenance"}']), {mark: digest_of(image.manifest)})
    entries = [json.loads(each["index.json"])["manifests"][0] for each in (attestation, files)]
    index = json.dumps({"schemaVersion": 2, "manifests": entries}).encode()
    assert load(tmp_path, packed(attestation | files | {"index.json": index}), *flags) == 0
    assert names(tmp_path) == [f"docker.io/library/{name}"]


def test_archive_loads_from_a_stream_and_leaves_no_temporary_files(tmp_path: Path) -> None:
    archive = packed(docker_files((build([tar_of(("f", b"x"))], compress=False), ["shop:1"])))
    fifo = tmp_path / "pipe"
    os.mkfifo(fifo)
    with subprocess.Popen(["sh", "-c", f"cat > {fifo}"], stdin=subprocess.PIPE) as writer:
        assert writer.stdin is not None
        writer.stdin.write(archive)
        writer.stdin.close()
        assert main(["--store", str(tmp_path / "store"), "load", str(fifo)]) == 0
    assert content(tmp_path, "shop:1", "f") == b"x"
    assert [name for name in os.listdir(tmp_path / "store" / "blobs") if not name.endswith(".lock")] == []


def test_loading_an_unnamed_image_requires_a_tag(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    archive = packed(docker_files((build([tar_of(("f", b"x"))], compress=False), [])))
    assert load(tmp_path, archive) == 1
    assert "add --tag NAME" in capsys.readouterr().err
    assert load(tmp_path, archive, "--tag", "shop:3") == 0
    assert names(tmp_path) == ["docker.io/library/shop:3"]


def test_loading_a_latest_tag_prints_a_pull_policy_hint(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    archive = packed(docker_files((build([tar_of(("f", b"x"))], compress=False), ["shop"])))
    assert load(tmp_path, archive) == 0
    assert "imagePullPolicy: IfNotPresent" in capsys.readouterr().out


def test_load_chooses_the_image_for_the_host_architecture(tmp_path: Path) -> None:
    machine = {"x86_64": "amd64", "aarch64": "arm64"}[os.uname().machine]
    image = build([tar_of(("f", b"x"))])
    ours, theirs = (
        layout(image, {REF: "shop:1"}, platform={"os": "linux", "architecture": a}) for a in (machine, "mips")
    )
    assert load(tmp_path, packed(theirs)) == 1
    assert load(tmp_path, packed(ours)) == 0


def test_building_an_image_from_a_directory_is_reproducible(tmp_path: Path) -> None:
    folder = tmp_path / "out"
    (folder / "etc").mkdir(parents=True)
    (folder / "etc" / "motd").write_text("hello")
    (folder / "run.sh").write_text("#!/bin/sh\n")
    (folder / "run.sh").chmod(0o755)
    os.chown(folder / "run.sh", 1234, 1234)
    build_ = ["--store", str(tmp_path / "store"), "build", "--tag=shop:1", "--cmd=/run.sh", "--cmd=-x", "--env=A=b"]
    assert main([*build_, str(folder)]) == 0
    store = ImageStore(str(tmp_path / "store"))
    files = store.files("shop:1")
    assert files is not None
    assert (files.cmd, files.env, files.entrypoint) == (["/run.sh", "-x"], ["A=b"], [])
    made = Path(files.layers, files.lower[0])
    assert (made / "etc" / "motd").read_text() == "hello"
    assert ((made / "run.sh").stat().st_uid, (made / "run.sh").stat().st_mode & 0o777) == (0, 0o755)
    assert main([*build_, str(folder)]) == 0
    assert [image.id for image in store.images()] == [files.id]


async def test_script_can_be_built_into_an_image_on_the_host_image(node: cri.Node, tmp_path: Path) -> None:
    """Users without a container engine have no Python image to build on."""
    (tmp_path / "out").mkdir()
    (tmp_path / "out" / "main.py").write_text("import ssl, sys; print('hello from', sys.argv[0])")
    store = str(Path(node.root_dir).parent / ".images")
    build_ = ["--store", store, "build", "--tag=shop:1", "--from=mk8s.local/host", "--to=/app"]
    command = ["--cmd=/usr/bin/python3", "--cmd=/app/main.py"]
    assert await asyncio.to_thread(main, [*build_, *command, str(tmp_path / "out")]) == 0
    sandbox = await node.sandbox()
    assert await node.output(sandbox, "", image="shop:1", command=[]) == "hello from /app/main.py"
    assert (
        await node.output(sandbox, f"find {tmp_path} /root -mindepth 1 2>/dev/null; echo end", image="shop:1") == "end"
    )


def test_built_image_does_not_hide_the_host_programs(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (tmp_path / "out" / "bin").mkdir(parents=True)
    build_ = ["--store", str(tmp_path / "store"), "build", "--tag=shop:1", "--from=mk8s.local/host"]
    assert main([*build_, str(tmp_path / "out")]) == 1
    assert "bin of the folder would hide this machine's /bin: add --to /app" in capsys.readouterr().err


def test_loaded_image_can_be_removed(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    load(tmp_path, packed(docker_files((build([tar_of(("f", b"x"))], compress=False), ["shop:1"]))))
    store = ["--store", str(tmp_path / "store")]
    assert main([*store, "ls"]) == 0
    assert "docker.io/library/shop:1" in capsys.readouterr().out
    assert main([*store, "rm", "shop:1"]) == 0
    assert (names(tmp_path), os.listdir(tmp_path / "store" / "layers")) == ([], [])
    assert main([*store, "rm", "shop:1"]) == 1
    assert "there is no image shop:1" in capsys.readouterr().err


def test_host_image_names_are_reserved(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    archive = packed(docker_files((build([tar_of(("f", b"x"))], compress=False), ["mk8s.local/shop:1"])))
    assert load(tmp_path, archive) == 1
    assert "the machine's own programs" in capsys.readouterr().err


async def test_invalid_image_name_is_rejected(tmp_path: Path) -> None:
    with pytest.raises(RuntimeServiceError, match="invalid reference format"):
        await ImageStore(str(tmp_path)).pull("UPPER")


@pytest.mark.docker
def test_archives_also_load_into_a_docker_engine(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    name, other = f"mk8s-test-{os.getpid()}:1", f"mk8s-test-{os.getpid()}:2"
    archive = tmp_path / "archive"
    archive.write_bytes(packed(docker_files((build([tar_of(("f", b"x"))], compress=False), [other]))))
    engine = ["--engine", os.environ.get("DOCKER_HOST", "unix:///var/run/docker.sock")]
    try:
        assert main([*engine, "load", "--tag", name, str(archive)]) == 0
        assert capsys.readouterr().out == f"loaded {name}\n"
        assert main([*engine, "ls"]) == 0
        assert name in capsys.readouterr().out
    finally:
        assert main([*engine, "rm", name, other]) == 0


def test_an_archive_may_omit_a_layer_that_the_store_has_whole(tmp_path: Path, capsys) -> None:
    base = tar_of(("base", b"B"))
    first = build([base], compress=False)
    second = build([base, tar_of(("own", b"2"))], compress=False)
    files = docker_files((second, ["shop:2"]))
    thin = packed({name: data for name, data in files.items() if data != base})
    assert load(tmp_path, thin) == 1
    assert "the archive lacks" in capsys.readouterr().err
    assert load(tmp_path, packed(docker_files((first, ["shop:1"])))) == 0
    assert load(tmp_path, thin) == 0
    store = ImageStore(str(tmp_path / "store"))
    assert store.image("shop:2").size == 2 * len(base)
    (store.layers / store.files("shop:1").lower[0] / "base").unlink()
    assert load(tmp_path, thin) == 1
