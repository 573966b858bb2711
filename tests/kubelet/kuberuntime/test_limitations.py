"""A pod is told of a limitation of a plain user's node only if it meets it."""

import pytest

from minik8s.kubelet.criapi import RuntimeFeatures
from minik8s.kubelet.kuberuntime import limitations
from minik8s.kubelet.kuberuntime.containerconfig import NodeSettings
from minik8s.kubelet.layout import Layout

FEW = RuntimeFeatures(unenforced_limits=("cpu",), mounts_volumes=False)


@pytest.mark.parametrize(
    ("pod_fields", "container_fields", "reasons"),
    [
        ({}, {"resources": {"limits": {"cpu": "1"}}}, ["LimitsNotEnforced"]),
        ({"resources": {"limits": {"cpu": "1"}}}, {}, ["LimitsNotEnforced"]),
        ({}, {"resources": {"limits": {"memory": "1Gi"}, "requests": {"cpu": "1"}}}, []),
        ({"volumes": [{"name": "data"}]}, {}, ["VolumesNotMounted"]),
        ({"volumes": [{"name": "kube-api-access-x"}]}, {}, []),
        ({"hostNetwork": True}, {"ports": [{"containerPort": 80}]}, ["NoNodeNetworkRights"]),
        ({}, {"ports": [{"containerPort": 80}]}, []),
    ],
)
def test_only_what_the_pod_asks_for_is_named(pod_fields, container_fields, reasons):
    pod = {"spec": {"containers": [{"name": "main", **container_fields}], **pod_fields}}
    layout = Layout("/node", on_disk=False)
    limited = NodeSettings("n", [], layout, features=FEW, grants_network_rights=False)
    assert [reason for reason, _ in limitations.met_by(pod, limited)] == reasons
    assert not list(limitations.met_by(pod, NodeSettings("n", [], layout)))


@pytest.mark.parametrize(
    ("ids", "added", "reasons"),
    [
        ({}, "NET_ADMIN", ["CapabilitiesNotEffective"]),
        ({}, "CHOWN", []),
        ({"runAsUser": 0}, "NET_ADMIN", ["GroupNotApplied"]),
        ({"runAsUser": 0}, "NET_RAW", ["CapabilitiesNotEffective"]),
        ({"runAsUser": 0, "runAsGroup": 0}, "NET_ADMIN", []),
    ],
)
def test_what_one_user_cannot_have_is_named(ids, added, reasons):
    container = {"name": "main", "securityContext": {**ids, "capabilities": {"add": [added]}}}
    pod = {"spec": {"containers": [container], "securityContext": {"runAsUser": 1000, "runAsGroup": 3000}}}
    layout = Layout("/node", on_disk=False)
    limited = NodeSettings("n", [], layout, features=RuntimeFeatures(has_one_user=True))
    assert [reason for reason, _ in limitations.met_by(pod, limited)] == reasons
    assert not list(limitations.met_by(pod, NodeSettings("n", [], layout)))
