"""Approves kubelet client certificate requests if a SubjectAccessReview authorizes the requester."""

import logging
import re
from typing import override

from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.meta import Object
from minik8s.controllers.certificates import requests as csr
from minik8s.controllers.loop import BaseController, Context
from minik8s.kubeclient import Informer, ResourceClient

log = logging.getLogger(__name__)
_GROUP = "certificates.k8s.io"
#: Seconds until a request for a node that is already Ready is checked again.
_RECHECK_SECONDS = 10.0


class CSRApprovingController(BaseController):
    name = "certificatesigningrequest-approving-controller"
    shares_cache = True  # it never modifies a cached object

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self.requests = self.watch(f"{_GROUP}/v1", "certificatesigningrequests")
        self.nodes: ResourceClient[v1.Node] = context.informers.client.resource("v1", "nodes")
        self.api = self.client.resource(f"{_GROUP}/v1", "certificatesigningrequests")
        self.reviews = self.client.resource("authorization.k8s.io/v1", "subjectaccessreviews")
        self.requests.on_any(lambda request: self.queue.add(request["metadata"]["name"]))
        known_nodes: Informer[v1.Node] = self.watch("v1", "nodes")
        known_nodes.on(update=self._node_changed)

    def _node_changed(self, old: v1.Node, new: v1.Node) -> None:
        """A machine that joins again waits for its Node to stop being Ready."""
        if meta.condition_is_true(old, "Ready") and not meta.condition_is_true(new, "Ready"):
            for request in self.requests.list():
                self.queue.add(meta.name(request))

    @override
    async def reconcile(self, key: str) -> None:
        request = self.requests.get(key)
        if request is None or (request.get("status") or {}).get("certificate"):
            return
        # Imported late: cryptography costs 10 MB, and most clusters see no request.
        if csr.condition(request, "Approved") or csr.condition(request, "Denied"):
            return
        x509_request = csr.parse(request)
        if not csr.is_kubelet_client_csr(x509_request, request):
            return
        is_renewal = csr.common_name(x509_request) == request["spec"].get("username")
        if not is_renewal and await self._node_is_ready(csr.common_name(x509_request)):
            # Stricter than upstream: a bootstrap token must not be enough to impersonate a node and read its pods'
            # secrets.
            log.info("%s: not approved: a ready node already has this name", key)
            self.queue.add_after(key, _RECHECK_SECONDS)
            return
        if is_renewal and await self._authorize(request, "selfnodeclient"):
            await self._approve(request, "Auto approving self kubelet client certificate after SubjectAccessReview.")
        elif await self._authorize(request, "nodeclient"):
            await self._approve(request, "Auto approving kubelet client certificate after SubjectAccessReview.")
        else:
            log.info("%s: not approved: the requester is not authorized for this kubelet certificate", key)

    async def _node_is_ready(self, user: str) -> bool:
        """Return whether the node is Ready, bypassing the cache. Uses a list, because the manager's role does not allow
        get.
        """
        name = re.sub(r"([\\,=])", r"\\\1", user.removeprefix("system:node:"))
        nodes = (await self.nodes.list(field_selector=f"metadata.name={name}"))["items"]
        return any(meta.condition_is_true(node, "Ready") for node in nodes)

    async def _authorize(self, request: Object, subresource: str) -> bool:
        """Return whether the requester may create this subresource of certificatesigningrequests."""
        spec = request["spec"]
        attributes = {"group": _GROUP, "resource": "certificatesigningrequests", "verb": "create"}
        review_spec = {
            "user": spec.get("username", ""),
            "uid": spec.get("uid", ""),
            "groups": spec.get("groups") or [],
            "extra": spec.get("extra") or {},
            "resourceAttributes": {**attributes, "subresource": subresource},
        }
        review = await self.reviews.create(
            {"apiVersion": "authorization.k8s.io/v1", "kind": "SubjectAccessReview", "spec": review_spec}
        )
        return bool(review["status"].get("allowed"))

    async def _approve(self, request: Object, message: str) -> None:
        status = request.get("status") or {}
        approved = {"type": "Approved", "status": "True", "reason": "AutoApproved", "message": message}
        conditions = [*(status.get("conditions") or ()), approved]
        await self.api.update({**request, "status": {**status, "conditions": conditions}}, subresource="approval")
