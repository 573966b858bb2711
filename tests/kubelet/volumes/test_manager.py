import os
from pathlib import Path

import pytest

from minik8s.apimachinery.meta import Object
from minik8s.kubelet.container.failures import ContainerFailure
from minik8s.kubelet.volumes import mounting
from minik8s.kubelet.volumes.hostpath import HostPaths, NodeMount
from minik8s.kubelet.volumes.manager import VolumeFailure
from minik8s.kubelet.volumes.memory import tmpfs_size
from tests.kubelet.making import container, pod
from tests.kubelet.volumes.harness import Harness, mounted, mounting_pod


@pytest.fixture
def harness(tmp_path: Path) -> Harness:
    return Harness(tmp_path)


async def test_empty_dir_is_world_writable_and_removed_with_the_pod(harness: Harness) -> None:
    of = mounting_pod({"emptyDir": {}})
    await harness.volumes.set_up(of)
    path = mounted(harness, of)
    assert path.stat().st_mode & 0o777 == 0o777
    (path / "file").write_text("kept")
    await harness.volumes.set_up(of)
    assert (path / "file").read_text() == "kept"
    await harness.volumes.tear_down("uid-web")
    assert not path.exists()


async def test_host_path_is_translated_through_node_mounts(harness: Harness, tmp_path: Path) -> None:
    harness.volumes.claims.host = HostPaths([NodeMount("/data", str(tmp_path / "mine"), readonly=True)])
    of = mounting_pod({"hostPath": {"path": "/data/shop"}})
    await harness.volumes.set_up(of)
    [mount] = harness.volumes.mounts(of, of["spec"]["containers"][0], {})
    assert (mount.host_path, mount.readonly) == (str(tmp_path / "mine" / "shop"), True)
    assert (tmp_path / "mine" / "shop").is_dir()


@pytest.mark.root
async def test_fs_group_owns_the_pods_volumes(harness: Harness) -> None:
    of = mounting_pod({"emptyDir": {}})
    of["spec"]["securityContext"] = {"fsGroup": 4711}
    await harness.volumes.set_up(of)
    found = mounted(harness, of).stat()
    assert (found.st_gid, found.st_mode & 0o2000) == (4711, 0o2000)
    part = mounting_pod({"emptyDir": {}}, subPath="a/b")
    assert [
        (p.st_gid, p.st_mode & 0o7777) for p in map(Path.stat, (mounted(harness, part), mounted(harness, part).parent))
    ] == [(4711, 0o2777)] * 2


@pytest.mark.root
@pytest.mark.parametrize(
    ("context", "expected"), [({}, [(0, 0o1777), (0, 0o755)]), ({"fsGroup": 4711}, [(4711, 0o3777), (4711, 0o2755)])]
)
async def test_directories_of_a_written_volume_have_upstreams_modes(harness: Harness, context, expected) -> None:
    of = mounting_pod({"downwardAPI": {"items": [{"path": "deep/name", "fieldRef": {"fieldPath": "metadata.name"}}]}})
    of["spec"]["securityContext"] = context
    await harness.volumes.set_up(of)
    directories = (mounted(harness, of), mounted(harness, of) / "deep")
    assert [(found.st_gid, found.st_mode & 0o7777) for found in map(Path.stat, directories)] == expected


@pytest.mark.root
@pytest.mark.parametrize(
    ("pod_context", "contexts", "owner", "mode"),
    [
        ({}, [{}], (0, 0), 0o644),
        ({"runAsUser": 1000}, [{}, {}], (1000, 0), 0o600),
        ({}, [{"runAsUser": 1000}, {"runAsUser": 1001}], (0, 0), 0o644),
        ({}, [{"runAsUser": 1000}, {}], (0, 0), 0o644),
        ({"fsGroup": 4711}, [{}], (0, 4711), 0o640),
        ({"fsGroup": 4711, "runAsUser": 1000}, [{}], (1000, 4711), 0o640),
    ],
)
async def test_token_file_is_owned_by_the_containers_user(
    harness: Harness, pod_context: Object, contexts: list[Object], owner: tuple[int, int], mode: int
) -> None:
    of = token_pod()
    of["spec"]["securityContext"] = pod_context
    [first] = of["spec"]["containers"]
    of["spec"]["containers"] = [
        {**first, "name": f"c{number}", "securityContext": context} for number, context in enumerate(contexts)
    ]
    await harness.volumes.set_up(of)
    found = (mounted(harness, of) / "token").stat()
    assert ((found.st_uid, found.st_gid), found.st_mode & 0o777) == (owner, mode)


@pytest.mark.root
async def test_an_empty_dir_in_memory_is_a_tmpfs_of_its_size(tmp_path: Path) -> None:
    harness = Harness(tmp_path, root=True)
    memory = {"emptyDir": {"medium": "Memory", "sizeLimit": "1Mi"}}
    of, part = mounting_pod(memory), mounting_pod(memory, subPath="part")
    of["spec"]["securityContext"] = {"fsGroup": 4711}
    await harness.volumes.set_up(of)
    path = mounted(harness, of)
    try:
        assert mounting.is_mount(path)
        assert [p.stat().st_mode & 0o7777 for p in (path, mounted(harness, part))] == [0o3777, 0o3777]
        found = os.statvfs(path)
        assert found.f_blocks * found.f_frsize == 1 << 20
        await harness.volumes.set_up(of)
    finally:
        await harness.volumes.tear_down("uid-web")
    assert not path.exists()


async def test_memory_empty_dir_that_has_files_on_the_disk_keeps_them(tmp_path: Path) -> None:
    harness = Harness(tmp_path, root=True)
    await harness.volumes.set_up(mounting_pod({"emptyDir": {}}))
    in_memory = mounting_pod({"emptyDir": {"medium": "Memory"}})
    file = mounted(harness, in_memory) / "file"
    file.touch()
    try:
        await harness.volumes.set_up(in_memory)
        assert file.exists()
    finally:
        await harness.volumes.tear_down("uid-web")


async def test_setup_failure_names_the_volume(harness: Harness) -> None:
    with pytest.raises(VolumeFailure, match=r'MountVolume\.SetUp failed for volume "v" : configmap "c" not found'):
        await harness.volumes.set_up(mounting_pod({"configMap": {"name": "c"}}))
    with pytest.raises(VolumeFailure, match="no volume plugin matched: iscsi"):
        await harness.volumes.set_up(mounting_pod({"iscsi": {}}))


@pytest.mark.parametrize("kind", ["gitRepo", "glusterfs", "quobyte", "storageos", "scaleIO", "portworxVolume", "rbd"])
async def test_volumes_that_run_or_call_what_a_pod_names_are_refused(harness: Harness, kind: str) -> None:
    with pytest.raises(VolumeFailure, match=f"no volume plugin matched: {kind}"):
        await harness.volumes.set_up(mounting_pod({kind: {}}))


async def test_configmap_files_track_the_object_and_are_read_only(harness: Harness) -> None:
    of = mounting_pod({"configMap": {"name": "c", "defaultMode": 0o600}})
    key = "ConfigMap", "default", "c"
    harness.references.objects[key] = {"kind": "ConfigMap", "data": {"k": "one"}}
    await harness.volumes.set_up(of)
    path = mounted(harness, of)
    assert (path / "k").stat().st_mode & 0o777 == 0o600
    harness.references.objects[key] = {"kind": "ConfigMap", "data": {"k": "two"}}
    await harness.volumes.set_up(of)
    assert (path / "k").read_text() == "two"
    assert harness.volumes.mounts(of, of["spec"]["containers"][0], {})[0].readonly


async def test_sub_path_is_created_and_sub_path_expr_is_expanded(harness: Harness) -> None:
    of = mounting_pod({"emptyDir": {}}, subPath="a/b")
    await harness.volumes.set_up(of)
    assert mounted(harness, of).is_dir()
    assert str(mounted(harness, of)).endswith("/v/a/b")
    computed = mounting_pod({"emptyDir": {}}, subPathExpr="x-$(SUB)")
    assert mounted(harness, computed).name == "x-s"


@pytest.mark.parametrize("environment", [{}, {"A": "", "B": ""}])
def test_a_sub_path_expr_needs_a_value_for_each_variable(harness: Harness, environment: dict[str, str]) -> None:
    of = mounting_pod({"emptyDir": {}}, subPathExpr="$(B)/$(A)/$$(C)")
    with pytest.raises(ContainerFailure, match=r"^missing value for A, B$"):
        harness.volumes.mounts(of, of["spec"]["containers"][0], environment)


@pytest.mark.parametrize(
    ("own", "limit", "size"), [("0", "0", 900), ("0", "500", 500), ("600", "500", 500), ("7", "500", 7)]
)
def test_a_tmpfs_is_no_larger_than_its_pods_or_nodes_memory(own: str, limit: str, size: int) -> None:
    of = pod(container(resources={"limits": {"memory": limit}}))
    assert tmpfs_size(of, {"sizeLimit": own}, {"memory": "900"}) == size


@pytest.mark.parametrize("sub", ["../x", "/etc", "a/../../x", "link/x"])
async def test_a_sub_path_cannot_escape_its_volume(harness: Harness, sub: str) -> None:
    of = mounting_pod({"emptyDir": {}}, subPath=sub)
    await harness.volumes.set_up(of)
    (harness.layout.volume("uid-web", "empty-dir", "v") / "link").symlink_to("/etc")
    with pytest.raises(ContainerFailure):
        mounted(harness, of)


async def test_mount_of_an_undefined_volume_is_an_error(harness: Harness) -> None:
    of = pod(container(volumeMounts=[{"name": "x", "mountPath": "/x"}]))
    with pytest.raises(ContainerFailure, match='cannot find volume "x"'):
        harness.volumes.mounts(of, of["spec"]["containers"][0], {})


# --- tokens -------------------------------------------------------------------------------------------------------


def token_pod() -> Object:
    source = {"serviceAccountToken": {"path": "token", "expirationSeconds": 3607}}
    of = mounting_pod({"projected": {"sources": [source]}})
    of["spec"]["serviceAccountName"] = "robot"
    return of


async def test_token_is_requested_once_and_bound_to_the_pod(harness: Harness) -> None:
    of = token_pod()
    await harness.volumes.set_up(of)
    await harness.volumes.set_up(of)
    assert (mounted(harness, of) / "token").read_text() == "token1"
    assert len(harness.accounts.asked) == 1
    request = harness.accounts.asked[0]
    assert request["account"] == "default/robot/token"
    assert request["spec"]["expirationSeconds"] == 3607
    assert request["spec"]["boundObjectRef"]["uid"] == "uid-web"
    left = harness.volumes.renewal_in("uid-web")
    assert left is not None
    assert 0.79 * 3600 < left < 0.81 * 3600


@pytest.mark.parametrize(("lifetime", "step"), [(3600, 3000), (3600, -600), (7 * 86_400, 3000)])
async def test_a_token_is_renewed_in_its_file_with_any_clock(harness: Harness, monkeypatch, lifetime, step) -> None:
    """The last token seems to last a week, because the node's clock is behind the API server's."""
    of = token_pod()
    harness.accounts.lifetime = lifetime
    await harness.volumes.set_up(of)
    monkeypatch.setattr("minik8s.util.world.MACHINE.clock_offset", (step,))
    await harness.volumes.set_up(of)
    assert (mounted(harness, of) / "token").read_text() == "token2"


async def test_without_a_token_the_volume_is_not_ready(harness: Harness) -> None:
    harness.accounts.broken = True
    with pytest.raises(VolumeFailure, match="failed to fetch token: no such account"):
        await harness.volumes.set_up(token_pod())


@pytest.mark.root
async def test_secret_volume_is_a_tmpfs_unless_an_older_kubelet_wrote_it(tmp_path: Path) -> None:
    def restarted(secret: str) -> Harness:
        harness = Harness(tmp_path / "é x")
        harness.references.objects["Secret", "default", "s"] = {"data": {"key": secret}}
        return harness

    old = mounting_pod({"secret": {"secretName": "s"}})
    new = {**old, "metadata": {**old["metadata"], "uid": "uid-new"}}
    await restarted("MQ==").volumes.set_up(old)
    try:
        for _ in range(2):
            harness = restarted("Mg==")
            harness.volumes.keep_secrets_in_memory("native://")
            for each in (old, new):
                await harness.volumes.set_up(each)
                assert (mounted(harness, each) / "key").read_text() == "2"
        assert mounting.below(tmp_path) == [mounted(harness, new)]
    finally:
        await harness.volumes.tear_down("uid-new")
    assert mounting.below(tmp_path) == []


async def test_sub_path_of_a_missing_untyped_host_path_is_refused(harness: Harness, tmp_path: Path) -> None:
    path = tmp_path / "missing"
    of = mounting_pod({"hostPath": {"path": str(path)}}, subPath="s")
    await harness.volumes.set_up(of)
    with pytest.raises(ContainerFailure, match="DirectoryOrCreate"):
        mounted(harness, of)
    assert not path.exists()
    harness.volumes.mounts(of, container(volumeMounts=[{"name": "v", "mountPath": "/all"}]), {})
    assert mounted(harness, of) == path / "s"


async def test_directory_at_the_termination_message_path_is_refused(harness: Harness) -> None:
    of = mounting_pod({"emptyDir": {}}, mountPath="/dev/termination-log")
    await harness.volumes.set_up(of)
    with pytest.raises(ContainerFailure, match="mount the volume elsewhere"):
        mounted(harness, of)
