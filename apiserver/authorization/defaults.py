"""The default roles and bindings, under upstream's names. Upstream:
``plugin/pkg/auth/authorizer/rbac/bootstrappolicy``.

``components`` adds those of minik8s' own components, and ``controllerroles`` one per controller.
``poststarthooks.rbac`` creates them all.
"""

from collections.abc import Iterable

from minik8s.apiserver.authorization import components, controllerroles
from minik8s.apiserver.authorization.roles import EVENTS, READ, READ_WRITE, WRITE, Role, RoleBinding, allow, allow_get
from minik8s.apiserver.authorization.rules import Rule

_DELEGATED_AUTH = (
    allow("create", "tokenreviews", "authentication.k8s.io"),
    allow("create", "subjectaccessreviews", "authorization.k8s.io"),
)
_DEVICES = "resource.k8s.io"
_PUBLIC_URLS = "/healthz /livez /readyz /version /version/"
_ISSUER_URLS = "/.well-known/openid-configuration /.well-known/openid-configuration/ /openid/v1/jwks /openid/v1/jwks/"
_SIGNERS = "kube-apiserver-client kube-apiserver-client-kubelet kubelet-serving legacy-unknown"

_VIEW = (
    allow(
        READ,
        "configmaps endpoints persistentvolumeclaims persistentvolumeclaims/status pods replicationcontrollers "
        "replicationcontrollers/scale serviceaccounts services services/status",
    ),
    allow(
        READ,
        "bindings events limitranges namespaces/status pods/log pods/status replicationcontrollers/status "
        "resourcequotas resourcequotas/status",
    ),
    allow(READ, "namespaces"),
    allow(READ, "endpointslices", "discovery.k8s.io"),
    allow(
        READ,
        "controllerrevisions daemonsets daemonsets/status deployments deployments/scale deployments/status replicasets "
        "replicasets/scale replicasets/status statefulsets statefulsets/scale statefulsets/status",
        "apps",
    ),
    allow(READ, "horizontalpodautoscalers horizontalpodautoscalers/status", "autoscaling"),
    allow(READ, "cronjobs cronjobs/status jobs jobs/status", "batch"),
    allow(
        READ,
        "daemonsets daemonsets/status deployments deployments/scale deployments/status ingresses ingresses/status "
        "networkpolicies replicasets replicasets/scale replicasets/status replicationcontrollers/scale",
        "extensions",
    ),
    allow(READ, "poddisruptionbudgets poddisruptionbudgets/status", "policy"),
    allow(READ, "ingresses ingresses/status networkpolicies", "networking.k8s.io"),
    allow(READ, "resourceclaims resourceclaims/status resourceclaimtemplates", _DEVICES),
)
_EDIT = (
    allow(READ, "pods/attach pods/exec pods/portforward pods/proxy secrets services/proxy"),
    allow("impersonate", "serviceaccounts"),
    allow(WRITE, "pods pods/attach pods/exec pods/portforward pods/proxy"),
    allow("create", "pods/eviction"),
    allow(
        WRITE,
        "configmaps persistentvolumeclaims replicationcontrollers replicationcontrollers/scale secrets "
        "serviceaccounts services services/proxy",
    ),
    allow("create", "serviceaccounts/token"),
    allow(WRITE, "events", "core events.k8s.io"),
    allow(
        WRITE,
        "daemonsets deployments deployments/rollback deployments/scale replicasets replicasets/scale statefulsets "
        "statefulsets/scale",
        "apps",
    ),
    allow(WRITE, "horizontalpodautoscalers", "autoscaling"),
    allow(WRITE, "cronjobs jobs", "batch"),
    allow(
        WRITE,
        "daemonsets deployments deployments/rollback deployments/scale ingresses networkpolicies replicasets "
        "replicasets/scale replicationcontrollers/scale",
        "extensions",
    ),
    allow(WRITE, "poddisruptionbudgets", "policy"),
    allow(WRITE, "ingresses networkpolicies", "networking.k8s.io"),
    allow(WRITE, "resourceclaims resourceclaimtemplates", _DEVICES),
    allow(READ_WRITE, "leases", "coordination.k8s.io"),
)
_ADMIN = (
    allow("create", "localsubjectaccessreviews", "authorization.k8s.io"),
    allow(READ_WRITE, "rolebindings roles", "rbac.authorization.k8s.io"),
)
_NODE = (
    allow("create", "tokenreviews", "authentication.k8s.io"),
    allow("create", "localsubjectaccessreviews subjectaccessreviews", "authorization.k8s.io"),
    allow(READ, "services"),
    allow("create get list watch", "nodes"),
    allow("patch update", "nodes/status"),
    allow("patch update", "nodes"),
    EVENTS,
    allow(READ, "pods"),
    allow("create delete", "pods"),
    allow("patch update", "pods/status"),
    allow("create", "pods/eviction"),
    allow(READ, "configmaps secrets"),
    allow("get", "persistentvolumeclaims persistentvolumes"),
    allow("get", "endpoints"),
    allow("create get list watch", "certificatesigningrequests", "certificates.k8s.io"),
    allow("create delete get patch update", "leases", "coordination.k8s.io"),
    allow("get", "volumeattachments", "storage.k8s.io"),
    allow("create", "serviceaccounts/token"),
    allow("get patch update", "persistentvolumeclaims/status"),
    allow(READ, "csidrivers", "storage.k8s.io"),
    allow("create delete get patch update", "csinodes", "storage.k8s.io"),
    allow(READ, "runtimeclasses", "node.k8s.io"),
    allow("get", "resourceclaims", _DEVICES),
    allow("deletecollection", "resourceslices", _DEVICES),
    allow(READ, "clustertrustbundles", "certificates.k8s.io"),
    allow("get", "serviceaccounts"),
    allow("create get list watch", "podcertificaterequests", "certificates.k8s.io"),
)
_SCHEDULER = (
    EVENTS,
    allow("create", "leases", "coordination.k8s.io"),
    allow("get list update watch", "leases", "coordination.k8s.io", "kube-scheduler"),
    allow(READ_WRITE, "leasecandidates", "coordination.k8s.io"),
    allow(READ, "nodes"),
    allow("delete get list watch", "pods"),
    allow("create", "bindings pods/binding"),
    allow("patch update", "pods/status"),
    allow(READ, "replicationcontrollers services"),
    allow(READ, "replicasets", "apps extensions"),
    allow(READ, "statefulsets", "apps"),
    allow(READ, "poddisruptionbudgets", "policy"),
    allow(READ, "persistentvolumeclaims persistentvolumes"),
    *_DELEGATED_AUTH,
    allow(READ, "csinodes", "storage.k8s.io"),
    allow(READ, "namespaces"),
    allow(READ, "csidrivers", "storage.k8s.io"),
    allow(READ, "csistoragecapacities", "storage.k8s.io"),
    allow(READ, "volumeattachments", "storage.k8s.io"),
    allow(READ, "deviceclasses devicetaintrules resourceslices", _DEVICES),
    allow("create delete get list patch update watch", "resourceclaims", _DEVICES),
    allow("get list patch update watch", "resourceclaims/status", _DEVICES),
    allow("patch update", "resourceclaims/binding", _DEVICES),
    allow("update", "pods/finalizers"),
)
_CONTROLLER_MANAGER = (
    EVENTS,
    allow("create", "leases", "coordination.k8s.io"),
    allow("get update", "leases", "coordination.k8s.io", "kube-controller-manager"),
    allow("create", "secrets serviceaccounts"),
    allow("delete", "secrets"),
    allow("get", "configmaps namespaces secrets serviceaccounts"),
    allow("update", "secrets serviceaccounts"),
    *_DELEGATED_AUTH,
    allow("list watch", "*", "*"),
    allow("create", "serviceaccounts/token"),
)

CLUSTER_ROLES: tuple[Role, ...] = (
    Role("cluster-admin", (allow("*", "*", "*"), Rule(("*",), urls=("*",)))),
    Role("system:discovery", (allow_get(f"/api /api/* /apis /apis/* /openapi /openapi/* {_PUBLIC_URLS}"),)),
    Role(
        "system:monitoring",
        (
            allow_get("/flagz /healthz /healthz/* /livez /livez/* /metrics /metrics/slis /readyz /readyz/* /statusz"),
            allow("get", "nodes/metrics"),
        ),
    ),
    Role(
        "system:basic-user",
        (
            allow("create", "selfsubjectaccessreviews selfsubjectrulesreviews", "authorization.k8s.io"),
            allow("create", "selfsubjectreviews", "authentication.k8s.io"),
        ),
    ),
    Role("system:public-info-viewer", (allow_get(_PUBLIC_URLS),)),
    Role("admin", gathers="admin"),
    Role("edit", gathers="edit", joins="admin"),
    Role("view", gathers="view", joins="edit"),
    Role("system:aggregate-to-admin", _ADMIN, joins="admin"),
    Role("system:aggregate-to-edit", _EDIT, joins="edit"),
    Role("system:aggregate-to-view", _VIEW, joins="view"),
    Role("system:heapster", (allow(READ, "events namespaces nodes pods"), allow(READ, "deployments", "extensions"))),
    Role("system:node", _NODE),
    Role("system:node-problem-detector", (allow("get", "nodes"), allow("patch", "nodes/status"), EVENTS)),
    Role(
        "system:kubelet-api-admin",
        (
            allow(READ, "nodes"),
            allow("proxy", "nodes"),
            allow(
                "*",
                "nodes/configz nodes/healthz nodes/log nodes/metrics nodes/pods nodes/proxy nodes/stats",
            ),
        ),
    ),
    Role(
        "system:node-bootstrapper",
        (allow("create get list watch", "certificatesigningrequests", "certificates.k8s.io"),),
    ),
    Role("system:auth-delegator", _DELEGATED_AUTH),
    Role("system:kube-aggregator", (allow(READ, "endpoints services"),)),
    Role("system:kube-controller-manager", _CONTROLLER_MANAGER),
    Role("system:kube-dns", (allow("list watch", "endpoints services"),)),
    Role(
        "system:persistent-volume-provisioner",
        (
            allow("create delete get list watch", "persistentvolumes"),
            allow("get list update watch", "persistentvolumeclaims"),
            allow(READ, "storageclasses", "storage.k8s.io"),
            allow("watch", "events"),
            EVENTS,
        ),
    ),
    Role(
        "system:volume-scheduler",
        (
            allow("get list patch update watch", "persistentvolumes"),
            allow(READ, "storageclasses", "storage.k8s.io"),
            allow("get list patch update watch", "persistentvolumeclaims"),
        ),
    ),
    Role(
        "system:certificates.k8s.io:certificatesigningrequests:nodeclient",
        (allow("create", "certificatesigningrequests/nodeclient", "certificates.k8s.io"),),
    ),
    Role(
        "system:certificates.k8s.io:certificatesigningrequests:selfnodeclient",
        (allow("create", "certificatesigningrequests/selfnodeclient", "certificates.k8s.io"),),
    ),
    *(
        Role(
            f"system:certificates.k8s.io:{signer}-approver",
            (allow("approve", "signers", "certificates.k8s.io", f"kubernetes.io/{signer}"),),
        )
        for signer in _SIGNERS.split()
    ),
    Role("system:service-account-issuer-discovery", (allow_get(_ISSUER_URLS),)),
    Role("system:kube-scheduler", _SCHEDULER),
    Role("system:cluster-trust-bundle-discovery", (allow(READ, "clustertrustbundles", "certificates.k8s.io"),)),
    Role(
        "system:node-proxier",
        (
            allow("list watch", "endpoints services"),
            allow(READ, "nodes"),
            EVENTS,
            allow("list watch", "endpointslices", "discovery.k8s.io"),
            allow("list watch", "servicecidrs", "networking.k8s.io"),
        ),
    ),
)

CLUSTER_BINDINGS: tuple[RoleBinding, ...] = (
    RoleBinding("cluster-admin", ("Group:system:masters",)),
    RoleBinding("system:monitoring", ("Group:system:monitoring",)),
    RoleBinding("system:discovery", ("Group:system:authenticated",)),
    RoleBinding("system:basic-user", ("Group:system:authenticated",)),
    RoleBinding("system:public-info-viewer", ("Group:system:authenticated", "Group:system:unauthenticated")),
    RoleBinding("system:node-proxier", ("User:system:kube-proxy",)),
    RoleBinding("system:kube-controller-manager", ("User:system:kube-controller-manager",)),
    RoleBinding("system:kube-dns", ("kube-system/kube-dns",)),
    RoleBinding("system:kube-scheduler", ("User:system:kube-scheduler",)),
    RoleBinding("system:volume-scheduler", ("User:system:kube-scheduler",)),
    RoleBinding("system:service-account-issuer-discovery", ("Group:system:serviceaccounts",)),
    RoleBinding("system:cluster-trust-bundle-discovery", ("Group:system:serviceaccounts",)),
    # The node authorizer covers nodes; the empty binding remains for users to add subjects to.
    RoleBinding("system:node"),
)

_KUBE_SYSTEM = "kube-system"
_KUBE_PUBLIC = "kube-public"
_LOCK_CONTROLLERS = "system::leader-locking-kube-controller-manager"
_LOCK_SCHEDULER = "system::leader-locking-kube-scheduler"
_SIGNER = "system:controller:bootstrap-signer"
_READER = "extension-apiserver-authentication-reader"

NAMESPACE_ROLES: tuple[Role, ...] = (
    Role(_READER, (allow(READ, "configmaps", names="extension-apiserver-authentication"),), _KUBE_SYSTEM),
    Role(_SIGNER, (allow(READ, "secrets"),), _KUBE_SYSTEM),
    Role("system:controller:cloud-provider", (allow("create get list watch", "configmaps"),), _KUBE_SYSTEM),
    Role("system:controller:token-cleaner", (allow("delete get list watch", "secrets"), EVENTS), _KUBE_SYSTEM),
    Role(
        _LOCK_CONTROLLERS,
        (allow("watch", "configmaps"), allow("get update", "configmaps", names="kube-controller-manager")),
        _KUBE_SYSTEM,
    ),
    Role(
        _LOCK_SCHEDULER,
        (allow("watch", "configmaps"), allow("get update", "configmaps", names="kube-scheduler")),
        _KUBE_SYSTEM,
    ),
    Role(
        _SIGNER, (allow(READ, "configmaps"), allow("update", "configmaps", names="cluster-info"), EVENTS), _KUBE_PUBLIC
    ),
)
NAMESPACE_BINDINGS: tuple[RoleBinding, ...] = (
    RoleBinding(
        _READER,
        ("User:system:kube-controller-manager", "User:system:kube-scheduler"),
        _KUBE_SYSTEM,
        "system::extension-apiserver-authentication-reader",
    ),
    RoleBinding(
        _LOCK_CONTROLLERS, ("User:system:kube-controller-manager", "kube-system/kube-controller-manager"), _KUBE_SYSTEM
    ),
    RoleBinding(_LOCK_SCHEDULER, ("User:system:kube-scheduler", "kube-system/kube-scheduler"), _KUBE_SYSTEM),
    RoleBinding(_SIGNER, ("kube-system/bootstrap-signer",), _KUBE_SYSTEM),
    RoleBinding("system:controller:cloud-provider", ("kube-system/cloud-provider",), _KUBE_SYSTEM),
    RoleBinding("system:controller:token-cleaner", ("kube-system/token-cleaner",), _KUBE_SYSTEM),
    RoleBinding(_SIGNER, ("kube-system/bootstrap-signer",), _KUBE_PUBLIC),
)


def node_rules() -> tuple[Rule, ...]:
    """Return the static rules that the node authorizer applies to resources that it has no special handling for."""
    return _NODE


def roles() -> Iterable[Role]:
    yield from CLUSTER_ROLES
    yield from controllerroles.ROLES
    yield from components.ROLES
    yield from NAMESPACE_ROLES


def bindings() -> Iterable[RoleBinding]:
    yield from CLUSTER_BINDINGS
    yield from controllerroles.BINDINGS
    yield from components.BINDINGS
    yield from NAMESPACE_BINDINGS
