"""Checks that the kubelet retains no memory for deleted pods, since it runs for months."""

import asyncio

import pytest

from minik8s.kubeclient import eventcorrelator, events
from tests.holding import leaked
from tests.kubelet.conftest import Node

PODS = 12


async def test_kubelet_retains_no_state_for_deleted_pods(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    for module, limit in ((events, "_CACHE_LIMIT"), (eventcorrelator, "_MAX_ENTRIES")):
        monkeypatch.setattr(module, limit, 3)  # the event caches are bounded: fill them at once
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
