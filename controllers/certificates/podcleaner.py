"""Deletes PodCertificateRequests after 15 minutes, by which time a kubelet has taken its certificate or asks again.

Upstream: ``pkg/controller/certificates/cleaner/pcrcleaner.go``.
"""

from typing import override

from minik8s.apimachinery import meta
from minik8s.controllers.loop import BaseController, Context
from minik8s.kubeclient import ApiError

_KEEP_SECONDS = 15 * 60


class PCRCleanerController(BaseController):
    name = "podcertificaterequest-cleaner-controller"
    shares_cache = True  # it never modifies a cached object
    workers = 1

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self.requests = self.watch("certificates.k8s.io/v1", "podcertificaterequests")
        self.api = self.client.resource("certificates.k8s.io/v1", "podcertificaterequests")
        self.requests.on_any(lambda request: self.queue.add(meta.key(request)))

    @override
    async def reconcile(self, key: str) -> None:
        request = self.requests.get(key)
        if request is None or meta.is_deleting(request):
            return
        remaining = meta.parse_time(request["metadata"]["creationTimestamp"]) + _KEEP_SECONDS - self.clock()
        if remaining > 0:
            self.queue.add_after(key, remaining)
            return
        try:
            await self.api.delete(meta.name(request), meta.namespace(request), uid=meta.uid(request))
        except ApiError as error:
            if not error.not_found:
                raise
