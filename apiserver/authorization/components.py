"""The roles and bindings that minik8s' own components need beyond upstream's.

Upstream leaves the pod network and NetworkPolicies to a plugin with its own account. Here the kubelet maintains the
routes to other nodes, and the proxy enforces the policies.
"""

from minik8s.apiserver.authorization.roles import EVENTS, Role, RoleBinding, allow, allow_get

_LOCAL_VOLUMES = "minik8s:local-volumes"
_INGRESS = "minik8s:ingress-controller"
_GATEWAYS = "gateway.networking.k8s.io"
_CLOUD = "minik8s:cloud-controller-manager"
_MACHINES = "minik8s:machines"
_CERTIFICATES = "certificates.k8s.io"
_HOLLOW = "minik8s:hollow-kubelet"
ROLES: tuple[Role, ...] = (
    Role("minik8s:node-routes", (allow("get list watch", "nodes"),)),
    Role(
        "minik8s:network-policies",
        (allow("list watch", "namespaces pods"), allow("list watch", "networkpolicies", "networking.k8s.io")),
    ),
    Role(
        _INGRESS,
        (
            allow("list watch", "services secrets"),
            allow("list watch", "endpointslices", "discovery.k8s.io"),
            allow("list watch", "ingresses ingressclasses", "networking.k8s.io"),
            allow("patch", "ingresses/status", "networking.k8s.io"),
            allow("list watch", "customresourcedefinitions", "apiextensions.k8s.io"),
            allow("list watch", "namespaces"),
            allow("list watch", "gatewayclasses gateways httproutes referencegrants", _GATEWAYS),
            allow("patch", "gatewayclasses/status gateways/status httproutes/status", _GATEWAYS),
            EVENTS,
        ),
    ),
    # As in the manifests of upstream's cloud providers, without what the `local` provider does not need.
    Role(
        _CLOUD,
        (
            allow("delete list patch watch", "nodes"),
            allow("patch", "nodes/status"),
            allow("list patch watch", "services"),
            allow("patch", "services/status"),
            allow("list watch", "endpointslices", "discovery.k8s.io"),
            allow("create get update", "leases", "coordination.k8s.io"),
            EVENTS,
        ),
    ),
    # In a multi-machine cluster, a process on the first machine approves joining nodes' CSRs and deletes the Nodes of
    # machines that leave.
    Role(
        _MACHINES,
        (
            allow("delete list watch", "nodes"),
            allow("list watch", "certificatesigningrequests", _CERTIFICATES),
            allow("update", "certificatesigningrequests/approval", _CERTIFICATES),
            allow(
                "approve", "signers", _CERTIFICATES, "kubernetes.io/kubelet-serving kubernetes.io/kube-apiserver-client"
            ),
        ),
    ),
    # One process acts for thousands of hollow nodes over shared connections, so the node authorizer cannot apply.
    Role(
        _HOLLOW,
        (
            allow("create get list patch watch", "nodes"),
            allow("delete list watch", "pods"),
            allow("patch", "nodes/status pods/status"),
            allow("list watch", "configmaps secrets"),
            allow("create get update", "leases", "coordination.k8s.io"),
            allow("get", "runtimeclasses", "node.k8s.io"),
            allow("create", "tokenreviews", "authentication.k8s.io"),
            allow("create", "subjectaccessreviews", "authorization.k8s.io"),
            EVENTS,
        ),
    ),
    # Upstream, metrics-server installs this role.
    Role("minik8s:usage", (allow("get list", "nodes pods", "metrics.k8s.io"),), joins="view"),
    # The dashboard's own files. They hold no cluster data: the page reads that with the user's rights.
    Role("minik8s:dashboard", (allow_get("/dashboard/*"),)),
    # The provisioner asks kubelets to create and remove directories. No other kubelet call uses PUT or DELETE.
    Role(
        _LOCAL_VOLUMES,
        (allow("delete update", "nodes/proxy"), allow("update", "persistentvolumes persistentvolumeclaims/status")),
    ),
)
BINDINGS: tuple[RoleBinding, ...] = (
    RoleBinding("minik8s:node-routes", ("Group:system:nodes",)),
    RoleBinding("minik8s:network-policies", ("User:system:kube-proxy",)),
    RoleBinding(_LOCAL_VOLUMES, ("kube-system/local-volume-provisioner",)),
    RoleBinding(
        "system:persistent-volume-provisioner",
        ("kube-system/local-volume-provisioner",),
        name="minik8s:persistent-volume-provisioner",
    ),
    RoleBinding("minik8s:dashboard", ("Group:system:authenticated",)),
    RoleBinding(_INGRESS, ("User:minik8s:ingress-controller",)),
    RoleBinding(_MACHINES, ("User:minik8s:machines",)),
    RoleBinding(_HOLLOW, (f"User:{_HOLLOW}",)),
    RoleBinding(_CLOUD, ("User:system:cloud-controller-manager",)),
    # The API server's identity towards kubelets, used only for logs, exec and the proxy.
    RoleBinding(
        "system:kubelet-api-admin",
        ("User:kube-apiserver-kubelet-client",),
        name="minik8s:kube-apiserver-kubelet-client",
    ),
)
