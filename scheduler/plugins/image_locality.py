"""The ImageLocality plugin: prefers nodes that already have the pod's images, weighted by image size."""

from collections.abc import Sequence
from typing import override

from minik8s.scheduler.framework.interface import MAX_SCORE, ClusterView, NodeScore, Plugin
from minik8s.scheduler.framework.node import NodeInfo
from minik8s.scheduler.framework.pod import PodInfo

_MIB = 1024 * 1024
_MINIMUM = 23 * _MIB
_MAXIMUM_PER_CONTAINER = 1000 * _MIB


def normalized_image(name: str) -> str:
    """Return the image name with ``:latest`` appended if it has no tag, as nodes report it."""
    return name if name.rfind(":") > name.rfind("/") else f"{name}:latest"


class ImageLocality(Plugin):
    name = "ImageLocality"
    local = True  # cached: it must read no more of the pod than PodInfo.shape holds

    @override
    def score(self, pod: PodInfo, cluster: ClusterView, feasible: Sequence[NodeInfo]) -> NodeScore | None:
        containers = [*(pod.spec.get("initContainers") or ()), *(pod.spec.get("containers") or ())]
        images = [container.get("image") for container in containers]
        images += [volume["image"].get("reference") for volume in pod.spec.get("volumes") or () if "image" in volume]
        names = [normalized_image(image) for image in images if image]
        node_count = len(cluster.nodes)
        # An image counts by the share of nodes that have it, or everything would go to the one node that has it.
        spread = [(name, count / node_count) for name in names if node_count and (count := cluster.image_nodes(name))]
        if not spread:
            return None
        maximum = _MAXIMUM_PER_CONTAINER * len(containers)

        def locality(node: NodeInfo) -> float:
            size = sum(int(node.images.get(name, 0) * share) for name, share in spread)
            size = min(max(size, _MINIMUM), maximum)
            return MAX_SCORE * (size - _MINIMUM) // (maximum - _MINIMUM)

        return locality
