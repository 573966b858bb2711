"""A pod with users of its own (``hostUsers: false``): its root is nobody on the host, and its files belong to whom it thinks."""

import asyncio
import os
import socket
from pathlib import Path

import pytest

from minik8s.kubelet.cri.shim import syscalls
from minik8s.kubelet.criapi import Mount, SecurityContext
from minik8s.testing import Cluster
from tests.host import commands
from tests.kubelet.cri.conftest import Node, own_network
from tests.kubelet.cri.conftest import native as node
from tests.security.pods import pod

__all__ = ["node", "own_network"]

pytestmark = pytest.mark.root

# A directory of the host is open in the container, as it was in CVE-2024-21626.
USE_LEAK = """
import os, socket
here = socket.socket(socket.AF_UNIX)
here.connect("/leak/socket")
_, (directory,), _, _ = socket.recv_fds(here, 1, 1)
try:
    print(os.read(os.open("secret", os.O_RDONLY, dir_fd=directory), 99).decode())
except OSError as e:
    print(e.strerror)
"""


@pytest.mark.parametrize(("host_users", "read"), [(True, "of root alone"), (False, "Permission denied")])
async def test_user_namespace_root_is_unprivileged_on_the_host(
    node: Node, tmp_path: Path, host_users: bool, read: str
) -> None:
    host, leak = tmp_path / "host", tmp_path / "leak"
    host.mkdir(mode=0o755)
    leak.mkdir()
    (host / "secret").write_text("of root alone")
    (host / "secret").chmod(0o600)
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(leak / "socket"))
        listener.listen()
        listener.setblocking(False)
        sandbox = await node.sandbox(host_users=host_users)
        mounts = [Mount("/leak", str(leak))]
        container = await node.run(sandbox, "", command=["python3", "-c", USE_LEAK], mounts=mounts)
        peer, _ = await asyncio.wait_for(asyncio.get_running_loop().sock_accept(listener), 20)
        directory = os.open(host, os.O_RDONLY)
        with peer:
            socket.send_fds(peer, [b"x"], [directory])
        os.close(directory)
        status = await node.ended(container)
    assert Path(status.log_path).read_text().split(" ", 3)[3] == read + "\n"


# What is there is written again, so nothing changes where it works.
USE_RIGHTS = """
(cat /proc/sys/vm/swappiness > /proc/sys/vm/swappiness) 2>/dev/null && echo set the kernel
mknod /tmp/null c 1 3 2>/dev/null && echo made a device
mount -t tmpfs none /mnt && echo mounted in its own root
"""


async def test_capabilities_are_confined_to_the_pod_user_namespace(node: Node) -> None:
    said = []
    for host_users in (True, False):
        sandbox = await node.sandbox(f"pod-{host_users}".lower(), host_users=host_users)
        said.append(await node.output(sandbox, USE_RIGHTS, security=SecurityContext(privileged=True)))
    assert said == ["set the kernel\nmade a device\nmounted in its own root", "mounted in its own root"]


async def test_user_namespaced_pods_share_volume_files_but_no_host_uids(node: Node, tmp_path: Path) -> None:
    volume = tmp_path / "volume"
    volume.mkdir()
    seen = []
    for name in ("one", "two"):
        sandbox = await node.sandbox(name, host_users=False)
        script = f"touch /data/{name}; chown 1000:2000 /data/{name}; touch /data/root-{name}; echo up; exec sleep 61"
        container = await node.run(sandbox, script, mounts=[Mount("/data", str(volume))])
        ready = f"until [ -e /data/root-{name} ]; do sleep 0.02; done; stat -c %u:%g /data/*"
        seen.append((await node.shell(container, ready)).split())
        seen.append((await node.shell(container, "cat /proc/self/uid_map")).split())
    assert seen[0] == ["1000:2000", "0:0"]
    assert seen[2] == ["1000:2000", "0:0", "0:0", "1000:2000"]
    assert {(p.stat().st_uid, p.stat().st_gid) for p in volume.iterdir()} == {(0, 0), (1000, 2000)}
    (_, first, _), (_, second, _) = seen[1], seen[3]
    assert min(int(first), int(second)) >= 65536
    assert abs(int(first) - int(second)) >= 65536


async def test_mounts_made_in_a_volume_do_not_propagate_out_of_the_pod(node: Node, tmp_path: Path) -> None:
    volume = tmp_path / "volume"
    (volume / "later").mkdir(parents=True)
    syscalls.mount(str(volume), str(volume), "", syscalls.MS_BIND)
    syscalls.mount("", str(volume), "", syscalls.MS_SHARED)
    try:
        sandbox = await node.sandbox(host_users=False)
        mounts = [Mount("/v", str(volume), propagation="BIDIRECTIONAL")]
        container = await node.run(sandbox, "sleep 60", mounts=mounts, security=SecurityContext(privileged=True))
        await node.shell(container, "mount -t tmpfs inner /v/later && touch /v/later/seen")
        assert os.listdir(volume / "later") == []
    finally:
        syscalls.umount(str(volume))


@pytest.mark.cluster(nodes=2)
def test_host_users_false_pod_is_root_inside_and_unprivileged_outside(cluster: Cluster, namespace: str) -> None:
    """With what most pods have: a token, a volume in memory, a probe."""
    container = {
        "readinessProbe": {"exec": {"command": ["test", "-O", "/memory/ready"]}, "periodSeconds": 1},
        "volumeMounts": [{"name": "memory", "mountPath": "/memory"}],
    }
    volumes = [{"name": "memory", "emptyDir": {"medium": "Memory"}}]
    command = f"sleep 7654321.{os.getpid()}"  # unlike that of any other run on this machine
    script = f"touch /memory/ready; exec {command}"
    cluster.apply(pod("mk8s.local/host", "users", script, hostUsers=False, container=container, volumes=volumes))
    cluster.wait_for("pod/users", "Ready", timeout=60)
    token = "/var/run/secrets/kubernetes.io/serviceaccount/token"
    look = f"id -u; test -s {token} && echo token; cat /proc/self/uid_map"
    root, token, inside, first, count = cluster.kubectl("exec", "users", "--", "sh", "-c", look).split()
    assert (root, token, inside, count) == ("0", "token", "0", "65536")
    assert int(first) >= 65536
    (pid,) = (pid for pid, found in commands().items() if found == command)
    assert f"Uid:\t{first}\t{first}\t" in Path(f"/proc/{pid}/status").read_text()
