"""The NodeRestriction plugin, which limits a kubelet to its own objects."""

from types import SimpleNamespace
from typing import Any
from unittest.mock import AsyncMock

import pytest

from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import Resource, lookup
from minik8s.apiserver.admission.chain import Attributes
from minik8s.apiserver.admission.noderestriction import NodeRestriction, check_audience, check_token
from minik8s.apiserver.authentication.user import User

KUBELET = User("system:node:n1", ("system:nodes",))
OWNER = {"apiVersion": "v1", "kind": "Node", "name": "n1", "uid": "u1", "controller": True}


def row(plural: str, group: str = "") -> Resource:
    found = lookup(group, "v1", plural)
    assert found is not None
    return found


def plugin() -> NodeRestriction:
    cache = {"n1": object()}
    endpoint = SimpleNamespace(cache=cache, decode_entry=lambda entry: {"metadata": {"uid": "u1"}})
    return NodeRestriction(SimpleNamespace(endpoint=lambda group, plural: endpoint))


async def refusal(
    operation: str, resource: Resource, obj: Object | None, old: Object | None = None, user: User = KUBELET, **more: str
) -> str:
    """Return the rejection message, or an empty string if the request is admitted."""
    try:
        await plugin().admit(Attributes(operation, resource, obj, old, user, **more))  # type: ignore[arg-type]
    except StatusError as error:
        return f"{error.code}: " * (error.code != 403) + error.message.partition(" is forbidden: ")[2]
    return ""


def mirror(owner: Object | None = OWNER, node: str = "n1", **spec: Any) -> Object:
    metadata: Object = {"name": "p", "annotations": {"kubernetes.io/config.mirror": "x"}}
    if owner:
        metadata["ownerReferences"] = [owner]
    return {"metadata": metadata, "spec": {"nodeName": node, "containers": [], **spec}}


async def test_kubelet_may_create_only_mirror_pods() -> None:
    assert await refusal("CREATE", row("pods"), mirror()) == ""
    bare = mirror()
    del bare["metadata"]["annotations"]
    assert "can only create mirror pods" in await refusal("CREATE", row("pods"), bare)
    assert "spec.nodeName set to itself" in await refusal("CREATE", row("pods"), mirror(node="n2"))


@pytest.mark.parametrize(
    ("change", "why"),
    [
        (None, "with an owner reference set to itself"),
        ({"name": "n2"}, "with an owner reference set to itself"),
        ({"controller": False}, "with a controller owner reference"),
        ({"blockOwnerDeletion": True}, "must not set blockOwnerDeletion"),
        ({"uid": "u2"}, "UID mismatch: expected u2 got u1"),
    ],
)
async def test_a_mirror_pod_is_owned_by_its_node(change: Object | None, why: str) -> None:
    owner = None if change is None else {**OWNER, **change}
    assert why in await refusal("CREATE", row("pods"), mirror(owner))


@pytest.mark.parametrize(
    ("spec", "what"),
    [
        ({"serviceAccountName": "admin"}, "serviceaccounts"),
        ({"volumes": [{"name": "v", "secret": {"secretName": "s"}}]}, "secrets"),
        ({"containers": [{"name": "c", "envFrom": [{"configMapRef": {"name": "m"}}]}]}, "configmaps"),
        ({"volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "d"}}]}, "persistentvolumeclaims"),
        ({"resourceClaims": [{"name": "gpu", "resourceClaimName": "g"}]}, "resourceclaims"),
    ],
)
async def test_mirror_pod_may_not_reference_api_objects(spec: Object, what: str) -> None:
    wanted = f'node "n1" can not create pods that reference {what}'
    assert await refusal("CREATE", row("pods"), mirror(**spec)) == wanted


async def test_kubelet_may_not_delete_or_update_pods_of_other_nodes() -> None:
    mine, theirs = mirror(), mirror(node="n2")
    assert await refusal("DELETE", row("pods"), None, mine, name="p") == ""
    assert "can only delete pods" in await refusal("DELETE", row("pods"), None, theirs, name="p")
    assert await refusal("UPDATE", row("pods"), mine, mine, subresource="status", name="p") == ""
    assert "can only update pod status" in await refusal(
        "UPDATE", row("pods"), theirs, theirs, subresource="status", name="p"
    )
    labelled = mirror()
    labelled["metadata"]["labels"] = {"app": "web"}
    assert "cannot update labels" in await refusal(
        "UPDATE", row("pods"), labelled, mine, subresource="status", name="p"
    )


async def test_kubelet_may_not_change_resource_claim_statuses() -> None:
    claiming = mirror()
    claiming["status"] = {"resourceClaimStatuses": [{"name": "gpu", "resourceClaimName": "theirs"}]}
    wanted = 'node "n1" cannot update resource claim statuses'
    assert await refusal("UPDATE", row("pods"), claiming, mirror(), subresource="status", name="p") == wanted


async def test_kubelet_may_write_only_resource_slices_of_its_own_node() -> None:
    slices = row("resourceslices", "resource.k8s.io")
    ours, theirs = ({"metadata": {"name": "s"}, "spec": {"nodeName": name}} for name in ("n1", "n2"))
    assert await refusal("CREATE", slices, ours) == await refusal("DELETE", slices, None, ours, name="s") == ""
    why = "can only {} ResourceSlice with the same NodeName as the requesting node"
    assert await refusal("CREATE", slices, theirs) == why.format("create")
    assert await refusal("DELETE", slices, None, theirs, name="s") == why.format("delete")


def node(name: str = "n1", taints: list[Object] | None = None) -> Object:
    return {"metadata": {"name": name, "labels": {}}, "spec": {"taints": taints or []}}


async def test_kubelet_may_register_only_itself_and_only_with_allowed_labels() -> None:
    allowed = {"kubernetes.io/hostname": "n1", "disk": "ssd", "example.com/x": "y", "node.kubernetes.io/x": "y"}
    own = node()
    own["metadata"]["labels"] = allowed
    assert await refusal("CREATE", row("nodes"), own) == ""
    assert await refusal("CREATE", row("nodes"), node("n2")) == 'node "n1" is not allowed to modify node "n2"'
    for label in ("node-role.kubernetes.io/x", "node-restriction.kubernetes.io/x", "a.k8s.io/x"):
        own["metadata"]["labels"] = {**allowed, label: ""}
        assert await refusal("CREATE", row("nodes"), own) == (
            f'node "n1" is not allowed to set the following labels: {label}'
        )


async def test_kubelet_may_not_change_its_taints_or_restricted_labels() -> None:
    tainted = node(taints=[{"key": "a", "effect": "NoSchedule"}])
    assert await refusal("UPDATE", row("nodes"), tainted, tainted, name="n1") == ""
    assert "modify taints" in await refusal("UPDATE", row("nodes"), node(), tainted, name="n1")
    restricted = node()
    restricted["metadata"]["labels"] = {"node-restriction.kubernetes.io/fips": "true"}
    why = "is not allowed to modify labels: node-restriction.kubernetes.io/fips"
    assert await refusal("UPDATE", row("nodes"), node(), restricted, name="n1") == why


async def test_kubelet_may_not_change_the_owner_references_of_its_node() -> None:
    owned = node()
    owned["metadata"]["ownerReferences"] = [{"apiVersion": "v1", "kind": "ConfigMap", "name": "gone", "uid": "1"}]
    why = 'node "n1" is not allowed to modify ownerReferences'
    for subresource in ("", "status"):
        assert await refusal("UPDATE", row("nodes"), owned, node(), name="n1", subresource=subresource) == why


async def test_kubelet_may_write_only_the_lease_named_after_its_node() -> None:
    leases = row("leases", "coordination.k8s.io")
    for name, namespace, refused in (
        ("n1", "kube-node-lease", False), ("n2", "kube-node-lease", True), ("n1", "kube-system", True),
    ):  # fmt: skip
        assert bool(await refusal("CREATE", leases, {"metadata": {"name": name}}, namespace=namespace)) is refused


async def test_kubelet_may_not_pose_as_a_hollow_node() -> None:
    posing = node() | {"status": {"addresses": [{"type": "InternalIP", "address": "241.0.0.1"}]}}
    assert "address of a hollow node" in await refusal("CREATE", row("nodes"), posing)
    assert "address of a hollow node" in await refusal("UPDATE", row("nodes"), posing, node(), subresource="status")


async def test_a_node_without_a_name_may_write_nothing() -> None:
    nameless = User("system:node:", ("system:nodes",))
    assert "could not determine node" in await refusal("CREATE", row("events"), node(), user=nameless)


async def test_users_other_than_nodes_are_not_restricted() -> None:
    assert await refusal("CREATE", row("nodes"), node("n2"), user=User("jane")) == ""


def test_tokens_are_bound_to_pods_of_the_node() -> None:
    accounts, pod = row("serviceaccounts"), {"kind": "Pod", **mirror()}
    check_token(KUBELET, accounts, "a", {"kind": "Pod", "name": "p", "uid": "u"}, pod)
    check_token(User("jane"), accounts, "a", None, None)
    for reference, bound, why in (
        (None, None, "not bound to a pod"),
        ({"kind": "Pod", "name": "p"}, pod, "without a uid"),
        ({"kind": "Secret", "name": "s", "uid": "u"}, {"kind": "Secret", "metadata": {}}, "not bound to a pod"),
        ({"kind": "Pod", "name": "p", "uid": "u"}, {"kind": "Pod", **mirror(node="n2")}, "on a different node"),
    ):
        with pytest.raises(StatusError, match=why):
            check_token(KUBELET, accounts, "a", reference, bound)


async def test_a_mirror_pod_has_no_second_owner():
    pod = mirror()
    pod["metadata"]["ownerReferences"].append({"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web"})
    assert "a single owner reference" in await refusal("CREATE", row("pods"), pod)


async def test_an_audience_that_the_pod_does_not_use_needs_a_grant():
    granted = ("request-serviceaccounts-token-audience", "vault", "robot")
    context = AsyncMock()
    context.authorizer.permits.side_effect = lambda _, action: (action.verb, action.resource, action.name) == granted
    attributes = Attributes("CREATE", row("serviceaccounts"), {}, None, KUBELET, name="robot")
    assert await check_audience(context, attributes, mirror(), ["vault"]) is None
    assert "not authorized" in await check_audience(context, attributes, mirror(), ["cloud"])
