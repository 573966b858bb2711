"""A busy cluster of the previous release is upgraded and goes back, and its clients notice neither."""

import asyncio
import json
import subprocess
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from minik8s.kubeclient import Client, Config, InformerFactory
from tests.e2e.clone import Clone, copy_work_tree, require_previous_release
from tests.e2e.running import Running, deployment, eventually
from tests.waiting import holds

pytestmark = [pytest.mark.cluster, pytest.mark.binary("git", "kubectl")]

_LONGEST = 600
#: 0.7.0
_OLDER_RELEASE = "9d47211b"


@dataclass
class Users:
    """Clients that write, read and watch until stopped. ``written`` holds the acknowledged writes."""

    config: Config
    written: set[str] = field(default_factory=set)
    stop: asyncio.Event = field(default_factory=asyncio.Event)

    async def write(self, who: str, *, reconnecting: bool) -> None:
        """Write and read objects until stopped; any failed request fails the test."""
        client = Client(self.config)
        number = 0
        while not self.stop.is_set():
            name, number = f"{who}-{number}", number + 1
            maps = client.resource("v1", "configmaps")
            await maps.create({"metadata": {"name": name}}, "default")
            self.written.add(name)
            assert (await maps.get(name, "default"))["metadata"]["name"] == name
            if reconnecting:
                await client.close()
                client = Client(self.config)
            await asyncio.sleep(0.01)
        await client.close()

    async def watch(self) -> None:
        """Watch through an informer, across API server restarts, until it has seen every write."""
        async with Client(self.config) as client:
            informers, news = InformerFactory(client), asyncio.Event()
            maps = informers.informer("v1", "configmaps", namespace="default")
            maps.on_any(lambda _: news.set())
            running = asyncio.create_task(informers.run())
            async with asyncio.timeout(_LONGEST):
                while not (self.stop.is_set() and self.written <= {found["metadata"]["name"] for found in maps.list()}):
                    await news.wait()
                    news.clear()
            running.cancel()
            await asyncio.gather(running, return_exceptions=True)


async def _meanwhile(config: Config, action: Callable[[], object]) -> Users:
    """Run ``action`` under client load, and return the clients."""
    users = Users(config)
    async with asyncio.TaskGroup() as group:
        group.create_task(users.write("steady", reconnecting=False))
        group.create_task(users.write("coming", reconnecting=True))
        group.create_task(users.watch())
        await asyncio.to_thread(action)
        assert users.written, "somebody worked meanwhile"
        users.stop.set()
        async with Client(config) as client:  # wake the watcher
            await client.resource("v1", "configmaps").create({"metadata": {"name": "last"}}, "default")
    return users


def test_busy_cluster_survives_an_upgrade_and_a_rollback(mine: Running, tmp_path: Path) -> None:
    def mk8s(*arguments: str) -> str:
        command = [clone.folder / "mk8s", *arguments, "--name", mine.name]
        done = subprocess.run(command, env=mine.environment, capture_output=True, text=True)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def pids() -> set[int]:
        return {row["pid"] for row in json.loads(holds(lambda: mk8s("status", "-o", "json")))["processes"]}

    def upgrade_and_go_back() -> None:
        for check_out in (clone.pull, clone.check_out_previous_release):
            before = pids()
            check_out()
            mk8s("upgrade")
            assert not pids() & before, "each is a new process"

    require_previous_release()
    copy_work_tree(tmp_path / "clone")
    clone = Clone(tmp_path / "clone")
    clone.check_out_previous_release()
    mk8s("up")
    container = {"name": "app", "image": "mk8s.local/host", "command": ["sleep", "100000"]}
    mine.apply({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "old"}, "spec": {"containers": [container]}})

    def app() -> tuple[str, int]:
        [status] = mine.get("pod", "old")["status"]["containerStatuses"]
        assert status["ready"]
        return status["containerID"], status["restartCount"]

    running = eventually(lambda: mine.get("pod", "old")["status"]["phase"] == "Running" and app(), "the pod runs")
    users = asyncio.run(_meanwhile(Config.load(str(mine.home.kubeconfig)), upgrade_and_go_back))

    kept = {found["metadata"]["name"] for found in mine.get("configmaps")["items"]}
    assert users.written <= kept, "what was acknowledged is there"
    assert app() == running


def test_an_older_release_is_left_running_until_down_and_up(mine: Running, tmp_path: Path) -> None:
    def mk8s(*arguments: str, code: int = 0) -> str:
        command = [clone.folder / "mk8s", *arguments, "--name", mine.name]
        done = subprocess.run(command, env=mine.environment, capture_output=True, text=True)
        assert done.returncode == code, done.stdout + done.stderr
        return done.stdout + done.stderr

    def processes() -> dict[str, bytes]:
        return {file.name: file.read_bytes() for file in (mine.home.spec_file, *mine.home.run.glob("*.pid"))}

    require_previous_release()
    copy_work_tree(tmp_path / "clone")
    clone = Clone(tmp_path / "clone")
    clone.check_out(_OLDER_RELEASE)
    mk8s("up")
    mine.apply(deployment("web", replicas=1))
    mine.kubectl("rollout", "status", "deployment/web", timeout=300)
    before = processes()

    clone.pull()
    for command in ("upgrade", "up"):
        assert "Nothing was changed" in mk8s(command, code=1)
    assert processes() == before
    assert "stopped 1 pod" in mk8s("down")
    mk8s("up")
    assert eventually(lambda: mine.kubectl("exec", "deployment/web", "--", "echo", "up"), "web runs") == "up\n"
