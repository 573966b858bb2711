"""Deletes expired bootstrap tokens. The API server rejects them even before they are deleted."""

import math
from typing import override

from minik8s.api import bootstraptokens as tokens
from minik8s.apimachinery import meta
from minik8s.controllers.loop import BaseController, Context
from minik8s.kubeclient import ApiError


class TokenCleaner(BaseController):
    name = "token-cleaner-controller"
    shares_cache = True  # it never modifies a cached object

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self.secrets = self.watch("v1", "secrets", namespace=tokens.NAMESPACE, field_selector=f"type={tokens.TYPE}")
        self.api = self.client.resource("v1", "secrets")
        self.secrets.on_any(lambda secret: self.queue.add(meta.key(secret)))

    @override
    async def reconcile(self, key: str) -> None:
        secret = self.secrets.get(key)
        if secret is None or meta.is_deleting(secret):
            return
        seconds_left = tokens.time_left(tokens.data(secret).get("expiration", ""), self.clock())
        if seconds_left:
            if math.isfinite(seconds_left):
                self.queue.add_after(key, seconds_left)
            return
        try:
            await self.api.delete(meta.name(secret), meta.namespace(secret), uid=meta.uid(secret))
        except ApiError as error:
            if not (error.not_found or error.conflict):
                raise
