"""Tests for containerd-specific behaviour: its own image pulls and host CNI networks."""

import asyncio
import json
import os
import resource
import signal
import socket
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest

from minik8s.images.errors import ImageNotFound, RuntimeServiceError
from minik8s.kubelet.cri import connect
from minik8s.kubelet.cri.containerd import settings
from minik8s.kubelet.cri.native.purge import purge
from minik8s.kubelet.cri.remote import purge as remote
from minik8s.kubelet.cri.remote.connection import Connection
from minik8s.kubelet.cri.remote.proto import cri_pb2 as pb
from minik8s.kubelet.cri.shim import syscalls
from minik8s.kubelet.criapi import PortMapping
from minik8s.kubelet.layout import Layout
from minik8s.kubelet.pleg.cache import PLEG
from minik8s.util.formats import duration
from minik8s.util.linux.rtnetlink import Rtnetlink
from tests.kubelet.cri.conftest import IMAGE, AnyNode, Engine, running
from tests.kubelet.images.archives import docker_files, packed
from tests.kubelet.images.docker_registry import HTPASSWD, PRIVATE, busybox_image, push, serving
from tests.ports import free_port
from tests.waiting import eventually, eventually_async

pytestmark = [
    pytest.mark.root,
    pytest.mark.binary("containerd", "ctr", "runc"),
    pytest.mark.xdist_group("containerd"),
]


@pytest.mark.binary("docker-registry")
async def test_containerd_pulls_from_a_private_registry_with_credentials(own_containerd: Path, tmp_path: Path) -> None:
    """In the machine's own network, where containerd is."""
    (tmp_path / "htpasswd").write_text(HTPASSWD)
    port = free_port()
    runtime, images = connect(f"unix://{own_containerd}/cri.sock", node_name="any", root_dir=str(tmp_path / "node"))
    async with serving(tmp_path, PRIVATE, port=port):
        await push(f"127.0.0.1:{port}", "team/box", "1.0", busybox_image(), auth=("me", "secret"))
        await runtime.start()
        try:
            name = f"127.0.0.1:{port}/team/box:1.0"
            with pytest.raises(RuntimeServiceError, match=r"401 Unauthorized|no basic auth credentials"):
                await images.pull_image(name)
            with pytest.raises(ImageNotFound):
                await images.pull_image(f"{name}-none", {"username": "me", "password": "secret"})
            id = await images.pull_image(name, {"username": "me", "password": "secret"})
            found = await images.image_status(name)
            assert found is not None
            assert (found.id, found.repo_tags, found.user) == (id, [name], "app")
            archive = tmp_path / "image.tar"
            archive.write_bytes(packed(docker_files((busybox_image(User="0"), ["example.com/loaded:1"]))))
            [loaded] = await images.load(str(archive))
            is_pinned = {tag: image.pinned for image in await images.list_images() for tag in image.repo_tags}
            assert (is_pinned[name], is_pinned[loaded]) == (False, True), "only what can be pulled again is collected"
            await images.remove_image(loaded)
            await images.remove_image(name)
            assert await images.image_status(name) is None
        finally:
            await runtime.close()


CNI = {
    "cniVersion": "0.4.0",
    "name": "machines",
    "plugins": [
        {
            "type": "bridge",
            "bridge": "cni0",
            "isGateway": True,
            "ipam": {"type": "host-local", "ranges": [[{"subnet": "10.97.7.0/24"}]], "dataDir": "HOME/addresses"},
        }
    ],
}


@pytest.mark.parametrize("place", ["the machine", "a namespace"])
@pytest.mark.binary("/usr/lib/cni/bridge")
async def test_containerd_cni_network_is_kept_unless_the_node_has_its_own_netns(
    own_network: None, tmp_path: Path, place: str
) -> None:
    home = Path("/tmp", f"mk8s-cni-{os.getpid()}")
    places = settings.ContainerdPaths(home)
    settings.write(places, "")
    places.networks.joinpath("10-minik8s.conflist").write_text(json.dumps(CNI).replace("HOME", str(home)))
    places.config.write_text(places.config.read_text().replace(str(places.plugins), "/usr/lib/cni"))
    with running(home, ["containerd", "--config", str(places.config)]):
        if place == "a namespace":
            syscalls.unshare(syscalls.CLONE_NEWNET)
        node = AnyNode.at(Engine(f"unix://{home}/cri.sock", "", purge), str(tmp_path / "node"), tmp_path / "logs")
        await node.runtime.start()
        try:
            sandbox = await node.sandbox(port_mappings=[PortMapping(8080, 8099)])
            ips = (await node.runtime.pod_sandbox_status(sandbox)).ips
            ours = "cbr0" in [name for _, name in socket.if_nameindex()]
            subnets = [ip.rpartition(".")[0] for ip in ips]
            assert (subnets, ours) == ((["10.97.7"], False) if place == "the machine" else (["10.98.3"], True))
        finally:
            await node.runtime.close()
            flags = ["--purge", f"--root-dir={node.root_dir}", f"--endpoint={node.engine.endpoint}"]
            command = [sys.executable, "-m", "minik8s.kubelet.cri.containerd", *flags]
            done = await asyncio.to_thread(subprocess.run, command, capture_output=True, text=True)
            assert (done.returncode, done.stdout + done.stderr) == (0, "")
        left = ["ctr", "--address", str(places.socket), "--namespace", "k8s.io", "containers", "list", "--quiet"]
        assert (await asyncio.to_thread(subprocess.run, left, capture_output=True, check=True)).stdout == b""


async def test_containers_may_bind_low_ports_and_open_many_files(
    own_network: None, own_containerd: Path, tmp_path: Path
) -> None:
    endpoint = f"unix://{own_containerd}/cri.sock"
    node = AnyNode.at(Engine(endpoint, "", purge), str(tmp_path / "node"), tmp_path / "logs")
    await node.runtime.start()
    try:
        script = "cat /proc/sys/net/ipv4/ip_unprivileged_port_start; ulimit -n"
        said = await node.output(await node.sandbox(), script, image=IMAGE)
        assert said.split() == ["0", str(min(resource.getrlimit(resource.RLIMIT_NOFILE)[1], 1 << 20))]
    finally:
        await node.runtime.close()
        assert await remote.purge(endpoint, node.root_dir) == []


async def test_the_systemd_cgroup_driver_is_read_from_a_containerd_without_runtime_config(
    own_network: None, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The sandbox is not started: that takes a running systemd."""
    home = Path("/tmp", f"mk8s-systemd-{os.getpid()}")
    places = settings.ContainerdPaths(home)
    settings.write(places, "")
    places.config.write_text(places.config.read_text().replace("SystemdCgroup = false", "SystemdCgroup = true"))
    call = Connection.call

    async def intercept(self, request, *arguments):
        if isinstance(request, pb.RunPodSandboxRequest):
            raise RuntimeServiceError(request.config.linux.cgroup_parent)
        return await call(self, request, *arguments)

    monkeypatch.setattr(Connection, "call", intercept)
    with running(home, ["containerd", "--config", str(places.config)]):
        node = AnyNode.at(Engine(f"unix://{home}/cri.sock", "", purge), str(tmp_path / "node"), tmp_path / "logs")
        await node.runtime.start()
        try:
            with pytest.raises(RuntimeServiceError, match=r"^system\.slice$"):
                await node.sandbox()
        finally:
            await node.runtime.close()


def test_containerd_gives_a_slow_shim_more_time_than_by_default(tmp_path):
    """It ignores a timeout whose name it does not know, and kills the pod of a shim that misses one of these."""
    ours = tomllib.loads(settings.text(settings.ContainerdPaths(tmp_path), ""))["timeouts"]
    printed = subprocess.run(["containerd", "config", "default"], capture_output=True, text=True, check=True).stdout
    defaults = tomllib.loads(printed)["timeouts"]
    for name in ("io.containerd.timeout.shim.load", "io.containerd.timeout.task.state"):
        assert duration.parse_seconds(ours[name]) > 10 * duration.parse_seconds(defaults[name])


async def test_a_pod_runs_on_while_containerd_is_replaced_at_each_step_of_a_kubelets_start(
    own_network, tmp_path, monkeypatch
):
    with Rtnetlink() as netlink:  # containerd exits if its streaming server cannot listen
        netlink.set_up(netlink.link("lo").index)
    home = Path("/tmp", f"mk8s-replaced-{os.getpid()}")
    settings.write(settings.ContainerdPaths(home), "")
    # Like the supervisor, the shell starts the next containerd as soon as one has ended.
    once = f"containerd --config {home}/config.toml & echo $! >{home}/pid; wait"
    keep = f"trap 'kill $!; wait; exit' TERM; while :; do {once}; done"
    with running(home, ["sh", "-c", keep]):
        node = AnyNode.at(Engine(f"unix://{home}/cri.sock", "", purge), str(tmp_path / "node"), tmp_path / "logs")
        await node.runtime.start()
        await node.run(await node.sandbox(), "sleep 600", image=IMAGE)

        async def observed():
            cache = PLEG(node.runtime, Layout(node.root_dir), ["192.0.2.1"], lambda uid: None)
            await cache.relist()
            return [cache.pod(uid) for uid in cache.pods()]

        async def as_a_new_kubelet():
            await node.restart()
            return await observed()

        before = await observed()
        call = Connection.call
        interrupted = set()

        async def replace_before_each_kind(self, request, *arguments):
            if type(request) not in interrupted:
                interrupted.add(type(request))
                pid = int(eventually((home / "pid").read_text))
                os.kill(pid, signal.SIGTERM)
                eventually(lambda: (home / "pid").read_text() not in ("", f"{pid}\n"), "the next containerd")
            return await call(self, request, *arguments)

        try:
            with monkeypatch.context() as patch:
                patch.setattr(Connection, "call", replace_before_each_kind)
                after = await eventually_async(as_a_new_kubelet, "an answer", ignoring=RuntimeServiceError)
            assert {pb.VersionRequest, pb.ListContainersRequest, pb.ContainerStatusRequest} < interrupted
            assert after == before
        finally:
            await node.runtime.close()
