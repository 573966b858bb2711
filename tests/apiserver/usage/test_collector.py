"""The metrics collector with a kubelet that does not respond."""

import asyncio
from typing import Any, cast

from minik8s.apimachinery.meta import Object
from minik8s.apiserver.kubelet import Kubelets
from minik8s.apiserver.usage.collector import Collector
from minik8s.net.httpstream import HttpError


class Broken:
    """A fake kubelet client that always fails; ``asked`` counts the attempts."""

    asked = 0

    async def request(self, *_: Any) -> Any:
        self.asked += 1
        raise HttpError("it hung up")


async def test_concurrent_requests_share_one_failed_scrape_of_a_broken_node() -> None:
    """Each attempt may take ten seconds, and attempts on one node run in sequence."""
    kubelets = Broken()
    collector = Collector(cast(Kubelets, kubelets))
    ready = {"type": "Ready", "status": "True"}
    node: Object = {"metadata": {"name": "n", "uid": "1"}, "status": {"conditions": [ready]}}
    assert await asyncio.gather(*(collector.collect([node]) for _ in range(20))) == [{}] * 20
    assert kubelets.asked == 1
