"""A volume in use is set up once, also across a restart of the kubelet, and from then on only refreshed."""

import os

import pytest

from minik8s.kubelet.references import references_of
from minik8s.kubelet.volumes import mounting
from minik8s.kubelet.volumes.manager import VolumeFailure
from tests.kubelet.making import container, pod
from tests.kubelet.volumes.claims import bound
from tests.kubelet.volumes.harness import Harness, mounted, mounting_pod

CONFIG = "ConfigMap", "default", "c"
MISSING = [
    {"configMap": {"name": "absent"}},
    {"secret": {"secretName": "absent"}},
    {"hostPath": {"path": "/absent/directory", "type": "Directory"}},
    {"persistentVolumeClaim": {"claimName": "absent"}},
    {"iscsi": {}},
]


@pytest.fixture
def harness(tmp_path):
    return Harness(tmp_path / "kubelet")


def restarted(harness, **options):
    """Return the next kubelet's volume manager, which has only the disk and the claims in common with this one."""
    successor = Harness(harness.layout.root, **options)
    successor.server.objects = harness.server.objects
    return successor


def with_sandbox(of):
    return of | {"status": {"conditions": [{"type": "PodReadyToStartContainers", "status": "True"}]}}


def group_and_mode(path):
    return path.stat().st_gid, path.stat().st_mode & 0o7777


def config_maps_pod(*names):
    mounts = [{"name": name, "mountPath": f"/{name}"} for name in names]
    return pod(container(volumeMounts=mounts), volumes=[{"name": name, "configMap": {"name": name}} for name in names])


@pytest.mark.parametrize("source", MISSING)
async def test_volume_is_set_up_only_once_some_container_uses_it(harness, source):
    of = pod(volumes=[{"name": "v", **source}])
    assert await harness.volumes.set_up(of) == []
    of["spec"]["ephemeralContainers"] = [container("debug", volumeMounts=[{"name": "v", "mountPath": "/v"}])]
    with pytest.raises(VolumeFailure):
        await harness.volumes.set_up(of)
    with pytest.raises(VolumeFailure):
        await restarted(harness).volumes.set_up(with_sandbox(of))


async def test_volume_that_is_not_set_up_holds_up_no_other(harness):
    of = config_maps_pod("a", "b", "c")
    harness.references.objects[CONFIG] = {"data": {"k": "one"}}
    with pytest.raises(VolumeFailure) as raised:
        await harness.volumes.set_up(of)
    assert [failure.volume for failure in (raised.value, *raised.value.others)] == ["a", "b"]
    assert (harness.layout.volume("uid-web", "configmap", "c") / "k").read_text() == "one"


async def test_failed_refresh_keeps_the_files_and_is_not_reported_at_each_sync(harness):
    of = config_maps_pod("a", "c")
    harness.references.objects = {("ConfigMap", "default", name): {"data": {"k": "one"}} for name in "ac"}
    await harness.volumes.set_up(of)
    harness.references.objects = {CONFIG: {"data": {"k": "two"}}}
    [failure] = await harness.volumes.set_up(of)
    assert str(failure) == 'MountVolume.SetUp failed for volume "a" : configmap "a" not found'
    files = [harness.layout.volume("uid-web", "configmap", name) / "k" for name in "ac"]
    assert [file.read_text() for file in files] == ["one", "two"]
    assert await harness.volumes.set_up(of) == []
    harness.references.objects["ConfigMap", "default", "a"] = {"data": {"k": "three"}}
    await harness.volumes.set_up(of)
    assert files[0].read_text() == "three"


async def test_missing_source_holds_the_pod_up_after_a_reboot_but_not_after_a_restart(harness):
    of = config_maps_pod("c")
    harness.references.objects[CONFIG] = {"data": {"k": "one"}}
    await harness.volumes.set_up(of)
    successor = restarted(harness)
    assert [failure.volume for failure in await successor.volumes.set_up(with_sandbox(of))] == ["c"]
    assert (mounted(successor, of) / "k").read_text() == "one"
    with pytest.raises(VolumeFailure):
        await restarted(harness).volumes.set_up(of)


@pytest.mark.parametrize("kind", ["", "Directory", "DirectoryOrCreate"])
async def test_removed_host_directory_is_created_again_only_for_a_new_container(harness, tmp_path, kind):
    directory = tmp_path / "host"
    directory.mkdir()
    of = mounting_pod({"hostPath": {"path": str(directory), "type": kind}})
    await harness.volumes.set_up(of)
    directory.rmdir()
    assert await harness.volumes.set_up(of) == []
    assert await restarted(harness).volumes.set_up(with_sandbox(of)) == []
    assert not directory.exists()
    assert mounted(harness, of).is_dir()


@pytest.mark.root
@pytest.mark.parametrize(
    ("medium", "group", "mode", "after_reboot"),
    [("", 2000, 0o2777, (999, 0o700)), ("", 0, 0o2777, (999, 0o700)), ("Memory", 2000, 0o3777, (2000, 0o3777))],
)
async def test_fs_group_is_applied_to_an_empty_dir_once(tmp_path, medium, group, mode, after_reboot):
    harness = Harness(tmp_path, root=True)
    of = mounting_pod({"emptyDir": {"medium": medium}})
    of["spec"]["securityContext"] = {"fsGroup": group}
    try:
        await harness.volumes.set_up(of)
        path = mounted(harness, of)
        assert group_and_mode(path) == (group, mode)
        os.chown(path, 999, 999)
        path.chmod(0o700)
        await harness.volumes.set_up(of)
        await restarted(harness, root=True).volumes.set_up(with_sandbox(of))
        await restarted(harness, root=True).volumes.set_up(of)  # only the sandbox has died
        assert group_and_mode(path) == (999, 0o700)
        mounting.unmount_below(tmp_path)
        await restarted(harness, root=True).volumes.set_up(of)
        assert (group_and_mode(path), mounting.is_mount(path)) == (after_reboot, bool(medium))
    finally:
        mounting.unmount_below(tmp_path)


@pytest.mark.root
@pytest.mark.parametrize("sandbox_runs", [False, True])
async def test_secret_whose_tmpfs_is_gone_is_set_up_again(harness, sandbox_runs):
    of = mounting_pod({"secret": {"secretName": "s"}})
    try:
        for kubelet, seen in ((harness, of), (restarted(harness), with_sandbox(of) if sandbox_runs else of)):
            mounting.unmount_below(harness.layout.root)
            kubelet.volumes.keep_secrets_in_memory("native://")
            with pytest.raises(VolumeFailure):
                await kubelet.volumes.set_up(seen)
            kubelet.references.objects["Secret", "default", "s"] = {"data": {"key": "MQ=="}}
            await kubelet.volumes.set_up(seen)
            assert mounting.is_mount(mounted(kubelet, of))
            assert (mounted(kubelet, of) / "key").read_text() == "1"
    finally:
        mounting.unmount_below(harness.layout.root)


@pytest.mark.root
async def test_fs_group_is_applied_to_a_local_volume_only_when_no_pod_has_it(harness, tmp_path):
    disk = tmp_path / "disk"
    disk.mkdir(mode=0o755)
    of = bound(harness, local={"path": str(disk)})
    of["spec"]["securityContext"] = {"fsGroup": 2000}
    await harness.volumes.set_up(of)
    os.chown(disk, 999, 999)
    disk.chmod(0o700)
    await harness.volumes.set_up(of | {"metadata": of["metadata"] | {"uid": "second"}})
    successor = restarted(harness)
    await successor.volumes.set_up(with_sandbox(of))
    assert mounted(successor, of) == disk
    read_only = [{"name": "v", "persistentVolumeClaim": {"claimName": "data", "readOnly": True}}]
    await restarted(harness).volumes.set_up(of | {"spec": of["spec"] | {"volumes": read_only}})
    assert group_and_mode(disk) == (999, 0o700)
    await restarted(harness).volumes.set_up(of)  # after a reboot
    assert group_and_mode(disk) == (2000, 0o2770)


async def test_token_that_cannot_be_renewed_is_retried_less_and_less_often(harness, monkeypatch):
    of = mounting_pod({"projected": {"sources": [{}, {"serviceAccountToken": {"path": "./token"}}]}})
    await harness.volumes.set_up(of)
    harness.accounts.broken = True
    monkeypatch.setattr("minik8s.util.world.MACHINE.clock_offset", (4000,))
    delays = []
    for _ in range(6):
        await harness.volumes.set_up(of)
        delays.append(harness.volumes.renewal_in("uid-web"))
    assert delays == [2, 4, 8, 16, 20, 20]
    assert (mounted(harness, of) / "token").read_text() == "token1"


def test_names_that_no_object_can_have_are_not_watched():
    names = ["good", "", "<no value>", "a,b", "a/b", "%!s(<nil>)"]
    assert references_of(pod(imagePullSecrets=[{"name": name} for name in names])) == {("Secret", "default", "good")}


async def test_pod_whose_config_map_is_gone_is_taken_over_and_managed(node):
    await node.start()
    config_maps = node.api.resource("v1", "configmaps")
    await config_maps.create({"metadata": {"name": "c", "namespace": node.namespace}, "data": {"k": "one"}})
    mounts = [{"name": "c", "mountPath": "/c"}]
    await node.create("p", {"volumeMounts": mounts}, volumes=[{"name": "c", "configMap": {"name": "c"}}])
    await node.running("p")
    first = node.runtime.find("c").id
    await node.kill()
    await config_maps.delete("c", node.namespace)
    await node.start()
    [event] = await node.until("FailedMount", lambda: node.events("FailedMount"))
    assert event["message"] == 'MountVolume.SetUp failed for volume "c" : configmap "c" not found'
    assert not node.runtime.asked("stop_container")
    node.runtime.exit(first, 1)
    await node.pod("p", "restarted", lambda found: found["status"]["containerStatuses"][0]["restartCount"])
