"""The proxy's DaemonSet and the Deployments of DNS and the volume provisioner.

They have the names and labels that kubeadm and kind give them.
"""

import re
from collections.abc import Callable

from minik8s.apimachinery.meta import Object
from minik8s.cluster.planning import addonpods
from minik8s.cluster.planning import kubeadm as plan
from minik8s.cluster.planning.kubeadm import Flags
from minik8s.cluster.providers.kubeadm import programs, staticpods
from minik8s.cluster.state.spec import CLUSTER_DOMAIN, Spec
from minik8s.kubeclient.config.environment import kubeconfig_of
from minik8s.util.formats import yamlwriter

NAMESPACE = "kube-system"
STORAGE_NAMESPACE = "local-path-storage"
PROVISIONER = "local-path-provisioner"
_RBAC = "rbac.authorization.k8s.io"
_PROXY_FILES = "/var/lib/kube-proxy"
_ACCOUNT_FILES = "/var/run/secrets/kubernetes.io/serviceaccount"
_CLUSTER_CA = "/var/run/secrets/kubernetes.io/serviceaccount/ca.crt"
_DNS_PORTS = (("dns", "UDP", 53), ("dns-tcp", "TCP", 53), ("metrics", "TCP", 9153))

#: Returns the spec of a pod from its name, a command that is one of our programs, and further fields of its container.
type PodBuilder = Callable[[str, list[str], dict[str, object]], Object]


def proxy(spec: Spec, flags: Flags) -> list[Object]:
    """Return the DaemonSet's objects. ``flags`` are those that a node's proxy has in an ordinary cluster."""
    labels = {"k8s-app": "kube-proxy"}
    per_node = ("hostname-override", "healthz-bind-address", "cluster-dns", "cluster-domain", "host-address")
    config = {name: value for name, value in flags.items() if name not in (*per_node, "ingress-address")}
    config["kubeconfig"] = f"{_PROXY_FILES}/kubeconfig.conf"
    # The address of the Service kubernetes works only once the proxy does.
    cluster = {"server": plan.api_url(spec), "certificate-authority": f"{_ACCOUNT_FILES}/ca.crt"}
    kubeconfig = kubeconfig_of("default", cluster, {"tokenFile": f"{_ACCOUNT_FILES}/token"})
    files = {"config.conf": yamlwriter.dump(config), "kubeconfig.conf": yamlwriter.dump(kubeconfig)}

    pod = staticpods.pod_spec(
        "kube-proxy",
        ["/usr/local/bin/kube-proxy", f"--config={_PROXY_FILES}/config.conf", "--hostname-override=$(NODE_NAME)"],
        {},
        env=[_field_variable("NODE_NAME", "spec.nodeName")],
        securityContext={"privileged": True},
        startupProbe=staticpods.probes({"port": 10256})["startupProbe"],
    )
    [container] = pod["containers"]
    container["volumeMounts"] += [
        {"name": "kube-proxy", "mountPath": _PROXY_FILES},
        {"name": "xtables-lock", "mountPath": "/run/xtables.lock"},
    ]
    pod["volumes"] += [
        {"name": "kube-proxy", "configMap": {"name": "kube-proxy"}},
        {"name": "xtables-lock", "hostPath": {"path": "/run/xtables.lock", "type": "FileOrCreate"}},
    ]
    pod |= {
        "hostNetwork": True,
        "priorityClassName": "system-node-critical",
        "serviceAccountName": "kube-proxy",
        "tolerations": [{"operator": "Exists"}],
    }
    return [
        _object("v1", "ServiceAccount", "kube-proxy"),
        _binding("kubeadm:node-proxier", "system:node-proxier", "kube-proxy"),
        _binding("minik8s:kube-proxy-network-policies", "minik8s:network-policies", "kube-proxy"),
        _object("v1", "ConfigMap", "kube-proxy", {"app": "kube-proxy"}) | {"data": files},
        _workload("DaemonSet", "kube-proxy", labels, pod),
    ]


def dns(spec: Spec, build: PodBuilder, resolver: Object) -> list[Object]:
    """Return the objects of cluster DNS. ``resolver`` has the pod's fields that say who resolves outside names."""
    labels = {"k8s-app": "kube-dns"}
    flags = {"cluster-dns": spec.dns_address, "cluster-domain": CLUSTER_DOMAIN, "host-address": spec.machine_address}
    pod = _deployed_pod(
        spec,
        build,
        "coredns",
        ["cluster-dns", *plan.arguments(flags)],
        {"port": "metrics"},
        ports=[{"name": name, "protocol": protocol, "containerPort": port} for name, protocol, port in _DNS_PORTS],
        resources={"requests": {"cpu": "100m", "memory": "70Mi"}},
    )
    pod |= {**resolver, "serviceAccountName": "coredns", "priorityClassName": "system-cluster-critical"}
    rules = [
        {"apiGroups": [""], "resources": ["namespaces", "services"], "verbs": ["list", "watch"]},
        {"apiGroups": ["discovery.k8s.io"], "resources": ["endpointslices"], "verbs": ["list", "watch"]},
    ]
    ports = [{"name": name, "protocol": protocol, "port": port} for name, protocol, port in _DNS_PORTS]
    service = {"clusterIP": spec.dns_address, "selector": labels, "ports": ports}
    return [
        _object("v1", "ServiceAccount", "coredns"),
        _object(f"{_RBAC}/v1", "ClusterRole", "system:coredns") | {"rules": rules},
        _binding("system:coredns", "system:coredns", "coredns"),
        _object("v1", "Service", "kube-dns", labels | {"kubernetes.io/cluster-service": "true"}) | {"spec": service},
        _workload("Deployment", "coredns", labels, pod),
    ]


def provisioner(spec: Spec, build: PodBuilder) -> list[Object]:
    """Return the objects of the default StorageClass's provisioner: our controller manager, with that controller."""
    account = f"{PROVISIONER}-service-account"
    port = 10257
    flags = {"controllers": addonpods.PROVISIONER, "leader-elect": "false", "bind-address": "0.0.0.0"}
    flags["client-ca-file"] = _CLUSTER_CA  # only administrators may then read its metrics
    command = [PROVISIONER, *plan.arguments(flags | {"secure-port": str(port)})]
    pod = _deployed_pod(spec, build, PROVISIONER, command, {"port": port, "scheme": "HTTPS"})
    pod["serviceAccountName"] = account
    role = f"minik8s:{PROVISIONER}"
    rules = [{"apiGroups": [""], "resources": ["nodes"], "verbs": ["list", "watch"]}]
    roles = {role: role, f"{role}-volumes": "system:persistent-volume-provisioner"}
    roles[f"{role}-directories"] = "minik8s:local-volumes"
    return [
        # Its pod has hostPath volumes.
        _object("v1", "Namespace", STORAGE_NAMESPACE, {"pod-security.kubernetes.io/enforce": "privileged"}),
        _object("v1", "ServiceAccount", account, namespace=STORAGE_NAMESPACE),
        _object(f"{_RBAC}/v1", "ClusterRole", role) | {"rules": rules},
        *(_binding(name, bound, account, STORAGE_NAMESPACE) for name, bound in roles.items()),
        _workload("Deployment", PROVISIONER, {"app": PROVISIONER}, pod, STORAGE_NAMESPACE),
    ]


def _deployed_pod(
    spec: Spec, build: PodBuilder, name: str, command: list[str], health: Object, **container: object
) -> Object:
    """Return the spec of a Deployment's pod. ``command`` is one of our programs, with health checks at ``health``."""
    container |= staticpods.probes(health)
    container["readinessProbe"] = {"httpGet": health | {"path": "/readyz"}, "timeoutSeconds": 5}
    tolerations = [
        {"key": "CriticalAddonsOnly", "operator": "Exists"},
        {"key": plan.CONTROL_PLANE_LABEL, "effect": "NoSchedule"},
        *({"key": key, "operator": "Exists"} for key in _own_taints(spec)),
    ]
    # As with kubeadm, where it is the only node when the pod is scheduled. A broken worker then spares the add-on.
    affinity = {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [_prefer_control_plane(spec)]}}
    return build(name, command, container) | {"tolerations": tolerations, "affinity": affinity}


def pod_from_installation(name: str, command: list[str], container: dict[str, object]) -> Object:
    """Return a pod spec for a node that has the machine's files, and not ours in ``/opt/minik8s``."""
    installation = programs.find_own()
    script = installation.script(command[0], installation.interpreter)
    pod = staticpods.pod_spec(name, ["sh", "-c", script, *command], {}, **container)
    mounts = {f"minik8s-{number}": mount for number, mount in enumerate(installation.mounts)}
    pod["volumes"] = [{"name": volume, "hostPath": {"path": mount.source}} for volume, mount in mounts.items()]
    pod["containers"][0]["volumeMounts"] = [
        {"name": volume, "mountPath": mount.target, "readOnly": True} for volume, mount in mounts.items()
    ]
    return pod


def pod_from_node(spec: Spec, name: str, command: list[str], container: dict[str, object]) -> Object:
    """Return a pod spec for a node with our programs. It reaches the API server without waiting for the proxy."""
    values = {"HOST": spec.node_address(plan.control_plane(spec)), "PORT": str(plan.API_PORT)}
    variables = [{"name": f"KUBERNETES_SERVICE_{part}", "value": value} for part, value in values.items()]
    return staticpods.pod_spec(name, command, {}, env=variables, **container)


def _own_taints(spec: Spec) -> list[str]:
    """Return the keys of the taints that the cluster file gives the control-plane node, which may be the only one."""
    flags = spec.config.flags.get(f"kubelet-{plan.control_plane(spec)}", ())
    lists = [flag.partition("=")[2] for flag in flags if flag.startswith("--register-with-taints=")]
    keys = {re.split("[=:]", taint)[0] for taints in lists for taint in taints.split(",")}
    return sorted(keys - {"", plan.CONTROL_PLANE_LABEL})


def _prefer_control_plane(spec: Spec) -> Object:
    is_that_node = {"key": "metadata.name", "operator": "In", "values": [plan.control_plane(spec)]}
    return {"weight": 100, "preference": {"matchFields": [is_that_node]}}


def _field_variable(name: str, field: str) -> Object:
    return {"name": name, "valueFrom": {"fieldRef": {"apiVersion": "v1", "fieldPath": field}}}


def _object(
    api_version: str, kind: str, name: str, labels: dict[str, str] | None = None, namespace: str = NAMESPACE
) -> Object:
    is_namespaced = not kind.startswith("Cluster") and kind != "Namespace"
    metadata: Object = {"name": name, "namespace": namespace} if is_namespaced else {"name": name}
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata | ({"labels": labels} if labels else {})}


def _binding(name: str, role: str, account: str, namespace: str = NAMESPACE) -> Object:
    return _object(f"{_RBAC}/v1", "ClusterRoleBinding", name) | {
        "roleRef": {"apiGroup": _RBAC, "kind": "ClusterRole", "name": role},
        "subjects": [{"kind": "ServiceAccount", "name": account, "namespace": namespace}],
    }


def _workload(kind: str, name: str, labels: dict[str, str], pod: Object, namespace: str = NAMESPACE) -> Object:
    spec = {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}}
    return _object("apps/v1", kind, name, labels, namespace) | {"spec": spec}
