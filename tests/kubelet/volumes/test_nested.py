"""Mount points for mounts inside ConfigMap, Secret, projected and downward API volumes."""

import os
from pathlib import Path

import pytest

from minik8s.apimachinery.meta import Object
from minik8s.kubelet.container.failures import ContainerFailure
from minik8s.kubelet.criapi import Mount
from minik8s.kubelet.volumes import atomic
from minik8s.kubelet.volumes.nested import Backing, Planned, prepare
from tests.kubelet.volumes.harness import Harness
from tests.kubelet.volumes.nested import VOLUMES, mounting, mounts_of, set_up
from tests.security.growth import superlinear


@pytest.fixture
def harness(tmp_path: Path) -> Harness:
    return Harness(tmp_path)


@pytest.mark.parametrize(
    "source", [{"configMap": {"name": "main"}}, {"downwardAPI": {}}, {"projected": {"sources": []}}], ids=str
)
async def test_mount_points_are_created_in_the_nearest_outer_volume(harness: Harness, source: Object) -> None:
    mounts = ("cache", "/etc/shop/tls/cache/today/"), ("keys", "etc//shop/tls"), ("main", "/etc/shop/")
    of = mounting(*mounts, ("cache", "/etc/shopping"), volumes=[{"name": "main", **source}, *VOLUMES[1:]])
    await set_up(harness, of)
    _, keys, main, _ = (Path(mount.host_path) for mount in mounts_of(harness, of))
    assert [name for name in os.listdir(main) if not name.startswith("..")] == ["tls"]
    assert os.listdir(main / "tls") == []
    assert (keys / "cache/today").stat().st_mode & 0o777 == 0o755


async def test_mount_points_outlast_keys_of_their_name(harness: Harness) -> None:
    of = mounting(("main", "/shop"), ("cache", "/shop/tls"))
    of["spec"]["containers"][0]["terminationMessagePath"] = "/shop/key"
    await set_up(harness, of, tls="1", key="1")
    main = Path(mounts_of(harness, of)[0].host_path)
    before = [(main / name).lstat().st_ino for name in ("tls", "key")]
    for data in ({}, {"tls": "2", "key": "2", "other": "2"}):
        await set_up(harness, of, **data)
        assert [(main / name).lstat().st_ino for name in ("tls", "key")] == before
        assert (main / "key").read_text() == data.get("key", ""), "for containers that mount nothing there"
    assert (main / "tls").is_dir()
    assert (main / "other").read_text() == "2"


async def test_keys_beside_a_mount_point_stay_visible_and_current(harness: Harness) -> None:
    volume = {"name": "main", "configMap": {"name": "main", "items": [{"key": "a", "path": "conf.d/a"}]}}
    mounts = ("main", "/shop"), ("cache", "/shop/conf.d/more")
    of = mounting(*mounts, ("main", "/part", "conf.d"), volumes=[volume, *VOLUMES[1:]])
    await set_up(harness, of, a="1")
    main = Path(mounts_of(harness, of)[0].host_path)
    assert (main / "conf.d/a").read_text() == "1"
    await set_up(harness, of, a="2")
    assert (main / "conf.d/a").read_text() == "2"
    assert (main / "conf.d/more").is_dir()
    assert not Path(mounts_of(harness, of)[2].host_path, "a").is_symlink(), "a link would lead out of the subPath"


@pytest.mark.parametrize("path", ["/shop/message", "//shop/message", "shop/message"])
async def test_termination_message_gets_a_mount_point_however_it_is_spelt(harness: Harness, path: str) -> None:
    of = mounting(("main", "/shop"))
    of["spec"]["containers"][0]["terminationMessagePath"] = path
    await set_up(harness, of)
    assert Path(mounts_of(harness, of)[0].host_path, "message").is_file()


async def test_nothing_is_created_in_other_volumes(harness: Harness, tmp_path_factory: pytest.TempPathFactory) -> None:
    data = tmp_path_factory.mktemp("data")
    volumes = [*VOLUMES, {"name": "data", "hostPath": {"path": str(data)}}]
    of = mounting(("data", "/data"), ("cache", "/data/cache"), ("keys", "/data/cache/keys"), volumes=volumes)
    await set_up(harness, of)
    assert [os.listdir(mount.host_path) for mount in mounts_of(harness, of)[:2]] == [[], []]


@pytest.mark.linux
def test_no_mount_point_is_created_through_a_link_that_has_replaced_a_sub_path(tmp_path: Path) -> None:
    for name in ("volume", "outside"):
        (tmp_path / name).mkdir()
    (tmp_path / "volume/part").symlink_to(tmp_path / "outside")
    outer = Mount("/shop", str(tmp_path / "volume/part"), volume=str(tmp_path / "volume"))
    with pytest.raises(OSError, match="it became a symbolic link"):
        prepare([Planned(outer, Backing.PAYLOAD)], ["/shop/message"], lambda _: tmp_path)
    assert os.listdir(tmp_path / "outside") == []


@pytest.mark.parametrize("data", [{}, {"key": "1"}], ids=["new name", "over a key"])
async def test_a_file_inside_a_config_map_is_refused_unless_an_earlier_release_mounted_it(
    harness: Harness, data: dict[str, str]
) -> None:
    of = mounting(("main", "/shop"), ("keys", "/shop/key", "key"))
    await set_up(harness, of, **data)
    with pytest.raises(ContainerFailure, match=r"/shop/key: not a directory.*one projected volume"):
        mounts_of(harness, of)
    atomic.make_mount_point(harness.volumes.path(of, VOLUMES[0]), Path("key"), is_directory=False)
    assert len(mounts_of(harness, of)) == 2


def test_work_is_linear_in_the_mounts(tmp_path: Path) -> None:
    def work(count: int):
        paths = ["/mnt", *(f"/mnt/data/part-{i}" for i in range(count))]
        planned = [Planned(Mount(path, str(tmp_path)), Backing.KUBELET) for path in paths]
        return lambda: prepare(planned, [], lambda target: tmp_path)

    assert superlinear(work, 30) == []
