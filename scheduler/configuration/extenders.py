"""Scheduler extenders: HTTP services that filter nodes, score them, or bind pods. Upstream:
``pkg/scheduler/extender.go``.

Before a pod that an extender manages is scheduled, the extenders are called with its feasible nodes. A plugin then
applies their :class:`ExtenderResult` in the scheduling cycle. As upstream, they are called for one pod at a time;
pods that need no extender are scheduled meanwhile.

The JSON is ``k8s.io/kube-scheduler/extender/v1``, with Go's field names; response keys are case-insensitive, as in
Go.
"""

import asyncio
import logging
from collections.abc import AsyncIterator, Container, Sequence
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, TypeVar

from pydantic import BaseModel, ValidationError

from minik8s.apimachinery.meta import Object
from minik8s.kubeclient import ApiError, Client, Config, TransportError
from minik8s.scheduler.algorithm import Algorithm
from minik8s.scheduler.binding import PodWriter
from minik8s.scheduler.configuration import schema
from minik8s.scheduler.event import ClusterEvent
from minik8s.scheduler.framework import MAX_SCORE, ClusterView, NodeFilter, NodeScore, Plugin, Rejection
from minik8s.scheduler.node import NodeInfo
from minik8s.scheduler.pod import PodInfo

log = logging.getLogger(__name__)

_NAME = "Extenders"
_HIGHEST = 10  # of an extender's scores


class ExtenderError(TransportError):
    """An extender is unreachable, or its response is invalid or reports an error."""


@dataclass
class ExtenderResult:
    """The combined result of all extenders for one pod.

    - ``allowed``: the names of the nodes that passed every extender's filter.
    - ``refused``: the reason for each rejected node, by name.
    - ``scores``: the sum of the weighted scores, by node name.
    - ``error``: the failure of a non-ignorable extender, if any; the pod must then be retried.
    """

    allowed: set[str] = field(default_factory=set)
    refused: dict[str, str] = field(default_factory=dict)
    scores: dict[str, int] = field(default_factory=dict)
    error: ExtenderError | None = None


class ExtenderPlugin(Plugin):
    """A plugin that applies the extenders' filter and score results to the pods being scheduled."""

    name = _NAME
    local = False
    events = (
        ClusterEvent.NODE_ADD
        | ClusterEvent.NODE_ALLOCATABLE
        | ClusterEvent.NODE_LABELS
        | ClusterEvent.NODE_TAINTS
        | ClusterEvent.FREED
        | ClusterEvent.OWN_CHANGE
    )

    def __init__(self) -> None:
        self.opinions: dict[str, ExtenderResult] = {}

    def narrow(self, pod: PodInfo) -> set[str] | Rejection | None:
        opinion = self.opinions.get(pod.uid)
        if opinion is None:
            return None
        if opinion.error is not None:
            raise opinion.error
        return opinion.allowed or None

    def filter(self, pod: PodInfo, cluster: ClusterView) -> NodeFilter | None:
        opinion = self.opinions.get(pod.uid)
        if opinion is None or not opinion.refused:
            return None
        refused = opinion.refused

        def check(node: NodeInfo) -> Rejection | None:
            reason = refused.get(node.name)
            return None if reason is None else Rejection(_NAME, reason, resolvable=False)

        return check

    def score(self, pod: PodInfo, cluster: ClusterView, feasible: Sequence[NodeInfo]) -> NodeScore | None:
        opinion = self.opinions.get(pod.uid)
        if opinion is None or not opinion.scores:
            return None
        scores = opinion.scores
        return lambda node: scores.get(node.name, 0)

    @staticmethod
    def normalize(scores: Sequence[float]) -> list[int]:
        """Return the scores unchanged: they are already weighted and have no upper bound."""
        return list(map(int, scores))


# --- responses


class _Response(BaseModel):
    error: str | None = None


class _FilterResult(_Response):
    nodes: dict[str, Any] | None = None
    nodenames: list[str] | None = None
    failednodes: dict[str, str] | None = None
    failedandunresolvablenodes: dict[str, str] | None = None

    def kept(self, asked: Container[str]) -> set[str]:
        if self.nodenames is not None:
            kept = set(self.nodenames)
        else:
            kept = {one.metadata.name for one in _read(_Nodes, self.nodes or {}).items or ()}
        for name in kept:
            if name not in asked:
                raise ExtenderError(
                    f"an extender claims a filtered node {name!r} which is not found in the input node list"
                )
        return kept

    def reason(self, name: str) -> str:
        told = (self.failednodes or {}) | (self.failedandunresolvablenodes or {})
        return told.get(name) or "node(s) were refused by an extender"


class _Metadata(BaseModel):
    name: str


class _Node(BaseModel):
    metadata: _Metadata


class _Nodes(_Response):
    items: list[_Node] | None = None


class _Score(_Response):
    host: str
    score: int


_T = TypeVar("_T", bound=_Response)


def _read(model: type[_T], answer: Any) -> _T:
    """Validate an extender response. Raises ExtenderError if it is malformed or reports an error."""
    keyed = {str(key).lower(): value for key, value in answer.items()} if isinstance(answer, dict) else answer
    try:
        found = model.model_validate(keyed)
    except ValidationError as error:
        first = error.errors()[0]
        place = ".".join(map(str, first["loc"]))
        raise ExtenderError(f"malformed extender response: {place}: {first['msg']}") from None
    if found.error:
        raise ExtenderError(found.error)
    return found


# --- calls


class HTTPExtender:
    def __init__(self, about: schema.Extender) -> None:
        self.about = about
        tls = about.tlsConfig
        self._managed = {resource.name for resource in about.managedResources}
        config = Config(
            about.urlPrefix.rstrip("/"),
            ca=_content(tls.caFile),
            cert=_content(tls.certFile),
            key=_content(tls.keyFile or tls.certFile),
            tls_server_name=tls.serverName,
            insecure_skip_tls_verify=tls.insecure or (about.enableHTTPS and not tls.caFile),
        )
        self.client = Client(config, user_agent="kube-scheduler", timeout=about.httpTimeout)

    def cares_for(self, pod: PodInfo) -> bool:
        if not self._managed:
            return True
        for container in (*pod.spec["containers"], *(pod.spec.get("initContainers") or ())):
            resources = container.get("resources") or {}
            if any(not self._managed.isdisjoint(resources.get(part) or ()) for part in ("requests", "limits")):
                return True
        return False

    async def ask(self, pod: PodInfo, nodes: dict[str, Object], opinion: ExtenderResult) -> None:
        """Call the filter and prioritize verbs for ``nodes``, and merge the results into ``opinion``. Raises
        ExtenderError.
        """
        about = self.about
        if about.filterVerb:
            answer = _read(_FilterResult, await self._send(about.filterVerb, self._arguments(pod, nodes)))
            kept = answer.kept(nodes)
            opinion.allowed &= kept
            opinion.refused |= {name: answer.reason(name) for name in nodes.keys() - kept}
        if about.prioritizeVerb and opinion.allowed:
            question = self._arguments(pod, {name: nodes[name] for name in sorted(opinion.allowed)})
            try:
                self._add_scores(await self._send(about.prioritizeVerb, question), opinion)
            except ExtenderError as error:  # a failure to score is not fatal
                log.warning("%s: %s", pod.key, error)

    def _arguments(self, pod: PodInfo, nodes: dict[str, Object]) -> Object:
        if self.about.nodeCacheCapable:
            return {"Pod": pod.pod, "Nodes": None, "NodeNames": list(nodes)}
        return {"Pod": pod.pod, "Nodes": {"metadata": {}, "items": list(nodes.values())}, "NodeNames": None}

    def _add_scores(self, answer: Any, opinion: ExtenderResult) -> None:
        factor = self.about.weight * (MAX_SCORE // _HIGHEST)
        for one in [_read(_Score, found) for found in (answer if isinstance(answer, list) else ())]:
            opinion.scores[one.host] = opinion.scores.get(one.host, 0) + factor * one.score

    async def bind(self, pod: PodInfo, node_name: str) -> None:
        binding = {"PodName": pod.name, "PodNamespace": pod.namespace, "PodUID": pod.uid, "Node": node_name}
        _read(_Response, await self._send(self.about.bindVerb, binding))

    async def _send(self, verb: str, body: Object) -> Any:
        where = f"extender {self.about.urlPrefix.rstrip('/')}/{verb}"
        try:
            async with asyncio.timeout(self.about.httpTimeout):
                return await self.client.json("POST", f"/{verb}", body=body)
        except TimeoutError:
            raise ExtenderError(f"{where}: no answer within {self.about.httpTimeout:g} s") from None
        except (ApiError, TransportError, ValueError) as error:
            raise ExtenderError(f"{where}: {error or type(error).__name__}") from None


def _content(file: Path | None) -> bytes:
    return file.read_bytes() if file is not None else b""


def _feasible(pod: PodInfo, algorithm: Algorithm) -> dict[str, Object]:
    try:
        return {info.name: info.node for info in algorithm.feasible(pod) if info.node is not None}
    except Exception:  # the scheduling cycle that follows hits the same error and reports it
        return {}


async def _call_extenders(
    pod: PodInfo, nodes: dict[str, Object], extenders: Sequence[HTTPExtender], opinion: ExtenderResult
) -> None:
    opinion.allowed = set(nodes)
    for extender in extenders:
        if not opinion.allowed:
            break
        try:
            await extender.ask(pod, {name: node for name, node in nodes.items() if name in opinion.allowed}, opinion)
        except ExtenderError as error:
            if not extender.about.ignorable:
                opinion.error = error
                break
            log.warning("%s: skipping ignorable extender: %s", pod.key, error)


class Extenders:
    """All configured extenders, in the file's order. ``plugin`` must be added to every profile."""

    def __init__(self, configured: Sequence[schema.Extender]) -> None:
        self.plugin = ExtenderPlugin()
        self._extenders = [HTTPExtender(one) for one in configured]

    def consult(self, pod: PodInfo, algorithm: Algorithm) -> AbstractAsyncContextManager[None] | None:
        """Return an async context manager that calls the extenders for the pod on entry, and makes their results
        available to ``plugin`` until exit. Return None if no filtering or scoring extender manages the pod.
        """
        caring = [
            one for one in self._extenders if (one.about.filterVerb or one.about.prioritizeVerb) and one.cares_for(pod)
        ]
        return self._extender_result(pod, algorithm, caring) if caring else None

    @asynccontextmanager
    async def _extender_result(
        self, pod: PodInfo, algorithm: Algorithm, extenders: list[HTTPExtender]
    ) -> AsyncIterator[None]:
        opinion = ExtenderResult()
        self.plugin.opinions[pod.uid] = opinion
        try:
            # Retry if all nodes were rejected but others have become feasible meanwhile.
            while opinion.error is None and not opinion.allowed and (nodes := _feasible(pod, algorithm)):
                await _call_extenders(pod, nodes, extenders, opinion)
            yield
        finally:
            del self.plugin.opinions[pod.uid]

    def binder(self, pod: PodInfo) -> HTTPExtender | None:
        return next((one for one in self._extenders if one.about.bindVerb and one.cares_for(pod)), None)


class ExtendedWriter(PodWriter):
    """A PodWriter that delegates binding to an extender with a ``bindVerb``."""

    def __init__(self, client: Client, scheduler_name: str, extenders: Extenders) -> None:
        super().__init__(client, scheduler_name)
        self._extenders = extenders

    async def bind(self, pod: PodInfo, node_name: str) -> None:
        binder = self._extenders.binder(pod)
        await (binder.bind(pod, node_name) if binder is not None else super().bind(pod, node_name))
