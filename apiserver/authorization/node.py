"""The node authorizer: limits a kubelet to its own node and to the objects that its pods use.

A kubelet is the user ``system:node:NAME`` in the group ``system:nodes``. It may access the Secrets, ConfigMaps,
service accounts and volumes that a pod bound to its node references, and write its own Node and its pods' status.
The NodeRestriction admission plugin checks request bodies.

Upstream: ``plugin/pkg/auth/authorizer/node``.
"""

from collections.abc import Callable, Iterator

from minik8s.api import resourceclaims, volumes
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.authentication.user import User
from minik8s.apiserver.authorization.action import Action
from minik8s.apiserver.authorization.rules import Rule

GROUP = "system:nodes"
PREFIX = "system:node:"
LEASE_NAMESPACE = "kube-node-lease"
_READ = frozenset(("get", "list", "watch"))
_LEASE_VERBS = frozenset(("get", "create", "update", "patch", "delete"))
#: The verbs that a kubelet may use on its own pods, by subresource.
_OWN_POD_VERBS = {"": ("get", "delete"), "status": ("update", "patch"), "eviction": ("create",)}
_ALLOWED = (True, "")
#: Whether an action is allowed, and the reason if not.
type Decision = tuple[bool, str]
#: The objects that a pod references in its namespace, such as ``("secrets", name)``.
type References = frozenset[tuple[str, str]]


def node_name(user: User) -> str | None:
    """Return the name of the node whose kubelet the user is, or None for any other user."""
    if GROUP not in user.groups or not user.name.startswith(PREFIX):
        return None
    return user.name[len(PREFIX) :] or None


class PodGraph:
    """Tracks which pods are bound to each node, and which objects each pod references. Must see every pod change."""

    def __init__(self) -> None:
        self._node_of: dict[str, str] = {}
        self._pods: dict[str, dict[str, References | None]] = {}

    def put(self, key: str, node: str) -> None:
        """Record the node of the pod ``namespace/name``; an empty ``node`` means that it is unscheduled."""
        if self._node_of.get(key) == node:
            # It may have a new ephemeral container, so its references are recomputed.
            self._pods[node][key] = None
            return
        self.remove(key)
        if node:
            self._node_of[key] = node
            self._pods.setdefault(node, {})[key] = None

    def remove(self, key: str) -> None:
        node = self._node_of.pop(key, "")
        if node:
            del self._pods[node][key]
            if not self._pods[node]:
                del self._pods[node]

    def runs(self, node: str, namespace: str, name: str) -> bool:
        return self._node_of.get(f"{namespace}/{name}") == node

    def references(self, node: str, load: Callable[[str], Object | None]) -> Iterator[tuple[str, References]]:
        """Yield the namespace and references of each pod on a node. ``load(key)`` returns a pod, or None."""
        pods = self._pods.get(node, {})
        for key, referenced in list(pods.items()):
            if referenced is None:
                pod = load(key)
                referenced = references(pod) if pod is not None else frozenset()
                pods[key] = referenced
            yield key.partition("/")[0], referenced


def references(pod: Object, *, mirror_too: bool = False) -> References:
    """Return the objects that a kubelet must read to run a pod, as ``(resource, name)`` pairs.

    Unless ``mirror_too`` is set, the result is empty for a mirror pod: the kubelet wrote that pod, and must not gain
    access through it.
    """
    metadata = pod["metadata"]
    spec = pod.get("spec") or {}
    if not mirror_too and "kubernetes.io/config.mirror" in (metadata.get("annotations") or {}):
        return frozenset()
    referenced: set[tuple[str, str | None]] = {("serviceaccounts", spec.get("serviceAccountName"))}
    referenced.update(("secrets", secret.get("name")) for secret in spec.get("imagePullSecrets") or ())
    for field in ("initContainers", "containers", "ephemeralContainers"):
        for container in spec.get(field) or ():
            referenced.update(_environment_references(container))
    for volume in spec.get("volumes") or ():
        referenced.update(_volume_references(volume))
        if "ephemeral" in volume:
            referenced.add(("persistentvolumeclaims", f"{metadata['name']}-{volume['name']}"))
    referenced.update(("resourceclaims", name) for name in resourceclaims.known_names(pod))
    return frozenset((resource, name) for resource, name in referenced if name)


def _environment_references(container: Object) -> Iterator[tuple[str, str | None]]:
    for source in container.get("envFrom") or ():
        yield "secrets", (source.get("secretRef") or {}).get("name")
        yield "configmaps", (source.get("configMapRef") or {}).get("name")
    for variable in container.get("env") or ():
        source = variable.get("valueFrom") or {}
        yield "secrets", (source.get("secretKeyRef") or {}).get("name")
        yield "configmaps", (source.get("configMapKeyRef") or {}).get("name")


def _volume_references(volume: Object) -> Iterator[tuple[str, str | None]]:
    yield "secrets", (volume.get("secret") or {}).get("secretName")
    yield "configmaps", (volume.get("configMap") or {}).get("name")
    yield "persistentvolumeclaims", (volume.get("persistentVolumeClaim") or {}).get("claimName")
    for source in (volume.get("projected") or {}).get("sources") or ():
        yield "secrets", (source.get("secret") or {}).get("name")
        yield "configmaps", (source.get("configMap") or {}).get("name")
    for source in volume.values():
        if isinstance(source, dict):  # CSI and network volume sources may reference a Secret
            yield "secrets", ((source.get("nodePublishSecretRef") or source.get("secretRef")) or {}).get("name")


def _mount_secrets(volume: Object) -> set[tuple[str, str]]:
    """Return the Secrets that a CSI volume needs on the node, without those of the controller plugin."""
    fields = ("nodeStageSecretRef", "nodePublishSecretRef", "nodeExpandSecretRef")
    secrets = [volume["spec"]["csi"].get(field) or {} for field in fields]
    return {(secret["namespace"], secret["name"]) for secret in secrets if secret}


class NodeAuthorizer:
    """Authorizes kubelets' requests. ``reader(plural, key)`` returns an object from the watch cache, or None."""

    def __init__(self, graph: PodGraph, reader: Callable[[str, str], Object | None], rules: tuple[Rule, ...]) -> None:
        self._graph = graph
        self._read = reader
        self._rules = rules
        self._authorizers = {
            ("", "secrets"): self._authorize_read,
            ("", "configmaps"): self._authorize_read,
            ("", "serviceaccounts"): self._authorize_service_account,
            ("", "persistentvolumeclaims"): self._authorize_claim,
            ("", "persistentvolumes"): self._authorize_volume,
            ("storage.k8s.io", "volumeattachments"): self._authorize_attachment,
            ("storage.k8s.io", "csinodes"): self._authorize_csi_node,
            ("coordination.k8s.io", "leases"): self._authorize_lease,
            ("", "nodes"): self._authorize_node,
            ("", "pods"): self._authorize_pod,
            ("resource.k8s.io", "resourceclaims"): self._authorize_get,
            ("resource.k8s.io", "resourceslices"): self._authorize_slice,
            ("certificates.k8s.io", "podcertificaterequests"): self._authorize_certificate_request,
        }

    def decide(self, user: User, action: Action) -> Decision:
        node = node_name(user)
        if node is None:
            return False, ""
        authorize = self._authorizers.get((action.group, action.resource))
        if authorize is not None:
            return authorize(node, action)
        attributes = (action.verb, action.group, action.resource, action.subresource, action.name)
        return any(not rule.urls and rule.allows(*attributes) for rule in self._rules), ""

    # --- objects that the node's pods reference

    def _authorize_read(self, node: str, action: Action) -> Decision:
        if action.verb not in _READ:
            return False, "can only read resources of this type"
        if action.subresource:
            return False, "cannot read subresource"
        if not action.namespace:
            return False, "can only read namespaced object of this type"
        allowed, reason = self._authorize_referenced(node, action)
        if not allowed and action.resource == "secrets" and self._is_mount_secret(node, action.namespace, action.name):
            return _ALLOWED
        return allowed, reason

    def _is_mount_secret(self, node: str, namespace: str, name: str) -> bool:
        """Return whether a CSI driver needs the Secret to mount a volume of the node's pods. The volume's ``claimRef``
        must match the claim.
        """
        for claim in self._claims(node) if name else ():
            volume = self._read("persistentvolumes", claim["spec"].get("volumeName") or "")
            if volume is None or "csi" not in volume["spec"]:
                continue
            if volumes.is_bound_to(volume, claim) and (namespace, name) in _mount_secrets(volume):
                return True
        return False

    def _authorize_service_account(self, node: str, action: Action) -> Decision:
        if action.verb == "get" and not action.subresource:
            # Upstream's kubelet never reads the account, but image pull secrets and token settings may need it.
            return self._authorize_referenced(node, action)
        if action.verb != "create" or not action.name:
            return False, "can only create tokens for individual service accounts"
        if action.subresource != "token":
            return False, "can only create token subresource of serviceaccount"
        return self._authorize_referenced(node, action)

    def _authorize_claim(self, node: str, action: Action) -> Decision:
        if action.subresource == "status":
            if action.verb not in ("update", "patch"):
                return False, "can only get/update/patch this type"
            return self._authorize_referenced(node, action)
        return self._authorize_get(node, action)

    def _authorize_volume(self, node: str, action: Action) -> Decision:
        denial = _deny_unless_get(action)
        if denial:
            return denial
        volume = self._read("persistentvolumes", action.name)
        # By the volume's claimRef: whoever writes a claim can name any volume in it.
        if volume is not None and any(volumes.is_bound_to(volume, claim) for claim in self._claims(node)):
            return _ALLOWED
        return _unrelated(node)

    def _claims(self, node: str) -> Iterator[Object]:
        """Yield the PersistentVolumeClaims that the node's pods use."""
        for namespace, referenced in self._graph.references(node, self._load_pod):
            for resource, name in referenced:
                if resource == "persistentvolumeclaims":
                    claim = self._read("persistentvolumeclaims", f"{namespace}/{name}")
                    if claim is not None:
                        yield claim

    def _authorize_attachment(self, node: str, action: Action) -> Decision:
        denial = _deny_unless_get(action)
        if denial:
            return denial
        return self._authorize_by_node_name(node, "volumeattachments", action.name)

    def _authorize_by_node_name(self, node: str, plural: str, key: str) -> Decision:
        """Allow access to an object whose ``spec.nodeName`` is the node."""
        obj = self._read(plural, key)
        return _ALLOWED if obj is not None and obj["spec"].get("nodeName") == node else _unrelated(node)

    def _authorize_get(self, node: str, action: Action) -> Decision:
        return _deny_unless_get(action) or self._authorize_referenced(node, action)

    def _authorize_referenced(self, node: str, action: Action) -> Decision:
        """Allow access to an object that one of the node's pods references."""
        if not action.name:
            return False, "No Object name found"
        target = (action.resource, action.name)
        for namespace, referenced in self._graph.references(node, self._load_pod):
            if namespace == action.namespace and target in referenced:
                return _ALLOWED
        return _unrelated(node)

    def _load_pod(self, key: str) -> Object | None:
        return self._read("pods", key)

    # --- the node's own objects

    def _authorize_lease(self, node: str, action: Action) -> Decision:
        if action.verb not in _LEASE_VERBS:
            return False, "can only get, create, update, patch, or delete a node lease"
        if action.namespace != LEASE_NAMESPACE:
            return False, f'can only access leases in the "{LEASE_NAMESPACE}" system namespace'
        if action.verb != "create" and action.name != node:
            return False, "can only access node lease with the same name as the requesting node"
        return _ALLOWED

    def _authorize_csi_node(self, node: str, action: Action) -> Decision:
        if action.verb not in _LEASE_VERBS:
            return False, "can only get, create, update, patch, or delete a CSINode"
        if action.subresource:
            return False, "cannot authorize CSINode subresources"
        if action.verb != "create" and action.name != node:
            return False, "can only access CSINode with the same name as the requesting node"
        return _ALLOWED

    def _authorize_slice(self, node: str, action: Action) -> Decision:
        """Authorize access to the node's own ResourceSlices. Admission checks the node name of a new one."""
        if action.subresource:
            return False, "cannot authorize ResourceSlice subresources"
        if action.verb == "create":
            return _ALLOWED
        if action.verb in ("get", "update", "patch", "delete"):
            return self._authorize_by_node_name(node, "resourceslices", action.name)
        if action.verb in ("list", "watch", "deletecollection"):
            if action.selects("spec.nodeName") == node:
                return _ALLOWED
            return False, "can only list/watch/deletecollection resourceslices with nodeName field selector"
        verbs = "get, watch, list, create, update, patch, delete, deletecollection"
        return False, f"only the following verbs are allowed for a ResourceSlice: {verbs}"

    def _authorize_certificate_request(self, node: str, action: Action) -> Decision:
        """Authorize access to the requests of the node's own pods. Admission checks the content of a new one."""
        if action.subresource:
            return False, "nodes may not access the status subresource of PodCertificateRequests"
        if action.verb == "create":
            return _ALLOWED
        if action.verb == "get":
            return self._authorize_by_node_name(node, "podcertificaterequests", f"{action.namespace}/{action.name}")
        if action.verb in ("list", "watch"):
            if action.selects("spec.nodeName") == node:
                return _ALLOWED
            return False, "can only list/watch podcertificaterequests with nodeName field selector"
        return False, f"nodes may not {action.verb} podcertificaterequests"

    def _authorize_node(self, node: str, action: Action) -> Decision:
        verb = action.verb
        name = action.name
        subresource = action.subresource
        if verb in _READ and not subresource:
            if name == node:
                return _ALLOWED
            if not name:
                return False, f"node '{node}' cannot read all nodes, only its own Node object"
            return False, f"node '{node}' cannot read '{name}', only its own Node object"
        if verb == "create" and not subresource:
            return _ALLOWED  # admission checks the name
        if verb in ("update", "patch") and subresource in ("", "status"):
            return _ALLOWED if name == node else (False, f"node {node} is not allowed to modify node {name}")
        return False, ""

    def _authorize_pod(self, node: str, action: Action) -> Decision:
        verb = action.verb
        subresource = action.subresource
        if not subresource and verb in ("list", "watch"):
            if action.selects("spec.nodeName") == node:
                return _ALLOWED
            if action.name:
                return self._authorize_own_pod(node, action)
            return False, "can only list/watch pods with spec.nodeName field selector"
        if not subresource and verb == "create":
            return _ALLOWED  # a mirror pod: admission checks its content
        if verb in _OWN_POD_VERBS.get(subresource, ()):
            return self._authorize_own_pod(node, action)
        return False, ""

    def _authorize_own_pod(self, node: str, action: Action) -> Decision:
        if self._graph.runs(node, action.namespace, action.name):
            return _ALLOWED
        if action.verb not in _READ and self._load_pod(f"{action.namespace}/{action.name}") is None:
            return _ALLOWED  # the pod is gone, and a 404 tells the kubelet so where a 403 would not
        return _unrelated(node)


def _deny_unless_get(action: Action) -> Decision | None:
    if action.verb != "get":
        return False, "can only get individual resources of this type"
    if action.subresource:
        return False, "cannot get subresource"
    return None


def _unrelated(node: str) -> Decision:
    return False, f"no relationship found between node '{node}' and this object"
