"""Pods come and go for months: nothing of one that is gone may stay in the kubelet."""

import asyncio

import pytest

from minik8s.kubeclient import eventcorrelator, events
from tests.holding import leaked
from tests.kubelet.conftest import Node

PODS = 12


async def test_a_kubelet_holds_nothing_of_pods_that_are_gone(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    for module, limit in ((events, "_CACHE_LIMIT"), (eventcorrelator, "_LIMIT")):
        monkeypatch.setattr(module, limit, 3)  # what is remembered of events has its bound: reach it at once
    kubelet = await node.start()
    probe = {"exec": {"command": ["true"]}, "periodSeconds": 1}

    async def live_and_die(name: str) -> None:
        await node.create(name, {"readinessProbe": probe, "livenessProbe": probe, "startupProbe": probe})
        await node.running(name)
        await node.delete(name, grace=0)
        await node.gone(name)

    async def round_of_pods(letter: str) -> None:
        await asyncio.gather(*(live_and_die(f"{letter}{number}") for number in range(PODS)))
        await node.until("workers gone", lambda: not kubelet.workers.pods())

    assert not await leaked(round_of_pods, PODS, kubelet, apart=(node, node.runtime))
