"""A pod is told of a limitation of a plain user's node only if it meets it."""

import os
from unittest.mock import Mock

import pytest

from minik8s.kubelet.container.failures import ContainerFailure
from minik8s.kubelet.criapi import ContainerConfig, ContainerMetadata, Device, Image, RuntimeFeatures
from minik8s.kubelet.kuberuntime import limitations
from minik8s.kubelet.kuberuntime.configbuilder import ConfigBuilder
from minik8s.kubelet.kuberuntime.containerconfig import NodeSettings
from minik8s.kubelet.layout import Layout

FEW = RuntimeFeatures(unenforced_limits=("cpu",), mounts_volumes=False)


@pytest.mark.parametrize(
    ("pod_fields", "container_fields", "reasons"),
    [
        ({}, {"resources": {"limits": {"cpu": "1"}}}, ["LimitsNotEnforced"]),
        ({"resources": {"limits": {"cpu": "1"}}}, {}, ["LimitsNotEnforced"]),
        ({}, {"resources": {"limits": {"cpu": "1m"}}}, ["LimitsNotEnforced"]),
        ({}, {"resources": {"limits": {"cpu": "0"}}}, []),
        ({}, {"resources": {"limits": {"memory": "1Gi"}, "requests": {"cpu": "1"}}}, []),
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


@pytest.mark.parametrize(("user", "reasons"), [(0, []), (101, ["NoNodeNetworkRights"])])
def test_with_one_id_only_root_has_the_nodes_low_ports(user, reasons):
    container = {"name": "main", "ports": [{"containerPort": 80}], "securityContext": {"runAsUser": user}}
    node = NodeSettings("n", [], Layout("/node", on_disk=False), features=RuntimeFeatures(has_one_user=True))
    met = limitations.met_by({"spec": {"hostNetwork": True, "containers": [container]}}, node)
    assert [reason for reason, _ in met] == reasons


TOKEN = {"name": "kube-api-access-x", "mountPath": "/var/run/secrets/kubernetes.io/serviceaccount"}
UNCONFINED = RuntimeFeatures(mounts_volumes=False, confines_files=False)


def build(features, pod_fields, container_fields, plugins=None):
    container = {"name": "main", "image": "host", **container_fields}
    pod = {"metadata": {"name": "p", "namespace": "n", "uid": "u"}, "spec": {"containers": [container], **pod_fields}}
    node = NodeSettings("n", [], Layout("/node", on_disk=False), features=features)
    volumes = Mock(**{"mounts.return_value": [], "devices.return_value": []})
    builder = ConfigBuilder(node, Mock(), Mock(), volumes, list, Mock())
    return builder.container(pod, container, Image("id", [], [], 0), 0, plugins)


@pytest.mark.parametrize(
    ("features", "pod_fields", "container_fields", "cause"),
    [
        (FEW, {}, {"volumeMounts": [TOKEN, {"name": "v", "mountPath": "/data"}]}, 'mount volume "v" at /data: '),
        (FEW, {}, {"volumeMounts": [TOKEN | {"mountPath": "/home"}]}, "at /home"),
        (FEW, {}, {"volumeDevices": [{"name": "v", "devicePath": "/dev/sda"}]}, "at /dev/sda"),
        (FEW, {"hostAliases": [{"ip": "192.0.2.1", "hostnames": ["db"]}]}, {}, "hostAliases"),
        (FEW, {"dnsConfig": {"nameservers": ["192.0.2.1"]}}, {}, "dnsConfig"),
        (FEW, {"dnsConfig": {"searches": ["example.org"]}}, {}, "the searches of dnsConfig"),
        (FEW, {"dnsConfig": {"options": [{"name": "ndots", "value": "2"}]}}, {}, "the options of dnsConfig"),
        (FEW, {"hostname": "db"}, {}, "apply spec.hostname:"),
        (FEW, {"hostnameOverride": "db.example.org"}, {}, "apply spec.hostnameOverride"),
        (FEW, {"setHostnameAsFQDN": True, "subdomain": "all"}, {}, "apply spec.setHostnameAsFQDN"),
        (UNCONFINED, {}, {"securityContext": {"readOnlyRootFilesystem": True}}, "apply readOnlyRootFilesystem"),
        (FEW, {"securityContext": {"runAsUser": os.geteuid() + 1}}, {}, "apply runAsUser"),
        (FEW, {}, {"securityContext": {"runAsGroup": os.getegid() + 1}}, "apply runAsGroup"),
    ],
)
def test_a_container_that_would_work_on_the_machines_files_does_not_start(
    features, pod_fields, container_fields, cause
):
    with pytest.raises(ContainerFailure, match=cause) as failure:
        build(features, pod_fields, container_fields)
    assert failure.value.reason == "CreateContainerConfigError"
    assert build(RuntimeFeatures(), pod_fields, container_fields).image == "host"


@pytest.mark.parametrize(
    ("metadata", "fields"),
    [
        ({"name": "db-0"}, {"hostname": "db-0", "subdomain": "db"}),
        ({"name": "job-0-x", "annotations": {"batch.kubernetes.io/job-completion-index": "0"}}, {"hostname": "job-0"}),
        ({"name": "p"}, {"hostname": "ignored", "hostNetwork": True}),
        ({"name": "p"}, {"dnsConfig": {"searches": []}}),
    ],
)
def test_a_plain_process_starts_with_a_hostname_that_nobody_chose(metadata, fields):
    node = NodeSettings("n", [], Layout("/node", on_disk=False), features=FEW)
    assert limitations.require({"metadata": metadata, "spec": fields}, {"name": "main"}, node, None) is None


def test_a_plugins_device_needs_a_mount_too():
    plugins = ContainerConfig(ContainerMetadata("main"), "host", devices=[Device("/dev/sda", "/dev/loop0", "rw")])
    with pytest.raises(ContainerFailure, match="cannot mount the container's devices"):
        build(FEW, {}, {}, plugins)


@pytest.mark.parametrize(
    ("features", "context"),
    [(FEW, {"readOnlyRootFilesystem": True, "runAsUser": os.geteuid()}), (UNCONFINED, {"runAsUser": os.geteuid()})],
)
def test_a_container_without_mounts_of_its_own_starts_beside_one_that_has_some(features, context):
    fields = {"volumeMounts": [TOKEN], "securityContext": context}
    assert build(features, {"volumes": [{"name": "data"}]}, fields).image == "host"


@pytest.mark.parametrize("fields", [{"workingDir": "app"}, {"volumeDevices": [{"name": "v", "devicePath": "sda"}]}])
def test_no_node_takes_a_relative_directory_or_device(fields):
    with pytest.raises(ContainerFailure, match="must be an absolute path"):
        build(RuntimeFeatures(), {}, fields)
