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
from typing import Any, override

from pydantic import BaseModel, ValidationError

from minik8s.apimachinery.meta import Object
from minik8s.kubeclient import ApiError, Client, Config, TransportError
from minik8s.scheduler.algorithm import Algorithm
from minik8s.scheduler.binding import PodWriter
from minik8s.scheduler.configuration import schema
from minik8s.scheduler.framework.event import ClusterEvent
from minik8s.scheduler.framework.interface import MAX_SCORE, ClusterView, NodeFilter, NodeScore, Plugin, Rejection
from minik8s.scheduler.framework.node import NodeInfo
from minik8s.scheduler.framework.pod import PodInfo
from minik8s.util.errors import error_text

log = logging.getLogger(__name__)

_NAME = "Extenders"
_MAX_EXTENDER_SCORE = 10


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
    events = (
        ClusterEvent.NODE_ADD
        | ClusterEvent.NODE_ALLOCATABLE
        | ClusterEvent.NODE_LABELS
        | ClusterEvent.NODE_TAINTS
        | ClusterEvent.FREED
        | ClusterEvent.OWN_CHANGE
    )

    def __init__(self) -> None:
        self.results: dict[str, ExtenderResult] = {}

    @override
    def narrow(self, pod: PodInfo) -> set[str] | Rejection | None:
        result = self.results.get(pod.uid)
        if result is None:
            return None
        if result.error is not None:
            raise result.error
        return result.allowed or None

    @override
    def filter(self, pod: PodInfo, cluster: ClusterView) -> NodeFilter | None:
        result = self.results.get(pod.uid)
        if result is None or not result.refused:
            return None
        refused = result.refused

        def check(node: NodeInfo) -> Rejection | None:
            reason = refused.get(node.name)
            return None if reason is None else Rejection(_NAME, reason, resolvable=False)

        return check

    @override
    def score(self, pod: PodInfo, cluster: ClusterView, feasible: Sequence[NodeInfo]) -> NodeScore | None:
        result = self.results.get(pod.uid)
        if result is None or not result.scores:
            return None
        scores = result.scores
        return lambda node: scores.get(node.name, 0)

    @staticmethod
    @override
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

    def passed(self, candidates: Container[str]) -> set[str]:
        """Return the names of the nodes that passed the filter. Raises ExtenderError for one that was not sent."""
        if self.nodenames is not None:
            passed = set(self.nodenames)
        else:
            passed = {node.metadata.name for node in _parse_response(_Nodes, self.nodes or {}).items or ()}
        for name in passed:
            if name not in candidates:
                raise ExtenderError(
                    f"an extender claims a filtered node {name!r} which is not found in the input node list"
                )
        return passed

    def reason(self, name: str) -> str:
        reasons = (self.failednodes or {}) | (self.failedandunresolvablenodes or {})
        return reasons.get(name) or "node(s) were refused by an extender"


class _Metadata(BaseModel):
    name: str


class _Node(BaseModel):
    metadata: _Metadata


class _Nodes(_Response):
    items: list[_Node] | None = None


class _Score(_Response):
    host: str
    score: int


def _parse_response[T: _Response](model: type[T], response: Any) -> T:
    """Validate an extender response. Raises ExtenderError if it is malformed or reports an error."""
    lowercased = (
        {str(key).lower(): value for key, value in response.items()} if isinstance(response, dict) else response
    )
    try:
        parsed = model.model_validate(lowercased)
    except ValidationError as error:
        first = error.errors()[0]
        field_path = ".".join(map(str, first["loc"]))
        raise ExtenderError(f"malformed extender response: {field_path}: {first['msg']}") from None
    if parsed.error:
        raise ExtenderError(parsed.error)
    return parsed


# --- calls


class HTTPExtender:
    """The client of one extender."""

    def __init__(self, settings: schema.Extender) -> None:
        self.settings = settings
        tls = settings.tlsConfig
        self._managed = {resource.name for resource in settings.managedResources}
        config = Config(
            settings.urlPrefix.rstrip("/"),
            ca=_read_file(tls.caFile),
            cert=_read_file(tls.certFile),
            key=_read_file(tls.keyFile or tls.certFile),
            tls_server_name=tls.serverName,
            insecure_skip_tls_verify=tls.insecure or (settings.enableHTTPS and not tls.caFile),
        )
        self.client = Client(config, user_agent="kube-scheduler", timeout=settings.httpTimeout)

    def manages(self, pod: PodInfo) -> bool:
        """Return whether the pod uses one of the extender's ``managedResources``. Without any, all pods count."""
        if not self._managed:
            return True
        for container in (*pod.spec["containers"], *(pod.spec.get("initContainers") or ())):
            resources = container.get("resources") or {}
            if not self._managed.isdisjoint([*(resources.get("requests") or ()), *(resources.get("limits") or ())]):
                return True
        return False

    async def filter_and_score(self, pod: PodInfo, nodes: dict[str, Object], result: ExtenderResult) -> None:
        """Call the filter and prioritize verbs for ``nodes``, and merge the results into ``result``. Raises
        ExtenderError.
        """
        settings = self.settings
        if settings.filterVerb:
            response = _parse_response(
                _FilterResult, await self._send(settings.filterVerb, self._arguments(pod, nodes))
            )
            passed = response.passed(nodes)
            result.allowed &= passed
            result.refused |= {name: response.reason(name) for name in nodes.keys() - passed}
        if settings.prioritizeVerb and result.allowed:
            request = self._arguments(pod, {name: nodes[name] for name in sorted(result.allowed)})
            try:
                self._add_scores(await self._send(settings.prioritizeVerb, request), result)
            except ExtenderError as error:  # a failure to score is not fatal
                log.warning("%s: %s", pod.key, error)

    def _arguments(self, pod: PodInfo, nodes: dict[str, Object]) -> Object:
        if self.settings.nodeCacheCapable:
            return {"Pod": pod.pod, "Nodes": None, "NodeNames": list(nodes)}
        return {"Pod": pod.pod, "Nodes": {"metadata": {}, "items": list(nodes.values())}, "NodeNames": None}

    def _add_scores(self, response: Any, result: ExtenderResult) -> None:
        factor = self.settings.weight * (MAX_SCORE // _MAX_EXTENDER_SCORE)
        for entry in [_parse_response(_Score, item) for item in (response if isinstance(response, list) else ())]:
            result.scores[entry.host] = result.scores.get(entry.host, 0) + factor * entry.score

    async def bind(self, pod: PodInfo, node_name: str) -> None:
        binding = {"PodName": pod.name, "PodNamespace": pod.namespace, "PodUID": pod.uid, "Node": node_name}
        _parse_response(_Response, await self._send(self.settings.bindVerb, binding))

    async def _send(self, verb: str, body: Object) -> Any:
        error_prefix = f"extender {self.settings.urlPrefix.rstrip('/')}/{verb}"
        try:
            async with asyncio.timeout(self.settings.httpTimeout):
                return await self.client.json("POST", f"/{verb}", body=body)
        except TimeoutError:
            raise ExtenderError(f"{error_prefix}: no answer within {self.settings.httpTimeout:g} s") from None
        except (ApiError, TransportError, ValueError) as error:
            raise ExtenderError(f"{error_prefix}: {error_text(error)}") from None


def _read_file(file: Path | None) -> bytes:
    return file.read_bytes() if file is not None else b""


def _feasible(pod: PodInfo, algorithm: Algorithm) -> dict[str, Any]:
    try:
        return {info.name: info.node for info in algorithm.feasible(pod) if info.node is not None}
    except Exception:  # the scheduling cycle that follows hits the same error and reports it
        return {}


async def _call_extenders(
    pod: PodInfo, nodes: dict[str, Object], extenders: Sequence[HTTPExtender], result: ExtenderResult
) -> None:
    """Call the extenders in order, each with the nodes that passed the previous ones, and fill ``result``."""
    result.allowed = set(nodes)
    for extender in extenders:
        if not result.allowed:
            break
        try:
            await extender.filter_and_score(
                pod, {name: node for name, node in nodes.items() if name in result.allowed}, result
            )
        except ExtenderError as error:
            if not extender.settings.ignorable:
                result.error = error
                break
            log.warning("%s: skipping ignorable extender: %s", pod.key, error)


class Extenders:
    """All configured extenders, in the file's order. ``plugin`` must be added to every profile."""

    def __init__(self, configured: Sequence[schema.Extender]) -> None:
        self.plugin = ExtenderPlugin()
        self._extenders = [HTTPExtender(settings) for settings in configured]

    def consult(self, pod: PodInfo, algorithm: Algorithm) -> AbstractAsyncContextManager[None] | None:
        """Return an async context manager that calls the extenders for the pod on entry, and makes their results
        available to ``plugin`` until exit. Return None if no filtering or scoring extender manages the pod.
        """
        interested = [
            extender
            for extender in self._extenders
            if (extender.settings.filterVerb or extender.settings.prioritizeVerb) and extender.manages(pod)
        ]
        return self._extender_result(pod, algorithm, interested) if interested else None

    @asynccontextmanager
    async def _extender_result(
        self, pod: PodInfo, algorithm: Algorithm, extenders: list[HTTPExtender]
    ) -> AsyncIterator[None]:
        result = ExtenderResult()
        self.plugin.results[pod.uid] = result
        try:
            # Retry if all nodes were rejected but others have become feasible meanwhile.
            while result.error is None and not result.allowed and (nodes := _feasible(pod, algorithm)):
                await _call_extenders(pod, nodes, extenders, result)
            yield
        finally:
            del self.plugin.results[pod.uid]

    def binder(self, pod: PodInfo) -> HTTPExtender | None:
        return next(
            (extender for extender in self._extenders if extender.settings.bindVerb and extender.manages(pod)), None
        )


class ExtendedWriter(PodWriter):
    """A PodWriter that delegates binding to an extender with a ``bindVerb``."""

    def __init__(self, client: Client, scheduler_name: str, extenders: Extenders) -> None:
        super().__init__(client, scheduler_name)
        self._extenders = extenders

    @override
    async def bind(self, pod: PodInfo, node_name: str) -> None:
        binder = self._extenders.binder(pod)
        if binder is None:
            await super().bind(pod, node_name)
        else:
            await binder.bind(pod, node_name)
