"""Finds the add-ons that run in pods and cannot start. The supervisor reports those that are its processes."""

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.cluster.planning import addonpods
from minik8s.cluster.state.spec import Spec
from minik8s.kubeclient import Client

#: The reasons of a waiting container that report no failure.
_STARTING = ("ContainerCreating", "PodInitializing")


async def problems(spec: Spec, client: Client) -> list[str]:
    """Describe each add-on that has a failing pod, and no ready one."""
    selectors: dict[str, tuple[str | None, str]] = {}
    if addonpods.has_dns(spec):
        selectors["dns"] = ("kube-system", "k8s-app=kube-dns")
    if addonpods.has_provisioner(spec):
        selectors["storage"] = (None, f"app={addonpods.PROVISIONER}")
    found = []
    for name, (namespace, selector) in selectors.items():
        pods = (await client.resource("v1", "pods").list(namespace, label_selector=selector))["items"]
        failing = list(filter(_failure, pods))
        if failing and not any(meta.condition_is_true(pod, "Ready") for pod in pods):
            pod = failing[0]
            advice = f"mk8s why pod/{meta.name(pod)} -n {meta.namespace(pod)}"
            found.append(f"the add-on {name} cannot start ({_failure(pod)}); see: {advice}")
    return found


def _failure(pod: Object) -> str:
    """Return why a container of a pod waits for another attempt; empty if none does."""
    for status in pod.get("status", {}).get("containerStatuses") or ():
        reason = status.get("state", {}).get("waiting", {}).get("reason")
        if reason and reason not in _STARTING:
            return str(reason)
    return ""
