"""The proxy's DaemonSet and the Deployments of DNS and the volume provisioner, and the wait for the system pods.

They have the names and labels that kubeadm and kind give them. Without the layout, only the Deployments exist.
"""

import asyncio
import re
from datetime import UTC, datetime

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.cluster import ClusterError
from minik8s.cluster.deadline import Deadline
from minik8s.cluster.planning import addonpods
from minik8s.cluster.planning import kubeadm as plan
from minik8s.cluster.planning.kubeadm import Flags
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers._kubeadm import programs, staticpods
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import CLUSTER_DOMAIN, Spec
from minik8s.componentbase import wait
from minik8s.componentbase.formats import yamlwriter
from minik8s.kubeclient import ApiError, Client, Config, InformerFactory
from minik8s.kubeclient.rest import ResourceClient

_NAMESPACE = "kube-system"
_STORAGE_NAMESPACE = "local-path-storage"
_PROVISIONER = "local-path-provisioner"
_RBAC = "rbac.authorization.k8s.io"
_PROXY_FILES = "/var/lib/kube-proxy"
_ACCOUNT_FILES = "/var/run/secrets/kubernetes.io/serviceaccount"
_DNS_PORTS = (("dns", "UDP", 53), ("dns-tcp", "TCP", 53), ("metrics", "TCP", 9153))
#: How long a start may stall before it names the missing pods in a log, too.
_QUIET_SECONDS = 5.0
_CONTROL_PLANE = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")


def objects(spec: Spec, proxy_flags: Flags) -> list[Object]:
    """Return the add-ons' objects. ``proxy_flags`` are those that a node's proxy has in an ordinary cluster."""
    proxy = _proxy(spec, proxy_flags) if _has_proxy_pods(spec) else []
    dns = _dns(spec) if addonpods.has_dns(spec) else []
    storage = _provisioner(spec) if addonpods.has_provisioner(spec) else []
    return [*proxy, *dns, *storage]


def _has_proxy_pods(spec: Spec) -> bool:
    return spec.has_kubeadm_layout and not spec.rootless


async def install(spec: Spec, home: Home, client: Client, progress: Progress) -> None:
    """Apply the add-ons. An object whose fields the administrator has changed is left as it is.

    So is one that exists and is refused: a policy engine's webhook fails after every start, until its pods are back.
    """
    refusals: dict[str, list[str]] = {}
    proxy_flags = plan.flags(spec, home)[f"proxy-{plan.control_plane(spec)}"] if _has_proxy_pods(spec) else {}
    for obj in objects(spec, proxy_flags):
        resource = client.resource(obj["apiVersion"], f"{obj['kind'].lower()}s")
        name = meta.name(obj)
        namespace = obj["metadata"].get("namespace")
        try:
            await resource.patch(
                name, obj, namespace, content_type="application/apply-patch+yaml", field_manager="mk8s"
            )
        except ApiError as error:
            title = f"{obj['kind']} {name}"
            if error.conflict:
                progress.note(f"{title} has your changes and is kept; to reset it, delete it and run up again")
            elif await _exists(resource, name, namespace):
                refusals.setdefault(error.message, []).append(title)
            else:
                raise ClusterError(f"cannot create {title}: {error}") from None
    for refusal, titles in refusals.items():
        progress.note(f"not applied, and kept unchanged: {', '.join(titles)}; {refusal}")


async def _exists(resource: ResourceClient, name: str, namespace: str | None) -> bool:
    try:
        await resource.get(name, namespace)
    except ApiError:
        return False
    return True


async def restart(spec: Spec, home: Home, progress: Progress) -> None:
    """Start a rolling update of the Deployments to this installation, as ``kubectl rollout restart`` does."""
    metadata = {"annotations": {"kubectl.kubernetes.io/restartedAt": datetime.now(UTC).isoformat()}}
    config = Config.load(str(home.own_kubeconfig))
    if spec.has_kubeadm_layout:
        config = config._replace(server=plan.api_url(spec))
    async with Client(config, user_agent="mk8s-upgrade") as client:
        if not spec.has_kubeadm_layout:  # their volumes name the installation's directories
            await install(spec, home, client, progress)
        deployments = client.resource("apps/v1", "deployments")
        for namespace, selector in ((_NAMESPACE, "k8s-app=kube-dns"), (_STORAGE_NAMESPACE, f"app={_PROVISIONER}")):
            for found in (await deployments.list(namespace, label_selector=selector))["items"]:
                await deployments.patch(meta.name(found), {"spec": {"template": {"metadata": metadata}}}, namespace)


def _wanted_pods(spec: Spec) -> set[str]:
    """Return the :func:`_role` of each pod without which the cluster is not usable."""
    wanted = set()
    if spec.has_kubeadm_layout:
        wanted |= {f"{name} on {plan.control_plane(spec)}" for name in _CONTROL_PLANE}
    if _has_proxy_pods(spec):
        wanted |= {f"kube-proxy on {node}" for node in spec.node_names}
    if not spec.has_own_cni:  # or they cannot start until the user has installed a network plugin
        deployments = {"kube-dns": addonpods.has_dns(spec), _PROVISIONER: addonpods.has_provisioner(spec)}
        wanted |= {role for role, exists in deployments.items() if exists}
    return wanted


async def await_pods(
    spec: Spec, client: Client, began: float, alive: set[str], deadline: Deadline, progress: Progress
) -> None:
    """Label the control-plane node, and wait until the static pods and a pod of each add-on are ready.

    A pod must have started since the Unix time ``began``, unless its kubelet is in ``alive``. Raises ClusterError.
    """
    control_plane = plan.control_plane(spec)
    nodes = client.resource("v1", "nodes")
    if spec.has_kubeadm_layout and plan.CONTROL_PLANE_LABEL not in meta.labels(await nodes.get(control_plane)):
        await nodes.patch(control_plane, {"metadata": {"labels": {plan.CONTROL_PLANE_LABEL: ""}}})
    wanted = _wanted_pods(spec)
    if not wanted:
        return

    informers = InformerFactory(client)
    sources = [informers.informer("v1", "pods", namespace=name) for name in (_NAMESPACE, _STORAGE_NAMESPACE)]
    changed = asyncio.Event()
    for source in sources:
        source.on_any(lambda _: changed.set())
    running = asyncio.create_task(informers.run())
    missing = wanted
    try:
        async with progress.spinning("waiting for the system pods"):
            while missing:
                if deadline.expired:
                    raise ClusterError(f"not ready in {_NAMESPACE} after {deadline}: {', '.join(sorted(missing))}")
                await wait.for_event(changed, 1.0)
                changed.clear()
                pods = [pod for source in sources for pod in source.list()]
                missing = wanted - {_role(pod) for pod in pods if _is_ready(pod, began, alive)}
                deadline.observe(*(wanted - missing))
                progress.update(f"waiting for {', '.join(sorted(missing))}", log=deadline.stalled > _QUIET_SECONDS)
    finally:
        running.cancel()
        await asyncio.gather(running, return_exceptions=True)
    progress.done(f"the pods in {_NAMESPACE} are ready")
    if spec.rootless and spec.has_kubeadm_layout:
        progress.note("without root there is no DaemonSet kube-proxy: the proxies run as processes, see mk8s status")


def _role(pod: Object) -> str:
    labels = meta.labels(pod)
    name = labels.get("k8s-app") or labels.get("component") or labels.get("app")
    return name if name in ("kube-dns", _PROVISIONER) else f"{name} on {pod['spec']['nodeName']}"


def _is_ready(pod: Object, began: float, alive: set[str]) -> bool:
    if not meta.condition_is_true(pod, "Ready"):
        return False
    if f"kubelet-{pod['spec']['nodeName']}" in alive:
        return True
    # After a resume, the stored status may still be that of the previous run.
    states = [status["state"].get("running") for status in pod["status"].get("containerStatuses", ())]
    return all(state and datetime.fromisoformat(state["startedAt"]).timestamp() >= int(began) for state in states)


def _proxy(spec: Spec, flags: Flags) -> list[Object]:
    labels = {"k8s-app": "kube-proxy"}
    per_node = ("hostname-override", "healthz-bind-address", "cluster-dns", "cluster-domain", "host-address")
    config = {name: value for name, value in flags.items() if name not in per_node}
    config["kubeconfig"] = f"{_PROXY_FILES}/kubeconfig.conf"
    # The address of the Service kubernetes works only once the proxy does.
    cluster = {"server": plan.api_url(spec), "certificate-authority": f"{_ACCOUNT_FILES}/ca.crt"}
    kubeconfig = {
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": "default",
        "clusters": [{"name": "default", "cluster": cluster}],
        "users": [{"name": "default", "user": {"tokenFile": f"{_ACCOUNT_FILES}/token"}}],
        "contexts": [{"name": "default", "context": {"cluster": "default", "user": "default"}}],
    }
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


def _dns(spec: Spec) -> list[Object]:
    labels = {"k8s-app": "kube-dns"}
    flags = {"cluster-dns": spec.dns_address, "cluster-domain": CLUSTER_DOMAIN, "host-address": spec.machine_address}
    pod = _deployed_pod(
        spec,
        "coredns",
        ["cluster-dns", *plan.arguments(flags)],
        "metrics",
        ports=[{"name": name, "protocol": protocol, "containerPort": port} for name, protocol, port in _DNS_PORTS],
        resources={"requests": {"cpu": "100m", "memory": "70Mi"}},
    )
    pod |= {"dnsPolicy": "Default", "serviceAccountName": "coredns", "priorityClassName": "system-cluster-critical"}
    if not spec.has_kubeadm_layout:
        pod |= {"dnsPolicy": "None", "dnsConfig": {"nameservers": [addonpods.NODE_RESOLVER]}}
    rules = [
        {"apiGroups": [""], "resources": ["services"], "verbs": ["list", "watch"]},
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


def _provisioner(spec: Spec) -> list[Object]:
    """Return the objects of the default StorageClass's provisioner: our controller manager, with that controller."""
    account = f"{_PROVISIONER}-service-account"
    port = 10257
    flags = {"controllers": addonpods.PROVISIONER, "leader-elect": "false", "bind-address": "0.0.0.0"}
    pod = _deployed_pod(spec, _PROVISIONER, [_PROVISIONER, *plan.arguments(flags | {"secure-port": str(port)})], port)
    pod["serviceAccountName"] = account
    role = f"minik8s:{_PROVISIONER}"
    rules = [{"apiGroups": [""], "resources": ["nodes"], "verbs": ["list", "watch"]}]
    roles = {role: role, f"{role}-volumes": "system:persistent-volume-provisioner"}
    roles[f"{role}-directories"] = "minik8s:local-volumes"
    return [
        # Its pod has hostPath volumes.
        _object("v1", "Namespace", _STORAGE_NAMESPACE, {"pod-security.kubernetes.io/enforce": "privileged"}),
        _object("v1", "ServiceAccount", account, namespace=_STORAGE_NAMESPACE),
        _object(f"{_RBAC}/v1", "ClusterRole", role) | {"rules": rules},
        *(_binding(name, bound, account, _STORAGE_NAMESPACE) for name, bound in roles.items()),
        _workload("Deployment", _PROVISIONER, {"app": _PROVISIONER}, pod, _STORAGE_NAMESPACE),
    ]


def _deployed_pod(spec: Spec, name: str, command: list[str], port: int | str, **container: object) -> Object:
    """Return the spec of a Deployment's pod. ``command`` is one of our programs, with health checks at ``port``."""
    container |= staticpods.probes({"port": port})
    container["readinessProbe"] = {"httpGet": {"port": port, "path": "/readyz"}, "timeoutSeconds": 5}
    if spec.has_kubeadm_layout:
        pod = staticpods.pod_spec(name, command, {}, env=_direct_api_access(spec), **container)
    else:
        pod = _pod_from_installation(name, command, container)
    tolerations = [
        {"key": "CriticalAddonsOnly", "operator": "Exists"},
        {"key": plan.CONTROL_PLANE_LABEL, "effect": "NoSchedule"},
        *({"key": key, "operator": "Exists"} for key in _own_taints(spec)),
    ]
    # As with kubeadm, where it is the only node when the pod is scheduled. A broken worker then spares the add-on.
    affinity = {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [_prefer_control_plane(spec)]}}
    return pod | {"tolerations": tolerations, "affinity": affinity}


def _pod_from_installation(name: str, command: list[str], container: dict[str, object]) -> Object:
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


def _own_taints(spec: Spec) -> list[str]:
    """Return the keys of the taints that the cluster file gives the control-plane node, which may be the only one."""
    flags = spec.settings.get("flags", {}).get(f"kubelet-{plan.control_plane(spec)}", ())
    lists = [flag.partition("=")[2] for flag in flags if flag.startswith("--register-with-taints=")]
    keys = {re.split("[=:]", taint)[0] for taints in lists for taint in taints.split(",")}
    return sorted(keys - {"", plan.CONTROL_PLANE_LABEL})


def _direct_api_access(spec: Spec) -> list[Object]:
    """Return the variables with which a pod need not wait for its node's proxy to reach the API server."""
    values = {"HOST": spec.node_address(plan.control_plane(spec)), "PORT": str(plan.API_PORT)}
    return [{"name": f"KUBERNETES_SERVICE_{name}", "value": value} for name, value in values.items()]


def _prefer_control_plane(spec: Spec) -> Object:
    is_that_node = {"key": "metadata.name", "operator": "In", "values": [plan.control_plane(spec)]}
    return {"weight": 100, "preference": {"matchFields": [is_that_node]}}


def _field_variable(name: str, field: str) -> Object:
    return {"name": name, "valueFrom": {"fieldRef": {"apiVersion": "v1", "fieldPath": field}}}


def _object(
    api_version: str, kind: str, name: str, labels: dict[str, str] | None = None, namespace: str = _NAMESPACE
) -> Object:
    is_namespaced = not kind.startswith("Cluster") and kind != "Namespace"
    metadata: Object = {"name": name, "namespace": namespace} if is_namespaced else {"name": name}
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata | ({"labels": labels} if labels else {})}


def _binding(name: str, role: str, account: str, namespace: str = _NAMESPACE) -> Object:
    return _object(f"{_RBAC}/v1", "ClusterRoleBinding", name) | {
        "roleRef": {"apiGroup": _RBAC, "kind": "ClusterRole", "name": role},
        "subjects": [{"kind": "ServiceAccount", "name": account, "namespace": namespace}],
    }


def _workload(kind: str, name: str, labels: dict[str, str], pod: Object, namespace: str = _NAMESPACE) -> Object:
    spec = {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}}
    return _object("apps/v1", kind, name, labels, namespace) | {"spec": spec}
