"""What a cluster cannot give is refused before anything starts, unless the user chooses to go without."""

import pytest

from minik8s.cluster import ClusterError, unsupported
from minik8s.cluster.operations.lifecycle.up import desiredspec, up
from minik8s.cluster.operations.lifecycle.up.configfile import ClusterConfigFile
from minik8s.cluster.planning.options import UpOptions
from minik8s.cluster.progress import Progress
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from tests.cluster.planning.config.files import api_server, patches, registration
from tests.cluster.specs import stored_spec

K3D = "apiVersion: k3d.io/v1alpha5\n"
KUBELET = {"kind": "KubeletConfiguration"}
HOSTPATH_PROVISIONER = {"enable-hostpath-provisioner": "true"}
REGISTRY = '[plugins."io.containerd.grpc.v1.cri".registry'


def containerd(table, setting):
    return f"containerdConfigPatches:\n- |\n  {table}]\n  {setting}\n"


@pytest.fixture
def configured(tmp_path, monkeypatch):
    monkeypatch.delenv(unsupported.VARIABLE, raising=False)

    def read(text, version=None):
        (tmp_path / "cluster.yaml").write_text(text)
        return ClusterConfigFile(str(tmp_path / "cluster.yaml"), kubernetes_version=version)

    return read


@pytest.mark.parametrize(
    ("text", "named"),
    [
        (containerd(f'{REGISTRY}.mirrors."docker.io"', 'endpoint = ["http://mirror"]'), "docker.io.endpoint"),
        (containerd(REGISTRY, 'config_path = "/elsewhere"'), "config_path"),
        ("containerdConfigPatchesJSON6902: ['[]']", "JSON6902"),
        ("featureGates: {A: true}", "A=true"),
        ("featureGates: {ImageVolume: false}", "ImageVolume=false"),
        ("runtimeConfig: {batch/v9: true}", "batch/v9"),
        ("networking: {kubeProxyMode: none}", "kubeProxyMode"),
        ("networking: {dnsSearch: []}", "dnsSearch"),
        ("nodes: [{image: 'kindest/node:v1.30.0'}]", "--kubernetes-version"),
        ("nodes: [{gpus: all}]", "gpus"),
        (patches(KUBELET | {"readOnlyPort": 10255}), "readOnlyPort"),
        (patches(KUBELET | {"clusterDomain": "example.org"}), "clusterDomain"),
        (patches(KUBELET | {"kubeReservedCgroup": "/kube"}), "kubeReservedCgroup"),
        (patches(KUBELET | {"failSwapOn": True}), "failSwapOn"),
        (patches(KUBELET | {"failCgroupV1": True}), "failCgroupV1"),
        (patches(KUBELET | {"runtimeRequestTimeout": "15m"}), "runtimeRequestTimeout"),
        (patches(KUBELET | {"configMapAndSecretChangeDetectionStrategy": "Get"}), "ChangeDetectionStrategy"),
        ("flags: {kubelet: {maximum-dead-containers: '0'}}", "maximum-dead-containers"),
        ("flags: {controllers: {enable-hostpath-provisioner: 'true'}}", "enable-hostpath-provisioner"),
        ("flags: {proxy: {bind-address-hard-fail: 'false'}}", "bind-address-hard-fail"),
        ("nodes: [{extraMounts: [{hostPath: a, containerPath: /a, propagation: Bidirectional}]}]", "propagation"),
        (patches(registration(name="box")), "nodeRegistration.name"),
        (patches({"kind": "InitConfiguration", "skipPhases": ["addon/kube-proxy"]}), "skipPhases"),
        (patches(api_server(extraArgs={"no-such-flag": "1"})), "no-such-flag"),
        (patches(api_server(extraArgs=[{"name": "v", "value": n} for n in "12"])), "--v=1"),
        (K3D + "kubeAPI: {hostIP: 0.0.0.0}", "kubeAPI.hostIP"),
        (K3D + "ports: [{port: '80:80', nodeFilter: ['agent:0']}]", "nodeFilter"),
        (K3D + "registries: {config: mirrors}", "registries.config"),
        (K3D + "options: {k3s: {extraArgs: [{arg: --secrets-encryption}]}}", "--secrets-encryption"),
    ],
)
def test_a_setting_that_would_be_lost_is_refused_unless_allowed(configured, monkeypatch, text, named):
    with pytest.raises(ClusterError, match=f"(?s){named}.*{unsupported.VARIABLE}=1"):
        configured(text)
    monkeypatch.setenv(unsupported.VARIABLE, "1")
    [note] = configured(text).notes
    assert named in note


@pytest.mark.parametrize(
    ("text", "notes"),
    [
        (containerd(REGISTRY, 'config_path = "/etc/containerd/certs.d"'), 0),
        (containerd('[plugins."io.containerd.grpc.v1.cri".containerd', 'snapshotter = "native"'), 1),
        ("featureGates: {ImageVolume: true, SomeAlphaGate: false}", 0),
        ("nodes: [{extraMounts: [{hostPath: a, containerPath: /a, propagation: None}]}]", 0),
        (patches(KUBELET | {"failSwapOn": False, "failCgroupV1": False, "runtimeRequestTimeout": "120s"}), 0),
        (patches({"kind": "KubeProxyConfiguration", "bindAddressHardFail": False}), 0),
        (patches({"kind": "ClusterConfiguration", "controllerManager": {"extraArgs": HOSTPATH_PROVISIONER}}), 1),
        (patches({"kind": "ClusterConfiguration", "etcd": {"local": {"dataDir": "/tmp/etcd"}}}), 1),
        (K3D + "kubeAPI: {hostIP: 127.0.0.1}\noptions: {k3d: {wait: true}, k3s: {extraArgs: [--disable=traefik]}}", 1),
    ],
)
def test_a_setting_that_holds_or_changes_no_result_is_accepted(configured, text, notes):
    assert len(configured(text).notes) == notes


def test_upstreams_control_plane_takes_its_own_gates_but_not_those_of_the_nodes(configured):
    assert configured("featureGates: {A: true}\nnodes: [{image: 'kindest/node:v1.34.0'}]", "1.34").notes == []
    with pytest.raises(ClusterError, match="EventedPLEG=true cannot be applied on the nodes"):
        configured("featureGates: {EventedPLEG: true}", "1.34")


def test_a_containerd_patch_must_be_toml(configured):
    with pytest.raises(ClusterError, match=r"containerdConfigPatches\[0\] is not TOML"):
        configured("containerdConfigPatches: ['[']")


@pytest.mark.linux
@pytest.mark.parametrize(
    ("text", "named"),
    [
        ("networking: {podSubnet: 10.200.0.0/16}", "podSubnet cannot change"),
        ("nodes: [{extraMounts: [{hostPath: a, containerPath: /etc/containerd/config.toml}]}]", "config.toml"),
    ],
)
def test_what_depends_on_the_stored_cluster_is_refused_before_it_starts(configured, tmp_path, monkeypatch, text, named):
    home = Home("shop", tmp_path)
    home.path.mkdir()
    Spec("shop").save(home)
    monkeypatch.setattr("minik8s.cluster.operations.lifecycle.up._converge", lambda *_: pytest.fail("it started"))
    with pytest.raises(ClusterError, match=named):
        up(UpOptions("shop", parent=tmp_path), Progress(quiet=True), configured(text))


@pytest.mark.linux
def test_a_plain_user_gets_a_new_docker_cluster_without_services_only_by_choice(monkeypatch):
    monkeypatch.delenv(unsupported.VARIABLE, raising=False)
    monkeypatch.setattr(desiredspec, "has_root", lambda: False)

    def runtime(stored=None):
        return desiredspec.desired_spec("shop", UpOptions(runtime="docker"), stored).runtime

    with pytest.raises(ClusterError, match=r"no cluster DNS.*Secret volumes on the disk.*--provider compose"):
        runtime()
    assert runtime(stored_spec("shop", runtime="docker", bridged=False)) == "docker"
    monkeypatch.setenv(unsupported.VARIABLE, "1")
    assert runtime() == "docker"
