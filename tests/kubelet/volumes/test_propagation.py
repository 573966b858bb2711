"""``mountPropagation`` on a machine whose mounts are not all shared."""

from pathlib import Path

import pytest

from minik8s.kubelet.criapi import Mount
from minik8s.kubelet.layout import Layout
from minik8s.kubelet.volumes import propagation
from tests.kubelet.conftest import Node
from tests.kubelet.making import container

MOUNTINFO = """\
1 0 8:1 / / rw - ext4 /dev/a rw
2 1 8:2 / /both rw shared:2 master:1 - ext4 /dev/b rw
3 1 8:3 / /one\\040way rw master:1 - ext4 /dev/c rw
4 2 8:4 / /both/private rw - ext4 /dev/d rw
"""


@pytest.mark.parametrize(
    ("source", "wanted", "possible"),
    [
        ("/", "HOST_TO_CONTAINER", "PRIVATE"),
        ("/both/x", "BIDIRECTIONAL", "BIDIRECTIONAL"),
        ("/both", "HOST_TO_CONTAINER", "HOST_TO_CONTAINER"),
        ("/one way/x", "BIDIRECTIONAL", "HOST_TO_CONTAINER"),
        ("/both/private/x", "BIDIRECTIONAL", "PRIVATE"),
    ],
)
def test_propagation_is_limited_by_the_sources_mount(source: str, wanted: str, possible: str) -> None:
    assert propagation.possible(Mount("/x", source, propagation=wanted), MOUNTINFO).propagation == possible


def test_mounts_of_a_storage_driver_are_never_limited(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(propagation, "has_root", lambda: True)
    mount = Mount("/var/lib/kubelet/pods", str(tmp_path / "pods"), propagation="BIDIRECTIONAL")
    assert propagation.limit(Layout(str(tmp_path)), mount) == mount


def test_source_behind_a_link_is_passed_by_its_real_path(tmp_path: Path) -> None:
    (tmp_path / "link").symlink_to("/both")
    mount = propagation.possible(Mount("/x", f"{tmp_path}/link/netns", propagation="BIDIRECTIONAL"), MOUNTINFO)
    assert (mount.host_path, mount.propagation) == ("/both/netns", "BIDIRECTIONAL")


async def test_pod_starts_and_an_event_says_that_propagation_is_limited(
    node: Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(propagation, "limit", lambda layout, mount: propagation.possible(mount, MOUNTINFO))
    await node.start("--container-runtime-endpoint=unix:///unused/containerd.sock")  # the runtime stays the fake
    mounts = [{"name": "sys", "mountPath": "/host/sys", "mountPropagation": "HostToContainer"}]
    await node.create("agent", container(volumeMounts=mounts), volumes=[{"name": "sys", "hostPath": {"path": "/sys"}}])
    await node.running("agent")

    async def limited() -> list[str]:
        return [event["message"] for event in await node.events("MountPropagationLimited")]

    [message] = await node.until("the event", limited)
    assert message.startswith('mountPropagation of /host/sys in container "c" is limited')
