"""Rendering of OpenAPI documents in a child process."""

import asyncio
import gzip
import json
from typing import Any

import pytest

from minik8s.apiserver.openapi import rendered
from minik8s.apiserver.openapi.rendered import DocumentCache


def kinds(document: bytes) -> set[str]:
    """Return the kinds that a compressed document defines."""
    read: dict[str, Any] = json.loads(gzip.decompress(document))
    return {name.rpartition(".")[2] for name in read["components"]["schemas"]}


async def test_one_child_process_renders_consecutive_documents_and_exits_when_idle(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    made = DocumentCache()
    apps, policy = await asyncio.gather(made.get("apis/apps/v1"), made.get("apis/policy/v1"))
    child = made._child
    assert "Deployment" in kinds(apps)
    assert "Eviction" not in kinds(apps)
    assert "PodDisruptionBudget" in kinds(policy)
    assert child is not None
    monkeypatch.setattr(rendered, "IDLE_TIMEOUT", 0.0)
    await made.get("version")
    assert await asyncio.wait_for(child.wait(), 20) == 0
    assert "Job" in kinds(await made.get("apis/batch/v1"))


async def test_cancelled_or_invalid_document_request_does_not_affect_the_next() -> None:
    made = DocumentCache()
    await made.get("version")
    asked = asyncio.create_task(made.get("apis/apps/v1"))
    await asyncio.sleep(0)
    asked.cancel()
    await asyncio.gather(asked, return_exceptions=True)
    assert "PodDisruptionBudget" in kinds(await made.get("apis/policy/v1"))
    with pytest.raises(RuntimeError, match="cannot render the OpenAPI document nonsense"):
        await made.get("nonsense")
    assert "Lease" in kinds(await made.get("apis/coordination.k8s.io/v1"))
    child = made._child
    made._stop_child()
    assert child is not None
    await child.wait()


async def test_documents_of_deleted_crds_are_evicted_from_the_cache() -> None:
    made, gone = DocumentCache(), "apis/gone.example.com/v1"
    made._documents[gone] = "1", b"its document"
    await made.get("version")
    assert set(made._documents) == {"version"}
    made._stop_child()
