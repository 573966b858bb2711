"""The NodeRestriction plugin: limits a kubelet to writing its own objects, using request bodies that the node
authorizer cannot see.

Without it a kubelet could bind a pod of any service account to itself, and so read any secret. It is enabled with
the node authorizer. Upstream: ``plugin/pkg/admission/noderestriction``.
"""

from typing import Any

from minik8s.apimachinery import errors
from minik8s.apimachinery.errors import quote
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import Resource
from minik8s.apiserver.admission_chain import Attributes, Plugin
from minik8s.apiserver.authorization.node import LEASE_NAMESPACE, node_name, references
from minik8s.apiserver.context import Context
from minik8s.apiserver.user import User

_MIRROR = "kubernetes.io/config.mirror"
_RESTRICTED = "node-restriction.kubernetes.io"
#: The only labels in Kubernetes' own domains that a kubelet may set on its Node.
_LABELS = frozenset((
    "kubernetes.io/hostname", "topology.kubernetes.io/zone", "topology.kubernetes.io/region",
    "failure-domain.beta.kubernetes.io/zone", "failure-domain.beta.kubernetes.io/region",
    "beta.kubernetes.io/instance-type", "node.kubernetes.io/instance-type", "kubernetes.io/os", "kubernetes.io/arch",
    "beta.kubernetes.io/os", "beta.kubernetes.io/arch",
))  # fmt: skip
_LABEL_DOMAINS = ("kubelet.kubernetes.io", "node.kubernetes.io")


class NodeRestriction(Plugin):
    """Each check returns the reason for denying a node's request, or None to allow it."""

    handles = frozenset({"CREATE", "UPDATE", "DELETE"})

    def __init__(self, context: Context) -> None:
        self._context = context

    async def admit(self, attributes: Attributes) -> None:
        node = node_name(attributes.user)
        if node is None:
            return
        path = attributes.resource_path
        group = attributes.resource.group
        denial: str | None = None
        if (group, path) == ("", "pods"):
            denial = self._check_pod(node, attributes)
        elif (group, path) == ("", "pods/status"):
            denial = _check_pod_status(node, attributes)
        elif (group, path) == ("", "pods/eviction"):
            denial = self._check_eviction(node, attributes)
        elif group == "" and path in ("nodes", "nodes/status"):
            denial = _check_node(node, attributes)
        elif (group, path) == ("coordination.k8s.io", "leases"):
            denial = _check_lease(node, attributes)
        elif (group, path) == ("storage.k8s.io", "csinodes"):
            denial = _check_csi_node(node, attributes)
        elif (group, path) == ("resource.k8s.io", "resourceslices"):
            denial = _check_slice(node, attributes)
        elif (group, path) == ("certificates.k8s.io", "podcertificaterequests"):
            from minik8s.apiserver.admission._podcertificates import check_request

            denial = await check_request(self._context, node, attributes)
        if denial is not None:
            raise errors.forbidden(attributes.resource, _name(attributes), denial)

    def _check_pod(self, node: str, attributes: Attributes) -> str | None:
        if attributes.operation == "DELETE":
            if _bound_to(attributes.old) != node:
                return f"node {quote(node)} can only delete pods with spec.nodeName set to itself"
            return None
        if attributes.operation != "CREATE" or attributes.obj is None:
            return (
                f"unexpected operation {quote(attributes.operation)}, node {quote(node)} can only create and "
                "delete mirror pods"
            )
        return _check_mirror_pod(node, attributes.obj) or self._check_owner(node, attributes.obj)

    def _check_eviction(self, node: str, attributes: Attributes) -> str | None:
        pods = self._context.endpoint("", "pods")
        entry = pods.cache.get(pods.key(attributes.namespace, attributes.name))
        if entry is None:
            raise pods.not_found(attributes.name)
        if _bound_to(pods.decode_entry(entry)) != node:
            return f"node {node} can only evict pods with spec.nodeName set to itself"
        return None

    def _check_owner(self, node: str, pod: Object) -> str | None:
        """Return an error message unless the mirror pod is owned by the Node, which ensures that it is deleted with the
        Node.
        """
        owners = pod["metadata"].get("ownerReferences") or []
        if len(owners) > 1:
            return f"node {quote(node)} can only create pods with a single owner reference set to itself"
        owner = owners[0] if owners else {}
        if (owner.get("apiVersion"), owner.get("kind"), owner.get("name")) != ("v1", "Node", node):
            return f"node {quote(node)} can only create pods with an owner reference set to itself"
        if not owner.get("controller"):
            return f"node {quote(node)} can only create pods with a controller owner reference set to itself"
        if owner.get("blockOwnerDeletion"):
            return f"node {quote(node)} must not set blockOwnerDeletion on an owner reference"
        endpoint = self._context.endpoint("", "nodes")
        entry = endpoint.cache.get(node)
        if entry is None:
            raise endpoint.not_found(node)
        uid = endpoint.decode_entry(entry)["metadata"]["uid"]
        if owner.get("uid") != uid:
            return f"node {node} UID mismatch: expected {owner.get('uid')} got {uid}"
        return None


def check_token(user: User, resource: Resource, name: str, reference: Object | None, bound: Object | None) -> None:
    """Raise 403 unless a kubelet's TokenRequest is bound to a pod on its own node. ``bound`` is the object that
    ``reference`` names.
    """
    node = node_name(user)
    if node is None:
        return
    if not reference or bound is None or bound.get("kind") != "Pod":
        raise errors.forbidden(resource, name, "node requested token not bound to a pod")
    if not reference.get("uid"):
        raise errors.forbidden(resource, name, "node requested token with a pod binding without a uid")
    if _bound_to(bound) != node:
        raise errors.forbidden(resource, name, "node requested token bound to a pod scheduled on a different node")


def _check_mirror_pod(node: str, pod: Object) -> str | None:
    if _MIRROR not in (pod["metadata"].get("annotations") or {}):
        return f"pod does not have {quote(_MIRROR)} annotation, node {quote(node)} can only create mirror pods"
    if _bound_to(pod) != node:
        return f"node {quote(node)} can only create pods with spec.nodeName set to itself"
    referenced = {referenced_plural for referenced_plural, _ in references(pod, mirror_too=True)}
    for plural, description in (
        ("serviceaccounts", "a service account"),
        ("secrets", "secrets"),
        ("configmaps", "configmaps"),
        ("persistentvolumeclaims", "persistentvolumeclaims"),
        ("resourceclaims", "resourceclaims"),
    ):
        if plural in referenced:
            return f"node {quote(node)} can not create pods that reference {description}"
    return None


def _check_pod_status(node: str, attributes: Attributes) -> str | None:
    old = attributes.old or {}
    new = attributes.obj or {}
    if _bound_to(old) != node:
        return f"node {quote(node)} can only update pod status for pods with spec.nodeName set to itself"
    if (old["metadata"].get("labels") or {}) != (new["metadata"].get("labels") or {}):
        return f"node {quote(node)} cannot update labels through pod status"
    if _claims(old) != _claims(new):  # a kubelet may read the claims named here
        return f"node {quote(node)} cannot update resource claim statuses"
    return None


def _claims(pod: Object) -> Any:
    status = pod.get("status") or {}
    return status.get("resourceClaimStatuses") or [], status.get("extendedResourceClaimStatus")


def _check_node(node: str, attributes: Attributes) -> str | None:
    """Allow a kubelet to write only its own Node, without changing taints, owners or restricted labels."""
    name = _name(attributes)
    if name != node:
        return f"node {quote(node)} is not allowed to modify node {quote(name)}"
    if attributes.obj is None:
        return None
    old = attributes.old or {}
    if attributes.operation == "UPDATE" and _taints(attributes.obj) != _taints(old):
        return f"node {quote(node)} is not allowed to modify taints"
    if attributes.operation == "UPDATE" and _owners(attributes.obj) != _owners(old):
        # With a missing owner the Node would be garbage collected, and could register again without its taints.
        return f"node {quote(node)} is not allowed to modify ownerReferences"

    labels = _labels(attributes.obj)
    old_labels = _labels(old)
    changed = sorted(
        key for key in {*labels, *old_labels} if labels.get(key) != old_labels.get(key) and not _kubelet_may_set(key)
    )
    if not changed:
        return None
    if attributes.operation == "CREATE":
        return f"node {quote(node)} is not allowed to set the following labels: {', '.join(changed)}"
    return f"is not allowed to modify labels: {', '.join(changed)}"


def _taints(node: Object) -> Any:
    return (node.get("spec") or {}).get("taints") or []


def _owners(node: Object) -> Any:
    return (node.get("metadata") or {}).get("ownerReferences") or []


def _labels(node: Object) -> dict[str, str]:
    return (node.get("metadata") or {}).get("labels") or {}


def _kubelet_may_set(label: str) -> bool:
    domain, slash, _ = label.partition("/")
    if not slash:
        return True
    if _is_in_domain(domain, _RESTRICTED):
        return False
    if not _is_in_domain(domain, "kubernetes.io") and not _is_in_domain(domain, "k8s.io"):
        return True
    return label in _LABELS or any(_is_in_domain(domain, allowed) for allowed in _LABEL_DOMAINS)


def _is_in_domain(domain: str, parent: str) -> bool:
    return domain == parent or domain.endswith("." + parent)


def _check_lease(node: str, attributes: Attributes) -> str | None:
    if attributes.namespace != LEASE_NAMESPACE:
        return f'can only access leases in the "{LEASE_NAMESPACE}" system namespace'
    if _name(attributes) != node:
        return "can only access node lease with the same name as the requesting node"
    return None


def _check_csi_node(node: str, attributes: Attributes) -> str | None:
    return None if _name(attributes) == node else "can only access CSINode with the same name as the requesting node"


def _check_slice(node: str, attributes: Attributes) -> str | None:
    """Return an error message if a node creates or deletes another node's ResourceSlice, else None.

    The node authorizer checks updates. A ``deletecollection`` is admitted one object at a time, so it is checked
    here too.
    """
    verb = {"CREATE": "create", "DELETE": "delete"}.get(attributes.operation)
    resource_slice = (attributes.obj if verb == "create" else attributes.old) or {}
    if verb and (resource_slice.get("spec") or {}).get("nodeName") != node:
        return f"can only {verb} ResourceSlice with the same NodeName as the requesting node"
    return None


def _bound_to(pod: Object | None) -> str:
    return ((pod or {}).get("spec") or {}).get("nodeName") or ""


def _name(attributes: Attributes) -> str:
    """Return the object's name, which on a create is only in the body."""
    if attributes.name or attributes.obj is None:
        return attributes.name
    return str(attributes.obj["metadata"].get("name") or "")
