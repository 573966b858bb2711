"""A kubeadm patch means what it means to kind and kubeadm: which are skipped, what they replace, and on which nodes."""

import json

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.planning.config import loader
from tests.cluster.planning.config.files import api_server, patches, planned, read, registration, settings_of

SIGNING_KEY = "service-account-signing-key-file"


@pytest.mark.parametrize(
    ("kubernetes", "kind", "applied"),
    [
        ("", "", {"any", "v1beta3", "v1beta4"}),
        ("", "v0.23.0", {"any", "v1beta3"}),
        ("", "0.32.0", {"any", "v1beta4"}),
        ("1.22", "", {"any", "v1beta2"}),
        ("mirror:1.2/node:v1.23.0@sha256:12", "", {"any", "v1beta3"}),
        ("v1.35.1", "v0.32.0", {"any", "v1beta3"}),
    ],
)
def test_patch_for_another_version_of_kubeadms_api_is_skipped(tmp_path, kubernetes, kind, applied):
    versions = ("v1beta2", "v1beta3", "v1beta4")
    merge_patches = [api_server(extraArgs={name: "1"}) | {"apiVersion": f"kubeadm.k8s.io/{name}"} for name in versions]
    operations = json.dumps([{"op": "add", "path": "/scheduler", "value": {"extraArgs": {"NAME": "1"}}}])
    target = {"group": "kubeadm.k8s.io", "kind": "ClusterConfiguration"}
    entries = [target | {"version": name, "patch": operations.replace("NAME", name)} for name in versions]
    file = tmp_path / "kind.yaml"
    text = patches(api_server(extraArgs={"any": "1"}), *merge_patches)
    file.write_text(f"{text}kubeadmConfigPatchesJSON6902: {json.dumps(entries)}")
    config, notes = loader.read(file, kubernetes, kind)
    assert set(config.flags["apiserver"]) == applied
    assert set(config.flags["scheduler"]) == {max(applied)}
    assert len(notes) == len(set(versions) - applied)


def test_first_control_plane_is_initialized_and_all_other_nodes_join(tmp_path):
    kinds = ("InitConfiguration", "JoinConfiguration")
    text = patches(*(registration(kind, kubeletExtraArgs={"node-labels": f"by={kind}"}) for kind in kinds))
    late = {"role": "control-plane", "kubeadmConfigPatches": [json.dumps(api_server(extraArgs={"v": "4"}))]}
    nodes = [{"role": "worker"}, {"role": "control-plane"}, late]
    config, [note] = read(tmp_path, f"{text}nodes: {json.dumps(nodes)}")
    assert [node.labels["by"] for node in config.nodes] == [kinds[1], kinds[0], kinds[1]]
    assert "ClusterConfiguration has no effect on nodes[2]" in note
    assert not config.flags


def test_later_patch_replaces_lists_and_removes_nulls_but_adds_certificate_names(tmp_path):
    def both(key, value):
        taints = [{"key": key, "effect": "NoSchedule"}]
        node = registration(taints=taints, kubeletExtraArgs={"node-labels": f"{key}=1"})
        return node, api_server(certSANs=[f"{key}.example"], extraArgs={"v": value})

    config, _ = read(tmp_path, patches(*both("a", "4"), *both("b", None)))
    [node] = config.nodes
    assert ([taint.key for taint in node.taints], node.labels) == (["b"], {"b": "1"})
    assert (config.listen, config.flags) == (["a.example", "b.example"], {})


def test_kubeadms_own_key_may_be_restated_and_no_other(tmp_path):
    text = patches(api_server(extraArgs={SIGNING_KEY: "/etc/kubernetes/pki/sa.key"}))
    assert settings_of(tmp_path, text)["flags"] == {}
    mounted = text + "nodes: [{extraMounts: [{hostPath: keys, containerPath: /etc/kubernetes/pki}]}]"
    for refused in (mounted, patches(api_server(extraArgs={SIGNING_KEY: "/keys/sa.key"}))):
        with pytest.raises(ClusterError, match="cannot be overridden"):
            settings_of(tmp_path, refused)


@pytest.mark.parametrize("upstream", ["", "upstream: {apiserver: /bin/a}\n"])
def test_patch_replaces_a_default_that_a_repeated_flag_would_add_to(tmp_path, upstream):
    values = {"service-account-issuer": "https://a.example", "authorization-mode": "RBAC", "feature-gates": "B=true"}
    text = upstream + patches(api_server(extraArgs=values)) + "featureGates: {A: true}"
    flags = planned(settings_of(tmp_path, text), bridged=True)["apiserver-0"]
    for name, value in values.items():
        assert [flag for flag in flags if flag.startswith(f"--{name}=")] == [f"--{name}={value}"]


@pytest.mark.parametrize(("value", "modes"), [("RBAC,Node", "RBAC,Node"), ("Webhook", "Node,RBAC,Webhook")])
def test_authorization_modes_that_name_a_default_are_the_whole_list(tmp_path, value, modes):
    text = json.dumps({"flags": {"apiserver": {"authorization-mode": value}}})
    flags = planned(settings_of(tmp_path, text), bridged=True)["apiserver-0"]
    assert ",".join(flag.partition("=")[2] for flag in flags if flag.startswith("--authorization-mode=")) == modes


@pytest.mark.parametrize(("second", "is_refused"), [("127.0.0.3", False), ("127.0.0.2", True), ("0.0.0.0", True)])
def test_one_host_port_may_be_mapped_on_several_addresses(tmp_path, second, is_refused):
    mappings = [{"containerPort": 80, "hostPort": 8080, "listenAddress": address} for address in ("127.0.0.2", second)]
    text = json.dumps({"nodes": [{"extraPortMappings": mappings}]})
    if is_refused:
        with pytest.raises(ClusterError, match="mapped twice"):
            settings_of(tmp_path, text)
    else:
        assert [address for _, address, *_ in settings_of(tmp_path, text)["published"]] == ["127.0.0.2", second]
