"""A kubelet freezes the writers of a backup's volumes, and thaws them whatever happens."""

import asyncio

import orjson
import pytest

from minik8s.kubelet.criapi import ContainerState
from minik8s.kubelet.freezer.server import FreezeServer
from minik8s.util.host import system


@pytest.fixture
def paused(node):
    """Give the runtime an engine that can pause. Return the IDs of the paused containers."""
    ids = set()

    async def set_paused(container_id, *, paused):
        (ids.add if paused else ids.discard)(container_id)

    node.runtime.set_paused = set_paused
    return ids


@pytest.fixture
def volume(tmp_path):
    (tmp_path / "volumes/one/sub").mkdir(parents=True)
    return tmp_path / "volumes/one"


async def create_pod(node, name, path, *, read_only=False, **container):
    mounts = [{"name": "v", "mountPath": "/data", "readOnly": read_only}]
    volumes = [{"name": "v", "hostPath": {"path": str(path)}}]
    await node.create(name, {"name": name, "volumeMounts": mounts, **container}, volumes=volumes)


async def run_pod(node, name, path, **options):
    await create_pod(node, name, path, **options)
    await node.running(name)
    return node.runtime.find(name).id


async def freeze(node, volume):
    def identities(*paths):
        return [(path.stat().st_dev, path.stat().st_ino) for path in paths]

    with system.socket_path(node.kubelet.layout.root / "freeze.sock") as path:
        reader, writer = await asyncio.open_unix_connection(path)
    writer.write(orjson.dumps({"volumes": identities(volume), "parents": identities(*volume.parents)}) + b"\n")
    return orjson.loads(await reader.readline()), reader, writer


async def test_only_writers_are_frozen_and_they_thaw_when_the_client_vanishes(node, paused, volume):
    await node.start()
    paths = {"exact": volume, "below": volume / "sub", "above": volume.parent}
    writers = {await run_pod(node, name, path) for name, path in paths.items()}
    await run_pod(node, "reader", volume, read_only=True)
    await run_pod(node, "beside", volume.with_name("two"))
    reply, _, writer = await freeze(node, volume)
    assert reply == {"frozen": [f"{node.namespace}/{name}" for name in sorted(paths)]}
    assert paused == writers
    writer.transport.abort()
    await node.until("all have thawed", lambda: not paused)


async def test_a_pods_own_files_do_not_make_it_a_writer_on_a_node_that_is_saved_whole(node, paused, volume):
    kubelet = await node.start()
    await run_pod(node, "dns", volume, read_only=True)
    reply, _, writer = await freeze(node, kubelet.layout.root)
    writer.close()
    assert reply == {"frozen": []}


async def test_a_frozen_container_is_neither_probed_nor_killed_for_a_probe_under_way(node, paused, volume):
    asked = asyncio.Event()
    frozen = asyncio.Event()

    async def answer(container_id, command):
        if command == ["writer"]:
            asked.set()
            await frozen.wait()
        return b"", b"", int(container_id in paused)

    def probe(name):
        return {"exec": {"command": [name]}, "periodSeconds": 1, "timeoutSeconds": 600, "failureThreshold": 1}

    def probes(name):
        return sum(command == [name] for _, command in node.runtime.asked("exec_sync"))

    node.runtime.exec_answer = answer
    await node.start()
    container = await run_pod(node, "writer", volume, livenessProbe=probe("writer"))
    await run_pod(node, "reader", volume, read_only=True, livenessProbe=probe("reader"))
    await asked.wait()
    _, reader, writer = await freeze(node, volume)
    frozen.set()
    ticks = probes("reader")
    await node.until("two periods have passed", lambda: probes("reader") >= ticks + 2)
    assert probes("writer") == 1
    writer.write(b"{}\n")
    assert await reader.readline() == b"{}\n"
    writer.close()
    await node.until("it is probed again", lambda: probes("writer") > 1)
    assert node.runtime.containers[container].state is ContainerState.RUNNING


async def test_no_writer_starts_or_stops_before_the_thaw(node, paused, volume):
    await node.start()
    await run_pod(node, "old", volume)
    _, _, writer = await freeze(node, volume)
    await node.delete("old")
    await create_pod(node, "new", volume)
    await node.create("later")
    await node.running("later")
    assert (node.runtime.find("new"), node.runtime.asked("stop_container")) == (None, [])
    writer.close()
    await node.running("new")
    await node.gone("old")


async def test_the_next_kubelet_thaws_what_a_killed_one_has_left(node, paused, volume, monkeypatch):
    await node.start()
    await run_pod(node, "db", volume)
    _, _, writer = await freeze(node, volume)
    with monkeypatch.context() as killed:
        killed.setattr(FreezeServer, "_thaw", lambda *_: asyncio.sleep(0))
        await node.kill()
    writer.close()
    assert paused
    await node.start()
    await node.until("it has thawed", lambda: not paused)


async def test_a_writer_that_cannot_be_frozen_is_named(node, volume):
    await node.start()
    await run_pod(node, "db", volume)
    reply, _, writer = await freeze(node, volume)
    writer.close()
    assert f"pod {node.namespace}/db cannot be frozen" in reply["error"]
