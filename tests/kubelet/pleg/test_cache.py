import asyncio
import contextlib
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from minik8s.kubelet import migrations
from minik8s.kubelet.container import labels
from minik8s.kubelet.criapi import (
    ContainerConfig,
    ContainerMetadata,
    ContainerState,
    PodSandboxConfig,
    PodSandboxMetadata,
    SandboxState,
)
from minik8s.kubelet.layout import Layout
from minik8s.kubelet.pleg.cache import PLEG
from tests.kubelet import making
from tests.kubelet.fake_runtime import FakeRuntime
from tests.kubelet.making import pod, run
from tests.waiting import stretched


class Harness:
    def __init__(self, folder: Path) -> None:
        self.runtime, self.layout = FakeRuntime(), Layout(str(folder))
        self.woken: list[str] = []
        self.arrived = asyncio.Event()
        self.cache = PLEG(self.runtime, self.layout, ["127.0.0.1"], self._wake)

    def _wake(self, uid: str) -> None:
        self.woken.append(uid)
        self.arrived.set()

    async def run(self, name: str = "web") -> str:
        """Start a container in a new pod and return its ID."""
        of = pod("c", name=name)
        meta = of["metadata"]
        logs = self.layout.pod_logs(meta["namespace"], name, meta["uid"])
        config = PodSandboxConfig(
            PodSandboxMetadata(name, meta["uid"], meta["namespace"]),
            log_directory=str(logs),
            labels=labels.sandbox_labels(of),
        )
        sandbox = await self.runtime.run_pod_sandbox(config)
        container = of["spec"]["containers"][0]
        id = await self.runtime.create_container(
            sandbox,
            ContainerConfig(
                ContainerMetadata("c"),
                "busybox:1",
                labels=labels.container_labels(of, container),
                annotations=labels.container_annotations(of, container, 0),
                log_path="c/0.log",
            ),
            config,
        )
        await self.runtime.start_container(id)
        return id

    async def until_woken(self, uid: str) -> None:
        async with asyncio.timeout(stretched(10)):
            while uid not in self.woken:
                self.arrived.clear()
                await self.arrived.wait()


@pytest.fixture
def harness(tmp_path: Path) -> Harness:
    return Harness(tmp_path)


@contextlib.asynccontextmanager
async def following(harness: Harness) -> AsyncIterator[None]:
    task = asyncio.create_task(harness.cache.run())
    await asyncio.sleep(0)
    await asyncio.sleep(0)
    try:
        yield
    finally:
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)


async def test_relist_finds_existing_containers(harness: Harness) -> None:
    id = await harness.run()
    await harness.cache.relist()
    seen = harness.cache.pod("uid-web")
    assert [c.id for c in seen.containers] == [id]
    assert seen.sandbox is not None
    assert seen.sandbox.state is SandboxState.READY
    assert harness.cache.pods() == {"uid-web"}


async def test_an_exit_wakes_its_pod_at_once(harness: Harness) -> None:
    id, other = await harness.run("a"), await harness.run("b")
    await harness.cache.relist()
    async with following(harness):
        harness.woken.clear()
        harness.runtime.exit(id, 3)
        await harness.until_woken("uid-a")
    assert harness.woken == ["uid-a"]
    assert harness.cache.pod("uid-a").containers[0].exit_code == 3
    assert harness.cache.container(other).state is ContainerState.RUNNING  # type: ignore[union-attr]


async def test_relist_catches_missed_events(harness: Harness) -> None:
    id = await harness.run()
    await harness.cache.relist()
    harness.woken.clear()
    harness.runtime.exit(id)
    await harness.cache.relist()
    assert harness.woken == ["uid-web"]
    del harness.runtime.containers[id]
    await harness.cache.relist()
    assert harness.cache.container(id) is None


async def test_stale_status_does_not_revive_an_exited_container(harness: Harness) -> None:
    id = await harness.run()
    running = await harness.runtime.container_status(id)
    harness.runtime.exit(id)
    await harness.cache.relist()

    async def late(container_id: str) -> Any:
        return running

    harness.runtime.container_status = late  # type: ignore[method-assign]
    await harness.cache.refresh(running.pod_sandbox_id, id)
    assert harness.cache.container(id).state is ContainerState.EXITED  # type: ignore[union-attr]


async def test_termination_message_is_read_once_on_exit(harness: Harness) -> None:
    id = await harness.run()
    path = harness.layout.termination_message("uid-web", "c", 0)
    path.parent.mkdir(parents=True)
    path.write_text("bye")
    harness.runtime.exit(id, 1)
    await harness.cache.relist()
    path.unlink()
    await harness.cache.refresh("", id)
    assert harness.cache.container(id).message == "bye"  # type: ignore[union-attr]


async def test_a_pod_that_is_gone_leaves_nothing_in_the_cache(harness: Harness) -> None:
    await harness.run()
    await harness.cache.relist()
    for sandbox in list(harness.runtime.sandboxes):
        await harness.runtime.remove_pod_sandbox(sandbox)
    await harness.cache.relist()
    assert harness.cache.pods() == set()
    assert harness.cache.pod("uid-web").sandboxes == []


async def test_the_latest_run_does_not_depend_on_the_wall_clock(tmp_path: Path, monkeypatch) -> None:
    harness = Harness(tmp_path)
    of = pod("c")
    by_creation = [run(of, restarts=1), run(of, restarts=1, exit=137, id="surplus"), run(of, restarts=0, exit=137)]
    for status in by_creation:
        monkeypatch.setattr(harness.runtime, "container_status", lambda _, status=status: asyncio.sleep(0, status))
        await harness.cache.refresh(status.pod_sandbox_id, status.id)
    assert [status.id for status in harness.cache.pod("uid-web").containers] == ["c-1", "surplus", "c-0"]


@pytest.mark.parametrize(("annotations", "first"), [(migrations.SANDBOX_ANNOTATIONS, "fd00::5"), ({}, "10.0.0.5")])
async def test_first_address_has_the_nodes_family_unless_0_7_0_started_the_pod(tmp_path, annotations, first):
    runtime = FakeRuntime()
    dual = making.sandbox(pod(), ips=("10.0.0.5", "fd00::5"))
    dual.annotations = annotations
    runtime.sandboxes[dual.id] = dual
    cache = PLEG(runtime, Layout(str(tmp_path)), ["fd00::1", "10.0.0.1"], lambda uid: None)
    await cache.relist()
    assert cache.ips("uid-web")[0] == first
