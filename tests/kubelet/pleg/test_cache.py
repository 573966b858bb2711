import asyncio
import contextlib
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from minik8s.kubelet.container import labels
from minik8s.kubelet.cri.api import (
    ContainerConfig,
    ContainerMetadata,
    ContainerState,
    PodSandboxConfig,
    PodSandboxMetadata,
    SandboxState,
)
from minik8s.kubelet.layout import Layout
from minik8s.kubelet.pleg.cache import PLEG
from tests.kubelet.fake_runtime import FakeRuntime
from tests.kubelet.making import pod


class Stand:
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
        async with asyncio.timeout(10):
            while uid not in self.woken:
                self.arrived.clear()
                await self.arrived.wait()


@pytest.fixture
def stand(tmp_path: Path) -> Stand:
    return Stand(tmp_path)


@contextlib.asynccontextmanager
async def following(stand: Stand) -> AsyncIterator[None]:
    task = asyncio.create_task(stand.cache.run())
    await asyncio.sleep(0)
    await asyncio.sleep(0)
    try:
        yield
    finally:
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)


async def test_relist_finds_existing_containers(stand: Stand) -> None:
    id = await stand.run()
    await stand.cache.relist()
    seen = stand.cache.pod("uid-web")
    assert [c.id for c in seen.containers] == [id]
    assert seen.sandbox is not None
    assert seen.sandbox.state is SandboxState.READY
    assert stand.cache.pods() == {"uid-web"}


async def test_an_exit_wakes_its_pod_at_once(stand: Stand) -> None:
    id, other = await stand.run("a"), await stand.run("b")
    await stand.cache.relist()
    async with following(stand):
        stand.woken.clear()
        stand.runtime.exit(id, 3)
        await stand.until_woken("uid-a")
    assert stand.woken == ["uid-a"]
    assert stand.cache.pod("uid-a").containers[0].exit_code == 3
    assert stand.cache.container(other).state is ContainerState.RUNNING  # type: ignore[union-attr]


async def test_relist_catches_missed_events(stand: Stand) -> None:
    id = await stand.run()
    await stand.cache.relist()
    stand.woken.clear()
    stand.runtime.exit(id)
    await stand.cache.relist()
    assert stand.woken == ["uid-web"]
    del stand.runtime.containers[id]
    await stand.cache.relist()
    assert stand.cache.container(id) is None


async def test_stale_status_does_not_revive_an_exited_container(stand: Stand) -> None:
    id = await stand.run()
    running = await stand.runtime.container_status(id)
    stand.runtime.exit(id)
    await stand.cache.relist()

    async def late(container_id: str) -> Any:
        return running

    stand.runtime.container_status = late  # type: ignore[method-assign]
    await stand.cache.refresh(running.pod_sandbox_id, id)
    assert stand.cache.container(id).state is ContainerState.EXITED  # type: ignore[union-attr]


async def test_termination_message_is_read_once_on_exit(stand: Stand) -> None:
    id = await stand.run()
    path = stand.layout.termination_message("uid-web", "c", 0)
    path.parent.mkdir(parents=True)
    path.write_text("bye")
    stand.runtime.exit(id, 1)
    await stand.cache.relist()
    path.unlink()
    await stand.cache.refresh("", id)
    assert stand.cache.container(id).message == "bye"  # type: ignore[union-attr]


async def test_a_pod_that_is_gone_leaves_nothing_in_the_cache(stand: Stand) -> None:
    await stand.run()
    await stand.cache.relist()
    for sandbox in list(stand.runtime.sandboxes):
        await stand.runtime.remove_pod_sandbox(sandbox)
    await stand.cache.relist()
    assert stand.cache.pods() == set()
    assert stand.cache.pod("uid-web").sandboxes == []
