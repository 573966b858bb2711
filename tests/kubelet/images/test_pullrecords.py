"""A pod uses an image that came with a pull secret only if it has access itself."""

import asyncio
import base64
import json
import os
from pathlib import Path

import pytest

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.container.failures import ContainerFailure
from minik8s.kubelet.cri.native.imagestore.store import ImageStore
from minik8s.kubelet.criapi import Image
from minik8s.kubelet.images import pullrecords
from minik8s.kubelet.images.pullrecords import PullRecords
from minik8s.kubelet.kuberuntime.imagemanager import ImageManager
from tests import imagecommand
from tests.kubelet.fake_runtime import FakeImages
from tests.kubelet.making import container, pod

NAME = "quay.io/shop/app:1"
PRIVATE = Image("sha256:" + "a" * 64, [NAME], [], 1)


class Store(FakeImages):
    """The nodes' images, and a registry that takes these ``passwords``; None stands for no login."""

    def __init__(self) -> None:
        super().__init__()
        self.passwords = {"right", "also right"}
        self.is_slow = False
        self.arrived = asyncio.Event()

    async def pull_image(self, image, auth=None):
        self.pulls.append((image, auth))
        if (auth and auth["password"]) not in self.passwords:
            raise RuntimeServiceError("pull access denied")
        self.present |= {image: PRIVATE, PRIVATE.id: PRIVATE}
        self.arrived.set()
        if self.is_slow:
            await asyncio.Event().wait()
        return PRIVATE.id


def secret(name: str, password: str) -> dict:
    config = json.dumps({"auths": {"quay.io": {"username": "ann", "password": password}}})
    metadata = {"name": name, "namespace": name, "uid": name}
    return {"metadata": metadata, "data": {".dockerconfigjson": base64.b64encode(config.encode()).decode()}}


OWNERS = secret("owners", "right")


@pytest.fixture
def store() -> Store:
    return Store()


@pytest.fixture
def start(store, tmp_path):
    """Get a container's image on a new node, which shares only the store and the records. Return how that went."""

    async def start(*secrets, image=NAME, policy="IfNotPresent") -> str:
        own = container(image=image, imagePullPolicy=policy)
        manager = ImageManager(store, PullRecords(tmp_path / "records"))
        store.pulls.clear()
        try:
            await manager.ensure(pod(own), own, secrets, lambda *event: None)
        except ContainerFailure as failure:
            return "a hint that reveals the image" if "this node has an image" in failure.message else failure.reason
        return "pulled" if store.pulls else "present"

    return start


@pytest.mark.parametrize(
    ("secrets", "fields", "outcome"),
    [
        ([OWNERS], {}, "present"),
        ([], {}, "ErrImagePull"),
        ([], {"policy": "Never"}, "ErrImageNeverPull"),
        ([], {"image": PRIVATE.id}, "ErrImagePull"),
        ([secret("others", "wrong")], {}, "ErrImagePull"),
        ([secret("others", "also right")], {}, "pulled"),
        ([secret("copy", "right")], {}, "present"),
        ([secret("owners", "rotated")], {}, "present"),
    ],
)
async def test_a_pod_needs_its_own_access_to_an_image_that_a_secret_pulled(start, secrets, fields, outcome):
    assert await start(OWNERS) == "pulled"
    assert await start(*secrets, **fields) == outcome


async def test_only_the_secret_that_worked_gives_access(start):
    expired = secret("expired", "wrong")
    assert await start(expired, OWNERS) == "pulled"
    assert await start(expired) == "ErrImagePull"


async def test_a_public_image_is_checked_once(start, store):
    store.passwords.add(None)
    assert [await start(OWNERS), await start(), await start()] == ["pulled", "pulled", "present"]


async def test_an_image_that_was_already_stored_stays_usable(start, store):
    store.present["built:1"] = PRIVATE
    assert await start(OWNERS) == "pulled"
    assert await start(image="built:1", policy="Never") == "present"


async def test_an_image_is_private_during_its_pull_and_after_a_crash_in_it(start, store, tmp_path):
    store.is_slow = True
    pull = asyncio.create_task(start(OWNERS))
    await store.arrived.wait()
    assert await start() == "ErrImagePull"
    pull.cancel()
    await asyncio.wait([pull])
    store.is_slow = False
    assert [await start(), await start(OWNERS), await start()] == ["ErrImagePull", "pulled", "ErrImagePull"]
    assert list((tmp_path / "records/pulling").iterdir()) == []


async def test_the_record_of_a_removed_image_goes_with_the_next_pull(start, store, tmp_path):
    await start(OWNERS)
    [record] = (tmp_path / "records/pulled").iterdir()
    os.utime(record, (0, 0))
    await start(secret("others", "wrong"))
    assert record.exists()
    store.present.clear()
    await start(secret("others", "wrong"))
    assert not record.exists()


def test_clusters_on_one_engine_share_the_records(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))
    (tmp_path / "link").symlink_to("run")
    first = pullrecords.directory("/a/.images", f"unix://{tmp_path}/run/docker.sock")
    assert first == pullrecords.directory("/b/.images", f"unix://{tmp_path}/link/docker.sock")
    assert first != pullrecords.directory("/a/.images", f"unix://{tmp_path}/run/containerd.sock")
    assert pullrecords.directory("/a/.images", "") == Path("/a/.images/pull-records")


@pytest.mark.root
def test_every_pod_may_use_an_image_that_the_user_brings(tmp_path):
    (tmp_path / "app").mkdir()
    (tmp_path / "app/file").touch()
    store = str(tmp_path / "store")
    records = PullRecords(pullrecords.directory(store, ""))
    records.begin(NAME, [], 0)
    assert not records.allows(NAME, PRIVATE, [])
    assert imagecommand.main([f"--store={store}", "build", str(tmp_path / "app"), f"--tag={NAME}"]) == 0
    assert records.allows(NAME, ImageStore(store).image(NAME), [])
