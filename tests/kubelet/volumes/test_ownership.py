"""``fsGroup`` where the kubelet cannot assign that group: beyond its subordinate ids, as a plain user with Docker, or with one id."""

import os
from dataclasses import replace
from pathlib import Path

import pytest

from minik8s.kubelet.volumes import ownership
from minik8s.kubelet.volumes.atomic import File
from minik8s.kubelet.volumes.payload import VolumeError
from tests.kubelet.making import pod
from tests.kubelet.volumes.harness import Harness
from tests.kubelet.volumes.nested import mounting, mounts_of, set_up


@pytest.fixture(autouse=True)
def few_ids(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ownership, "_mapped", lambda kind: [range(10)])


async def test_pods_own_volumes_are_opened_to_its_users_instead(tmp_path: Path) -> None:
    harness = Harness(tmp_path)
    harness.layout.make()
    volumes = [
        {"name": "keys", "secret": {"secretName": "keys", "defaultMode": 0o400}},
        {"name": "tmp", "emptyDir": {}},
    ]
    of = mounting(("keys", "/key", "key"), ("tmp", "/tmp"), volumes=volumes)
    of["spec"]["securityContext"] = {"fsGroup": 4711}
    await set_up(harness, of)
    found = [os.stat(mount.host_path) for mount in mounts_of(harness, of)]
    assert [(info.st_gid, info.st_mode & 0o777) for info in found] == [(os.getegid(), 0o444), (os.getegid(), 0o777)]
    assert harness.layout.pods.stat().st_mode & 0o007 == 0


async def test_persistent_volume_is_used_only_if_it_is_open_already(tmp_path: Path) -> None:
    of = pod(securityContext={"fsGroup": 4711})
    tmp_path.chmod(0o750)
    with pytest.raises(VolumeError, match=r"fsGroup 4711 cannot be applied .* without root or a subordinate id"):
        await ownership.set_volume_ownership(of, tmp_path)
    tmp_path.chmod(0o777)
    await ownership.set_volume_ownership(of, tmp_path)
    assert tmp_path.stat().st_gid == os.getegid()


@pytest.mark.linux
async def test_with_one_id_the_container_owns_its_volumes_so_they_stay_private(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(ownership, "_mapped", lambda kind: [range(1)])
    harness = Harness(tmp_path)
    harness.layout.make()
    of = mounting(
        ("keys", "/key", "key"), volumes=[{"name": "keys", "secret": {"secretName": "keys", "defaultMode": 0o400}}]
    )
    of["spec"]["securityContext"] = {"fsGroup": 4711}
    await set_up(harness, of)
    assert [os.stat(mount.host_path).st_mode & 0o777 for mount in mounts_of(harness, of)] == [0o400]
    tmp_path.chmod(0o700)
    await ownership.set_volume_ownership(of, tmp_path)
    assert tmp_path.stat().st_mode & 0o777 == 0o700


@pytest.mark.root
@pytest.mark.parametrize(
    ("users", "context", "file", "mode"),
    [
        ([1000], {}, File(b"", 0o400), 0),
        ([1000], {}, File(b"", 0o744), 0o644),
        ([1000], {}, File(b"", 0o440), 0o440),
        ([1000], {}, File(b"", 0o600, user=1000), 0o600),
        ([1000], {"fsGroup": 5}, File(b"", 0o400), 0o400),
        ([1000, 0], {}, File(b"", 0o400), 0o400),
        ([1000, None], {}, File(b"", 0o400), 0o400),
    ],
)
def test_with_one_id_a_user_has_the_access_that_it_has_elsewhere(tmp_path, monkeypatch, users, context, file, mode):
    monkeypatch.setattr(ownership, "_mapped", lambda kind: [range(1)])
    containers = [{"securityContext": {"runAsUser": user}, "volumeMounts": [{"name": "v"}]} for user in users]
    of = {"spec": {"securityContext": context, "containers": containers}}
    for data in (b"first", b"updated"):
        ownership.write_payload(tmp_path, {"key": replace(file, data=data)}, of, "v")
        assert (tmp_path / "key").stat().st_mode & 0o777 == mode
    (tmp_path / "key").chmod(file.mode)
    ownership.write_payload(tmp_path, {"key": file}, of, "v")
    assert (tmp_path / "key").stat().st_mode & 0o777 == file.mode, "a pod of 0.8.0 goes on"
