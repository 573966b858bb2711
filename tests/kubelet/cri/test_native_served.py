"""The native runtime as a CRI server, called through the kubelet's own CRI client."""

import asyncio
import json
import os
import stat
import subprocess
import sys
from pathlib import Path

import pytest

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.cri.remote import streaming
from minik8s.kubelet.cri.remote.connection import Connection
from minik8s.kubelet.cri.remote.proto import cri_pb2 as pb
from minik8s.kubelet.criapi import NotFound
from minik8s.kubelet.server import criserver
from minik8s.util.host.system import socket_path
from tests.kubelet.cri.conftest import IMAGE

pytestmark = pytest.mark.root

SANDBOX = {"metadata": {"name": "web", "namespace": "shop", "uid": "1"}, "labels": {"app": "web"}}


@pytest.fixture
async def cri(native):
    await asyncio.to_thread(subprocess.run, ["ip", "link", "set", "lo", "up"], check=True)
    path = Path(native.root_dir, "cri.sock")
    serving = asyncio.create_task(criserver.serve(path, native.runtime, native.images))
    await asyncio.sleep(0)
    assert stat.S_IMODE(path.stat().st_mode) == 0o600
    with socket_path(path) as short:
        connection = Connection(f"unix://{short}")
        connection.open()
        yield connection
        await connection.close()
    serving.cancel()
    with pytest.raises(asyncio.CancelledError):
        await serving


@pytest.mark.long
def test_a_kubelet_imports_no_grpc_until_a_client_connects():
    script = "import sys, minik8s.kubelet.component; print(*sys.modules)"
    modules = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=True).stdout.split()
    assert "minik8s.kubelet.server.criserver" in modules
    assert [name for name in modules if "grpc" in name or "protobuf" in name or ".cm.devices." in name] == []


async def test_the_kubelets_containers_are_listed_filtered_and_inspected_by_short_ids(native, cri):
    sandbox = await native.sandbox()
    running = await native.run(sandbox, "sleep 600")
    exited = await native.run(sandbox, "exit 3", "short")
    await native.ended(exited)

    async def listed(**wanted):
        return {each.id for each in (await cri.call(pb.ListContainersRequest(filter=wanted))).containers}

    assert await listed(pod_sandbox_id=sandbox[:13]) == {running, exited}
    assert await listed(state={"state": pb.CONTAINER_RUNNING}) == {running}
    assert await listed(label_selector={"name": "short"}) == {exited}
    assert (await cri.call(pb.ContainerStatusRequest(container_id=exited[:13]))).status.exit_code == 3
    inspected = await cri.call(pb.ContainerStatusRequest(container_id=running[:13], verbose=True))
    assert json.loads(inspected.info["info"])["pid"] == await native.runtime.container_pid(running)
    [stats] = (await cri.call(pb.ListContainerStatsRequest())).stats
    assert stats.attributes.id == running
    assert stats.memory.working_set_bytes.value > 0
    with pytest.raises(NotFound):
        await cri.call(pb.ContainerStatusRequest(container_id=""))


async def test_a_client_runs_a_pod_reopens_its_log_and_removes_it(native, cri):
    config = {**SANDBOX, "log_directory": str(native.logs)}
    sandbox = (await cri.call(pb.RunPodSandboxRequest(config=config))).pod_sandbox_id
    container = {
        "metadata": {"name": "main"},
        "image": {"image": IMAGE},
        "command": ["sh", "-c", "while echo $WORD $(id -u); do sleep 0.05; done"],
        "envs": [{"key": "WORD", "value": b"hello"}],
        "log_path": "main.log",
        "linux": {"security_context": {"run_as_user": {"value": 7}}},
    }
    created = (await cri.call(pb.CreateContainerRequest(pod_sandbox_id=sandbox, config=container))).container_id
    await cri.call(pb.StartContainerRequest(container_id=created))
    status = (await cri.call(pb.PodSandboxStatusRequest(pod_sandbox_id=sandbox))).status
    assert status.network.ip.startswith("10.99.3.")

    log = native.logs / "main.log"
    os.rename(log, native.logs / "old.log")
    await cri.call(pb.ReopenContainerLogRequest(container_id=created))
    assert "stdout F hello 7" in await native.until(lambda: asyncio.to_thread(log.read_text), "a line in the new log")

    for _ in range(2):
        await cri.call(pb.RemovePodSandboxRequest(pod_sandbox_id=sandbox))
    assert await native.runtime.list_containers() == []


async def test_an_exec_url_streams_once(native, cri):
    container = await native.run(await native.sandbox(), "sleep 600")
    request = pb.ExecRequest(container_id=container, cmd=["sh", "-c", "cat; exit 4"], stdin=True, stdout=True)
    url = (await cri.call(request)).url
    session = await streaming.stream(cri, url, ["stdin", "stdout"])
    await session.write_stdin(b"hello")
    await session.close_stdin()
    assert b"".join([data async for _, data in session.output()]) == b"hello"
    assert await session.wait() == 4
    with pytest.raises(RuntimeServiceError, match="404"):
        await streaming.stream(cri, url, ["stdout"])


async def test_a_sandbox_that_cannot_be_made_as_asked_is_refused(native, cri):
    mapped = {"security_context": {"namespace_options": {"userns_options": {"mode": pb.POD}}}}
    for request, words in (
        (pb.RunPodSandboxRequest(), "must have a name"),
        (pb.RunPodSandboxRequest(config=SANDBOX, runtime_handler="kata"), "no runtime for 'kata'"),
        (pb.RunPodSandboxRequest(config={**SANDBOX, "linux": mapped}), "chooses id mappings itself"),
    ):
        with pytest.raises(RuntimeServiceError, match=words):
            await cri.call(request)
    assert await native.runtime.list_pod_sandbox() == []


async def test_the_host_image_has_a_size_and_is_pinned_so_that_crictl_can_prune(cri):
    images = (await cri.call(pb.ListImagesRequest())).images
    [host] = [image for image in images if "mk8s.local/host:latest" in image.repo_tags]
    assert host.size > 0
    assert host.pinned
    assert (await cri.call(pb.ImageStatusRequest(image={"image": host.id}))).image == host
