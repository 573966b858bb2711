"""For each resource that the node authorizer restricts, every verb and subresource that a kubelet may use."""

import pytest

from minik8s.apiserver.authorization.action import Action
from minik8s.apiserver.authorization.node import references
from tests.apiserver.authorization.nodegraph import KUBELET, OBJECTS, authorizer

VERBS = ("get", "list", "watch", "create", "update", "patch", "delete", "deletecollection", "proxy")
SUBRESOURCES = ("", "/status", "/token", "/eviction", "/exec")
OWN = "get create update patch delete"
STATUS = "update/status patch/status"


@pytest.mark.parametrize(
    ("resource", "key", "allowed"),
    [
        ("secrets", "a/files", "get list watch"),
        ("secrets", "b/files", ""),
        ("secrets", "a/", ""),
        ("secrets", "", ""),
        ("secrets", "drivers/mount", "get list watch"),
        ("configmaps", "drivers/mount", ""),
        ("serviceaccounts", "a/robot", "get create/token"),
        ("serviceaccounts", "a/other", ""),
        ("persistentvolumeclaims", "a/data", f"get {STATUS}"),
        ("persistentvolumeclaims", "a/other", ""),
        ("persistentvolumes", "disk", "get"),
        ("persistentvolumes", "other", ""),
        ("volumeattachments.storage.k8s.io", "ours", "get"),
        ("volumeattachments.storage.k8s.io", "theirs", ""),
        ("volumeattachments.storage.k8s.io", "missing", ""),
        ("csinodes.storage.k8s.io", "n1", OWN),
        ("csinodes.storage.k8s.io", "n2", "create"),
        ("resourceclaims.resource.k8s.io", "a/web-gpu-x", "get"),
        ("resourceslices.resource.k8s.io", "ours", OWN),
        ("resourceslices.resource.k8s.io", "theirs", "create"),
        ("resourceslices.resource.k8s.io", "missing", "create"),
        ("nodes", "n1", f"get list watch create update patch {STATUS}"),
        ("nodes", "n2", "create"),
        ("nodes", "", "create"),
        ("pods", "a/web", f"get list watch create delete create/eviction {STATUS}"),
        ("pods", "a/other", "create"),
        ("podcertificaterequests.certificates.k8s.io", "a/ours", "create get"),
        ("podcertificaterequests.certificates.k8s.io", "a/theirs", "create"),
        ("podcertificaterequests.certificates.k8s.io", "a/missing", "create"),
    ],
)
def test_a_kubelet_may_do_exactly_this(resource, key, allowed, monkeypatch):
    monkeypatch.setitem(OBJECTS, ("volumeattachments", "ours"), {"spec": {"nodeName": "n1"}})
    monkeypatch.setitem(OBJECTS, ("volumeattachments", "theirs"), {"spec": {"nodeName": "n2"}})
    monkeypatch.setitem(OBJECTS, ("podcertificaterequests", "a/ours"), {"spec": {"nodeName": "n1"}})
    monkeypatch.setitem(OBJECTS, ("podcertificaterequests", "a/theirs"), {"spec": {"nodeName": "n2"}})
    plural, _, group = resource.partition(".")
    namespace, _, name = key.rpartition("/")
    decide = authorizer().decide
    found = {
        verb + subresource
        for verb in VERBS
        for subresource in SUBRESOURCES
        if decide(KUBELET, Action(verb, group, plural, subresource[1:], namespace, name))[0]
    }
    assert found == set(allowed.split())


@pytest.mark.parametrize(
    "volume",
    [
        {"csi": {"nodePublishSecretRef": {"name": "key"}}},
        {"iscsi": {"secretRef": {"name": "key"}}},
        {"projected": {"sources": [{"secret": {"name": "key"}}]}},
    ],
)
def test_a_volumes_secret_is_referenced_unless_the_pod_is_a_mirror_pod(volume):
    pod = {"metadata": {"name": "web"}, "spec": {"volumes": [{"name": "v", **volume}]}}
    assert references(pod) == {("secrets", "key")}
    pod["metadata"]["annotations"] = {"kubernetes.io/config.mirror": "x"}
    assert references(pod) == set()


@pytest.mark.parametrize("volume", [None, {"spec": {"claimRef": {"uid": "1"}, "hostPath": {}}}])
def test_a_missing_or_non_csi_volume_gives_access_to_no_secret(volume, monkeypatch):
    monkeypatch.setitem(OBJECTS, ("persistentvolumes", "disk"), volume)
    assert not authorizer().decide(KUBELET, Action("get", resource="secrets", namespace="drivers", name="mount"))[0]


def test_config_maps_of_volumes_and_variables_are_referenced():
    container = {"env": [{"name": "K", "valueFrom": {"configMapKeyRef": {"name": "variable"}}}]}
    spec = {"initContainers": [container], "volumes": [{"name": "v", "configMap": {"name": "volume"}}]}
    assert references({"metadata": {}, "spec": spec}) == {("configmaps", "variable"), ("configmaps", "volume")}
