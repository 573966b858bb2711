"""Webhooks that are configured by kubeconfig."""

from pathlib import Path

import pytest

from minik8s.apiserver.webhooks import generic
from minik8s.apiserver.webhooks.generic import GenericWebhook, WebhookError
from minik8s.util.backoff import Backoff
from tests.apiserver.authentication.identity_server import kubeconfig, running
from tests.apiserver.harness import Pki


async def test_a_changed_ca_file_is_reloaded(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(generic, "_BACKOFF", Backoff(0.0))
    trusted, other = Pki(tmp_path / "trusted"), Pki(tmp_path / "other")
    review = {"kind": "TokenReview", "spec": {"token": "nobody's"}}
    with running(trusted) as server:
        webhook = GenericWebhook("--some-flag", str(kubeconfig(tmp_path / "webhook", other, server.url)))
        with pytest.raises(WebhookError, match="certificate signed by unknown authority"):
            await webhook.post(review)
        other.ca.write_bytes(trusted.ca.read_bytes())
        assert (await webhook.post(review))["status"]["authenticated"] is False
