"""A task in a simulated world uses that world's network and random numbers."""

import asyncio
import re
from random import Random
from typing import Any

from minik8s.checkout import source_path
from minik8s.util.world import MACHINE, World, current_world, enter

#: Direct uses of the system clock and randomness. `time.monotonic` is allowed, for measuring durations.
MACHINES = re.compile(
    r"(?<![\w.])(time\.time\(\)|datetime\.now\(|random\.(random|randint|uniform|choice|choices|sample)\()"
)


class Elsewhere(World):
    """A world that connects every host name to one local port, and has a fixed random seed."""

    def __init__(self, port: int) -> None:
        self.random = Random(7)
        self._port = port

    async def connect(self, protocol: Any, host: str, port: int, **options: Any) -> Any:
        return await super().connect(protocol, "127.0.0.1", self._port, **options)


async def test_entering_a_world_affects_only_the_current_task() -> None:
    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(await reader.readline())
        writer.close()

    async def component(world: World) -> tuple[bytes, float]:
        enter(world)
        return await asyncio.create_task(ask())

    async def ask() -> tuple[bytes, float]:
        reader, writer = await current_world().open_connection("nowhere.invalid", 6443)
        writer.write(b"who is there?\n")
        heard = await reader.read()
        writer.close()
        return heard, current_world().random.random()

    async with await asyncio.start_server(answer, "127.0.0.1") as server:
        port = server.sockets[0].getsockname()[1]
        heard = await asyncio.gather(*(asyncio.create_task(component(Elsewhere(port))) for _ in range(2)))
    assert heard == [(b"who is there?\n", Random(7).random())] * 2
    assert current_world() is MACHINE


def test_components_use_their_world_for_time_and_randomness() -> None:
    """Container runtimes, the image registry client, traces and Prometheus metrics are exempt: they deal with real time."""
    packages = ("images", "addons", "apiserver", "cloud", "controllers", "kubeclient", "kubelet", "proxy", "scheduler")
    files = [path for package in packages for path in source_path(package).rglob("*.py")]
    exempt = ("metrics.py", "registry.py", "responsewriters.py", "pullrecords.py")  # the last two compare files' times
    asking = [path for path in files if MACHINES.search(path.read_text())]
    assert [p for p in asking if not {"cri", "tracing"} & {*p.parts} and p.name not in exempt] == []
