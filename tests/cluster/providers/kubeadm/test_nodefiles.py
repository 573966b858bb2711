"""The files of a node are where kubeadm puts them, and our components accept them."""

import os
import shlex
from dataclasses import replace

import pytest
import yaml

from minik8s.apiserver import options as apiserver
from minik8s.cluster.certs import credentials
from minik8s.cluster.operations.phases import reconfiguration
from minik8s.cluster.planning import kubeadm as plan
from minik8s.cluster.planning.fullplan import full_plan
from minik8s.cluster.providers.kubeadm import addons, nodefiles, provision, staticpods
from minik8s.cluster.state.config import ClusterConfig
from minik8s.cluster.state.home import Home
from minik8s.kubelet import options as kubelet
from minik8s.kubelet.manifests.manifest import pods_of
from minik8s.net import resolvconf
from tests.cluster.specs import stored_spec

MANIFESTS = "/etc/kubernetes/manifests"
FLAGS = {"apiserver": ["--event-ttl=5m"], "kubelet-node-2": ["--max-pods=7", "--node-mounts=/a=/b"]}
SPEC = stored_spec(
    "demo",
    nodes=2,
    etcd=0,
    ports={"apiserver-0": 7443, "published": 7000},
    settings={"layout": "kubeadm", "flags": FLAGS},
)


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    made = Home("demo", tmp_path_factory.mktemp("it's a home"))
    made.create()
    credentials.write(SPEC, made, full_plan(SPEC, made), durable=False)
    return made


def files_of(home, node):
    return {path: file.content for path, file in nodefiles.of_node(SPEC, home, node, plan.flags(SPEC, home)).items()}


def kubelet_options(files, folder):
    (folder / "config.yaml").write_bytes(files[nodefiles.KUBELET_CONFIG])
    [assignment] = shlex.split(files[nodefiles.KUBELET_FLAGS].decode())
    arguments = shlex.split(assignment.removeprefix("KUBELET_KUBEADM_ARGS="))
    return kubelet.read(["--kubeconfig=x", f"--config={folder / 'config.yaml'}", *arguments])


def test_file_that_is_up_to_date_is_not_written_again(tmp_path):
    path = tmp_path / "kubelet.conf"
    path.write_bytes(b"same")
    os.utime(path, (0, 0))
    files = {str(path): provision.File(b"same", 0o600)}
    assert provision._write_unchanged(files, {}, durable=False) == {str(path)}
    assert path.stat().st_mtime == 0


@pytest.mark.parametrize(("edit", "expected"), [(None, b"new version"), (b"repaired", b"repaired")])
def test_file_whose_writing_was_cut_off_is_completed_unless_it_was_edited(tmp_path, monkeypatch, edit, expected):
    path = tmp_path / "kubelet.conf"
    path.write_bytes(b"old version")
    inode = path.stat().st_ino
    previous = {str(path): provision._digest(b"old version")}
    files = {str(path): provision.File(b"new version", 0o600)}

    def cut_off(target, *arguments, **options):
        target.write_bytes(b"new v")
        raise KeyboardInterrupt

    monkeypatch.setattr(provision, "open", cut_off, raising=False)
    with pytest.raises(KeyboardInterrupt):
        provision._write_unchanged(files, previous, durable=False)
    monkeypatch.undo()
    if edit:
        path.write_bytes(edit)
    provision._write_unchanged(files, previous, durable=False)
    assert (path.read_bytes(), path.stat().st_ino) == (expected, inode)
    assert sorted(os.listdir(tmp_path)) == [".kubelet.conf.new"] * bool(edit) + ["kubelet.conf"]


def test_supervisor_runs_only_the_kubelets_and_the_relay_to_the_api_server(home):
    relay, *kubelets = full_plan(SPEC, home).processes
    assert "--publish=tcp:127.0.0.1:7443:10.64.0.11:6443" in relay.flags
    assert [process.name for process in kubelets] == ["kubelet-node-1", "kubelet-node-2"]


@pytest.mark.parametrize("name", ["etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"])
def test_static_pod_mounts_every_file_that_its_flags_name(home, name):
    files = files_of(home, "node-1")
    [pod] = pods_of(files[f"{MANIFESTS}/{name}.yaml"], "file", name, "node-1", "2026-01-01T00:00:00Z")
    [container] = pod["spec"]["containers"]
    mounted = tuple(mount["mountPath"] for mount in container["volumeMounts"])
    paths = [flag.partition("=")[2] for flag in container["command"] if "=/" in flag]
    assert paths
    for path in paths:
        assert path in files or path == "/var/lib/etcd"
        assert path.startswith(mounted)


def test_configured_flags_reach_the_manifest(home):
    pod = yaml.safe_load(files_of(home, "node-1")[f"{MANIFESTS}/kube-apiserver.yaml"])
    options = apiserver.read(pod["spec"]["containers"][0]["command"][1:])
    assert (options.event_ttl, options.advertise_address, options.secure_port) == (300, "10.64.0.11", 6443)


def test_worker_has_no_manifest_and_no_key_but_its_own(home):
    files = files_of(home, "node-2")
    assert not [path for path in files if path.startswith(MANIFESTS)]
    with_keys = {path for path, content in files.items() if b"PRIVATE KEY" in content or b"key-data" in content}
    assert with_keys == {
        "/var/lib/kubelet/pki/kubelet-client-current.pem",
        "/var/lib/kubelet/pki/kubelet.key",
        "/etc/kubernetes/network.conf",
    }


def test_kubelet_reads_its_settings_and_only_the_control_plane_is_tainted(home, tmp_path):
    worker = kubelet_options(files_of(home, "node-2"), tmp_path)
    assert (worker.pod_manifest_path, worker.max_pods, worker.root_dir) == (MANIFESTS, 7, str(home.node("node-2")))
    assert (worker.taints, worker.node_mounts) == ([], [])
    control_plane = kubelet_options(files_of(home, "node-1"), tmp_path)
    assert control_plane.taints == [{"key": plan.CONTROL_PLANE_LABEL, "effect": "NoSchedule"}]


@pytest.mark.parametrize(
    ("machine", "node"),
    [
        ("nameserver 127.0.0.53\n", "nameserver 192.0.2.2\n"),
        ("search a.test\nnameserver 127.0.0.1\nnameserver 192.0.2.1\n", "search a.test\nnameserver 192.0.2.1\n"),
    ],
)
def test_node_gets_no_resolver_on_the_loopback(tmp_path, monkeypatch, machine, node):
    for name, text in (("PATH", machine), ("BEHIND_STUB", "nameserver 192.0.2.2\n")):
        (tmp_path / name).write_text(text)
        monkeypatch.setattr(resolvconf, name, tmp_path / name)
    assert nodefiles.resolv_conf() == node


@pytest.mark.parametrize("disabled", [[], ["dns"]])
def test_dns_is_deployed_unless_its_addon_is_disabled(home, disabled):
    spec = replace(SPEC, config=SPEC.config | ClusterConfig(disabled_addons=disabled))
    kinds = {obj["kind"] for obj in addons.KubeadmAddons(spec, home).objects()}
    assert ("Deployment" in kinds) == (not disabled)


def test_a_static_pod_gets_the_copy_of_a_flags_file_that_up_has_recorded(home, tmp_path, monkeypatch):
    copies = tmp_path / "on-node"
    monkeypatch.setitem(staticpods.COPIES, "apiserver", str(copies))
    monkeypatch.setattr(provision.filesystem, "inside", lambda namespace, work: work())
    file = tmp_path / "authentication.yaml"
    spec = replace(
        SPEC, config=ClusterConfig(layout="kubeadm", flags={"apiserver": [f"--authentication-config={file}"]})
    )
    file.write_text("checked")
    reconfiguration.record_versions(spec)
    provision._copy_flag_files(spec, "node-1")
    file.write_text("edited since")

    pod = staticpods.manifests(spec, home, plan.flags(spec, home))["kube-apiserver"]["spec"]
    [container] = pod["containers"]
    [copy] = copies.iterdir()
    assert copy.read_text() == "checked"
    assert f"--authentication-config={copy}" in container["command"]
    assert {"name": "flag-files", "mountPath": str(copies), "readOnly": True} in container["volumeMounts"]
    assert "tcpSocket" in container["livenessProbe"], "the file may refuse anonymous requests"
