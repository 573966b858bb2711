"""Tests of the CSI arguments derived from a volume, its pod and the CSIDriver."""

from typing import Any

import pytest

from minik8s.apimachinery.meta import Object
from minik8s.kubelet.volumes.csi import requests
from minik8s.kubelet.volumes.csi.proto import csi_pb2 as csi
from tests.controllers.persistentvolumes.making import volume
from tests.kubelet.making import pod


def wanted(
    about: Object | None = None, *, fs_type: str = "ext4", readonly: bool = False, **spec: Any
) -> requests.VolumeSpec:
    source = {"driver": "d.example.com", "volumeHandle": "disk", "fsType": fs_type}
    return requests.persistent(volume("pv", csi=source, **spec), about, "node-1", readonly=readonly)


@pytest.mark.parametrize(
    ("policy", "more", "ours"),
    [
        (None, {}, True),
        (None, {"fs_type": ""}, False),
        (None, {"accessModes": ["ReadWriteMany"]}, False),
        ("File", {"fs_type": "", "accessModes": ["ReadWriteMany"]}, True),
        ("File", {"readonly": True}, False),
        ("File", {"volumeMode": "Block"}, False),
        ("None", {}, False),
    ],
)
def test_fs_group_policy_decides_whether_the_kubelet_applies_fs_group(
    policy: str | None, more: Any, ours: bool
) -> None:
    about = {"spec": {"fsGroupPolicy": policy}} if policy else None
    assert requests.group_owns_files(wanted(about, **more), about) is ours


def test_block_volume_requests_the_block_access_type() -> None:
    asked = csi.VolumeCapability(**requests.capability(wanted(volumeMode="Block"), "SINGLE_NODE_WRITER"))
    assert asked.WhichOneof("access_type") == "block"
    assert asked.access_mode.mode == csi.VolumeCapability.AccessMode.SINGLE_NODE_WRITER
    mounted = csi.VolumeCapability(**requests.capability(wanted(mountOptions=["noatime"]), "UNKNOWN", 4711))
    assert (list(mounted.mount.mount_flags), mounted.mount.volume_mount_group) == (["noatime"], "4711")


def test_requested_tokens_are_added_to_the_volume_context() -> None:
    context = requests.pod_context(pod(), wanted(), {"spec": {}}, {"vault": {"token": "t"}})
    assert context == {"csi.storage.k8s.io/serviceAccount.tokens": '{"vault":{"token":"t"}}'}


@pytest.mark.parametrize(
    ("modes", "expected"),
    [(["ReadWriteOncePod"], True), (["ReadOnlyMany", "ReadWriteOnce"], True), (["ReadWriteMany"], False)],
)
def test_fs_group_applies_by_default_if_any_access_mode_has_one_writer(modes, expected) -> None:
    source = {"driver": "d", "volumeHandle": "h", "fsType": "ext4"}
    volume = {"metadata": {"name": "pv"}, "spec": {"accessModes": modes, "csi": source}}
    assert requests.group_owns_files(requests.persistent(volume, None, "n", readonly=False), None) is expected
