"""Scrapes the kubelets that a metrics request concerns, concurrently. Nothing runs between requests."""

import asyncio
import logging
from collections.abc import Iterable
from functools import partial

from minik8s.apimachinery import meta
from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.kubelet import Kubelets
from minik8s.apiserver.usage import scrape
from minik8s.apiserver.usage.scrape import Scrape
from minik8s.apiserver.webhooks.client import read
from minik8s.net.httpstream import HttpError
from minik8s.util.ratesampler import RateSampler
from minik8s.util.world import current_world

log = logging.getLogger(__name__)
#: The scrape timeout; a slower node is left out of the result.
_TIMEOUT_SECONDS = 10.0
#: How long a failed node is skipped, so that queued requests do not each wait for it in turn.
_BACKOFF_SECONDS = 5.0
#: Each scrape is a TLS handshake, so thousands at once would hold up all other requests.
_CONCURRENT = 32
_MAX_RESPONSE_BYTES = 8 << 20  # response size limit; a few thousand containers take 1 MiB
_PATH = "/metrics/resource"
type Pair = tuple[Scrape, Scrape]


class ScrapeError(Exception):
    """Raised when a kubelet scrape fails; the message says why."""


class Collector:
    """Scrapes kubelets on demand, and remembers each node's last scrape."""

    def __init__(self, kubelets: Kubelets) -> None:
        self._kubelets = kubelets
        self._concurrency = asyncio.Semaphore(_CONCURRENT)
        self._backoff_until: dict[str, float] = {}  # failed nodes by name -> time until which they are skipped
        self._samplers: dict[str, tuple[Object, RateSampler[Scrape]]] = {}  # by node name, with the Node as it was then

    async def collect(self, nodes: Iterable[Object]) -> dict[str, Pair]:
        """Scrape the nodes' kubelets concurrently. Return, by node name, an earlier and a later scrape, from which CPU
        rates are computed. Nodes that are unreachable or whose scrape fails are omitted.
        """
        reachable = [node for node in nodes if not _is_unreachable(node)]
        pairs = await asyncio.gather(*(self._scrape_node(node) for node in reachable))
        return {node["metadata"]["name"]: pair for node, pair in zip(reachable, pairs, strict=True) if pair is not None}

    def forget(self, node: str) -> None:
        """Drop the state of a deleted node."""
        self._samplers.pop(node, None)
        self._backoff_until.pop(node, None)

    async def _scrape_node(self, node: Object) -> Pair | None:
        name = node["metadata"]["name"]
        sampled_node, sampler = self._samplers.get(name, (node, None))
        if sampler is None or _scrape_target(sampled_node) != _scrape_target(node):
            sampler = RateSampler(partial(self._scrape, node))
            self._samplers[name] = node, sampler
        try:
            return await sampler()
        except ScrapeError as error:
            log.warning("cannot scrape resource metrics from node %s: %s", name, error)
            return None

    async def _scrape(self, node: Object) -> Scrape:
        name = node["metadata"]["name"]
        if self._backoff_until.get(name, 0.0) > current_world().monotonic():
            raise ScrapeError("skipped after a recent failure")
        try:
            return await self._read(node)
        except ScrapeError:
            self._backoff_until[name] = current_world().monotonic() + _BACKOFF_SECONDS
            raise

    async def _read(self, node: Object) -> Scrape:
        try:
            async with self._concurrency, asyncio.timeout(_TIMEOUT_SECONDS):
                response = await self._kubelets.request(node, "GET", _PATH, [("Connection", "close")])
                try:
                    body = await read(response, _MAX_RESPONSE_BYTES)
                finally:
                    response.close()
            if response.status != 200:
                raise ScrapeError(
                    f"the kubelet responded with {response.status} {body[:200].decode(errors='replace').strip()}"
                )
            return scrape.read(body, current_world().time())
        except (StatusError, HttpError, ValueError, TimeoutError) as error:
            raise ScrapeError(str(error) or "the request to the kubelet timed out") from None


def _scrape_target(node: Object) -> object:
    """Return the node's identity and kubelet address, to detect when earlier scrapes no longer apply."""
    status = node.get("status") or {}
    return node["metadata"].get("uid"), status.get("addresses"), status.get("daemonEndpoints")


def _is_unreachable(node: Object) -> bool:
    """Return whether the node's kubelet has stopped reporting, so that a scrape would only time out."""
    ready = meta.get_condition(node, "Ready")
    return ready is None or ready.get("status") == "Unknown"
