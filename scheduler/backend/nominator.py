"""Tracks pods nominated to a node after preemption; their room is reserved against pods of equal or lower priority."""

from minik8s.scheduler.framework.pod import PodInfo


class Nominator:
    """The nominated pods, indexed by node and by uid."""

    def __init__(self) -> None:
        self._nodes: dict[str, dict[str, PodInfo]] = {}
        self._node_by_uid: dict[str, str] = {}

    def nominate(self, pod: PodInfo, node_name: str) -> None:
        self.withdraw(pod.uid)
        self._nodes.setdefault(node_name, {})[pod.uid] = pod
        self._node_by_uid[pod.uid] = node_name

    def withdraw(self, uid: str) -> None:
        name = self._node_by_uid.pop(uid, None)
        if name is not None:
            pods = self._nodes[name]
            del pods[uid]
            if not pods:
                del self._nodes[name]

    def node_of(self, uid: str) -> str:
        """Return the pod's nominated node, or an empty string if it has none."""
        return self._node_by_uid.get(uid, "")

    def on(self, node_name: str) -> list[PodInfo]:
        return list(self._nodes.get(node_name, {}).values())

    @property
    def nodes(self) -> dict[str, dict[str, PodInfo]]:
        """Nominated pods by node name and uid; almost always empty."""
        return self._nodes
