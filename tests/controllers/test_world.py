"""The controller manager with an injected clock."""

import asyncio
from datetime import UTC, datetime

from minik8s.apimachinery.meta import Object
from minik8s.controllers.component import run
from minik8s.controllers.options import read
from minik8s.kubeclient import Client, Config
from minik8s.util.world import World
from tests.apiserver.harness import ApiServer

SECONDS = 60.0


class Ahead(World):
    """This machine's time, moved forward by ``seconds``."""

    seconds = 0.0

    def time(self) -> float:
        return super().time() + self.seconds


async def test_yearly_cronjob_runs_when_the_clock_is_advanced_to_its_date(server: ApiServer) -> None:
    world = Ahead()
    new_year = datetime(datetime.now(UTC).year + 1, 1, 1, tzinfo=UTC)
    flags = ["--controllers=cronjob-controller", "--leader-elect=false", "--secure-port=0"]
    manager = asyncio.create_task(run(read([f"--kubeconfig={server.kubeconfig}", *flags]), world))
    async with Client(Config.load(str(server.kubeconfig))) as client:
        cronjobs, jobs = client.resource("batch/v1", "cronjobs"), client.resource("batch/v1", "jobs")
        none = await jobs.list("default")
        await cronjobs.create(greeting())
        world.seconds = new_year.timestamp() - datetime.now(UTC).timestamp() + 1
        # The controller waits on a timer; changing the object makes it read the clock again.
        await cronjobs.patch("greeting", {"metadata": {"labels": {"look": "again"}}}, "default")
        try:
            async with asyncio.timeout(SECONDS):
                events = jobs.watch("default", resource_version=none["metadata"]["resourceVersion"], bookmarks=False)
                job = (await anext(events)).object
                await events.aclose()  # type: ignore[attr-defined]
        finally:
            manager.cancel()
            await asyncio.gather(manager, return_exceptions=True)
    planned = job["metadata"]["annotations"]["batch.kubernetes.io/cronjob-scheduled-timestamp"]
    assert planned == new_year.strftime("%Y-%m-%dT%H:%M:%SZ")


def greeting() -> Object:
    pod = {"restartPolicy": "Never", "containers": [{"name": "c", "image": "mk8s.local/host", "command": ["true"]}]}
    return {
        "apiVersion": "batch/v1",
        "kind": "CronJob",
        "metadata": {"name": "greeting", "namespace": "default"},
        "spec": {
            "schedule": "0 0 1 1 *",
            "timeZone": "Etc/UTC",
            "jobTemplate": {"spec": {"template": {"spec": pod}}},
        },
    }
