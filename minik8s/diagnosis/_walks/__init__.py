"""The I/O around the rules: for each kind, a coroutine that reads what an object depends on and asks the rules.

:mod:`.core` has the walk that they share. :data:`RULES` says which one takes which kind.
"""

from collections.abc import AsyncIterator, Mapping
from contextlib import AsyncExitStack, asynccontextmanager

from minik8s.componentbase.world import current_world
from minik8s.diagnosis._walks import (
    federation,
    generic,
    pods,
    policies,
    references,
    routes,
    services,
    workloads,
)
from minik8s.diagnosis._walks.core import Context, Rules
from minik8s.diagnosis.reader import Reader

#: By API group and kind.
RULES = Rules(
    {
        ("", "Pod"): pods.pod,
        ("", "Node"): references.node,
        ("", "Service"): services.service,
        ("", "ServiceAccount"): references.account,
        ("", "PersistentVolume"): references.volume,
        ("", "PersistentVolumeClaim"): pods.claim,
        ("", "ResourceQuota"): workloads.quota,
        ("", "ReplicationController"): workloads.workload,
        ("apps", "Deployment"): workloads.deployment,
        ("apps", "ReplicaSet"): workloads.workload,
        ("apps", "StatefulSet"): workloads.statefulset,
        ("apps", "DaemonSet"): workloads.daemonset,
        ("batch", "Job"): workloads.workload,
        ("batch", "CronJob"): workloads.cronjob,
        ("autoscaling", "HorizontalPodAutoscaler"): workloads.autoscaler,
        ("policy", "PodDisruptionBudget"): references.budget,
        ("networking.k8s.io", "Ingress"): routes.ingress,
        ("networking.k8s.io", "NetworkPolicy"): policies.policy,
        ("discovery.k8s.io", "EndpointSlice"): references.endpoints,
        ("", "Endpoints"): references.endpoints,
        ("gateway.networking.k8s.io", "HTTPRoute"): routes.http_route,
        ("gateway.networking.k8s.io", "Gateway"): routes.gateway,
        ("rbac.authorization.k8s.io", "Role"): references.role,
        ("rbac.authorization.k8s.io", "ClusterRole"): references.role,
        ("rbac.authorization.k8s.io", "RoleBinding"): references.binding,
        ("rbac.authorization.k8s.io", "ClusterRoleBinding"): references.binding,
        ("admissionregistration.k8s.io", "ValidatingWebhookConfiguration"): references.webhooks,
        ("admissionregistration.k8s.io", "MutatingWebhookConfiguration"): references.webhooks,
        ("admissionregistration.k8s.io", "ValidatingAdmissionPolicyBinding"): references.policy_binding,
        ("admissionregistration.k8s.io", "MutatingAdmissionPolicyBinding"): references.policy_binding,
        ("admissionregistration.k8s.io", "ValidatingAdmissionPolicy"): references.admission_policy,
        ("admissionregistration.k8s.io", "MutatingAdmissionPolicy"): references.admission_policy,
        ("apiregistration.k8s.io", "APIService"): references.served_by_service,
        ("apiextensions.k8s.io", "CustomResourceDefinition"): references.served_by_service,
        ("resource.k8s.io", "ResourceClaim"): references.device_claim,
        ("resource.k8s.io", "ResourceClaimTemplate"): references.device_claim,
    },
    other=generic.any_kind,
    deleted=generic.deleted,
    federated=federation.in_members,
)


@asynccontextmanager
async def open_context(read: Reader, stopped: Mapping[str, str] | None) -> AsyncIterator[Context]:
    """Yield the context for the walks of one question, and afterwards close the clients that they opened."""
    async with AsyncExitStack() as resources:
        yield Context(read, current_world().time(), RULES, resources, stopped or {})
