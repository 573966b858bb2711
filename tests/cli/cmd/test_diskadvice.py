"""``why`` says what fills a local cluster's disk, with commands that need no room."""

import asyncio
import contextlib
import os
import shutil
import subprocess
from types import SimpleNamespace

import pytest

from minik8s.cli.cmd import diskadvice
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.diagnosis import Finding, Ref, Survey
from minik8s.kubelet.cri.native.imagestore import cachecommand
from tests.kubelet.images import sharing
from tests.kubelet.images.registry_server import build, tar_of

pytestmark = pytest.mark.root

MEGABYTE = 10**6
PRESSURE = Finding((Ref("Node", "node-1"),), "DiskPressure", "kubelet has disk pressure", "Free disk space")
ANSWERS = {
    "/api/v1/nodes/node-1/proxy/configz": {"kubeletconfig": {"evictionHard": {"nodefs.available": "10%"}}},
    "/api/v1/persistentvolumes": {
        "items": [{"metadata": {"name": "pvc-1"}, "spec": {"claimRef": {"namespace": "shop", "name": "recordings"}}}]
    },
}


@pytest.fixture
def home(tmp_path, monkeypatch):
    user = tmp_path / "a user"
    with sharing.own_disk(user, "32m"), sharing.at_home(user):
        home = Home("default")
        home.create()
        Spec("default", ports={"etcd-0/client": 2379, "etcd-0/peer": 2380}).save(home)
        monkeypatch.setattr(diskadvice, "home_of", lambda _: home)
        yield home


def fill(home):
    with contextlib.suppress(OSError), open(home.path.parent / "other", "ab", buffering=0) as file:
        while True:
            file.write(bytes(4096))
    assert shutil.disk_usage(home.path).free == 0


def explained():
    async def answer(method, path, **options):
        return ANSWERS[path]

    session = SimpleNamespace(config=None, client=SimpleNamespace(json=answer))
    [finding] = asyncio.run(diskadvice.with_usage(Survey("", (PRESSURE,)), [PRESSURE], session)).findings
    return finding


def test_a_full_disk_lists_its_uses_by_size_and_each_can_be_freed(home):
    images = {tag: build([tar_of(("file", os.urandom(size * MEGABYTE)))]) for tag, size in (("kept", 3), ("gone", 4))}
    with sharing.serving(images) as registry:
        kept = asyncio.run(sharing.store_of(home.path).pull(f"localhost:{registry.port}/app:kept"))
        asyncio.run(sharing.store_of(home.path.with_name("gone")).pull(f"localhost:{registry.port}/app:gone"))
    shutil.rmtree(home.path.with_name("gone"))
    for name, size in {
        "nodes/node-1/local-volumes/pvc-1/db/file": 9,
        "logs/scheduler.log": 2,
        "etcd/etcd-0/db": 1,
    }.items():
        (home.path / name).parent.mkdir(parents=True, exist_ok=True)
        (home.path / name).write_bytes(bytes(size * MEGABYTE))
    fill(home)

    _, *lines = (" ".join(line.split()) for line in explained().details)
    commands = dict(zip(lines[::2], lines[1::2], strict=True))
    unneeded = "4 MB layers that no cluster needs"
    assert list(commands) == ["9 MB claim shop/recordings", unneeded, "3 MB images", "2 MB logs", "1 MB the store"]
    assert (commands[unneeded], commands["3 MB images"]) == ("mk8s image prune", "mk8s image rm IMAGE")
    remedies = {
        9: lambda: subprocess.run(["sh", "-c", commands["9 MB claim shop/recordings"]], check=True),
        4: lambda: cachecommand._run("prune"),
        3: lambda: sharing.store_of(home.path).remove(kept),
        2: lambda: subprocess.run(["sh", "-c", commands["2 MB logs"]], check=True),
    }
    for size, remedy in remedies.items():
        fill(home)
        remedy()
        assert round(shutil.disk_usage(home.path).free / MEGABYTE) == size


def test_a_disk_that_has_room_again_needs_only_waiting(home):
    assert explained().advice.startswith("Wait")
    (home.path / "other").write_bytes(bytes(31 * MEGABYTE))
    assert explained().advice.startswith("Free disk space")


def test_the_advice_names_the_threshold_and_whether_the_cluster_can_free_enough(home):
    (home.path.parent / "films").write_bytes(bytes(32 * MEGABYTE))
    advice = explained().advice
    assert "at least 2 MB. The cluster uses less than that" in advice
    assert advice.endswith("eviction-hard: nodefs.available<10%.")
    (home.path / "logs").mkdir(exist_ok=True)
    (home.path.parent / "films").rename(home.path / "logs/scheduler.log")
    assert "at least 2 MB, for example with one of these commands" in explained().advice


def test_emptying_a_claim_keeps_a_disk_that_is_mounted_in_it(home):
    volume = home.path / "nodes/node-1/local-volumes/pvc-1"
    with sharing.own_disk(volume / "archive"):
        (volume / "archive/kept").touch()
        (volume / "file").write_bytes(bytes(9 * MEGABYTE))
        fill(home)
        subprocess.run(["sh", "-c", explained().details[2]], check=False)  # it cannot remove the mount point
        assert sorted(path.name for path in volume.rglob("*")) == ["archive", "kept"]
