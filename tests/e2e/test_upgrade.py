"""Upgrading a busy cluster to another version of minik8s, and rolling back."""

import asyncio
import subprocess
import sys
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from minik8s.apimachinery.release import BUILD
from minik8s.kubeclient import Client, Config, InformerFactory
from tests.e2e.running import ROOT, Running, eventually
from tests.e2e.versions import next_version as next_version

pytestmark = [pytest.mark.cluster, pytest.mark.binary("kubectl")]

NEXT = f"{BUILD}.next"
_LONGEST = 120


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


async def _meanwhile(config: Config, *commands: tuple[list[str], dict[str, str]]) -> tuple[Users, list[str]]:
    """Run the commands in order under client load. Return the clients, and the server's version after each command."""
    users, builds = Users(config), []
    async with asyncio.TaskGroup() as group:
        group.create_task(users.write("steady", reconnecting=False))
        group.create_task(users.write("coming", reconnecting=True))
        group.create_task(users.watch())
        for command, environment in commands:
            before = len(users.written)
            process = await asyncio.create_subprocess_exec(
                *command, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT
            )
            said, _ = await process.communicate()
            assert process.returncode == 0, said.decode()
            assert len(users.written) > before, "somebody worked meanwhile"
            async with Client(config) as client:
                builds.append((await client.json("GET", "/version"))["gitVersion"])
        users.stop.set()
        async with Client(config) as client:  # wake the watcher
            await client.resource("v1", "configmaps").create({"metadata": {"name": "last"}}, "default")
    return users, builds


def test_busy_cluster_survives_an_upgrade_and_a_rollback(mine: Running, next_version: Path) -> None:
    mine.up()
    container = {"name": "app", "image": "mk8s.local/host", "command": ["sleep", "100000"]}
    mine.apply({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "old"}, "spec": {"containers": [container]}})

    def app() -> tuple[str, int]:
        [status] = mine.get("pod", "old")["status"]["containerStatuses"]
        assert status["ready"]
        return status["containerID"], status["restartCount"]

    running = eventually(lambda: mine.get("pod", "old")["status"]["phase"] == "Running" and app(), "the pod runs")
    pids = {row["name"]: row["pid"] for row in mine.status()["processes"]}
    command = [sys.executable, "-P", "-m", "minik8s", "upgrade", "--name", mine.name]
    there = (command, {**mine.environment, "PYTHONPATH": str(next_version)})
    back = (command, {**mine.environment, "PYTHONPATH": str(ROOT)})
    users, builds = asyncio.run(_meanwhile(Config.load(str(mine.home.kubeconfig)), there, back))

    assert builds == [NEXT, BUILD]
    kept = {found["metadata"]["name"] for found in mine.get("configmaps")["items"]}
    assert users.written <= kept, "what was acknowledged is there"
    mine.assert_healthy()
    status = mine.status()
    assert not {row["name"] for row in status["processes"] if row["pid"] == pids[row["name"]]}, "each is a new process"
    assert app() == running
