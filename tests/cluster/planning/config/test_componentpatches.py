"""A kind file's patches of the components' configurations become flags."""

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.operations.lifecycle.up import flags
from minik8s.cluster.planning.config import componentpatches
from tests.cluster.planning.config.files import api_server, patches, read, settings_of

KUBELET = {"kind": "KubeletConfiguration"}


def applied(folder, *documents, upstream=()):
    config, notes = read(folder, patches(*documents))
    componentpatches.apply(config, notes, upstream)
    return config, notes


def test_patches_are_merged_in_order(tmp_path):
    first = KUBELET | {"maxPods": 9, "readOnlyPort": 0, "kubeReserved": {"cpu": 1}, "metadata": {"name": "config"}}
    second = KUBELET | {"maxPods": 50, "kubeReserved": {"memory": "1Gi"}}
    config, notes = applied(tmp_path, first, second, {"kind": "KubeProxyConfiguration", "mode": "nftables"})
    assert config.flags == {"kubelet": {"max-pods": "50", "kube-reserved": "cpu=1,memory=1Gi"}}
    assert (config.networking.kubeProxyMode, notes) == ("nftables", [])


@pytest.mark.parametrize("field", ["kubeAPIQPS", "maxPod"])
def test_field_without_effect_is_noted(tmp_path, field):
    config, [note] = applied(tmp_path, KUBELET | {field: 7})
    assert f"{field} of KubeletConfiguration has no effect" in note
    assert not config.flags


def test_upstreams_kubelet_gets_none_of_our_flags(tmp_path):
    config, [note] = applied(tmp_path, KUBELET | {"shutdownGracePeriod": "5s"}, upstream=["kubelet"])
    assert "cannot be applied to upstream's kubelet" in note
    assert not config.flags


@pytest.mark.parametrize(
    "patch", [KUBELET | {"enableDebuggingHandlers": False}, api_server(extraArgs={"authorization-config": "/a"})]
)
def test_restriction_is_refused_rather_than_dropped(tmp_path, patch):
    with pytest.raises(ClusterError, match="is not supported"):
        flags.check(*read(tmp_path, patches(patch)))


@pytest.mark.parametrize(("head", "omitted"), [("", 80), ("apiVersion: kind.x-k8s.io/v1alpha4\n", -1)])
def test_omitted_host_port_is_a_free_one_in_kinds_files(tmp_path, head, omitted):
    text = head + "nodes: [{extraPortMappings: [{containerPort: 80}, {containerPort: 81, hostPort: -1}]}]"
    assert [port for _, _, port, _, _ in settings_of(tmp_path, text)["published"]] == [omitted, -1]
