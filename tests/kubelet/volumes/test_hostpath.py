import socket
from pathlib import Path

import pytest

from minik8s.kubelet.volumes.hostpath import HostPaths, NodeMount, prepare
from minik8s.kubelet.volumes.payload import VolumeError


def test_or_create_types_create_the_path_and_others_only_check(tmp_path: Path) -> None:
    prepare(tmp_path / "d" / "e", "DirectoryOrCreate")
    prepare(tmp_path / "f", "FileOrCreate")
    prepare(tmp_path / "plain", "")
    assert (tmp_path / "d" / "e").is_dir()
    assert (tmp_path / "f").is_file()
    assert (tmp_path / "plain").is_dir()
    prepare(tmp_path / "d", "Directory")
    prepare(tmp_path / "f", "File")
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(tmp_path / "s"))
        prepare(tmp_path / "s", "Socket")


@pytest.mark.parametrize("kind", ["Directory", "File", "Socket", "CharDevice", "BlockDevice"])
def test_missing_path_fails_the_type_check(tmp_path: Path, kind: str) -> None:
    with pytest.raises(VolumeError, match="hostPath type check failed"):
        prepare(tmp_path / "none", kind)


def test_regular_file_fails_directory_and_socket_type_checks(tmp_path: Path) -> None:
    (tmp_path / "f").touch()
    for kind in ("Directory", "DirectoryOrCreate", "Socket"):
        with pytest.raises(VolumeError):
            prepare(tmp_path / "f", kind)


@pytest.mark.parametrize(
    ("name", "found"),
    [
        ("/data", "/home/me/data"),
        ("/data/a/b", "/home/me/data/a/b"),
        ("/data/in/a", "/other/a"),
        ("/database", "/database"),
        ("/data/../etc", "/data/../etc"),
        ("/", "/"),
    ],
)
def test_node_path_maps_to_the_machine_path_through_node_mounts(name: str, found: str) -> None:
    paths = HostPaths([NodeMount("/data", "/home/me/data"), NodeMount("/data/in", "/other", readonly=True)])
    assert paths.find("//data/a") == Path("/home/me/data/a")
    assert str(paths.find(name)) == found
    assert paths.readonly(name) is (name == "/data/in/a")


def test_a_path_that_cannot_be_examined_is_not_said_to_have_another_type(tmp_path):
    (tmp_path / "loop").symlink_to("loop")
    with pytest.raises(VolumeError, match="cannot be examined: Too many levels of symbolic links"):
        prepare(tmp_path / "loop", "Directory")
