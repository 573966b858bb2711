"""The settings that a cluster holds: what reaches each kind of machine, and whose change wins."""

import base64
import hashlib
import shutil
from collections.abc import AsyncIterator
from pathlib import Path

import orjson
import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.machines import controlplanes, sharedsettings
from minik8s.cluster.planning import flagfiles, joined
from minik8s.cluster.planning.config.settings import _RESERVED_FLAGS, registration_flags
from minik8s.cluster.planning.fullplan import full_plan
from minik8s.cluster.planning.overrides import MODULES
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.componentbase import upstream
from tests.cluster.specs import stored_spec
from tests.etcd_raft.processes import ClusterProcesses
from tests.ports import free_ports

SECRET = "the-encryption-key"


def home_of(parent: Path, name: str, ca_key: str = "one CA") -> Home:
    home = Home(name, parent)
    home.create()
    (home.pki / "ca.key").write_text(ca_key)
    return home


def first_spec(settings) -> Spec:
    spec = stored_spec("first", settings={"machines": True, "hosts": ["192.0.2.1", "api.example"], **settings})
    spec.ports = spec.preferred_ports()
    return spec


def joined_spec(*, control_plane: bool) -> Spec:
    place = {"server": "https://192.0.2.1:6443", "first": "192.0.2.1", "address": "192.0.2.2"}
    place |= {"pods": "10.64.128.0/17", "dns": "10.96.0.10"} | ({"members": ""} if control_plane else {})
    ports = Spec("default").preferred_ports() | joined.ports("two") | joined.control_ports("two")
    return stored_spec(
        "second",
        bridged=False,
        ports=ports,
        unknown={"of-a-later-release": 1},
        settings={"names": ["two"], "joined": place},
    )


def flags_of_process(spec: Spec, home: Home, name: str) -> dict[str, str]:
    [process] = [process for process in full_plan(spec, home).processes if process.name == name]
    return dict(flag.split("=", 1) for flag in process.flags)


@pytest.fixture
def first(tmp_path: Path) -> Spec:
    folder = tmp_path / "users"
    folder.mkdir()
    (folder / "encryption.yaml").write_text(SECRET)
    (folder / "admission.yaml").write_text("plugins:\n- name: PodSecurity\n  path: security.yaml\n")
    (folder / "security.yaml").write_text("defaults: {enforce: baseline}")
    apiserver = [
        f"--encryption-provider-config={folder}/encryption.yaml",
        f"--admission-control-config-file={folder}/admission.yaml",
        f"--audit-log-path={folder}/audit.log",
    ]
    flags = {
        "apiserver": apiserver,
        "kubelet": ["--max-pods=7", "--read-only-port=0"],
        "kubelet-node-1": ["--node-labels=own=yes"],
    }
    return first_spec({"flags": flags, "validity": 3600.0, "disabled-addons": ["metrics"]})


@pytest.fixture
async def etcd(tmp_path: Path) -> AsyncIterator[ClusterProcesses]:
    store = ClusterProcesses(tmp_path, 1)
    store.start()
    try:
        await store.ready()
        yield store
    finally:
        store.close()


def test_a_joined_control_plane_gets_the_flags_their_files_and_the_names(first: Spec, tmp_path: Path) -> None:
    shared = sharedsettings.export(first)
    shutil.rmtree(tmp_path / "users")
    home = home_of(tmp_path, "second")
    second = joined_spec(control_plane=True)
    sharedsettings.adopt(second, home, shared)

    flags = flags_of_process(second, home, "apiserver-0")
    assert Path(flags["--encryption-provider-config"]).read_text() == SECRET
    nested = orjson.loads(Path(flags["--admission-control-config-file"]).read_text())["plugins"][0]["path"]
    assert Path(nested).read_text() == "defaults: {enforce: baseline}"
    assert flags["--audit-log-path"] == str(home.log("audit")), "its directory is not on this machine"
    assert flags["--enable-resource-metrics"] == "false"
    assert "--node-labels" not in flags_of_process(second, home, "kubelet-two")
    requests = {request.name: request for request in full_plan(second, home).certificates}
    names = set(requests[Path(flags["--tls-cert-file"]).stem].sans)
    assert {"api.example", "192.0.2.2"} <= names
    assert "192.0.2.1" not in names, "another machine may get the first one's address"
    assert not sharedsettings.edits(second)
    assert not sharedsettings.changed_settings(second, shared)
    assert not controlplanes.own(joined.local_view(second)).bridged


def test_workers_get_only_what_concerns_them(first: Spec, tmp_path: Path) -> None:
    first.config.external_etcd = {"etcd_servers": "x", "etcd_keyfile": f"{tmp_path}/users/encryption.yaml"}
    shared = sharedsettings.export(first)
    encoded = base64.b64encode(SECRET.encode())
    assert encoded in orjson.dumps(shared)
    assert encoded not in orjson.dumps(sharedsettings.for_workers(shared))
    home = home_of(tmp_path, "second")
    worker = joined_spec(control_plane=False)
    sharedsettings.adopt(worker, home, sharedsettings.for_workers(shared))
    assert flags_of_process(worker, home, "kubelet-two")["--max-pods"] == "7"
    assert worker.validity == 3600


def test_a_static_pods_host_path_stays_on_its_machine(tmp_path: Path) -> None:
    (tmp_path / "private").write_text(SECRET)
    manifest = f"spec:\n  volumes:\n  - hostPath:\n      path: {tmp_path}/private\n"
    (tmp_path / "pod.yaml").write_text(manifest)
    [content] = flagfiles.pack([f"--pod-manifest-path={tmp_path}/pod.yaml"])["files"].values()
    assert base64.b64decode(content).decode() == manifest


def test_an_earlier_releases_copies_do_not_count_as_edited(tmp_path: Path) -> None:
    def name(content: bytes) -> str:
        return hashlib.sha256(content).hexdigest()[:16] + ".yaml"

    outer = f"# see /etc\nplugins:\n- path: @flag-files@/{name(b'inner')}\n".encode()
    files = {name(content): base64.b64encode(content).decode() for content in (outer, b"inner")}
    bundle = {"flags": [f"--admission-control-config-file=@flag-files@/{name(outer)}"], "files": files}
    assert flagfiles.pack(flagfiles.unpack(bundle, home_of(tmp_path, "second"))) == bundle


def test_the_table_has_each_of_upstreams_flags_that_names_a_path() -> None:
    flags = {setting.flag for component in MODULES for setting in upstream.settings(component)} - {"runtime-config"}
    paths = {flag for flag in flags if flag.endswith(("-file", "-conf", "config", "-path", "-dir"))}
    assert not {f"--{flag}" for flag in paths if not _RESERVED_FLAGS.fullmatch(flag)} - flagfiles.PATH_FLAGS


@pytest.mark.parametrize(
    ("flag", "complaint"),
    [("--no-such-flag=1", "has no flag --no-such-flag"), ("--resolv-conf=/no/such/file", "does not have")],
)
def test_a_machine_refuses_settings_that_it_cannot_run_with(flag: str, complaint: str, tmp_path: Path) -> None:
    shared = {"flags.kubelet": {"flags": [flag], "files": {}}}
    with pytest.raises(ClusterError, match=complaint):
        sharedsettings.adopt(joined_spec(control_plane=False), home_of(tmp_path, "second"), shared)


async def test_the_store_merges_edits_and_opens_only_to_the_clusters_ca(
    first: Spec, etcd: ClusterProcesses, tmp_path: Path
) -> None:
    second = joined_spec(control_plane=True)
    for spec in (first, second):
        spec.config.external_etcd = {"etcd_servers": f"http://127.0.0.1:{free_ports(1)[0]},{etcd.urls[0]}"}
    first_home = home_of(tmp_path, "first")
    second_home = home_of(tmp_path, "second")
    assert await sharedsettings.publish(second, second_home, {}) == {}, "a machine of 0.2.0 has no settings to give"
    shared = await sharedsettings.publish(first, first_home, {})
    sharedsettings.adopt(first, first_home, shared)
    assert first.config.hosts == ["192.0.2.1", "api.example"]

    await sharedsettings.publish(second, second_home, {"validity": 7200.0})
    (tmp_path / "users/security.yaml").write_text("defaults: {enforce: restricted}")
    edits = sharedsettings.edits(first)
    assert list(edits) == ["flags.apiserver"]
    merged = await sharedsettings.publish(first, first_home, edits)
    assert merged == shared | edits | {"validity": 7200.0}, "the first machine's stale validity is not published"

    async with sharedsettings.restart_lock(first, first_home) as has_turn:
        assert has_turn
        for _ in range(2):
            async with sharedsettings.restart_lock(second, second_home) as has_turn_too:
                assert not has_turn_too
    async with sharedsettings.restart_lock(second, second_home) as is_next:
        assert is_next

    async with etcd.client() as client:
        [entry] = (await client.get(sharedsettings.KEY.encode())).kvs
    assert b"encryption" not in entry.value
    with pytest.raises(ClusterError, match="another CA"):
        await sharedsettings.read(first, home_of(tmp_path, "rival", "another CA"))


def test_labels_and_taints_of_a_joining_node_are_checked() -> None:
    taint = f"{controlplanes.ROLE_LABEL}:NoSchedule"
    expected = ["--node-labels=disk=ssd", f"--register-with-taints={controlplanes.ROLE_LABEL}=:NoSchedule"]
    assert registration_flags(["disk=ssd"], [taint]) == expected
    for labels, taints, complaint in (
        ([], ["a=b"], "KEY\\[=VALUE\\]:EFFECT"),
        (["a=b,c=d"], [], "--node-label"),
        ([controlplanes.ROLE_LABEL], [], "may not give itself"),
        ([], [taint, taint], "twice"),
    ):
        with pytest.raises(ClusterError, match=complaint):
            registration_flags(labels, taints)
