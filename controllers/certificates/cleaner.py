"""Deletes old certificate signing requests: an hour after approval or denial, or after a day if still pending."""

import asyncio
import base64
import datetime
import logging
from typing import override

from minik8s.apimachinery.meta import Object, parse_time
from minik8s.controllers.loop import BaseController, Context
from minik8s.kubeclient import ApiError

log = logging.getLogger(__name__)
_SWEEP_INTERVAL = 3600.0
_DECIDED_SECONDS = 3600.0
_PENDING_SECONDS = 24 * 3600.0


def should_delete(request: Object, now: float) -> bool:
    """Return whether the request is old enough to be deleted, or its certificate has expired."""
    status = request.get("status") or {}
    certificate = status.get("certificate")
    conditions = status.get("conditions") or []
    if not certificate and not conditions:
        return parse_time(request["metadata"]["creationTimestamp"]) < now - _PENDING_SECONDS
    for condition in conditions:
        if condition["type"] == "Approved" and not certificate:
            continue
        if parse_time(condition["lastUpdateTime"]) < now - _DECIDED_SECONDS:
            return True
    return _has_expired(base64.b64decode(certificate), now) if certificate else False


def _has_expired(certificate: bytes, now: float) -> bool:
    from minik8s.net.x509 import loading  # noqa: PLC0415 - cryptography costs 10 MB, and most clusters see no request

    try:
        not_after = loading.all_from_pem(certificate)[0].not_valid_after_utc
    except ValueError:
        return False
    return not_after < datetime.datetime.fromtimestamp(now, datetime.UTC)


class CSRCleanerController(BaseController):
    name = "certificatesigningrequest-cleaner-controller"
    shares_cache = True  # it never modifies a cached object

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self.requests = self.watch("certificates.k8s.io/v1", "certificatesigningrequests")
        self.api = self.client.resource("certificates.k8s.io/v1", "certificatesigningrequests")

    @override
    async def run(self) -> None:
        await asyncio.gather(*(informer.wait_synced() for informer in self.informers))
        while True:
            await self.sweep()
            await asyncio.sleep(_SWEEP_INTERVAL)

    async def sweep(self) -> None:
        for request in self.requests.list():
            if should_delete(request, self.clock()):
                name = request["metadata"]["name"]
                try:
                    await self.api.delete(name)
                except ApiError as error:
                    if not error.not_found:
                        log.warning("%s: %s", name, error)
