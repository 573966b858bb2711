"""The PodResizeValidator plugin: refuses a resize that the pod's node could never grant."""

from typing import override

from minik8s.api import podresources
from minik8s.apimachinery import meta, quantity, v1
from minik8s.apimachinery.errors import StatusError, quote
from minik8s.apiserver.admission.chain import Attributes, Plugin
from minik8s.apiserver.admission.lister import Lister

_INIT_RESIZE = "InPlacePodVerticalScalingInitContainers"


class PodResizeValidator(Plugin):
    resources = frozenset({"pods"})
    handles = frozenset({"UPDATE"})

    def __init__(self, nodes: Lister[v1.Node]) -> None:
        self._nodes = nodes

    @override
    async def validate(self, attributes: Attributes[v1.Pod]) -> None:
        pod = attributes.obj
        if attributes.subresource != "resize" or attributes.resource.group or pod is None or attributes.old is None:
            return
        name = pod["spec"].get("nodeName")
        if not name or pod["metadata"].get("generation") == attributes.old["metadata"].get("generation"):
            return
        node = self._nodes.get(name)
        if node is None:
            raise attributes.forbidden(f"node {quote(name)} not found")
        declared = (node.get("status") or {}).get("declaredFeatures") or ()
        if _INIT_RESIZE not in declared and _init_resources(pod) != _init_resources(attributes.old):
            raise attributes.forbidden(
                f"node {quote(name)} does not declare the feature {_INIT_RESIZE}; recreate the pod instead"
            )
        system = meta.labels(node).get("kubernetes.io/os", "linux")
        if system != "linux":
            why = f"pod resize is only supported on linux nodes, node {quote(name)} is {quote(system)}"
            raise _refusal(attributes, why, "UnsupportedPlatform")
        if shortages := _shortages(pod, node):
            why = f"node didn't have enough allocatable resources: {'; '.join(shortages)}"
            raise _refusal(attributes, why, "NodeCapacity")


def _init_resources(pod: v1.Pod) -> list[v1.ResourceRequirements]:
    """Return the resources of the init containers that are not sidecars."""
    containers = pod["spec"].get("initContainers") or ()
    return [container.get("resources") or {} for container in containers if not podresources.is_sidecar(container)]


def _shortages(pod: v1.Pod, node: v1.Node) -> list[str]:
    """Describe each request of the pod that exceeds all that the node can allocate, in millicores or bytes."""
    requests = podresources.pod_requests(pod)
    shortages = []
    for name in ("cpu", "memory"):
        allocatable = quantity.parse(((node.get("status") or {}).get("allocatable") or {}).get(name, "0"))
        if name in requests and requests[name] > allocatable:
            wanted, most = (q.milli_value if name == "cpu" else q.value for q in (requests[name], allocatable))
            shortages.append(f"{name}, requested: {wanted}, allocatable: {most}")
    return shortages


def _refusal(attributes: Attributes[v1.Pod], why: str, cause: str) -> StatusError:
    """Return the 403, with the cause by which an autoscaler knows that it must recreate the pod."""
    error = attributes.forbidden(why)
    error.details = {**(error.details or {}), "causes": [{"reason": cause}]}
    return error
