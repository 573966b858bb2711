"""Stops the containers of a node whose kubelet is down, for ``mk8s down``.

Each gets its stop signal and its pod's grace period, but no preStop hook, which only a kubelet can run. The replies of
:mod:`.server` go to standard output.
"""

import argparse
import asyncio
import contextlib
import math
import os
import sys
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping
from functools import partial
from pathlib import Path
from typing import NamedTuple

import docker
import orjson

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.container import labels
from minik8s.kubelet.cri import is_docker
from minik8s.kubelet.cri.docker import objects
from minik8s.kubelet.cri.native.containers import signal_number
from minik8s.kubelet.cri.native.places import cgroup_key, state_directory
from minik8s.kubelet.cri.native.purge import recorded_processes
from minik8s.kubelet.cri.remote import messages
from minik8s.kubelet.cri.remote.connection import Connection
from minik8s.kubelet.cri.remote.proto import cri_pb2 as pb
from minik8s.kubelet.cri.shim.processes import start_time
from minik8s.kubelet.criapi import NotFound
from minik8s.util import wait
from minik8s.util.threads import ThreadPerJob

_POLL_SECONDS = 0.05


class _Running(NamedTuple):
    """A container. ``stop(seconds)`` sends its stop signal, and returns when it has exited or that time is up."""

    labels: Mapping[str, str]
    annotations: Mapping[str, str]
    stop: Callable[[int], Awaitable[object]]

    @property
    def pod(self) -> str:
        return f"{self.labels.get(labels.POD_NAMESPACE)}/{self.labels.get(labels.POD_NAME)}"

    def seconds(self, limit: float) -> int:
        return math.ceil(min(limit, int(self.annotations.get(labels.GRACE_PERIOD, 30))))


def _native(root_dir: str) -> Iterator[_Running]:
    """Read the runtime's records, which loading them as the kubelet does would change."""

    async def stop(pid: int, number: int, seconds: int) -> None:
        started = start_time(pid)
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, number)
        await wait.until_async(lambda: not started or start_time(pid) != started, seconds, _POLL_SECONDS)

    state_dir = state_directory(root_dir)
    alive = recorded_processes(state_dir)
    for file in Path(state_dir, "containers").glob("*/container.json"):
        try:
            pid = int(file.with_name("started").read_text().split()[0])
            record = orjson.loads(file.read_bytes())
        except OSError, ValueError, IndexError:  # it has never started
            continue
        if pid in alive:
            number = signal_number(record["stop_signal"])
            yield _Running(record["config"]["labels"], record["config"]["annotations"], partial(stop, pid, number))


@contextlib.asynccontextmanager
async def _running(endpoint: str, root_dir: str) -> AsyncIterator[list[_Running]]:
    if endpoint.startswith("native"):
        yield list(_native(root_dir))
    elif is_docker(endpoint):
        with contextlib.closing(docker.APIClient(base_url=endpoint.removeprefix("docker+"), version="auto")) as api:
            selector = [f"{objects.ROOT_DIR}={os.path.realpath(root_dir)}", f"{objects.TYPE}=container"]
            entries = api.containers(filters={"label": selector})
            asyncio.get_running_loop().set_default_executor(ThreadPerJob())
            yield [
                _Running(*objects.given(entry["Labels"]), partial(asyncio.to_thread, api.stop, entry["Id"]))
                for entry in entries
            ]
    else:
        connection = Connection(endpoint)

        async def stop(container_id: str, seconds: int) -> None:
            await connection.call(pb.StopContainerRequest(container_id=container_id, timeout=seconds), None)

        connection.open()
        try:
            of_node = pb.ContainerFilter(label_selector={messages.NODE: cgroup_key(root_dir)})
            listed = (await connection.call(pb.ListContainersRequest(filter=of_node))).containers
            yield [
                _Running(each.labels, each.annotations, partial(stop, each.id))
                for each in listed
                if each.state == pb.CONTAINER_RUNNING
            ]
        finally:
            await connection.close()


async def stop_pods(endpoint: str, root_dir: str, limit: float) -> None:
    """Stop the node's containers together, each within ``limit`` seconds."""
    async with _running(endpoint, root_dir) as containers:
        remaining = [container.pod for container in containers]
        killed: list[str] = []
        longest = max((container.seconds(limit) for container in containers), default=0)

        def report() -> None:
            reply = {"running": sorted(set(remaining)), "killed": killed, "seconds": longest}
            print(orjson.dumps(reply).decode(), flush=True)

        async def stop(container: _Running) -> None:
            deadline = time.monotonic() + container.seconds(limit)
            with contextlib.suppress(NotFound, docker.errors.NotFound):
                await container.stop(container.seconds(limit))
            if time.monotonic() >= deadline:
                killed.append(container.pod)
            remaining.remove(container.pod)
            report()

        report()
        await asyncio.gather(*map(stop, containers))


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m minik8s.kubelet.shutdown.standin", description=__doc__)
    parser.add_argument("--root-dir", required=True, help="the kubelet's --root-dir")
    parser.add_argument("--endpoint", required=True, help="the kubelet's --container-runtime-endpoint")
    parser.add_argument("--grace-period", type=float, required=True, help="the most seconds that a pod gets")
    options = parser.parse_args()
    try:
        asyncio.run(stop_pods(options.endpoint, options.root_dir, options.grace_period))
    except (RuntimeServiceError, OSError, docker.errors.DockerException) as error:
        sys.exit(f"error: cannot stop the pods in {options.root_dir}: {error}")


if __name__ == "__main__":
    main()
