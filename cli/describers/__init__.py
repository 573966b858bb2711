"""The ``describe`` output of each kind, with kubectl's field order and labels. Upstream: ``kubectl/pkg/describe``."""

from collections.abc import Awaitable, Callable
from importlib import import_module

from minik8s.apimachinery.meta import Object
from minik8s.cli.describers.writer import PrefixWriter
from minik8s.cli.util.session import Session

type Describer = Callable[[Session, Object, PrefixWriter], Awaitable[None]]

#: (API group, kind) -> ``module:function``; every other kind is described generically.
DESCRIBERS = {
    ("", "ConfigMap"): "core:describe_config_map",
    ("", "Endpoints"): "services:describe_endpoints",
    ("", "Namespace"): "core:describe_namespace",
    ("", "Node"): "nodes:describe_node",
    ("", "PersistentVolumeClaim"): "storage:describe_claim",
    ("", "Pod"): "pods:describe_pod",
    ("", "ReplicationController"): "workloads:describe_replica_set",
    ("", "Secret"): "core:describe_secret",
    ("", "Service"): "services:describe_service",
    ("", "ServiceAccount"): "core:describe_service_account",
    ("apps", "DaemonSet"): "workloads:_describe_daemon_set",
    ("apps", "Deployment"): "workloads:describe_deployment",
    ("apps", "ReplicaSet"): "workloads:describe_replica_set",
    ("apps", "StatefulSet"): "workloads:describe_stateful_set",
    ("batch", "CronJob"): "batch:describe_cron_job",
    ("batch", "Job"): "batch:describe_job",
    ("rbac.authorization.k8s.io", "ClusterRole"): "rbac:describe_role",
    ("rbac.authorization.k8s.io", "Role"): "rbac:describe_role",
    ("networking.k8s.io", "Ingress"): "ingresses:describe_ingress",
    ("networking.k8s.io", "NetworkPolicy"): "networkpolicy:describe_network_policy",
}


def describer_of(group: str, kind: str) -> Describer:
    module, _, function = DESCRIBERS.get((group, kind), "generic:describe_generic").partition(":")
    return getattr(import_module(f"minik8s.cli.describers.{module}"), function)
