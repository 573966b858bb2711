"""Ends a pod's nomination, and offers the room that it reserved to other pods."""

from minik8s.scheduler.backend.nominator import Nominator
from minik8s.scheduler.backend.queue import SchedulingQueue
from minik8s.scheduler.framework.event import ClusterEvent


def end_nomination(nominator: Nominator, queue: SchedulingQueue, uid: str, node_name: str = "") -> None:
    """Withdraw the nomination of the pod with this uid, if it has one. ``node_name`` is the node that the pod got."""
    nominated = nominator.node_of(uid)
    if not nominated:
        return
    pod = nominator.nodes[nominated][uid]
    nominator.withdraw(uid)
    if nominated != node_name:
        queue.move(ClusterEvent.POD_DELETE, pod, None)
