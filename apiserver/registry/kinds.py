"""The table of the built-in kinds' strategies: their validation, defaults, table columns and selectable fields.

Each API group has a module or a package beside this one. They are for looking up one kind, not for reading in order;
``core.pod`` and ``apps.workloads`` are the fullest examples. Validation that is shared or long is in
:mod:`api.validation`. Upstream: ``pkg/registry``.
"""

from collections.abc import Callable
from typing import Any, NamedTuple

from minik8s.apiserver.registry import (
    admissionregistration,
    apiservice,
    coordination,
    customresource,
    devices,
    discovery,
    flowcontrol,
    policy,
    rbac,
    storage,
    storagemigration,
)
from minik8s.apiserver.registry.apps import workloads
from minik8s.apiserver.registry.autoscaling import autoscalers
from minik8s.apiserver.registry.batch import jobs
from minik8s.apiserver.registry.certificates import signing_requests, trust
from minik8s.apiserver.registry.core import event, node, persistent_volumes, pod, quotas, service, small_kinds
from minik8s.apiserver.registry.networking import ingress, network
from minik8s.apiserver.registry.strategy import Strategy

# Keyed by kind name, which is unique; the two Event and the two HorizontalPodAutoscaler versions each share a
# strategy.
BY_KIND: dict[str, type[Strategy[Any]]] = {
    "APIService": apiservice.APIServiceStrategy,
    "CertificateSigningRequest": signing_requests.CertificateRequestStrategy,
    "ClusterRole": rbac.RoleStrategy,
    "ClusterRoleBinding": rbac.BindingStrategy,
    "ClusterTrustBundle": trust.TrustBundleStrategy,
    "ComponentStatus": small_kinds.ComponentStatusStrategy,
    "ConfigMap": small_kinds.ConfigMapStrategy,
    "ControllerRevision": workloads.ControllerRevisionStrategy,
    "CronJob": jobs.CronJobStrategy,
    "CSIDriver": storage.CSIDriverStrategy,
    "CSINode": storage.CSINodeStrategy,
    "CSIStorageCapacity": storage.StorageCapacityStrategy,
    "CustomResourceDefinition": customresource.CustomResourceDefinitionStrategy,
    "DaemonSet": workloads.DaemonSetStrategy,
    "Deployment": workloads.DeploymentStrategy,
    "DeviceClass": devices.DeviceClassStrategy,
    "DeviceTaintRule": devices.DeviceTaintRuleStrategy,
    "Endpoints": small_kinds.EndpointsStrategy,
    "EndpointSlice": discovery.EndpointSliceStrategy,
    "Event": event.EventStrategy,
    "FlowSchema": flowcontrol.FlowSchemaStrategy,
    "HorizontalPodAutoscaler": autoscalers.AutoscalerStrategy,
    "Ingress": ingress.IngressStrategy,
    "IngressClass": ingress.IngressClassStrategy,
    "IPAddress": network.IPAddressStrategy,
    "Job": jobs.JobStrategy,
    "Lease": coordination.LeaseStrategy,
    "LimitRange": quotas.LimitRangeStrategy,
    "MutatingAdmissionPolicy": admissionregistration.MutatingPolicyStrategy,
    "MutatingAdmissionPolicyBinding": admissionregistration.MutatingBindingStrategy,
    "MutatingWebhookConfiguration": admissionregistration.WebhooksStrategy,
    "Namespace": small_kinds.NamespaceStrategy,
    "NetworkPolicy": network.NetworkPolicyStrategy,
    "Node": node.NodeStrategy,
    "PersistentVolume": persistent_volumes.PersistentVolumeStrategy,
    "PersistentVolumeClaim": persistent_volumes.PersistentVolumeClaimStrategy,
    "Pod": pod.PodStrategy,
    "PodCertificateRequest": trust.PodCertificateRequestStrategy,
    "PodDisruptionBudget": policy.DisruptionBudgetStrategy,
    "PodTemplate": workloads.PodTemplateStrategy,
    "PriorityClass": policy.PriorityClassStrategy,
    "PriorityLevelConfiguration": flowcontrol.PriorityLevelStrategy,
    "ReplicaSet": workloads.ReplicaSetStrategy,
    "ReplicationController": workloads.ReplicationControllerStrategy,
    "ResourceClaim": devices.ResourceClaimStrategy,
    "ResourceClaimTemplate": devices.ResourceClaimTemplateStrategy,
    "ResourceQuota": quotas.ResourceQuotaStrategy,
    "ResourceSlice": devices.ResourceSliceStrategy,
    "Role": rbac.RoleStrategy,
    "RoleBinding": rbac.BindingStrategy,
    "RuntimeClass": policy.RuntimeClassStrategy,
    "Secret": small_kinds.SecretStrategy,
    "Service": service.ServiceStrategy,
    "ServiceAccount": small_kinds.ServiceAccountStrategy,
    "ServiceCIDR": network.ServiceCIDRStrategy,
    "StatefulSet": workloads.StatefulSetStrategy,
    "StorageClass": storage.StorageClassStrategy,
    "StorageVersionMigration": storagemigration.StorageVersionMigrationStrategy,
    "ValidatingAdmissionPolicy": admissionregistration.AdmissionPolicyStrategy,
    "ValidatingAdmissionPolicyBinding": admissionregistration.AdmissionPolicyBindingStrategy,
    "ValidatingWebhookConfiguration": admissionregistration.WebhooksStrategy,
    "VolumeAttachment": storage.VolumeAttachmentStrategy,
    "VolumeAttributesClass": storage.VolumeAttributesClassStrategy,
}


class Conversion(NamedTuple):
    """Lossless conversion functions between a kind's storage version and another served version."""

    to_served: Callable[[Any], Any]
    to_stored: Callable[[Any], Any]


# By group and version of the served form.
BY_VERSION = {
    ("autoscaling", "v1"): Conversion(autoscalers.to_v1, autoscalers.to_v2),
    ("events.k8s.io", "v1"): Conversion(event.to_events, event.to_core),
}
