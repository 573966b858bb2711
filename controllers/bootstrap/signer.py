"""Signs the kubeconfig in ``kube-public/cluster-info`` with each signing token, so that a joining node can verify it."""

import logging
from collections.abc import Iterable

from minik8s.apimachinery import bootstraptokens as tokens
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.controllers.loop import BaseController, Context

log = logging.getLogger(__name__)


def signing(secrets: Iterable[Object], now: float) -> dict[str, str]:
    """Return token id -> secret for the unexpired tokens that allow signing."""
    found = {}
    for secret in secrets:
        data = tokens.data(secret)
        identity = meta.name(secret).removeprefix(tokens.PREFIX)
        if data.get("token-id") != identity or not data.get("token-secret"):
            log.info(
                "%s: invalid bootstrap token: id does not match the name, or the secret is empty", meta.name(secret)
            )
        elif data.get("usage-bootstrap-signing") == "true" and tokens.time_left(data.get("expiration", ""), now):
            found[identity] = data["token-secret"]
    return found


def signed(data: dict[str, str], keys: dict[str, str]) -> dict[str, str]:
    """Return the data of the ``cluster-info`` ConfigMap with one signature of its kubeconfig for each token in ``keys``
    (token id -> secret). Other signatures are removed.
    """
    content = data.get(tokens.INFO_KUBECONFIG)
    if content is None:
        return data
    rest = {key: value for key, value in data.items() if not key.startswith(tokens.SIGNATURE)}
    return rest | {
        f"{tokens.SIGNATURE}{identity}": tokens.signature(content, identity, key) for identity, key in keys.items()
    }


class BootstrapSigner(BaseController):
    name = "bootstrap-signer-controller"

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self.secrets = self.watch("v1", "secrets", namespace=tokens.NAMESPACE, field_selector=f"type={tokens.TYPE}")
        self.maps = self.watch(
            "v1", "configmaps", namespace=tokens.INFO_NAMESPACE, field_selector=f"metadata.name={tokens.INFO}"
        )
        self.api = self.client.resource("v1", "configmaps")
        for informer in (self.secrets, self.maps):
            informer.on_any(lambda _: self.queue.add(f"{tokens.INFO_NAMESPACE}/{tokens.INFO}"))

    async def reconcile(self, key: str) -> None:
        info = self.maps.get(key)
        if info is None:
            return
        data = info.get("data") or {}
        wanted = signed(data, signing(self.secrets.list(), self.clock()))
        if wanted != data:
            await self.api.update({**info, "data": wanted})
