"""``mountPropagation`` on a machine whose mounts are not all shared."""

from pathlib import Path

import pytest

from minik8s.kubelet.container.failures import ContainerFailure
from minik8s.kubelet.criapi import Mount
from minik8s.kubelet.volumes import propagation
from minik8s.util.linux import mounts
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
    assert (
        propagation.possible(Mount("/x", source, propagation=wanted), mounts.parse(MOUNTINFO)).propagation == possible
    )


@pytest.mark.parametrize("is_native", [True, False])
def test_bidirectional_is_refused_unless_its_source_is_shared(is_native: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(propagation, "has_root", lambda: True)
    monkeypatch.setattr(mounts, "read", lambda: mounts.parse(MOUNTINFO))
    shared = Mount("/x", "/both/x", propagation="BIDIRECTIONAL")
    assert propagation.limit(shared, is_native=is_native) == shared
    for source in ("/one way/x", "/both/private/x"):
        with pytest.raises(ContainerFailure, match=f"{source} is not on a shared mount: run `sudo mount"):
            propagation.limit(Mount("/x", source, propagation="BIDIRECTIONAL"), is_native=is_native)


def test_bidirectional_is_refused_to_a_user_without_namespaces(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(propagation, "has_root", lambda: False)
    monkeypatch.setattr(propagation.netns, "can_configure", lambda: False)
    monkeypatch.setattr(mounts, "read", lambda: mounts.parse(MOUNTINFO))
    with pytest.raises(ContainerFailure, match="no namespaces of its own"):
        propagation.limit(Mount("/x", "/both/x", propagation="BIDIRECTIONAL"), is_native=True)


def test_source_behind_a_link_is_passed_by_its_real_path(tmp_path: Path) -> None:
    (tmp_path / "link").symlink_to("/both")
    mount = propagation.possible(
        Mount("/x", f"{tmp_path}/link/netns", propagation="BIDIRECTIONAL"), mounts.parse(MOUNTINFO)
    )
    assert (mount.host_path, mount.propagation) == ("/both/netns", "BIDIRECTIONAL")


async def test_pod_starts_and_an_event_says_that_propagation_is_limited(
    node: Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(mounts, "read", lambda: mounts.parse(MOUNTINFO))
    await node.start("--container-runtime-endpoint=unix:///unused/containerd.sock")  # the runtime stays the fake
    wanted = [{"name": "sys", "mountPath": "/host/sys", "mountPropagation": "HostToContainer"}]
    await node.create("agent", container(volumeMounts=wanted), volumes=[{"name": "sys", "hostPath": {"path": "/sys"}}])
    await node.running("agent")

    async def limited() -> list[str]:
        return [event["message"] for event in await node.events("MountPropagationLimited")]

    [message] = await node.until("the event", limited)
    assert message.startswith('mountPropagation of /host/sys in container "c" is limited')
