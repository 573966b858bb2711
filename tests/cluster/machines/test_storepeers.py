"""What ``status`` advises when a store on several machines has no quorum."""

from unittest.mock import AsyncMock

import pytest

from minik8s.cluster.machines import storepeers
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec


@pytest.mark.parametrize(
    ("answering", "evidence", "advises_reset"),
    [
        (["own"], "no answer from second, third", True),
        ([], "own member does not answer", False),  # as with this machine's certificates expired
        (["own", "second"], "the cause is unknown", False),
    ],
)
async def test_a_reset_is_advised_only_if_the_others_are_silent(
    monkeypatch, tmp_path, answering, evidence, advises_reset
):
    async def views(_, urls):
        return [storepeers.View(url, url, "id", []) for url in urls if url in answering]

    monkeypatch.setattr(storepeers, "views", views)
    monkeypatch.setattr(storepeers, "load", lambda _: storepeers.Record(["second", "third"], "id"))
    monkeypatch.setattr(storepeers, "with_quorum", AsyncMock(return_value=None))
    monkeypatch.setattr(storepeers.machine, "store_urls", lambda _: ["own"])
    [problem] = await storepeers.problems(Home("shop", tmp_path), Spec("shop"), is_running=True)
    assert evidence in problem
    assert ("store reset" in problem) == advises_reset
