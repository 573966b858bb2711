"""Volumes that were written without subordinate ids go to their users once there are some."""

import os

import pytest

from minik8s.kubelet.criapi import ContainerUser, Mount
from minik8s.kubelet.layout import Layout
from minik8s.kubelet.volumes import atomic, handover

pytestmark = pytest.mark.root

POD = {
    "metadata": {"uid": "p"},
    "spec": {"initContainers": [{"name": "init"}], "containers": [{"name": "db"}, {"name": "side"}]},
}


def test_each_directory_goes_to_its_writer_and_nothing_else_changes(tmp_path):
    layout = Layout(str(tmp_path / "node"))
    claim = layout.root / "local-volumes/pvc-1"
    scratch = layout.volume("p", "empty-dir", "scratch")
    read = layout.root / "local-volumes/pvc-2"
    deleted = layout.root / "local-volumes/pvc-3"
    host = tmp_path / "host"
    for directory in (claim / "base", claim / "logs", scratch, read, host):
        directory.mkdir(parents=True)
        (directory / "file").touch()
    (claim / "link").symlink_to(host)
    (claim / "foreign").touch()
    os.chown(claim / "foreign", 7, 7)

    def started(name, uid, *paths):
        mounts = [Mount("/m", str(path), readonly=path == read) for path in paths]
        handover.record(layout, POD, name, mounts, ContainerUser(uid, uid + 1))

    started("init", 100, claim, scratch)
    started("db", 200, claim, read, host)
    started("side", 300, claim, claim / "logs", deleted)
    started("debugger", 400, claim)
    handover.hand_over(layout)

    expected = {
        claim: 200,
        claim / "base/file": 200,
        claim / "link": 200,
        claim / "logs/file": 300,
        claim / "foreign": 7,
        scratch / "file": 100,
        read / "file": 0,
        host: 0,
        host / "file": 0,
    }
    assert {path: path.lstat().st_uid for path in expected} == expected
    assert claim.stat().st_gid == 201
    assert not layout.volume_owners.exists()


def test_a_secret_is_rewritten_when_only_its_owner_or_group_changes(tmp_path):
    atomic.write(tmp_path, {"key": atomic.File(b"k", 0o440)})
    assert atomic.write(tmp_path, {"key": atomic.File(b"k", 0o440)}, group=5)
    assert atomic.write(tmp_path, {"key": atomic.File(b"k", 0o440, 6)}, group=5)
    assert not atomic.write(tmp_path, {"key": atomic.File(b"k", 0o440, 6)}, group=5)
    assert ((tmp_path / "key").stat().st_uid, (tmp_path / "key").stat().st_gid) == (6, 5)
