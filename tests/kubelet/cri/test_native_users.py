"""Tests for pods with a user namespace (``hostUsers: false``) in the native runtime."""

import shutil
import tarfile
from pathlib import Path

import pytest

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.criapi import Mount, NamespaceMode, SecurityContext
from minik8s.util.linux.rtnetlink import Rtnetlink
from tests.kubelet.cri.conftest import Node
from tests.kubelet.images.registry_server import FakeRegistry, build, tar_of

pytestmark = pytest.mark.root

CHANGE = """
echo tail >> /etc/passwd && rm /etc/shells && mv /etc/ssl /etc/moved && chown -R 1000:1000 /etc/moved /var/log
echo out > /dev/stdout; echo err > /dev/stderr; hostname; stat -c %u:%g /etc/passwd /etc/moved /etc/hosts /usr/bin
"""


async def test_rootfs_is_writable_in_a_pod_user_namespace(native: Node) -> None:
    sandbox = await native.sandbox(host_users=False)
    said = await native.output(sandbox, CHANGE)
    assert sorted(said.split()) == sorted(["out", "err", "pod", "0:0", "1000:1000", "0:0", "65534:65534"])


@pytest.mark.binary("busybox")
async def test_image_file_owners_are_preserved_in_a_pod_user_namespace(native: Node) -> None:
    busybox = Path(shutil.which("busybox") or "").read_bytes()
    owned = tarfile.TarInfo()
    owned.uid, owned.gid = 12, 34
    lower = tar_of(
        ("bin", None), ("bin/sh", busybox), ("dir", None), ("dir/hidden", b""), ("gone", b""), ("owned", owned)
    )
    with Rtnetlink() as netlink:
        loopback = netlink.link("lo")
        assert loopback is not None
        netlink.set_up(loopback.index)
    async with FakeRegistry() as registry:
        registry.add(
            "app", "v1", build([lower, tar_of((".wh.gone", b""), ("dir/.wh..wh..opq", b""), ("dir/new", b""))])
        )
        image = f"localhost:{registry.port}/app:v1"
        await native.images.pull_image(image)
    sandbox = await native.sandbox(host_users=False)
    script = "echo /gone* /dir/*; rm /dir/new; touch /bin/new; stat -c %u:%g /bin /bin/new /owned"
    said = await native.output(sandbox, script, image=image)
    assert said.split() == ["/gone*", "/dir/new", "0:0", "0:0", "12:34"]


async def test_users_groups_and_execs_use_the_pod_user_namespace(native: Node) -> None:
    sandbox = await native.sandbox(host_users=False, pid=NamespaceMode.POD, sysctls={"net.ipv4.tcp_syncookies": "0"})
    security = SecurityContext(run_as_user=1000, run_as_group=2000, supplemental_groups=[3000], readonly_rootfs=True)
    container = await native.run(sandbox, "echo mine > /dev/stdout; exec sleep 61", security=security)
    who = (
        "id -u; id -G; cat /proc/sys/net/ipv4/tcp_syncookies; touch /x 2>/dev/null || echo read-only; echo > /dev/shm/x"
    )
    assert (await native.shell(container, who)).split() == ["1000", "2000", "3000", "0", "read-only"]
    session = await native.runtime.exec(container, ["sh", "-c", "tty; stat -c %u $(tty)"], stdin=False, tty=True)
    said = b"".join([data async for _, data in session.output()])
    assert said.split() == [b"/dev/pts/0", b"1000"]
    assert await session.wait() == 0


async def test_error_names_ids_outside_the_pod_user_namespace(native: Node) -> None:
    sandbox = await native.sandbox(host_users=False)
    with pytest.raises(RuntimeServiceError, match="group 70000: with hostUsers: false a pod has ids up to 65535"):
        await native.run(sandbox, "true", security=SecurityContext(run_as_user=70000))


async def test_a_volume_that_cannot_map_ids_keeps_the_container_from_starting(native: Node) -> None:
    sandbox = await native.sandbox(host_users=False)
    with pytest.raises(RuntimeServiceError, match=r"/sys/kernel: its file system, .* cannot map user ids"):
        await native.run(sandbox, "true", mounts=[Mount("/data", "/sys/kernel")])


async def test_pod_user_namespace_survives_a_kubelet_restart(native: Node, tmp_path: Path) -> None:
    sandbox = await native.sandbox(host_users=False)
    first = await native.run(sandbox, "exec sleep 61", "first")
    before = await native.shell(first, "cat /proc/self/uid_map")
    await native.runtime.close()
    await native.runtime.start()
    assert await native.shell(first, "cat /proc/self/uid_map") == before
    assert (await native.output(sandbox, "cat /proc/self/uid_map", "second")).strip() == before
