import os
from pathlib import Path

import pytest

from minik8s.apimachinery.meta import Object
from minik8s.kubelet.hollow.fakes import FakeDevices
from minik8s.kubelet.pods.prerequisites import Prerequisites
from minik8s.kubelet.volumes.local import LocalVolumes
from minik8s.kubelet.volumes.manager import VolumeFailure
from tests.controllers.persistentvolumes.making import claim, link
from tests.kubelet.volumes.claims import bound, refusal
from tests.kubelet.volumes.harness import Harness, mounting_pod

WAITS = (
    "Unable to attach or mount volumes: unmounted volumes=[v], unattached volumes=[], failed to process volumes=[v]: "
)


@pytest.fixture
def harness(tmp_path: Path) -> Harness:
    return Harness(tmp_path / "kubelet")


async def test_claim_mounts_its_volume_path_and_the_data_outlives_the_pod(harness: Harness, tmp_path: Path) -> None:
    (tmp_path / "disk").mkdir()
    of = bound(harness, local={"path": str(tmp_path / "disk")})
    await harness.volumes.set_up(of)
    (mount,) = harness.volumes.mounts(of, of["spec"]["containers"][0], {})
    assert (mount.host_path, mount.readonly) == (str(tmp_path / "disk"), False)
    asked = harness.server.asked
    await harness.volumes.set_up(of)
    assert harness.server.asked == asked, "what it was given a pod keeps"
    assert harness.volumes.claims.uses(tmp_path / "disk")
    await harness.volumes.tear_down("uid-web")
    assert not harness.volumes.claims.uses(tmp_path / "disk")
    assert (tmp_path / "disk").is_dir()


async def test_host_path_volume_is_created_and_can_be_read_only(harness: Harness, tmp_path: Path) -> None:
    of = bound(harness, hostPath={"path": str(tmp_path / "made"), "type": "DirectoryOrCreate"})
    of["spec"]["volumes"][0]["persistentVolumeClaim"]["readOnly"] = True
    await harness.volumes.set_up(of)
    assert harness.volumes.mounts(of, of["spec"]["containers"][0], {})[0].readonly
    assert (tmp_path / "made").is_dir()


async def test_unusable_claim_fails_setup_with_the_reason(harness: Harness) -> None:
    of = bound(harness, local={"path": "/nowhere"})
    mine = harness.server.objects["persistentvolumeclaims", "data"]
    mine["status"]["phase"] = "Pending"
    where = f"error processing PVC {of['metadata']['namespace']}/data: "
    assert await refusal(harness, of) == f"{WAITS}{where}PVC is not bound"
    mine["status"]["phase"] = "Bound"
    assert (await refusal(harness, of)).endswith('path "/nowhere" does not exist')
    del harness.server.objects["persistentvolumeclaims", "data"]
    assert (await refusal(harness, of)).endswith('persistentvolumeclaims "data" not found')


async def test_claim_is_rejected_when_the_volume_is_bound_to_another_claim(harness: Harness, tmp_path: Path) -> None:
    """A claim's author can name any volume, so the volume's claimRef decides."""
    of = bound(harness, local={"path": str(tmp_path)})
    harness.server.objects["persistentvolumes", "pv"]["spec"]["claimRef"]["uid"] = "uid-owner"
    assert "does not point to claim.UID uid-data" in await refusal(harness, of)


async def test_ephemeral_volume_claim_must_be_owned_by_the_pod(harness: Harness, tmp_path: Path) -> None:
    bound(harness, local={"path": str(tmp_path)})
    of = mounting_pod({"ephemeral": {"volumeClaimTemplate": {"spec": {}}}})
    name = f"{of['metadata']['name']}-v"
    mine = harness.server.objects["persistentvolumeclaims", name] = claim(name, volumeName="pv", phase="Bound")
    assert "pod is not owner" in await refusal(harness, of)
    reference = {"apiVersion": "v1", "kind": "Pod", "name": "web", "uid": of["metadata"]["uid"], "controller": True}
    mine["metadata"]["ownerReferences"] = [reference]
    harness.server.objects["persistentvolumes", "pv"]["spec"]["claimRef"] = link(mine)
    await harness.volumes.set_up(of)


@pytest.mark.root
async def test_fs_group_is_applied_to_the_volumes_files(harness: Harness, tmp_path: Path) -> None:
    disk, outside = tmp_path / "disk", tmp_path / "outside"
    (disk / "inner").mkdir(parents=True)
    for file in (outside, disk / "inner" / "file"):
        file.touch(mode=0o600)
        file.chmod(0o600)
    (disk / "link").symlink_to(outside)
    os.mkfifo(disk / "pipe")
    of = bound(harness, local={"path": str(disk)})
    of["spec"]["securityContext"] = {"fsGroup": 4711}
    await harness.volumes.set_up(of)
    found = [(path.lstat().st_gid, path.lstat().st_mode & 0o7777) for path in (disk, disk / "inner" / "file")]
    assert found == [(4711, 0o2775), (4711, 0o660)]
    assert (outside.stat().st_gid, outside.stat().st_mode & 0o777) == (0, 0o600), "links are not followed"


@pytest.mark.root
async def test_fs_group_keeps_the_setuid_bit_of_a_program(harness: Harness, tmp_path: Path) -> None:
    program = tmp_path / "disk/program"
    program.parent.mkdir()
    program.touch()
    program.chmod(0o4770)
    of = bound(harness, local={"path": str(program.parent)})
    of["spec"]["securityContext"] = {"fsGroup": 4711}
    await harness.volumes.set_up(of)
    assert (program.stat().st_gid, program.stat().st_mode & 0o7777) == (4711, 0o4770)


@pytest.mark.parametrize(
    ("annotation", "groups"),
    [("4321", [5, 4321]), ("0", [5, 0]), ("5", [5]), ("staff", [5]), ("+4000660000", [5, 4000660000])],
)
async def test_volumes_annotation_gives_the_pod_a_group(harness: Harness, tmp_path: Path, annotation, groups) -> None:
    of = bound(harness, local={"path": str(tmp_path)})
    of["spec"]["securityContext"] = {"supplementalGroups": [5]}
    metadata = harness.server.objects["persistentvolumes", "pv"]["metadata"]
    metadata["annotations"] = {"pv.beta.kubernetes.io/gid": annotation}
    await harness.volumes.set_up(of)
    prerequisites = Prerequisites(harness.references, harness.volumes, FakeDevices(), str, print)
    assert prerequisites.with_volume_groups(of)["spec"]["securityContext"] == {"supplementalGroups": groups}


def provisioned(harness: Harness, path: Path) -> Object:
    """Return a pod whose claim is bound to a volume of the class ``standard`` that names ``path``."""
    of = bound(harness, local={"path": str(path)})
    metadata = harness.server.objects["persistentvolumes", "pv"]["metadata"]
    metadata["annotations"] = {"pv.kubernetes.io/provisioned-by": "minik8s.io/local"}
    return of


async def test_provisioned_volume_is_this_nodes_whatever_path_it_names(harness: Harness, tmp_path: Path) -> None:
    originals, own = tmp_path / "original/local-volumes/pv", harness.layout.root / "local-volumes/pv"
    for directory in (originals, own):
        directory.mkdir(parents=True)
    of = provisioned(harness, originals)
    await harness.volumes.set_up(of)
    assert harness.volumes.mounts(of, of["spec"]["containers"][0], {})[0].host_path == str(own)


async def test_provisioned_volume_starts_empty_only_if_the_provisioner_deleted_it(harness: Harness) -> None:
    harness.layout.make()
    local = LocalVolumes(harness.layout.root)
    own = local.make("pv")
    await local.remove("pv")
    pod = provisioned(harness, own)
    await harness.volumes.set_up(pod)
    assert own.stat().st_mode & 0o777 == 0o777

    own.rmdir()
    pod["metadata"]["uid"] = "another"
    with pytest.raises(VolumeFailure, match="does not exist: mount the disk"):
        await harness.volumes.set_up(pod)
    assert not own.exists()


async def test_volume_of_another_node_is_refused(harness: Harness, tmp_path: Path) -> None:
    term = {"matchExpressions": [{"key": "disk", "operator": "In", "values": ["fast"]}]}
    of = bound(harness, local={"path": str(tmp_path)}, nodeAffinity={"required": {"nodeSelectorTerms": [term]}})
    expected = 'MountVolume.NodeAffinity check failed for volume "v" : no matching NodeSelectorTerms'
    assert await refusal(harness, of) == expected
    harness.node["metadata"]["labels"]["disk"] = "fast"
    assert await harness.volumes.set_up(of) == []


async def test_read_write_once_pod_volume_waits_for_its_first_pod(harness: Harness, tmp_path: Path) -> None:
    first = bound(harness, local={"path": str(tmp_path)}, accessModes=["ReadWriteOncePod"])
    second = {**first, "metadata": {**first["metadata"], "uid": "second"}}
    await harness.volumes.set_up(first)
    assert (await refusal(harness, second)).endswith("access mode and is already in use by another pod")
    await harness.volumes.tear_down(first["metadata"]["uid"])
    assert await harness.volumes.set_up(second) == []


async def test_running_pod_keeps_a_volume_that_a_new_one_would_be_refused(harness: Harness, tmp_path: Path) -> None:
    first = bound(harness, local={"path": str(tmp_path)}, accessModes=["ReadWriteOncePod"])
    await harness.volumes.set_up(first)
    harness.server.objects["persistentvolumes", "pv"]["spec"]["nodeAffinity"] = {
        "required": {"nodeSelectorTerms": [{"matchExpressions": [{"key": "disk", "operator": "Exists"}]}]}
    }
    status = {"conditions": [{"type": "PodReadyToStartContainers", "status": "True"}]}
    running = {**first, "metadata": {**first["metadata"], "uid": "running"}, "status": status}
    assert await harness.volumes.set_up(running) == []


async def test_local_volume_with_the_mount_option_ro_is_read_only(harness: Harness, tmp_path: Path) -> None:
    of = bound(harness, local={"path": str(tmp_path)}, mountOptions=["discard", "ro"])
    await harness.volumes.set_up(of)
    assert harness.volumes.mounts(of, of["spec"]["containers"][0], {})[0].readonly


async def test_local_volume_must_not_be_a_file(harness: Harness, tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    of = bound(harness, local={"path": str(tmp_path / "file")})
    assert (await refusal(harness, of)).endswith("only directory and block device are supported")


@pytest.mark.linux
async def test_fs_group_reaches_through_a_linked_path_to_pipes_but_not_out(harness: Harness, tmp_path: Path) -> None:
    (tmp_path / "disk").mkdir()
    (tmp_path / "link").symlink_to("disk")
    (tmp_path / "outside").touch(0o600)
    (tmp_path / "disk/out").symlink_to("../outside")
    os.mkfifo(tmp_path / "disk/pipe", 0o600)
    of = bound(harness, local={"path": str(tmp_path / "link")})
    of["spec"]["securityContext"] = {"fsGroup": os.getegid()}
    await harness.volumes.set_up(of)
    assert [(tmp_path / name).stat().st_mode & 0o777 for name in ("disk/pipe", "outside")] == [0o660, 0o600]


@pytest.mark.linux
async def test_volume_that_refuses_its_fs_group_is_mounted(harness: Harness, tmp_path: Path, monkeypatch) -> None:
    """So does an NFS export that squashes root."""

    def refuse(*arguments: object) -> None:
        raise PermissionError(1, "Operation not permitted")

    of = bound(harness, local={"path": str(tmp_path)})
    of["spec"]["securityContext"] = {"fsGroup": os.getegid()}
    with monkeypatch.context() as patch:
        patch.setattr(os, "chmod", refuse)
        assert await harness.volumes.set_up(of) == []


async def test_shared_volume_is_on_the_node_that_it_names_and_no_other(harness: Harness, tmp_path: Path) -> None:
    roots = tmp_path / "nodes"
    harness.volumes.claims._node_roots = roots
    (roots / "node-1").mkdir(parents=True)
    (roots / "node-2/local-volumes/pv").mkdir(parents=True)
    of = provisioned(harness, Path("/original/nodes/node-1/local-volumes/pv"))
    harness.server.objects["persistentvolumes", "pv"]["spec"]["accessModes"] = ["ReadWriteMany"]
    assert f'path "{roots}/node-1/local-volumes/pv" does not exist' in await refusal(harness, of)
    (roots / "node-1/local-volumes/pv").mkdir(parents=True)
    await harness.volumes.set_up(of)
    assert (
        harness.volumes.mounts(of, of["spec"]["containers"][0], {})[0].host_path == f"{roots}/node-1/local-volumes/pv"
    )
