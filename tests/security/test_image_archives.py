"""Tests that paths, sizes and digests in an image archive are treated as untrusted."""

import json
import os
import tarfile
from pathlib import Path
from typing import Any

import pytest

from minik8s.kubelet.cri.native.imagestore.store import ImageStore
from tests.kubelet.images.archives import REF, docker_files, layout, load, packed
from tests.kubelet.images.registry_server import BuiltImage, build, digest_of, tar_of
from tests.security.disk import small_disk

__all__ = ["small_disk"]

pytestmark = pytest.mark.root


def image(content: bytes = b"x") -> BuiltImage:
    return build([tar_of(("f", content))], compress=False)


def refused(place: Path, files: dict[str, Any], capsys: pytest.CaptureFixture[str]) -> str:
    assert load(place, packed(files)) == 1
    assert ImageStore(str(place / "store")).images() == []
    said = capsys.readouterr().err
    assert said.startswith("error: ")
    return said


@pytest.mark.parametrize("way", ["../secret", "/secret", "link", "hard"])
def test_archive_entry_names_cannot_reach_host_files(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], way: str
) -> None:
    secret = tmp_path / "secret"
    secret.write_bytes(tar_of(("f", b"x")))
    link = tarfile.TarInfo()
    link.type, link.linkname = (tarfile.LNKTYPE if way == "hard" else tarfile.SYMTYPE), str(secret)
    place = way if way != "/secret" else str(secret)
    files = docker_files((image(), ["shop:1"]), Layers=[place])
    files = {name: data for name, data in files.items() if not name.endswith("layer.tar")}
    assert "lacks" in refused(tmp_path, {**files, "link": link, "hard": link}, capsys)


def test_oci_layout_symlinks_cannot_read_host_files(tmp_path: Path) -> None:
    from tests.imagecommand import main

    secret = tmp_path / "secret"
    secret.write_text("{}")
    (tmp_path / "layout").mkdir()
    (tmp_path / "layout" / "index.json").symlink_to(secret)
    assert main(["--store", str(tmp_path / "store"), "load", str(tmp_path / "layout")]) == 1
    (tmp_path / "layout" / "index.json").unlink()
    os.mkfifo(tmp_path / "layout" / "index.json")  # would be waited for for ever
    assert main(["--store", str(tmp_path / "store"), "load", str(tmp_path / "layout")]) == 1


def test_oci_layout_cannot_reference_files_outside_itself(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    from tests.imagecommand import main

    (tmp_path / "secret").write_bytes(tar_of(("f", b"x")))
    files = docker_files((image(), ["shop:1"]), Layers=["../secret"], Config="../config")
    (tmp_path / "config").write_bytes(files[f"{image().config_digest.removeprefix('sha256:')}.json"])
    (tmp_path / "layout").mkdir()
    (tmp_path / "layout" / "manifest.json").write_bytes(files["manifest.json"])
    assert main(["--store", str(tmp_path / "store"), "load", str(tmp_path / "layout")]) == 1
    assert "the archive lacks '../config'" in capsys.readouterr().err


def test_archive_blob_must_match_its_digest(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    good = image()
    for digest in (digest_of(good.manifest), good.config_digest, good.layer_digests[0]):
        files = layout(good, {REF: "shop:1"})
        name = f"blobs/sha256/{digest.removeprefix('sha256:')}"
        files[name] = files[name].replace(b"0", b"1")
        said = refused(tmp_path, files, capsys)
        assert "content" in said or "has digest" in said, said
    assert "digest" in refused(tmp_path, docker_files((image(), ["shop:1"])) | swapped(), capsys)


def swapped() -> dict[str, bytes]:
    """The layer of the image with another content."""
    return {f"{image().layer_digests[0].removeprefix('sha256:')}/layer.tar": tar_of(("f", b"evil"))}


def test_layer_cannot_replace_the_configuration_of_another_image(tmp_path: Path) -> None:
    """Whoever pins an image by its id must not get another one's settings."""
    wanted, liar = image(b"wanted"), image(b"liar")
    evil = json.loads(wanted.blobs[wanted.config_digest]) | {"config": {"Cmd": ["evil"]}}
    config = json.loads(liar.blobs[liar.config_digest])
    config["rootfs"]["diff_ids"] = [wanted.config_digest]
    data = json.dumps(config).encode()
    liar.blobs[digest_of(data)], liar.config_digest = data, digest_of(data)
    for order in ((wanted, liar), (liar, wanted)):
        files = docker_files(*((one, [f"shop:{one is wanted}".lower()]) for one in order))
        files[f"{liar.layer_digests[0].removeprefix('sha256:')}/layer.tar"] = json.dumps(evil).encode()
        assert load(tmp_path, packed(files)) == 1
        found = ImageStore(str(tmp_path / "store")).files(wanted.config_digest)
        assert found is None or found.cmd == []


@pytest.mark.parametrize(
    "described",
    [
        b"{}",
        b"[]",
        b"[1]",
        b"not JSON",
        b'[{"Config": 1, "Layers": []}]',
        b'[{"Config": "x", "Layers": "x"}]',
        b'[{"Config": "manifest.json", "Layers": []}]',
    ],
)
def test_malformed_docker_manifest_is_rejected(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], described: bytes
) -> None:
    refused(tmp_path, {"manifest.json": described}, capsys)


@pytest.mark.parametrize("index", [{}, {"manifests": [1]}, {"manifests": [{}]}, {"manifests": [{"digest": "../x"}]}])
def test_malformed_oci_index_is_rejected(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], index: dict[str, Any]
) -> None:
    refused(tmp_path, {"index.json": json.dumps(index).encode()}, capsys)


def test_decompression_bomb_is_stopped_and_cleaned_up(
    small_disk: Path,
    capsys: pytest.CaptureFixture[str],
) -> None:
    import gzip

    before = os.statvfs(small_disk).f_bavail
    assert load(small_disk, gzip.compress(bytes(64 << 20))) == 1
    assert "more than" in capsys.readouterr().err
    (small_disk / "archive").unlink()
    assert (before - os.statvfs(small_disk).f_bavail) * os.statvfs(small_disk).f_frsize < 1 << 20


def test_truncated_archive_is_rejected(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    whole = packed(docker_files((image(bytes(100_000)), ["shop:1"])))
    assert load(tmp_path, whole[:60_000]) == 1
    assert "error: " in capsys.readouterr().err
