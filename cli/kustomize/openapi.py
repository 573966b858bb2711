"""What kustomize knows of built-in kinds: which are cluster-scoped, and which lists merge by key.

Upstream: ``kyaml/openapi``, which embeds the schema of Kubernetes 1.21. Our own, newer schema would give other results:
to kustomize, a kind or field added since then is like that of a custom resource.
"""

from itertools import product
from typing import NamedTuple


class MergedList(NamedTuple):
    """A list whose items merge by ``keys``. Without keys it is a set of scalars."""

    keys: tuple[str, ...]
    items: Schema | None = None


#: The fields that lead to merged lists.
type Schema = dict[str, Schema | MergedList]


def _by(*keys: str, **items: Schema | MergedList) -> MergedList:
    """Return a list that merges by ``keys``. The keyword arguments are the schema of its items."""
    return MergedList(keys, items)


def _kinds(table: dict[str, str]) -> frozenset[tuple[str, str]]:
    """Expand rows of ``"group version...": "Kind..."`` to ``(apiVersion, kind)`` pairs. The core group is ``-``."""
    pairs: list[tuple[str, str]] = []
    for row, kinds in table.items():
        group, *versions = row.split()
        api_versions = [f"{group}/{version}".removeprefix("-/") for version in versions]
        pairs += product(api_versions, kinds.split())
    return frozenset(pairs)


CLUSTER_SCOPED = _kinds(
    {
        "- v1": "ComponentStatus Namespace Node NodeProxyOptions PersistentVolume",
        "admissionregistration.k8s.io v1 v1beta1": "MutatingWebhookConfiguration ValidatingWebhookConfiguration",
        "apiextensions.k8s.io v1 v1beta1": "CustomResourceDefinition",
        "apiregistration.k8s.io v1 v1beta1": "APIService",
        "certificates.k8s.io v1 v1beta1": "CertificateSigningRequest",
        "flowcontrol.apiserver.k8s.io v1beta1": "FlowSchema PriorityLevelConfiguration",
        "networking.k8s.io v1 v1beta1": "IngressClass",
        "node.k8s.io v1 v1beta1": "RuntimeClass",
        "policy v1beta1": "PodSecurityPolicy",
        "rbac.authorization.k8s.io v1 v1beta1": "ClusterRole ClusterRoleBinding",
        "scheduling.k8s.io v1 v1beta1": "PriorityClass",
        "storage.k8s.io v1 v1beta1": "CSIDriver CSINode StorageClass VolumeAttachment",
    }
)
_KNOWN = CLUSTER_SCOPED | _kinds(
    {
        "- v1": "Binding ConfigMap Endpoints Event LimitRange PersistentVolumeClaim Pod PodTemplate "
        "ReplicationController ResourceQuota Secret Service ServiceAccount",
        "apps v1": "ControllerRevision DaemonSet Deployment ReplicaSet StatefulSet",
        "authentication.k8s.io v1": "TokenRequest",
        "authentication.k8s.io v1 v1beta1": "TokenReview",
        "authorization.k8s.io v1 v1beta1": "LocalSubjectAccessReview SelfSubjectAccessReview SelfSubjectRulesReview "
        "SubjectAccessReview",
        "autoscaling v1": "Scale",
        "autoscaling v1 v2beta1 v2beta2": "HorizontalPodAutoscaler",
        "batch v1": "Job",
        "batch v1 v1beta1": "CronJob",
        "coordination.k8s.io v1 v1beta1": "Lease",
        "discovery.k8s.io v1 v1beta1": "EndpointSlice",
        "events.k8s.io v1 v1beta1": "Event",
        "extensions v1beta1": "Ingress",
        "networking.k8s.io v1": "NetworkPolicy",
        "networking.k8s.io v1 v1beta1": "Ingress",
        "policy v1 v1beta1": "PodDisruptionBudget",
        "policy v1beta1": "Eviction",
        "rbac.authorization.k8s.io v1 v1beta1": "Role RoleBinding",
        "storage.k8s.io v1beta1": "CSIStorageCapacity",
    }
)

_METADATA: Schema = {"metadata": {"finalizers": _by(), "ownerReferences": _by("uid")}}
_CONTAINER: Schema = {"env": _by("name"), "volumeMounts": _by("mountPath"), "volumeDevices": _by("devicePath")}
_CONTAINERS = _by("name", ports=_by("containerPort", "protocol"), **_CONTAINER)
_POD_SPEC: Schema = {
    "containers": _CONTAINERS,
    "initContainers": _CONTAINERS,
    "ephemeralContainers": _by("name", **_CONTAINER),
    "hostAliases": _by("ip"),
    "imagePullSecrets": _by("name"),
    "topologySpreadConstraints": _by("topologyKey", "whenUnsatisfiable"),
    "volumes": _by("name", ephemeral={"volumeClaimTemplate": _METADATA}),
}
_TEMPLATE: Schema = {"template": {**_METADATA, "spec": _POD_SPEC}}
_CONDITIONS: Schema = {"conditions": _by("type")}
_STATUS: Schema = {"status": _CONDITIONS}
_WORKLOAD: Schema = {"spec": _TEMPLATE, **_STATUS}
_SCHEMAS: dict[str, Schema] = {
    **dict.fromkeys(("DaemonSet", "Deployment", "Job", "ReplicaSet", "ReplicationController"), _WORKLOAD),
    "StatefulSet": _WORKLOAD,
    **dict.fromkeys(("APIService", "Namespace", "PersistentVolumeClaim", "PodDisruptionBudget"), _STATUS),
    "MutatingWebhookConfiguration": {"webhooks": _by("name")},
    "ValidatingWebhookConfiguration": {"webhooks": _by("name")},
    "ComponentStatus": _CONDITIONS,
    "CronJob": {"spec": {"jobTemplate": {**_METADATA, "spec": _TEMPLATE}}},
    "CSINode": {"spec": {"drivers": _by("name")}},
    "Node": {"spec": {"podCIDRs": _by()}, "status": {**_CONDITIONS, "addresses": _by("type")}},
    "Pod": {"spec": _POD_SPEC, "status": {**_CONDITIONS, "podIPs": _by("ip")}},
    "PodTemplate": _TEMPLATE,
    "Service": {"spec": {"ports": _by("port", "protocol")}, "status": _CONDITIONS},
    "ServiceAccount": {"secrets": _by("name")},
}  # fmt: skip


def schema_of(api_version: str, kind: str) -> Schema | None:
    """Return the merge schema of a kind, or None if kustomize does not know it, in which case patches replace its
    lists.
    """
    return {**_METADATA, **_SCHEMAS.get(kind, {})} if (api_version, kind) in _KNOWN else None
