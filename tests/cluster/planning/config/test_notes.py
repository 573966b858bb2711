"""Every part of a cluster file takes effect, gets a note, or is refused."""

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.planning.config import settings
from tests.cluster.planning.config.files import api_server, patches, planned, read, registration, settings_of

K3D = "apiVersion: k3d.io/v1alpha5\n"


@pytest.mark.parametrize(
    ("text", "note"),
    [
        ("nodes: [{zone: a, labels: {topology.kubernetes.io/zone: b}}]", "zone has no effect: zone is a"),
        ("nodes: []\nflags: {kubelet: {max-pods: 5}}", "flags.kubelet has no effect until a node is added"),
        (patches(registration("JoinConfiguration", taints=[])), "JoinConfiguration has no effect: it selects no node"),
        (patches(api_server(extraArgs={"v": 4})) + "flags: {apiserver: {v: 2}}", "--v=4 of apiserver has no effect"),
        (
            patches(registration(kubeletExtraArgs={"node-labels": "a=b"})) + "nodes: [{labels: {a: c}}]",
            "the label a=c has no effect",
        ),
        (K3D + "options: {k3s: {nodeLabels: [{label: a=b, nodeFilters: ['agent:*']}]}}", "select no node"),
    ],
)
def test_a_setting_without_effect_gets_one_note(tmp_path, text, note):
    [line] = read(tmp_path, text)[1]
    assert note in line


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("name: a\n---\netcd: 3", "a second YAML document"),
        ("featureGates: {A: maybe}", "A must be true or false"),
        (patches(registration(kubeletExtraArgs={"node-labels": "a=b c"})), "'a=b c' is not a valid label"),
        (patches(api_server(extraArgs=["--v=4"])), "arguments must be a map, or a list of name and value"),
        (
            "nodes: [{taints: [{key: a, effect: NoSchedule}, {key: a, value: b, effect: NoSchedule}]}]",
            "a:NoSchedule twice",
        ),
        ("nodes: [{extraMounts: [{hostPath: a, containerPath: /a}, {hostPath: b, containerPath: /a}]}]", "/a twice"),
    ],
)
def test_a_setting_that_cannot_work_is_refused(tmp_path, text, error):
    with pytest.raises(ClusterError, match=error):
        settings_of(tmp_path, text)


def test_a_patch_reaches_the_default_node(tmp_path):
    text = patches(registration(kubeletExtraArgs={"node-labels": "a=b"}))
    assert settings_of(tmp_path, text)["nodes"] == {"node-1": {"labels": {"a": "b"}, "taints": []}}


def test_empty_taints_leave_a_control_plane_node_untainted(tmp_path):
    text = patches(registration(taints=[])) + "nodes: [{role: control-plane}, {role: worker}]"
    assert settings_of(tmp_path, text)["nodes"]["shop-control-plane"]["taints"] == []


def test_feature_gates_and_runtime_config_reach_upstreams_components_and_no_others(tmp_path):
    binaries = "upstream: {apiserver: /bin/a, scheduler: /bin/s, kubelet: /bin/k, proxy: /bin/p}\n"
    text = binaries + "featureGates: {A: true, B: false}\nruntimeConfig: {api/alpha: 'false'}"
    processes = planned(settings_of(tmp_path, text), bridged=True)

    def having(flag):
        return sorted(name for name, flags in processes.items() if flag in flags)

    assert having("--feature-gates=A=true,B=false") == ["apiserver-0", "kubelet-node-1", "proxy-node-1", "scheduler"]
    assert having("--runtime-config=api/alpha=false") == ["apiserver-0"]


def test_mounted_registry_hosts_reach_containerd_or_get_a_note(tmp_path):
    text = "nodes: [{extraMounts: [{hostPath: hosts, containerPath: /etc/containerd/certs.d}]}]"
    assert planned(settings_of(tmp_path, text), runtime="containerd")["containerd"][-1].endswith(f"={tmp_path}/hosts")
    config, _ = read(tmp_path, text)
    assert [name for name in ("native", "containerd", "docker") if settings.unread_mounts(config, name)] == ["docker"]
