"""One pod's creation never changes the result for another."""

import copy

import pytest

from minik8s.api.validation.pod_rules import validate_pod_spec
from minik8s.apimachinery.apply import FieldManager
from minik8s.apimachinery.schema import schema_of_kind

SPEC = {
    "restartPolicy": "Always",
    "dnsPolicy": "Default",
    "terminationGracePeriodSeconds": 30,
    "volumes": [{"name": "data", "emptyDir": {}}],
    "resourceClaims": [{"name": "gpu", "resourceClaimName": "gpu"}],
    "containers": [
        {
            "name": "main",
            "image": "busybox",
            "imagePullPolicy": "Always",
            "terminationMessagePolicy": "File",
            "volumeMounts": [{"name": "data", "mountPath": "/data"}],
            "resources": {"claims": [{"name": "gpu"}]},
            "resizePolicy": [{"resourceName": "cpu", "restartPolicy": "RestartContainer"}],
            "lifecycle": {"preStop": {"sleep": {"seconds": 20}}},
        }
    ],
}


@pytest.mark.parametrize(
    "change",
    [
        {"volumes": []},
        {"resourceClaims": []},
        {"restartPolicy": "Never"},
        {"terminationGracePeriodSeconds": 5},
        {"containers": SPEC["containers"] * 2},
        {"containers": [{**SPEC["containers"][0], "volumeMounts": [{"name": "other", "mountPath": "/data"}]}]},
    ],
)
def test_validity_of_a_container_depends_on_its_pod(change):
    assert validate_pod_spec(SPEC) == []
    assert validate_pod_spec({**SPEC, **change})


def test_equal_pods_get_their_own_managed_fields():
    fields = FieldManager(schema_of_kind("", "v1", "Pod"), "", "v1", "Pod")

    def create(manager, **metadata):
        pod = {"metadata": {"labels": {"app": "web"}, **metadata}, "spec": copy.deepcopy(SPEC)}
        return fields.update(None, pod, manager, now="2030-01-01T00:00:00Z")["metadata"]["managedFields"]

    expected = create("one", managedFields=[])
    for name in ("a", "b", "c"):
        entries = create("one", name=name)
        assert entries == expected
        entries[0]["fieldsV1"].clear()
    assert create("two")[0]["manager"] == "two"
    assert "f:tier" in create("one", labels={"tier": "db"})[0]["fieldsV1"]["f:metadata"]["f:labels"]
