"""The node authorizer: a kubelet reads what its pods need, and writes only its own objects."""

import pytest

from minik8s.apiserver.authentication.user import User
from minik8s.apiserver.authorization.action import Action
from minik8s.apiserver.authorization.defaults import node_rules
from minik8s.apiserver.authorization.node import NodeAuthorizer, PodGraph, references
from tests.apiserver.authorization.nodegraph import KUBELET, OBJECTS, authorizer


def decide(verb: str, resource: str, name: str = "", namespace: str = "a", **more: str) -> bool:
    allowed, _ = authorizer().decide(KUBELET, Action(verb, resource=resource, namespace=namespace, name=name, **more))
    return allowed


def test_references_lists_every_object_that_a_pod_needs() -> None:
    assert references(OBJECTS["pods", "a/web"]) == {
        ("serviceaccounts", "robot"), ("secrets", "pull"), ("secrets", "password"), ("secrets", "files"),
        ("configmaps", "settings"), ("configmaps", "kube-root-ca.crt"), ("persistentvolumeclaims", "data"),
        ("persistentvolumeclaims", "web-e"), ("resourceclaims", "web-gpu-x"),
    }  # fmt: skip


@pytest.mark.parametrize("verb", ["get", "list", "watch"])
def test_a_node_reads_only_its_own_pods_secrets_and_configmaps_by_name(verb: str) -> None:
    assert decide(verb, "secrets", "password")
    assert decide(verb, "configmaps", "settings")
    assert not decide(verb, "secrets", "theirs")
    assert not decide(verb, "secrets", "password", "b")
    assert not decide(verb, "secrets")
    assert not decide(verb, "configmaps", "password")


def test_a_kubelet_cannot_write_secrets() -> None:
    assert not decide("update", "secrets", "password")
    assert not decide("create", "secrets")


def test_a_kubelet_reads_the_volumes_of_its_pods_claims() -> None:
    assert decide("get", "persistentvolumeclaims", "data")
    assert decide("get", "persistentvolumes", "disk", "")
    assert not decide("get", "persistentvolumes", "another", "")
    assert not decide("list", "persistentvolumes", "", "")


def test_a_kubelet_reads_the_csi_secrets_of_volumes_that_it_mounts(monkeypatch: pytest.MonkeyPatch) -> None:
    assert decide("get", "secrets", "mount", "drivers")
    assert not decide("get", "secrets", "expand", "drivers")
    assert not decide("get", "secrets", "mount")
    another = {"spec": {**OBJECTS["persistentvolumes", "disk"]["spec"], "claimRef": {"uid": "2"}}}
    monkeypatch.setitem(OBJECTS, ("persistentvolumes", "disk"), another)
    assert not decide("get", "secrets", "mount", "drivers"), "a claim may name any volume"
    assert not decide("get", "persistentvolumes", "disk", "")


def test_a_node_may_request_tokens_for_its_pods_service_accounts() -> None:
    assert decide("create", "serviceaccounts", "robot", subresource="token")
    assert not decide("create", "serviceaccounts", "default", subresource="token")
    assert not decide("create", "serviceaccounts", subresource="token")


def test_a_kubelet_accesses_only_its_own_node() -> None:
    assert decide("create", "nodes", "", "")
    for verb in ("get", "list", "watch", "update", "patch"):
        assert decide(verb, "nodes", "n1", "")
        assert not decide(verb, "nodes", "n2", "")
    assert decide("patch", "nodes", "n1", "", subresource="status")
    assert not decide("patch", "nodes", "n2", "", subresource="status")
    assert not decide("list", "nodes", "", "")
    assert not decide("delete", "nodes", "n1", "")


def test_a_kubelet_accesses_only_its_own_lease() -> None:
    lease = {"group": "coordination.k8s.io"}
    assert decide("create", "leases", "", "kube-node-lease", **lease)
    assert decide("update", "leases", "n1", "kube-node-lease", **lease)
    assert not decide("update", "leases", "n2", "kube-node-lease", **lease)
    assert not decide("update", "leases", "n1", "kube-system", **lease)
    assert not decide("list", "leases", "", "kube-node-lease", **lease)


def test_a_kubelet_lists_pods_only_by_its_node_name() -> None:
    assert decide("list", "pods", "", "", field_selector="spec.nodeName=n1")
    assert not decide("list", "pods", "", "", field_selector="spec.nodeName=n2")
    assert not decide("list", "pods", "", "", field_selector="spec.nodeName!=n2")
    assert not decide("list", "pods", "", "")
    assert not decide("list", "pods", "", "", field_selector="((")


def test_a_kubelet_cannot_access_pods_of_other_nodes() -> None:
    for more in ({"verb": "get"}, {"verb": "delete"}, {"verb": "patch", "subresource": "status"}):
        assert decide(resource="pods", name="web", **more)
        assert not decide(resource="pods", name="other", **more)
    assert decide("create", "pods", "web", subresource="eviction")
    assert not decide("create", "pods", "other", subresource="eviction")
    assert not decide("patch", "pods", "web")
    assert not decide("create", "pods", "web", subresource="binding")
    assert decide("delete", "pods", "gone")
    assert not decide("get", "pods", "gone")


@pytest.mark.parametrize("verb", ["list", "watch"])
def test_a_kubelet_selects_only_its_own_pods_by_name(verb: str) -> None:
    assert decide(verb, "pods", "web")
    assert not decide(verb, "pods", "other", ""), "in all namespaces, the name selects another node's pod"
    assert not decide(verb, "pods", "future"), "a watch would show the pod wherever it is scheduled"


def test_other_resources_follow_the_static_node_rules() -> None:
    assert decide("list", "services", "", "")
    assert decide("create", "events")
    assert not decide("delete", "events")
    assert not decide("list", "deployments", group="apps")


def test_a_node_identity_needs_both_name_prefix_and_group() -> None:
    action = Action("list", resource="services")
    for user in (User("system:node:n1"), User("n1", ("system:nodes",)), User("system:node:", ("system:nodes",))):
        assert authorizer().decide(user, action) == (False, "")


def test_removing_a_pod_revokes_access_to_its_secrets() -> None:
    graph = PodGraph()
    reader = NodeAuthorizer(graph, lambda plural, key: OBJECTS.get((plural, key)), node_rules())
    wanted = Action("get", resource="secrets", namespace="a", name="files")
    assert not reader.decide(KUBELET, wanted)[0]
    graph.put("a/web", "")
    assert not reader.decide(KUBELET, wanted)[0]
    graph.put("a/web", "n1")
    assert reader.decide(KUBELET, wanted)[0]
    graph.put("a/web", "n1")
    assert reader.decide(KUBELET, wanted)[0]
    graph.remove("a/web")
    assert not reader.decide(KUBELET, wanted)[0]


def test_a_kubelet_accesses_only_its_own_resource_slices_and_claims() -> None:
    devices = {"group": "resource.k8s.io"}
    assert decide("get", "resourceclaims", "web-gpu-x", **devices)
    assert not decide("get", "resourceclaims", "other", **devices)
    assert not decide("list", "resourceclaims", **devices)
    for verb in ("get", "update", "patch", "delete"):
        found = [name for name in ("ours", "theirs", "network") if decide(verb, "resourceslices", name, "", **devices)]
        assert found == ["ours"], verb
    assert decide("create", "resourceslices", **devices)
    for verb in ("list", "watch", "deletecollection"):
        assert decide(verb, "resourceslices", field_selector="spec.nodeName=n1,spec.driver=d", **devices)
        assert not decide(verb, "resourceslices", field_selector="spec.nodeName=n2", **devices)
        assert not decide(verb, "resourceslices", **devices)
