"""A write that sets an unsupported field gets a Warning, by whichever verb and in whichever template."""

import json
import re

import pytest

from minik8s.apimachinery.resources import by_kind
from minik8s.apiserver.registry import unsupported
from tests.apiserver.conftest import ANY_STORE
from tests.apiserver.registry.made import changed, create

LABELS = {"app": "a"}
CONTAINER = {"name": "c", "image": "i:1"}
WINDOWS = {"windowsOptions": {"runAsUserName": "me"}}
TEMPLATE = {"metadata": {"labels": LABELS}, "spec": {"containers": [CONTAINER]}}
JOB = {"template": {"spec": {"containers": [CONTAINER], "restartPolicy": "Never"}}}
APPS = ("Deployment", "ReplicaSet", "StatefulSet", "DaemonSet")
WORKLOAD = {"selector": {"matchLabels": LABELS}, "template": TEMPLATE}


def make(api_version, kind, **fields):
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": "a", "namespace": "default"}, **fields}


def cluster_scoped(*args, **fields):
    return make(*args, **fields) | {"metadata": {"name": "a"}}


POD = make("v1", "Pod", spec=TEMPLATE["spec"])
VOLUME = cluster_scoped(
    "v1", "PersistentVolume", spec={"capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"]}
)
NFS = changed(VOLUME, "spec/nfs", {"server": "s", "path": "/p"})
CLASS = cluster_scoped("storage.k8s.io/v1", "StorageClass", provisioner="minik8s.io/local")
DRIVER = cluster_scoped("storage.k8s.io/v1", "CSIDriver", spec={})


def warned(obj):
    """Return the paths that a create of the object warns about."""
    found = unsupported.warnings(by_kind(obj["apiVersion"], obj["kind"]), create(obj), status=True)
    return [text.partition(": ")[0] for text in found]


@pytest.mark.parametrize(
    ("obj", "pod_spec"),
    [
        (POD, "spec"),
        (make("v1", "PodTemplate", template=TEMPLATE), "template.spec"),
        (make("v1", "ReplicationController", spec={"template": TEMPLATE}), "spec.template.spec"),
        *[(make("apps/v1", kind, spec=WORKLOAD), "spec.template.spec") for kind in APPS],
        (make("batch/v1", "Job", spec=JOB), "spec.template.spec"),
        (make("batch/v1", "CronJob", spec={"schedule": "@daily", "jobTemplate": {"spec": JOB}}), "spec.jobTemplate.spec.template.spec"),
    ],
)  # fmt: skip
def test_every_pod_template_is_checked_and_defaults_never_warn(obj, pod_spec):
    assert warned(obj) == []
    for_windows = changed(obj, f"{pod_spec.replace('.', '/')}/containers/0/securityContext", WINDOWS)
    assert warned(for_windows) == [f"{pod_spec}.containers[0].securityContext.windowsOptions"]


@pytest.mark.parametrize(
    ("obj", "path", "value", "warns"),
    [
        (POD, "spec/securityContext/seLinuxOptions", {"level": "s0"}, False),
        (POD, "spec/securityContext/windowsOptions", {"hostProcess": False}, False),
        (POD, "spec/securityContext/windowsOptions", {"runAsUserName": "me"}, True),
        (POD, "spec/securityContext/appArmorProfile", {"type": "Unconfined"}, False),
        (POD, "spec/securityContext/appArmorProfile", {"type": "RuntimeDefault"}, True),
        (POD, "spec/os/name", "linux", False),
        (POD, "spec/os/name", "windows", True),
        (VOLUME, "spec/iscsi", {"targetPortal": "p", "iqn": "iqn.2001-04.com.example:a", "lun": 0}, True),
        (NFS, "spec/mountOptions", ["hard"], False),
        (changed(VOLUME, "spec/hostPath", {"path": "/a"}), "spec/mountOptions", ["noexec"], True),
        (NFS, "spec/persistentVolumeReclaimPolicy", "Delete", False),
        (NFS, "spec/persistentVolumeReclaimPolicy", "Recycle", True),
        (CLASS, "parameters", {"a": "b"}, True),
        (changed(CLASS, "provisioner", "csi.example.com"), "parameters", {"a": "b"}, False),
        (CLASS, "provisioner", "kubernetes.io/aws-ebs", True),
        (CLASS, "provisioner", "kubernetes.io/no-provisioner", False),
        (DRIVER, "spec/seLinuxMount", False, False),
        (DRIVER, "spec/seLinuxMount", True, True),
    ],
)
def test_only_values_without_effect_warn(obj, path, value, warns):
    assert warned(changed(obj, path, value)) == ([path.replace("/", ".")] if warns else [])


@ANY_STORE
async def test_every_kind_of_write_warns(api, namespace):
    async def write(method, path, body, media="json"):
        headers = {"content-type": f"application/{media}"}
        answer = await api.http.request(method, path, content=json.dumps(body), headers=headers)
        assert answer.is_success, answer.text
        return re.findall(r'"([^"]+): not supported in this cluster', answer.headers.get("warning", ""))

    collection = f"/apis/apps/v1/namespaces/{namespace}/deployments"
    one, merge = f"{collection}/a", "merge-patch+json"
    plain = make("apps/v1", "Deployment", spec=WORKLOAD) | {"metadata": {"name": "a"}}
    for_windows = changed(plain, "spec/template/spec/securityContext", WINDOWS)
    wanted = ["spec.template.spec.securityContext.windowsOptions"]
    assert await write("POST", f"{collection}?dryRun=All", for_windows) == wanted
    assert await write("POST", collection, plain) == []
    assert await write("PATCH", one, for_windows, merge) == wanted
    assert await write("PUT", one, for_windows) == wanted
    assert await write("PATCH", f"{one}?fieldManager=test", for_windows, "apply-patch+yaml") == wanted
    assert await write("PATCH", one, {"metadata": {"labels": LABELS}}, merge) == []
    assert await write("PATCH", f"{one}/scale", {"spec": {"replicas": 2}}, merge) == []
    assert await write("PATCH", f"{one}/status", {"status": {"replicas": 2}}, merge) == []
    assert await write("PUT", one, plain) == []

    pods = f"/api/v1/namespaces/{namespace}/pods"
    assert await write("POST", pods, POD | {"metadata": {"name": "a"}}) == []
    debug = {"spec": {"ephemeralContainers": [{"name": "d", "image": "i:1", "securityContext": WINDOWS}]}}
    found = await write("PATCH", f"{pods}/a/ephemeralcontainers", debug, merge)
    assert found == ["spec.ephemeralContainers[0].securityContext.windowsOptions"]
    assert await write("PATCH", f"{pods}/a/status", {"status": {"resize": "Deferred"}}, merge) == ["status.resize"]
