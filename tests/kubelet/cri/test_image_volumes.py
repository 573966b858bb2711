"""Tests for image volumes, and for the error on runtimes that lack them."""

import pytest

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.cri.remote.messages import supports_image_volumes
from minik8s.kubelet.criapi import Mount
from tests.kubelet.cri.conftest import BUSYBOX, CONTAINERD, AnyNode

pytestmark = [pytest.mark.root, pytest.mark.binary("busybox")]


def volume(target: str, path: str = "") -> Mount:
    return Mount(target, "", True, image=BUSYBOX, image_sub_path=path)


@pytest.mark.parametrize("engine", ["native"], indirect=True)
@pytest.mark.parametrize("host_users", [True, False])
async def test_image_volume_is_readable_and_read_only(node: AnyNode, host_users: bool) -> None:
    script = "cat /whole/etc/group; cat /part/group; cat /file; touch /whole/x 2>&1; touch /part/x 2>&1; ls /whole"
    mounts = [volume("/whole"), volume("/part", "etc"), volume("/file", "etc/passwd")]
    said = await node.output(await node.sandbox(host_users=host_users), script, mounts=mounts)
    assert said.splitlines() == [
        *("root:x:0:", "extra:x:202:member") * 2,
        *("root:x:0:0:root:/root:/bin/sh", "member:x:303:303::/:/bin/sh"),
        "touch: /whole/x: Read-only file system",
        "touch: /part/x: Read-only file system",
        *("bin", "etc", "root", "tmp"),
    ]


@pytest.mark.parametrize("engine", ["native"], indirect=True)
async def test_missing_image_volume_subpath_fails_container_start(node: AnyNode) -> None:
    with pytest.raises(RuntimeServiceError, match="no/such: the image has no such file or directory"):
        await node.run(await node.sandbox(), "true", mounts=[volume("/part", "no/such")])


@pytest.mark.parametrize("engine", [pytest.param("containerd", marks=CONTAINERD)], indirect=True)
async def test_containerd_without_image_volume_support_reports_an_error(node: AnyNode) -> None:
    if supports_image_volumes(*await node.runtime.version()):
        assert (
            await node.output(await node.sandbox(), "ls /whole/etc", mounts=[volume("/whole")])
            == "group\ngroups\npasswd"
        )
        return
    with pytest.raises(RuntimeServiceError, match=r"containerd 1\..* does not know image volumes"):
        await node.run(await node.sandbox(), "true", mounts=[volume("/whole")])
