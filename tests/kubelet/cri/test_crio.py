"""The CRI adapter against a fake that answers as CRI-O does with its defaults.

A sandbox then has no process. Its verbose status has only the OCI configuration, with the pinned namespaces.
"""

import asyncio
import json
import os
import socket

import grpc
import pytest

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.cri import connect
from minik8s.kubelet.cri.remote import runtime as runtime_module
from minik8s.kubelet.cri.remote.connection import Connection
from minik8s.kubelet.cri.remote.proto import cri_pb2 as pb
from minik8s.kubelet.cri.remote.purge import purge
from minik8s.kubelet.criapi import (
    ContainerConfig,
    ContainerMetadata,
    LinuxResources,
    NamespaceMode,
    PodSandboxConfig,
    PodSandboxMetadata,
)
from minik8s.kubelet.network.namespaces import entered
from tests.security.wires import run

pytestmark = [pytest.mark.root, pytest.mark.binary("ip", "unshare", "nsenter")]

ENDPOINT = "unix:///proc/self/cwd/crio.sock"
METADATA = PodSandboxMetadata("web", "uid", "default")


class FakeCrio(grpc.GenericRpcHandler):
    """Has at most one sandbox, whose network namespace is pinned at ``namespace``."""

    def __init__(self, namespace):
        self.namespace = namespace
        self.config = None
        self.container = None
        self.is_running = False

    def service(self, details):
        name = details.method.rpartition("/")[2]
        if name == "GetContainerEvents":  # without enable_pod_events, the stream ends at once

            async def no_events(request, context):
                return

            return grpc.unary_stream_rpc_method_handler(no_events)

        async def answer(request, context):
            fields = getattr(self, name, lambda _: {})(request)
            return getattr(pb, f"{name}Response")(**fields).SerializeToString()

        return grpc.unary_unary_rpc_method_handler(answer, getattr(pb, f"{name}Request").FromString)

    def Version(self, request):
        return {"runtime_name": "cri-o", "runtime_version": "1.37.0"}

    def Status(self, request):
        return {"info": {"config": json.dumps({"sandboxImage": "registry.k8s.io/pause:3.10", "crio": {}})}}

    def RunPodSandbox(self, request):
        self.config = request.config
        return {"pod_sandbox_id": "s"}

    def ImageStatus(self, request):
        return {"image": {"id": "i"}}

    def CreateContainer(self, request):
        self.container = request.config
        self.is_running = True
        return {"container_id": "c"}

    def ListContainers(self, request):
        return {"containers": [{"id": "c", "state": pb.CONTAINER_RUNNING}] if self.is_running else []}

    def StopContainer(self, request):
        self.is_running &= request.timeout > 0  # it ignores SIGTERM
        return {}

    def StopPodSandbox(self, request):
        assert not self.is_running, "CRI-O would wait for the container until the call's deadline"
        return {}

    RemoveContainer = StopPodSandbox

    def RemovePodSandbox(self, request):
        self.config = None
        return {}

    def ListPodSandbox(self, request):
        return {"items": [{"id": "s", "metadata": self.config.metadata}] if self.config else []}

    def PodSandboxStatus(self, request):
        options = self.config.linux.security_context.namespace_options
        has_own_network = self.namespace and options.network != pb.NODE
        namespaces = [{"type": "pid"}, *([{"type": "network", "path": self.namespace}] if has_own_network else [])]
        status = {
            "id": "s",
            "metadata": self.config.metadata,
            "labels": self.config.labels,
            "linux": {"namespaces": {"options": options}},
        }
        return {"status": status, "info": {"info": json.dumps({"runtimeSpec": {"linux": {"namespaces": namespaces}}})}}


@pytest.fixture
def pinned(own_network, tmp_path):
    """Pin a network namespace with another plugin's ``eth0``, behind an absolute link like ``/var/run``."""
    (tmp_path / "run").mkdir()
    (tmp_path / "var-run").symlink_to(tmp_path / "run")
    pin = tmp_path / "var-run" / "netns"
    pin.touch()
    run("unshare", f"--net={pin}", "ip", "link", "add", "eth0", "type", "veth")
    yield str(pin)
    run("umount", "--lazy", str(pin))


@pytest.fixture
async def crio(pinned, tmp_path, monkeypatch):
    """``(the fake, a runtime on a node with a network namespace of its own, its images)``."""
    monkeypatch.setattr(runtime_module, "_is_other_network_namespace", lambda _: True)
    monkeypatch.setattr(Connection, "lowest_oom_score", lambda _: 0)
    monkeypatch.chdir(tmp_path)
    fake = FakeCrio(pinned)
    server = grpc.aio.server(handlers=[fake])
    server.add_insecure_port("unix:crio.sock")
    await server.start()
    runtime, images = connect(ENDPOINT, node_name="node", root_dir=str(tmp_path), pod_cidr="10.99.4.0/24")
    await runtime.start()
    yield fake, runtime, images
    await runtime.close()
    await server.stop(None)


async def assert_port_forward_reaches(runtime, sandbox, namespace):
    with entered(namespace):
        listener = socket.create_server(("127.0.0.1", 0))
    async with await asyncio.start_server(lambda _, writer: writer.close(), sock=listener):
        reader, writer = await runtime.port_forward(sandbox, listener.getsockname()[1])
        assert await reader.read() == b""
        writer.close()


async def test_a_sandbox_without_a_process_joins_the_pod_network(crio, pinned):
    _, runtime, _ = crio
    sandbox = await runtime.run_pod_sandbox(PodSandboxConfig(METADATA))
    (ip,) = (await runtime.pod_sandbox_status(sandbox)).ips
    assert ip.startswith("10.99.4.")
    assert f" {ip}/" in run("nsenter", f"--net={pinned}", "ip", "address", "show", "eth0")
    await assert_port_forward_reaches(runtime, sandbox, pinned)
    await runtime.remove_pod_sandbox(sandbox)


async def test_a_port_of_a_host_network_pod_is_forwarded_to_the_runtimes_namespace(crio):
    _, runtime, _ = crio
    run("ip", "link", "set", "lo", "up")
    sandbox = await runtime.run_pod_sandbox(PodSandboxConfig(METADATA, network=NamespaceMode.NODE))
    await assert_port_forward_reaches(runtime, sandbox, f"/proc/{os.getpid()}/ns/net")


async def test_a_runtime_that_shows_no_namespace_fails_with_that_reason(crio):
    fake, runtime, _ = crio
    fake.namespace = ""
    with pytest.raises(RuntimeServiceError, match="shows neither a process nor a network namespace"):
        await runtime.run_pod_sandbox(PodSandboxConfig(METADATA))
    assert fake.config is None


async def run_container(runtime, **fields):
    config = PodSandboxConfig(METADATA, network=NamespaceMode.NODE)
    sandbox = await runtime.run_pod_sandbox(config)
    await runtime.create_container(sandbox, ContainerConfig(ContainerMetadata("main"), "app:1", **fields), config)


@pytest.mark.parametrize("step", ["stop the sandbox", "remove the container", "purge"])
async def test_a_container_that_ignores_sigterm_is_killed_first(crio, tmp_path, step):
    fake, runtime, _ = crio
    await run_container(runtime)
    if step == "purge":
        assert await purge(ENDPOINT, str(tmp_path)) == []
    else:
        await (runtime.stop_pod_sandbox("s") if step == "stop the sandbox" else runtime.remove_container("c"))
    assert not fake.is_running


@pytest.mark.parametrize(("requested", "sent"), [(-997, 0), (1000, 1000)])
async def test_no_oom_score_is_lower_than_the_runtime_may_set(crio, requested, sent):
    fake, runtime, _ = crio
    await run_container(runtime, resources=LinuxResources(oom_score_adj=requested))
    assert fake.container.linux.resources.oom_score_adj == sent


@pytest.mark.parametrize(("capabilities", "lowest"), [("000001fffeffffff", 5), ("000001ffffffffff", None)])
def test_only_cap_sys_resource_lets_a_runtime_lower_oom_scores(tmp_path, monkeypatch, capabilities, lowest):
    (tmp_path / "status").write_text(f"Name:\tcrio\nCapEff:\t{capabilities}\n")
    (tmp_path / "oom_score_adj").write_text("5\n")
    monkeypatch.setattr(Connection, "process_directory", lambda _: str(tmp_path))
    assert Connection(ENDPOINT).lowest_oom_score() == lowest
