"""Signs the kubeconfig in ``kube-public/cluster-info`` with each signing token, for joining nodes to verify."""

import logging
from collections.abc import Iterable
from typing import override

from minik8s.api import bootstraptokens as tokens
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.controllers.loop import BaseController, Context

log = logging.getLogger(__name__)


def signing(secrets: Iterable[Object], now: float) -> dict[str, str]:
    """Return token id -> secret for the unexpired tokens that allow signing."""
    keys = {}
    for secret in secrets:
        data = tokens.data(secret)
        token_id = meta.name(secret).removeprefix(tokens.PREFIX)
        if data.get("token-id") != token_id or not data.get("token-secret"):
            log.info(
                "%s: invalid bootstrap token: id does not match the name, or the secret is empty", meta.name(secret)
            )
        elif data.get("usage-bootstrap-signing") == "true" and tokens.time_left(data.get("expiration", ""), now):
            keys[token_id] = data["token-secret"]
    return keys


def signed(data: dict[str, str], keys: dict[str, str]) -> dict[str, str]:
    """Return the data of the ``cluster-info`` ConfigMap with one signature of its kubeconfig for each token in ``keys``
    (token id -> secret). Other signatures are removed.
    """
    kubeconfig = data.get(tokens.INFO_KUBECONFIG)
    if kubeconfig is None:
        return data
    unsigned = {key: value for key, value in data.items() if not key.startswith(tokens.SIGNATURE)}
    return unsigned | {
        f"{tokens.SIGNATURE}{token_id}": tokens.signature(kubeconfig, token_id, key) for token_id, key in keys.items()
    }


class BootstrapSigner(BaseController):
    name = "bootstrap-signer-controller"
    shares_cache = True  # it never modifies a cached object

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self.secrets = self.watch("v1", "secrets", namespace=tokens.NAMESPACE, field_selector=f"type={tokens.TYPE}")
        self.maps = self.watch(
            "v1", "configmaps", namespace=tokens.INFO_NAMESPACE, field_selector=f"metadata.name={tokens.INFO}"
        )
        self.api = self.client.resource("v1", "configmaps")
        for informer in (self.secrets, self.maps):
            informer.on_any(lambda _: self.queue.add(f"{tokens.INFO_NAMESPACE}/{tokens.INFO}"))

    @override
    async def reconcile(self, key: str) -> None:
        info = self.maps.get(key)
        if info is None:
            return
        data = info.get("data") or {}
        wanted = signed(data, signing(self.secrets.list(), self.clock()))
        if wanted != data:
            await self.api.update({**info, "data": wanted})
