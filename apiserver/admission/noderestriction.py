"""The NodeRestriction plugin: limits a kubelet to writing its own objects, using request bodies that the node
authorizer cannot see.

Without it a kubelet could bind a pod of any service account to itself, and so read any secret. It is enabled with
the node authorizer. Upstream: ``plugin/pkg/admission/noderestriction``.
"""

from base64 import b64decode
from collections.abc import Iterator
from typing import Any, Final, cast, override

from minik8s.api import hollow
from minik8s.api.staticpods import referenced_resource
from minik8s.apimachinery import errors, meta, v1
from minik8s.apimachinery.errors import quote
from minik8s.apimachinery.meta import ObjectT, ReadOnlyObject
from minik8s.apimachinery.resources import Resource
from minik8s.apiserver.admission.chain import Attributes, Plugin
from minik8s.apiserver.admission.podcertificates import check_request
from minik8s.apiserver.authentication.user import User
from minik8s.apiserver.authorization.action import Action
from minik8s.apiserver.authorization.node import GROUP, LEASE_NAMESPACE, PREFIX, node_name
from minik8s.apiserver.context import Context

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
#: The fields of a claim's status that a kubelet writes when it expands the volume.
_RESIZE_FIELDS: Final = ("capacity", "conditions", "allocatedResources", "allocatedResourceStatuses")
_DELETED_BY_NAME = ("nodes", "pods", "leases.coordination.k8s.io", "csinodes.storage.k8s.io")
_KUBELET_SIGNERS = ("kubernetes.io/kubelet-serving", "kubernetes.io/kube-apiserver-client-kubelet")
#: The verb that grants an audience. The rule's resource is the audience, and its name the service account.
_GRANT = "request-serviceaccounts-token-audience"


class NodeRestriction(Plugin):
    """Each check returns the reason for denying a node's request, or None to allow it."""

    handles = frozenset({"CREATE", "UPDATE", "DELETE"})

    def __init__(self, context: Context) -> None:
        self._context = context

    @override
    async def admit(self, attributes: Attributes[Any]) -> None:
        user = attributes.user
        if node := node_name(user):
            denial = await self._check(node, attributes)
        elif user.name == PREFIX and GROUP in user.groups:
            denial = f"could not determine node from user {quote(user.name)}"
        else:
            return
        if denial is not None:
            raise errors.forbidden(attributes.resource, _name(attributes), denial)

    async def _check(self, node: str, attributes: Attributes[Any]) -> str | None:
        """Check a request, also one that only a role allows: a binding for nodes must not lift these limits."""
        resource = attributes.resource.group_resource
        if attributes.verb == "deletecollection" and resource in _DELETED_BY_NAME:
            return f"node {quote(node)} can only delete {resource} by name"
        match resource, attributes.subresource:
            case "pods", "":
                return self._check_pod(node, attributes)
            case "pods", "status":
                return _check_pod_status(node, attributes)
            case "pods", "eviction":
                return self._check_eviction(node, attributes)
            case "pods", other:
                return f"unexpected pod subresource {quote(other)}, only 'status' and 'eviction' are allowed"
            case "nodes", _:
                return _check_node(node, attributes)
            case "persistentvolumeclaims", "status":
                return _check_claim_status(node, attributes)
            case "persistentvolumeclaims", _:
                return "may only update PVC status"
            case "serviceaccounts", "token":
                return await self._check_token(attributes)
            case "leases.coordination.k8s.io", _:
                return _check_lease(node, attributes)
            case "csinodes.storage.k8s.io", _:
                return _check_csi_node(node, attributes)
            case "resourceslices.resource.k8s.io", _:
                return _check_slice(node, attributes)
            case "certificatesigningrequests.certificates.k8s.io", _:
                return _check_signing_request(node, attributes)
            case "podcertificaterequests.certificates.k8s.io", _:
                return await check_request(self._context, node, attributes)
        return None

    async def _check_token(self, attributes: Attributes[v1.TokenRequest]) -> str | None:
        spec = (attributes.obj or {}).get("spec") or {}
        reference = spec.get("boundObjectRef") or {}
        name = reference.get("name")
        if (reference.get("apiVersion"), reference.get("kind")) != ("v1", "Pod") or not name:
            return "node requested token not bound to a pod"
        uid = reference.get("uid")
        pod: v1.Pod | None = cached(self._context, "", "pods", attributes.namespace, name)
        if pod is None or pod["metadata"]["uid"] != uid or not _bound_to(pod):
            await self._context.cacher.consistent()  # the kubelet may have seen the pod through another server
            pod = cached(self._context, "", "pods", attributes.namespace, name)
        if pod is None:
            raise self._context.endpoint("", "pods").not_found(name)
        check_token(attributes.user, attributes.resource, attributes.name, reference, {**pod, "kind": "Pod"})
        if pod["metadata"]["uid"] != uid:
            return (
                f"the UID in the bound object reference ({uid}) does not match the UID in record. "
                "The object might have been deleted and then recreated"
            )
        return await check_audience(self._context, attributes, pod, spec.get("audiences") or [])

    def _check_pod(self, node: str, attributes: Attributes[v1.Pod]) -> str | None:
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

    def _check_eviction(self, node: str, attributes: Attributes[Any]) -> str | None:
        pods = self._context.endpoint("", "pods")
        entry = pods.cache.get(pods.key(attributes.namespace, attributes.name))
        if entry is None:
            raise pods.not_found(attributes.name)
        if _bound_to(cast(v1.Pod, pods.decode_entry(entry))) != node:
            return f"node {node} can only evict pods with spec.nodeName set to itself"
        return None

    def _check_owner(self, node: str, pod: v1.Pod) -> str | None:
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


def check_token(
    user: User, resource: Resource, name: str, reference: ReadOnlyObject | None, bound: ReadOnlyObject | None
) -> None:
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
    if _bound_to(cast(v1.Pod, bound)) != node:
        raise errors.forbidden(resource, name, "node requested token bound to a pod scheduled on a different node")


def _check_mirror_pod(node: str, pod: v1.Pod) -> str | None:
    if _MIRROR not in (pod["metadata"].get("annotations") or {}):
        return f"pod does not have {quote(_MIRROR)} annotation, node {quote(node)} can only create mirror pods"
    if _bound_to(pod) != node:
        return f"node {quote(node)} can only create pods with spec.nodeName set to itself"
    if resource := referenced_resource(pod["spec"]):
        return f"node {quote(node)} can not create pods that reference {resource}"
    return None


def _check_pod_status(node: str, attributes: Attributes[v1.Pod]) -> str | None:
    old = attributes.old
    new = attributes.obj
    if old is None or new is None or _bound_to(old) != node:
        return f"node {quote(node)} can only update pod status for pods with spec.nodeName set to itself"
    if (old["metadata"].get("labels") or {}) != (new["metadata"].get("labels") or {}):
        return f"node {quote(node)} cannot update labels through pod status"
    if _claims(old) != _claims(new):  # a kubelet may read the claims named here
        return f"node {quote(node)} cannot update resource claim statuses"
    return None


def _claims(pod: v1.Pod) -> object:
    status = pod.get("status") or {}
    return status.get("resourceClaimStatuses") or [], status.get("extendedResourceClaimStatus")


def _check_claim_status(node: str, attributes: Attributes[v1.PersistentVolumeClaim]) -> str | None:
    """Allow only what a resize changes. With a missing owner, for example, the claim would be garbage collected."""
    if _without_resize_fields(attributes.obj or {"metadata": {}}) == _without_resize_fields(
        attributes.old or {"metadata": {}}
    ):
        return None
    return f"node {quote(node)} is not allowed to update fields other than status.quantity and status.conditions"


def _without_resize_fields(claim: v1.PersistentVolumeClaim) -> tuple[ReadOnlyObject, ReadOnlyObject, ReadOnlyObject]:
    metadata = meta.omit(claim["metadata"], "resourceVersion", "managedFields")
    status = meta.omit(claim.get("status") or {}, *_RESIZE_FIELDS)
    return meta.omit_empty(metadata), meta.omit_empty(claim.get("spec") or {}), meta.omit_empty(status)


def _check_signing_request(node: str, attributes: Attributes[v1.CertificateSigningRequest]) -> str | None:
    """Allow a kubelet to ask the kubelets' signers only for certificates in its own name."""
    spec = (attributes.obj or {}).get("spec") or {}
    if attributes.operation != "CREATE" or spec.get("signerName") not in _KUBELET_SIGNERS:
        return None
    from cryptography import x509  # noqa: PLC0415 - only certificate requests need it

    try:
        subject = x509.load_pem_x509_csr(b64decode(spec.get("request") or "")).subject
    except (ValueError, x509.InvalidVersion) as error:
        return f"unable to parse csr: {error}"
    common_names = [attribute.value for attribute in subject.get_attributes_for_oid(x509.NameOID.COMMON_NAME)]
    return None if common_names == [PREFIX + node] else f"can only create a node CSR with CN={PREFIX}{node}"


def _check_node(node: str, attributes: Attributes[v1.Node]) -> str | None:
    """Allow a kubelet to write only its own Node, without changing taints, owners or restricted labels."""
    name = _name(attributes)
    if name != node:
        return f"node {quote(node)} is not allowed to modify node {quote(name)}"
    if attributes.obj is None:
        return None
    old = attributes.old or {"metadata": {}}
    if _has_hollow_address(attributes.obj):  # the API server would look for this kubelet on its own loopback
        return f"node {quote(node)} is not allowed to report the address of a hollow node"
    source = _config_source(attributes.obj)
    if source is not None and source != _config_source(old):
        return f"node {quote(node)} is not allowed to set a new configSource"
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


def _has_hollow_address(node: v1.Node) -> bool:
    addresses = (node.get("status") or {}).get("addresses") or ()
    return any(entry.get("address", "").startswith(hollow.NODE_ADDRESSES) for entry in addresses)


def _config_source(node: v1.Node) -> v1.NodeConfigSource | None:
    return (node.get("spec") or {}).get("configSource")


def _taints(node: v1.Node) -> list[v1.Taint]:
    return (node.get("spec") or {}).get("taints") or []


def _owners(node: v1.Node) -> list[v1.OwnerReference]:
    return (node.get("metadata") or {}).get("ownerReferences") or []


def _labels(node: v1.Node) -> dict[str, str]:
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


def _check_lease(node: str, attributes: Attributes[v1.Lease]) -> str | None:
    if attributes.namespace != LEASE_NAMESPACE:
        return f'can only access leases in the "{LEASE_NAMESPACE}" system namespace'
    if _name(attributes) != node:
        return "can only access node lease with the same name as the requesting node"
    return None


def _check_csi_node(node: str, attributes: Attributes[v1.CSINode]) -> str | None:
    return None if _name(attributes) == node else "can only access CSINode with the same name as the requesting node"


def _check_slice(node: str, attributes: Attributes[v1.ResourceSlice]) -> str | None:
    """Return an error message if a node creates or deletes another node's ResourceSlice, else None.

    The node authorizer checks updates. A ``deletecollection`` is admitted one object at a time, so it is checked
    here too.
    """
    verb = {"CREATE": "create", "DELETE": "delete"}.get(attributes.operation)
    resource_slice = (attributes.obj if verb == "create" else attributes.old) or {"metadata": {}}
    if verb and (resource_slice.get("spec") or {}).get("nodeName") != node:
        return f"can only {verb} ResourceSlice with the same NodeName as the requesting node"
    return None


def _bound_to(pod: v1.Pod | None) -> str:
    return ((pod or {}).get("spec") or {}).get("nodeName") or ""


def _name(attributes: Attributes[ObjectT]) -> str:
    """Return the object's name, which on a create is only in the body."""
    if attributes.name or attributes.obj is None:
        return attributes.name
    return str(attributes.obj["metadata"].get("name") or "")


async def check_audience(
    context: Context, attributes: Attributes[v1.TokenRequest], pod: v1.Pod, audiences: list[str]
) -> str | None:
    """Return why the node may not have a token of ``pod`` for ``audiences``, or None if it may.

    No audience stands for the API server's own, which a volume asks for by naming none.
    """
    if len(audiences) > 1:
        return "node may only request 0 or 1 audiences"
    audience = audiences[0] if audiences else ""
    if audience in _audiences(context, pod):
        return None
    await context.cacher.consistent()  # a claim, volume or driver may be newer than the cache
    if audience in _audiences(context, pod):
        return None
    action = Action(_GRANT, resource=audience, namespace=attributes.namespace, name=attributes.name)
    if await context.authorizer.permits(attributes.user, action):
        return None
    return (
        f"audience {quote(audience)} not found in pod spec volume, "
        f"{attributes.user.name} is not authorized to request tokens for this audience"
    )


def cached(context: Context, group: str, plural: str, namespace: str, name: str) -> Any:
    """Return an object from the watch cache, or None."""
    endpoint = context.endpoint(group, plural)
    entry = endpoint.cache.get(endpoint.key(namespace, name))
    return None if entry is None else endpoint.decode_entry(entry)


def _audiences(context: Context, pod: v1.Pod) -> Iterator[str]:
    """Yield the audiences of the pod's projected tokens, and those that the drivers of its CSI volumes request."""
    for volume in pod["spec"].get("volumes") or ():
        for source in (volume.get("projected") or {}).get("sources") or ():
            if "serviceAccountToken" in source:
                yield source["serviceAccountToken"].get("audience", "")
        name = _driver_name(context, pod, volume)
        driver: v1.CSIDriver | None = cached(context, "storage.k8s.io", "csidrivers", "", name) if name else None
        if driver is not None:
            yield from (request.get("audience", "") for request in driver["spec"].get("tokenRequests") or ())


def _driver_name(context: Context, pod: v1.Pod, volume: v1.Volume) -> str:
    """Return the name of the CSI driver that mounts one of the pod's volumes, or "" if there is none."""
    if "ephemeral" in volume:
        claim_name = f"{meta.name(pod)}-{volume['name']}"
    elif "persistentVolumeClaim" in volume:
        claim_name = volume["persistentVolumeClaim"]["claimName"]
    else:
        return str((volume.get("csi") or {}).get("driver", ""))
    claim: v1.PersistentVolumeClaim | None = cached(
        context, "", "persistentvolumeclaims", meta.namespace(pod), claim_name
    )
    if claim is None:
        return ""
    bound: v1.PersistentVolume | None = cached(
        context, "", "persistentvolumes", "", claim["spec"].get("volumeName", "")
    )
    return "" if bound is None else str((bound["spec"].get("csi") or {}).get("driver", ""))
