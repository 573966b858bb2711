"""The scheduling plugin interface. Upstream: ``pkg/scheduler/framework``.

For a pod, ``filter`` returns a function that rejects unsuitable nodes (PreFilter and Filter), and ``score`` a
function that rates a node, 0 to 100 after normalization (PreScore and Score). Both return None to be skipped.

By default a plugin runs for every pod, and a pod that it rejected is retried after any change to that pod, a bound
pod or a node. ``local``, ``events`` and ``hint`` opt in to shortcuts. A plugin must not modify what it is given.
"""

import inspect
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, Protocol, override

from minik8s.scheduler.framework.event import ClusterEvent
from minik8s.scheduler.framework.node import NodeInfo
from minik8s.scheduler.framework.pod import PodInfo
from minik8s.scheduler.pod_counter import ChangingCluster

MAX_SCORE = 100


class Rejection:
    """A filter plugin's reasons for rejecting a node. ``resolvable`` means that preemption could help.

    ``fatal`` means that the pod's request is at fault, so the pod gets no other node either.
    """

    __slots__ = ("fatal", "plugin", "reasons", "resolvable")

    def __init__(self, plugin: str, *reasons: str, resolvable: bool, fatal: bool = False) -> None:
        self.plugin = plugin
        self.reasons = reasons
        self.resolvable = resolvable
        self.fatal = fatal

    @override
    def __repr__(self) -> str:
        return f"Rejection({self.plugin}: {', '.join(self.reasons)})"


type NodeFilter = Callable[[NodeInfo], Rejection | None]
type NodeScore = Callable[[NodeInfo], float]


class ClusterView(Protocol):
    """The read-only cluster state that plugins see: the scheduler cache, or a dry-run view with one node replaced."""

    @property
    def nodes(self) -> Sequence[NodeInfo]: ...

    # Counts of nodes that hold pods with (anti-)affinity; at zero, plugins skip the search.
    @property
    def affinity_nodes(self) -> int: ...
    @property
    def anti_affinity_nodes(self) -> int: ...

    @property
    def namespace_labels(self) -> Mapping[str, Mapping[str, str]]: ...

    def get(self, name: str) -> NodeInfo | None: ...

    @property
    def live_cache(self) -> ChangingCluster | None:
        """The scheduler cache from which `PodCounter` updates its pod counts incrementally.

        None in a dry run, where pods must be counted directly.
        """

    def image_nodes(self, image: str) -> int:
        """Return the number of nodes that have the container image."""


class Plugin:
    """Base class of scheduling plugins.

    - ``local``: caches its results for each node, and reuses them for similar pods. Set it only if they depend on
      nothing but the fields in ``PodInfo.shape`` and that node's name, labels, taints, resources, ports and images.
      A subclass does not inherit it.
    - ``weight``: multiplies its score.
    - ``events``: the cluster events after which a pod that it rejected may be schedulable.
    """

    name: str
    local: bool = False
    weight: int = 1
    events: ClusterEvent = ~ClusterEvent(0)  # all of them

    @override
    def __init_subclass__(cls) -> None:
        super().__init_subclass__()
        cls.local = vars(cls).get("local", False)
        normalize = cls.normalize
        if inspect.isfunction(normalize) and _takes_only_scores(normalize):
            cls.normalize = staticmethod(normalize)  # Python would pass it the plugin as well

    def narrow(self, pod: PodInfo) -> set[str] | Rejection | None:
        """Restrict the nodes to filter, like upstream's PreFilterResult.

        Return node names, a rejection of all nodes, or None for no restriction.
        """
        return None

    def filter(self, pod: PodInfo, cluster: ClusterView) -> NodeFilter | None:
        return None

    def score(self, pod: PodInfo, cluster: ClusterView, feasible: Sequence[NodeInfo]) -> NodeScore | None:
        """Return a function that scores a node for this pod, or None to skip scoring.

        ``feasible`` are the nodes that passed filtering. It is empty if the plugin sets ``local``, because such
        scores are cached per node.
        """
        return None

    #: Turns raw scores of all feasible nodes into 0 to 100; None when ``score`` already gives those. Assign a function
    #: such as :func:`proportional`, or define a method. It is not called if all raw scores are equal.
    normalize: Callable[[Sequence[float]], list[int]] | None = None

    def hint(self, event: ClusterEvent, pod: PodInfo, old: Any, new: Any) -> bool:
        """Return whether this event could make the rejected pod schedulable (a QueueingHint).

        ``old`` and ``new`` are the changed object's states.
        """
        return True


def _takes_only_scores(function: Callable[..., object]) -> bool:
    """Return whether a function needs one argument, the scores. A method also needs ``self``."""
    parameters = inspect.signature(function).parameters.values()
    required = [each for each in parameters if each.default is each.empty and each.kind is not each.VAR_KEYWORD]
    return len(required) == 1 and required[0].kind is not required[0].VAR_POSITIONAL


def proportional(scores: Sequence[float]) -> list[int]:
    """Normalize scores: the best gets 100, the others in proportion."""
    best = max(scores, default=0)
    return [int(MAX_SCORE * score // best) for score in scores] if best else [int(score) for score in scores]


def proportional_reversed(scores: Sequence[float]) -> list[int]:
    """Normalize scores in reverse, so that lower is better: a raw score of 0 gets 100, and the highest gets 0."""
    best = max(scores, default=0)
    return [MAX_SCORE - int(MAX_SCORE * score // best) for score in scores] if best else [MAX_SCORE] * len(scores)


def first_rejection(filters: Iterable[NodeFilter], node: NodeInfo) -> Rejection | None:
    for node_filter in filters:
        rejection = node_filter(node)
        if rejection is not None:
            return rejection
    return None
