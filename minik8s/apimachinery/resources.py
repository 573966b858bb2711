"""The registry of API resources: one ``Resource`` entry for each kind and version that the API serves.

Discovery, routes, storage keys, RBAC names and the command line's short names are all derived from these entries, so
adding one makes a kind known to the whole project. Storage prefixes are upstream's etcd layout below ``/registry``
(nodes are still "minions" there), so our API server and a real kube-apiserver can read one store.
"""

from collections.abc import Iterable
from dataclasses import dataclass

from minik8s.apimachinery.definition import Definition
from minik8s.util.world import World, current_world

STANDARD_VERBS = ("create", "delete", "deletecollection", "get", "list", "patch", "update", "watch")


@dataclass(frozen=True, slots=True, eq=False)
class Resource:
    """Describes one API resource at one version: its names, scope, verbs, subresources and storage key.

    There is one instance per resource, so they compare and hash by identity. Find one with ``lookup`` or
    ``by_kind``.
    """

    group: str
    version: str
    kind: str
    plural: str
    singular: str
    namespaced: bool
    short_names: tuple[str, ...] = ()
    categories: tuple[str, ...] = ()
    verbs: tuple[str, ...] = STANDARD_VERBS
    subresources: tuple[str, ...] = ()
    storage_prefix: str = ""
    """The key prefix below the store's root, without outer slashes. Empty for kinds that are never stored (reviews,
    bindings).
    """
    storage_version: str = ""
    """The ``apiVersion`` in which objects are stored, if it is not this resource's own: two API versions may share one
    storage.
    """
    deprecation: str = ""
    """The deprecation warning sent to every client of the resource."""
    list_kind: str = ""
    definition: Definition | None = None
    """The schema and decoder from the CustomResourceDefinition; None for a built-in resource. A custom kind may have
    the same name as a built-in kind in another group.
    """
    is_discoverable: bool = True
    """False for a custom resource that is served although its CRD is not established."""

    @property
    def api_version(self) -> str:
        return f"{self.group}/{self.version}" if self.group else self.version

    @property
    def group_resource(self) -> str:
        """The qualified name used in error messages, such as ``deployments.apps``."""
        return f"{self.plural}.{self.group}" if self.group else self.plural

    @property
    def api_root(self) -> str:
        return f"/apis/{self.group}/{self.version}" if self.group else f"/api/{self.version}"

    def path(self, namespace: str | None = None, name: str | None = None, subresource: str | None = None) -> str:
        """Return the URL path of the collection, an object or a subresource."""
        parts = [self.api_root]
        if namespace and self.namespaced:
            parts += ["namespaces", namespace]
        parts.append(self.plural)
        if name:
            parts.append(name)
        if subresource:
            parts.append(subresource)
        return "/".join(parts)

    def storage_key(self, namespace: str | None = None, name: str | None = None) -> str:
        """Return the storage key below the store's prefix. A collection's key ends with a slash."""
        parts = [self.storage_prefix]
        if namespace and self.namespaced:
            parts.append(namespace)
        parts.append(name or "")
        return "/".join(parts)

    @property
    def stored(self) -> bool:
        return bool(self.storage_prefix)

    @property
    def stored_api_version(self) -> str:
        return self.storage_version or self.api_version


def _row(
    api_version: str,
    kind: str,
    plural: str,
    scope: str,
    *,
    short: str = "",
    categories: tuple[str, ...] = (),
    verbs: tuple[str, ...] = STANDARD_VERBS,
    sub: str = "",
    prefix: str | None = None,
    stored_as: str = "",
    deprecation: str = "",
) -> Resource:
    group, _, version = api_version.rpartition("/")
    return Resource(
        group=group,
        version=version,
        kind=kind,
        plural=plural,
        singular=kind.lower(),
        namespaced=scope == "ns",
        short_names=tuple(short.split()),
        categories=categories,
        verbs=verbs,
        subresources=tuple(sub.split()),
        storage_prefix=plural if prefix is None else prefix,
        storage_version=stored_as,
        deprecation=deprecation,
        list_kind=kind + "List",
    )


_ALL = ("all",)
_CREATE = ("create",)
_NOT_COLLECTION = tuple(v for v in STANDARD_VERBS if v != "deletecollection")
_EXTENSIONS = ("api-extensions",)
_ADMISSION = "admissionregistration.k8s.io/v1"
_DEVICES = "resource.k8s.io/v1"
_FLOW = "flowcontrol.apiserver.k8s.io/v1"
_RBAC = "rbac.authorization.k8s.io/v1"
_STORAGE = "storage.k8s.io/v1"

RESOURCES: tuple[Resource, ...] = (
    # core
    _row("v1", "Binding", "bindings", "ns", verbs=_CREATE, prefix=""),
    _row("v1", "ComponentStatus", "componentstatuses", "cluster", short="cs", verbs=("get", "list"), prefix="",
         deprecation="v1 ComponentStatus is deprecated in v1.19+"),
    _row("v1", "ConfigMap", "configmaps", "ns", short="cm"),
    _row("v1", "Endpoints", "endpoints", "ns", short="ep", prefix="services/endpoints",
         deprecation="v1 Endpoints is deprecated in v1.33+; use discovery.k8s.io/v1 EndpointSlice"),
    _row("v1", "Event", "events", "ns", short="ev"),
    _row("v1", "LimitRange", "limitranges", "ns", short="limits"),
    _row("v1", "Namespace", "namespaces", "cluster", short="ns", verbs=_NOT_COLLECTION, sub="finalize status"),
    _row("v1", "Node", "nodes", "cluster", short="no", sub="proxy status", prefix="minions"),
    _row("v1", "PersistentVolumeClaim", "persistentvolumeclaims", "ns", short="pvc", sub="status"),
    _row("v1", "PersistentVolume", "persistentvolumes", "cluster", short="pv", sub="status"),
    _row(
        "v1", "Pod", "pods", "ns", short="po", categories=_ALL,
        sub="attach binding ephemeralcontainers eviction exec log portforward proxy resize status",
    ),
    _row("v1", "PodTemplate", "podtemplates", "ns"),
    _row("v1", "ReplicationController", "replicationcontrollers", "ns", short="rc", categories=_ALL,
         sub="scale status", prefix="controllers"),
    _row("v1", "ResourceQuota", "resourcequotas", "ns", short="quota", sub="status"),
    _row("v1", "Secret", "secrets", "ns"),
    _row("v1", "ServiceAccount", "serviceaccounts", "ns", short="sa", sub="token"),
    _row("v1", "Service", "services", "ns", short="svc", categories=_ALL, sub="proxy status",
         prefix="services/specs"),
    # workloads
    _row("apps/v1", "ControllerRevision", "controllerrevisions", "ns"),
    _row("apps/v1", "DaemonSet", "daemonsets", "ns", short="ds", categories=_ALL, sub="status"),
    _row("apps/v1", "Deployment", "deployments", "ns", short="deploy", categories=_ALL, sub="scale status"),
    _row("apps/v1", "ReplicaSet", "replicasets", "ns", short="rs", categories=_ALL, sub="scale status"),
    _row("apps/v1", "StatefulSet", "statefulsets", "ns", short="sts", categories=_ALL, sub="scale status"),
    _row("batch/v1", "CronJob", "cronjobs", "ns", short="cj", categories=_ALL, sub="status"),
    _row("batch/v1", "Job", "jobs", "ns", categories=_ALL, sub="status"),
    # autoscaling/v2 is what is stored; v1 is a view of it
    _row("autoscaling/v2", "HorizontalPodAutoscaler", "horizontalpodautoscalers", "ns", short="hpa",
         categories=_ALL, sub="status"),
    _row("autoscaling/v1", "HorizontalPodAutoscaler", "horizontalpodautoscalers", "ns", short="hpa",
         categories=_ALL, sub="status", stored_as="autoscaling/v2"),
    # network
    _row("discovery.k8s.io/v1", "EndpointSlice", "endpointslices", "ns"),
    _row("networking.k8s.io/v1", "IngressClass", "ingressclasses", "cluster"),
    _row("networking.k8s.io/v1", "Ingress", "ingresses", "ns", short="ing", sub="status", prefix="ingress"),
    _row("networking.k8s.io/v1", "IPAddress", "ipaddresses", "cluster", short="ip"),
    _row("networking.k8s.io/v1", "NetworkPolicy", "networkpolicies", "ns", short="netpol"),
    _row("networking.k8s.io/v1", "ServiceCIDR", "servicecidrs", "cluster", sub="status"),
    # policy and scheduling
    _row("policy/v1", "PodDisruptionBudget", "poddisruptionbudgets", "ns", short="pdb", sub="status"),
    _row("scheduling.k8s.io/v1", "PriorityClass", "priorityclasses", "cluster", short="pc"),
    _row("node.k8s.io/v1", "RuntimeClass", "runtimeclasses", "cluster"),
    # rbac
    _row(_RBAC, "ClusterRoleBinding", "clusterrolebindings", "cluster"),
    _row(_RBAC, "ClusterRole", "clusterroles", "cluster"),
    _row(_RBAC, "RoleBinding", "rolebindings", "ns"),
    _row(_RBAC, "Role", "roles", "ns"),
    # storage
    _row(_STORAGE, "CSIDriver", "csidrivers", "cluster"),
    _row(_STORAGE, "CSINode", "csinodes", "cluster"),
    _row(_STORAGE, "CSIStorageCapacity", "csistoragecapacities", "ns"),
    _row(_STORAGE, "StorageClass", "storageclasses", "cluster", short="sc"),
    _row(_STORAGE, "VolumeAttachment", "volumeattachments", "cluster", sub="status"),
    _row(_STORAGE, "VolumeAttributesClass", "volumeattributesclasses", "cluster", short="vac"),
    _row("storagemigration.k8s.io/v1", "StorageVersionMigration", "storageversionmigrations", "cluster", sub="status"),
    # devices
    _row(_DEVICES, "DeviceClass", "deviceclasses", "cluster"),
    _row(_DEVICES, "DeviceTaintRule", "devicetaintrules", "cluster", sub="status"),
    _row(_DEVICES, "ResourceClaim", "resourceclaims", "ns", sub="status"),
    _row(_DEVICES, "ResourceClaimTemplate", "resourceclaimtemplates", "ns"),
    _row(_DEVICES, "ResourceSlice", "resourceslices", "cluster"),
    # coordination, events, certificates
    _row("coordination.k8s.io/v1", "Lease", "leases", "ns"),
    _row("events.k8s.io/v1", "Event", "events", "ns", short="ev", stored_as="v1"),
    _row("certificates.k8s.io/v1", "CertificateSigningRequest", "certificatesigningrequests", "cluster",
         short="csr", sub="approval status"),
    _row("certificates.k8s.io/v1", "ClusterTrustBundle", "clustertrustbundles", "cluster"),
    _row("certificates.k8s.io/v1", "PodCertificateRequest", "podcertificaterequests", "ns", sub="status"),
    # the API server's own configuration
    _row(_FLOW, "FlowSchema", "flowschemas", "cluster", sub="status"),
    _row(_FLOW, "PriorityLevelConfiguration", "prioritylevelconfigurations", "cluster", sub="status"),
    _row("apiextensions.k8s.io/v1", "CustomResourceDefinition", "customresourcedefinitions", "cluster",
         short="crd crds", categories=_EXTENSIONS, sub="status",
         prefix="apiextensions.k8s.io/customresourcedefinitions"),
    _row("apiregistration.k8s.io/v1", "APIService", "apiservices", "cluster", categories=_EXTENSIONS, sub="status",
         prefix="apiregistration.k8s.io/apiservices"),
    _row(_ADMISSION, "MutatingAdmissionPolicy", "mutatingadmissionpolicies", "cluster", categories=_EXTENSIONS),
    _row(_ADMISSION, "MutatingAdmissionPolicyBinding", "mutatingadmissionpolicybindings", "cluster",
         categories=_EXTENSIONS),
    _row(_ADMISSION, "MutatingWebhookConfiguration", "mutatingwebhookconfigurations", "cluster",
         categories=_EXTENSIONS),
    _row(_ADMISSION, "ValidatingAdmissionPolicy", "validatingadmissionpolicies", "cluster",
         categories=_EXTENSIONS, sub="status"),
    _row(_ADMISSION, "ValidatingAdmissionPolicyBinding", "validatingadmissionpolicybindings", "cluster",
         categories=_EXTENSIONS),
    _row(_ADMISSION, "ValidatingWebhookConfiguration", "validatingwebhookconfigurations", "cluster",
         categories=_EXTENSIONS),
    # reviews: answered, never stored
    _row("authentication.k8s.io/v1", "SelfSubjectReview", "selfsubjectreviews", "cluster", verbs=_CREATE, prefix=""),
    _row("authentication.k8s.io/v1", "TokenReview", "tokenreviews", "cluster", verbs=_CREATE, prefix=""),
    _row("authorization.k8s.io/v1", "LocalSubjectAccessReview", "localsubjectaccessreviews", "ns",
         verbs=_CREATE, prefix=""),
    _row("authorization.k8s.io/v1", "SelfSubjectAccessReview", "selfsubjectaccessreviews", "cluster",
         verbs=_CREATE, prefix=""),
    _row("authorization.k8s.io/v1", "SelfSubjectRulesReview", "selfsubjectrulesreviews", "cluster",
         verbs=_CREATE, prefix=""),
    _row("authorization.k8s.io/v1", "SubjectAccessReview", "subjectaccessreviews", "cluster",
         verbs=_CREATE, prefix=""),
)  # fmt: skip

_BY_PLURAL = {(r.group, r.version, r.plural): r for r in RESOURCES}
_BY_KIND = {(r.api_version, r.kind): r for r in RESOURCES}


# Kept in ``World.local``, which stands in for a module global: one instance for each process.
class _CustomResources:
    """The custom resources that one API server serves."""

    def __init__(self, _: World) -> None:
        self.by_plural: dict[tuple[str, str, str], Resource] = {}
        self.by_kind: dict[tuple[str, str], Resource] = {}
        self.served = RESOURCES


def served() -> tuple[Resource, ...]:
    """Return all resources that discovery lists now: the same tuple, until a custom one is registered or removed."""
    return current_world().local(_CustomResources).served


def versions_of(resource: Resource) -> list[Resource]:
    """Return the resources that serve the same stored objects, whether discovery lists them or not."""
    rows = (*RESOURCES, *current_world().local(_CustomResources).by_plural.values())
    return [row for row in rows if row.storage_prefix == resource.storage_prefix]


def change(remove: Iterable[Resource] = (), add: Iterable[Resource] = ()) -> None:
    """Register and unregister custom resources. Raises KeyError when removing an unknown one."""
    custom = current_world().local(_CustomResources)
    for row in remove:
        del custom.by_plural[row.group, row.version, row.plural]
        del custom.by_kind[row.api_version, row.kind]
    for row in add:
        custom.by_plural[row.group, row.version, row.plural] = row
        custom.by_kind[row.api_version, row.kind] = row
    custom.served = (*RESOURCES, *(row for row in custom.by_plural.values() if row.is_discoverable))


def lookup(group: str, version: str, plural: str) -> Resource | None:
    """Return the resource served at ``/apis/GROUP/VERSION/PLURAL``, or None."""
    key = (group, version, plural)
    return _BY_PLURAL.get(key) or current_world().local(_CustomResources).by_plural.get(key)


def by_kind(api_version: str, kind: str) -> Resource | None:
    """Return the resource for an ``apiVersion`` and ``kind``, or None."""
    key = (api_version, kind)
    return _BY_KIND.get(key) or current_world().local(_CustomResources).by_kind.get(key)
