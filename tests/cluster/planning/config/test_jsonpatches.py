"""A kind file's JSON patches take effect like its merge patches."""

import json

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.operations.lifecycle.up import flags
from tests.cluster.planning.config.files import read


def field(patch, kind="ClusterConfiguration"):
    text = patch if isinstance(patch, str) else json.dumps(patch)
    return {"kubeadmConfigPatchesJSON6902": [{"kind": kind, "patch": text}]}


def add(path, value):
    return {"op": "add", "path": path, "value": value}


@pytest.mark.parametrize(
    "operation",
    [
        add("/apiServer/extraArgs/anonymous-auth", "false"),
        add("/apiServer/extraArgs/-", {"name": "anonymous-auth", "value": "false"}),
        {"op": "replace", "path": "/apiServer/extraArgs", "value": {"anonymous-auth": False}},
    ],
)
def test_operation_sets_a_flag(tmp_path, operation):
    patch = [operation, add("/apiServer/certSANs/-", "shop.example")]
    config, notes = read(tmp_path, json.dumps(field(patch)))
    assert config.flags["apiserver"] == {"anonymous-auth": "false"}
    assert config.listen == ["shop.example"]
    assert not notes


def test_patch_of_a_node_is_for_that_node_alone(tmp_path):
    patch = field([add("/nodeRegistration/kubeletExtraArgs/max-pods", "9")], "JoinConfiguration")
    config, _ = read(tmp_path, json.dumps({"nodes": [{"role": "worker"}, {"role": "worker"} | patch]}))
    assert [node.flags for node in config.nodes] == [{}, {"kubelet": {"max-pods": "9"}}]


def test_last_patch_wins_and_json_patches_follow_merge_patches(tmp_path):
    def merge_patch(**arguments):
        return json.dumps({"kind": "ClusterConfiguration", "apiServer": {"extraArgs": arguments}})

    node = {"role": "control-plane", "kubeadmConfigPatches": [merge_patch(c="node")]}
    shared = [merge_patch(a="first", b="first", c="first"), merge_patch(a="second", b="second")]
    operations = [add("/apiServer/extraArgs/b", "json"), add("/apiServer/extraArgs/c", "json")]
    config, _ = read(tmp_path, json.dumps({"nodes": [node], "kubeadmConfigPatches": shared} | field(operations)))
    assert config.flags["apiserver"] == {"a": "second", "b": "json", "c": "node"}


def test_restriction_is_refused_rather_than_dropped(tmp_path):
    patch = field([add("/enableDebuggingHandlers", False)], "KubeletConfiguration")
    with pytest.raises(ClusterError, match="is not supported"):
        flags.check(*read(tmp_path, json.dumps(patch)))


@pytest.mark.parametrize("operation", [{"op": "remove", "path": "/etcd"}, add("/etcd/local/dataDir", "/a")])
def test_operation_on_what_kind_does_not_generate_is_an_error(tmp_path, operation):
    with pytest.raises(ClusterError, match="does not apply to the ClusterConfiguration"):
        read(tmp_path, json.dumps(field([operation])))


def test_operations_see_what_earlier_patches_have_set(tmp_path):
    earlier = {"kind": "ClusterConfiguration", "apiServer": {"extraArgs": {"a": "1", "b": "2"}}}
    move = {"op": "move", "from": "/apiServer/extraArgs/b", "path": "/scheduler/extraArgs/b"}
    operations = [{"op": "remove", "path": "/apiServer/extraArgs/a"}, move]
    config, notes = read(tmp_path, json.dumps({"kubeadmConfigPatches": [json.dumps(earlier)]} | field(operations)))
    assert (config.flags, notes) == ({"scheduler": {"b": "2"}}, [])


@pytest.mark.parametrize("patch", ["op: add", "- [", "- add"])
def test_malformed_patch_is_an_error(tmp_path, patch):
    with pytest.raises(ClusterError, match="kubeadmConfigPatches"):
        read(tmp_path, json.dumps(field(patch)))
