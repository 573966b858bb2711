"""Installs, awaits and restarts the add-ons that run in pods. :mod:`.manifests` has their objects."""

import asyncio
from datetime import UTC, datetime
from functools import partial
from typing import override

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.cluster import ClusterError
from minik8s.cluster.deadline import Deadline
from minik8s.cluster.planning import addonpods
from minik8s.cluster.planning import kubeadm as plan
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.kubeadm import manifests, programs
from minik8s.cluster.providers.kubeadm.manifests import NAMESPACE, PROVISIONER, STORAGE_NAMESPACE, PodBuilder
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Rootless
from minik8s.kubeclient import ApiError, Client, Config, InformerFactory
from minik8s.kubeclient.rest import ResourceClient
from minik8s.util import wait

#: How long a start may stall before it names the missing pods in a log, too.
_QUIET_SECONDS = 5.0
_CONTROL_PLANE = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")
_FORMER_CLUSTER_DNS = "minik8s.proxy._clusterdns"  # stored by <= 0.7.0


class Addons:
    """The Deployments of DNS and the volume provisioner, on nodes that share the machine's files."""

    def __init__(self, spec: Spec, home: Home) -> None:
        self.spec = spec
        self.home = home

    def objects(self) -> list[Object]:
        resolver = {"dnsPolicy": "None", "dnsConfig": {"nameservers": [addonpods.NODE_RESOLVER]}}
        return self._deployments(manifests.pod_from_installation, resolver)

    def _deployments(self, build: PodBuilder, resolver: Object) -> list[Object]:
        dns = manifests.dns(self.spec, build, resolver) if addonpods.has_dns(self.spec) else []
        storage = manifests.provisioner(self.spec, build) if addonpods.has_provisioner(self.spec) else []
        return [*dns, *storage]

    def wanted_pods(self) -> set[str]:
        """Return the :func:`_role` of each pod without which the cluster is not usable."""
        if self.spec.has_own_cni:  # they cannot start until the user has installed a network plugin
            return set()
        deployments = {"kube-dns": addonpods.has_dns(self.spec), PROVISIONER: addonpods.has_provisioner(self.spec)}
        return {role for role, exists in deployments.items() if exists}

    async def await_pods(
        self, client: Client, began: float, alive: set[str], deadline: Deadline, progress: Progress
    ) -> None:
        """Implement ``Lifecycle.await_addons``. ``began`` is a Unix time."""
        if wanted := self.wanted_pods():
            await _await_ready(wanted, client, began, alive, deadline, progress)

    async def restart(self, progress: Progress) -> None:
        """Start a rolling update of the Deployments to this installation."""
        async with Client(Config.load(str(self.home.own_kubeconfig)), user_agent="mk8s-upgrade") as client:
            await install(self.objects(), client, progress)  # their volumes name the installation's directories
            await _rollout_restart(client)


class KubeadmAddons(Addons):
    """The same on nodes with files of their own, with the proxy's DaemonSet. The static pods are awaited too."""

    @override
    def objects(self) -> list[Object]:
        spec = self.spec
        deployments = self._deployments(partial(manifests.pod_from_node, spec), {"dnsPolicy": "Default"})
        if isinstance(spec.network, Rootless):
            return deployments
        return manifests.proxy(spec, plan.flags(spec, self.home)[f"proxy-{plan.control_plane(spec)}"]) + deployments

    @override
    def wanted_pods(self) -> set[str]:
        static = {f"{name} on {plan.control_plane(self.spec)}" for name in _CONTROL_PLANE}
        nodes = [] if isinstance(self.spec.network, Rootless) else self.spec.node_names
        proxies = {f"kube-proxy on {node}" for node in nodes}
        return static | proxies | super().wanted_pods()

    @override
    async def await_pods(
        self, client: Client, began: float, alive: set[str], deadline: Deadline, progress: Progress
    ) -> None:
        control_plane = plan.control_plane(self.spec)
        nodes = client.resource("v1", "nodes")
        if plan.CONTROL_PLANE_LABEL not in meta.labels(await nodes.get(control_plane)):
            await nodes.patch(control_plane, {"metadata": {"labels": {plan.CONTROL_PLANE_LABEL: ""}}})
        await super().await_pods(client, began, alive, deadline, progress)
        if isinstance(self.spec.network, Rootless):
            progress.note(
                "without root there is no DaemonSet kube-proxy: the proxies run as processes, see mk8s status"
            )

    @override
    async def restart(self, progress: Progress) -> None:
        config = Config.load(str(self.home.own_kubeconfig))._replace(server=plan.api_url(self.spec))
        async with Client(config, user_agent="mk8s-upgrade") as client:
            await install([obj for obj in self.objects() if obj["kind"] == "ClusterRole"], client, progress)
            await _rollout_restart(client)


async def install(objects: list[Object], client: Client, progress: Progress) -> None:
    """Apply the add-ons. An object whose fields the administrator has changed is left as it is.

    So is one that exists and is refused: a policy engine's webhook fails after every start, until its pods are back.
    """
    refusals: dict[str, list[str]] = {}
    for obj in objects:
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
                await _follow_renamed_program(resource, obj)
                progress.note(f"{title} has your changes and is kept; to reset it, delete it and run up again")
            elif await _exists(resource, name, namespace):
                refusals.setdefault(error.message, []).append(title)
            else:
                raise ClusterError(f"cannot create {title}: {error}") from None
    for refusal, titles in refusals.items():
        progress.note(f"not applied, and kept unchanged: {', '.join(titles)}; {refusal}")


async def _follow_renamed_program(resource: ResourceClient, obj: Object) -> None:
    """Give DNS its module's present name, in a Deployment that is otherwise kept as the administrator left it."""
    if obj["kind"] != "Deployment":
        return
    name = meta.name(obj)
    namespace = meta.namespace(obj)
    containers = (await resource.get(name, namespace))["spec"]["template"]["spec"]["containers"]
    for container in containers:
        command = container.get("command", [])
        renamed = [word.replace(f"-m {_FORMER_CLUSTER_DNS} ", f"-m {programs.CLUSTER_DNS} ") for word in command]
        if renamed != command:
            pod = {"containers": [{"name": container["name"], "command": renamed}]}
            patch = {"spec": {"template": {"spec": pod}}}
            await resource.patch(name, patch, namespace, content_type="application/strategic-merge-patch+json")


async def _exists(resource: ResourceClient, name: str, namespace: str | None) -> bool:
    try:
        await resource.get(name, namespace)
    except ApiError:
        return False
    return True


async def _rollout_restart(client: Client) -> None:
    metadata = {"annotations": {"kubectl.kubernetes.io/restartedAt": datetime.now(UTC).isoformat()}}
    deployments = client.resource("apps/v1", "deployments")
    for namespace, selector in ((NAMESPACE, "k8s-app=kube-dns"), (STORAGE_NAMESPACE, f"app={PROVISIONER}")):
        for found in (await deployments.list(namespace, label_selector=selector))["items"]:
            await deployments.patch(meta.name(found), {"spec": {"template": {"metadata": metadata}}}, namespace)


async def _await_ready(
    wanted: set[str], client: Client, began: float, alive: set[str], deadline: Deadline, progress: Progress
) -> None:
    informers = InformerFactory(client)
    sources = [informers.informer("v1", "pods", namespace=name) for name in (NAMESPACE, STORAGE_NAMESPACE)]
    changed = asyncio.Event()
    for source in sources:
        source.on_any(lambda _: changed.set())
    running = asyncio.create_task(informers.run())
    missing = wanted
    try:
        async with progress.spinning("waiting for the system pods"):
            while missing:
                if deadline.expired:
                    raise ClusterError(f"not ready in {NAMESPACE} after {deadline}: {', '.join(sorted(missing))}")
                await wait.for_event(changed, 1.0)
                changed.clear()
                pods = [pod for source in sources for pod in source.list()]
                missing = wanted - {_role(pod) for pod in pods if _is_ready(pod, began, alive)}
                deadline.observe(*(wanted - missing))
                progress.update(f"waiting for {', '.join(sorted(missing))}", log=deadline.stalled > _QUIET_SECONDS)
    finally:
        running.cancel()
        await asyncio.gather(running, return_exceptions=True)
    progress.done(f"the pods in {NAMESPACE} are ready")


def _role(pod: Object) -> str:
    labels = meta.labels(pod)
    name = labels.get("k8s-app") or labels.get("component") or labels.get("app")
    return name if name in ("kube-dns", PROVISIONER) else f"{name} on {pod['spec']['nodeName']}"


def _is_ready(pod: Object, began: float, alive: set[str]) -> bool:
    if not meta.condition_is_true(pod, "Ready"):
        return False
    if f"kubelet-{pod['spec']['nodeName']}" in alive:
        return True
    # After a resume, the stored status may still be that of the previous run.
    states = [status["state"].get("running") for status in pod["status"].get("containerStatuses", ())]
    return all(state and meta.parse_time(state["startedAt"]) >= int(began) for state in states)
