"""Creates pods' ResourceClaims from templates, and deallocates unused claims. Upstream:
``pkg/controller/resourceclaim``.
"""

from typing import Any, override

from minik8s.api import resourceclaims
from minik8s.api.pod import is_terminal
from minik8s.api.resourceclaims import FINALIZER, POD_CLAIM
from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.meta import Object
from minik8s.controllers.loop import BaseController, Context
from minik8s.controllers.util import pods
from minik8s.kubeclient import ApiError, Informer, ResourceClient
from minik8s.kubeclient.rest import STRATEGIC_MERGE_PATCH
from minik8s.util.errors import error_text

#: Maximum length of a ``generateName`` prefix, leaving room for the five random characters.
_MAX_PREFIX_LENGTH = 57
_POD_KEY_PREFIX = "pod:"
_CLAIM_KEY_PREFIX = "claim:"


def is_done(pod: v1.Pod) -> bool:
    """Return whether none of the pod's containers is running or will ever run."""
    return is_terminal(pod) or (meta.is_deleting(pod) and not pods.node_name(pod))


def claim_for(pod: v1.Pod, name: str, template: Object) -> Object:
    """Build the ResourceClaim for the pod's ``spec.resourceClaims`` entry ``name`` from its template."""
    prefix = f"{meta.name(pod)}-{name}-"
    if len(prefix) > _MAX_PREFIX_LENGTH:  # shorten both parts, so that each stays recognizable
        parts = (part[: len(part) * _MAX_PREFIX_LENGTH // len(prefix)] for part in (meta.name(pod), name))
        prefix = "-".join(parts)
    template_metadata = template["spec"].get("metadata") or {}
    owner = meta.controller_reference(pod)
    del owner["blockOwnerDeletion"]  # setting it would need the permission to update pods/finalizers
    metadata: Object = {
        "generateName": prefix,
        "namespace": meta.namespace(pod),
        "annotations": {**(template_metadata.get("annotations") or {}), POD_CLAIM: name},
        "ownerReferences": [owner],
    }
    if template_metadata.get("labels"):
        metadata["labels"] = template_metadata["labels"]
    return {
        "apiVersion": resourceclaims.API_VERSION,
        "kind": "ResourceClaim",
        "metadata": metadata,
        "spec": template["spec"].get("spec") or {},
    }


class ResourceClaimController(BaseController):
    """Creates, reserves and releases ResourceClaims. It shares its informers with the garbage collector, so it costs no
    additional watches.
    """

    name = "resourceclaim-controller"
    shares_cache = True  # it never modifies a cached object

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self.pods: Informer[v1.Pod] = self.watch("v1", "pods")
        self.claims = self.watch(resourceclaims.API_VERSION, "resourceclaims")
        self.templates = self.watch(resourceclaims.API_VERSION, "resourceclaimtemplates")
        self.api = self.client.resource(resourceclaims.API_VERSION, "resourceclaims")
        self.pods_api: ResourceClient[v1.Pod] = self.client.resource("v1", "pods")
        self.events = context.recorder("resource_claim")
        self._created: dict[tuple[str, str], Object] = {}  # by pod and entry, until the watch shows them
        self.pods.add_index("device claim", _claims_of)
        self.pods.add_index("claim template", _templates_of)
        self.claims.add_index("pod", lambda claim: [owner["uid"]] if (owner := _pod_of(claim)) else [])
        self.pods.on_any(self._pod_changed)
        self.claims.on_any(self._claim_changed)
        self.templates.on(add=self._enqueue_template_pods)

    def _pod_changed(self, pod: v1.Pod) -> None:
        if not pod["spec"].get("resourceClaims"):
            return
        if is_done(pod) or self.pods.get(meta.key(pod)) is None:
            for key in _claims_of(pod):
                self.queue.add(_CLAIM_KEY_PREFIX + key)
        else:
            self.queue.add(_POD_KEY_PREFIX + meta.key(pod))

    def _claim_changed(self, claim: Object) -> None:
        if (owner := _pod_of(claim)) is not None:
            self._created.pop((owner["uid"], _entry_of(claim)), None)
        self.queue.add(_CLAIM_KEY_PREFIX + meta.key(claim))
        for pod in self.pods.by_index("device claim", meta.key(claim)):
            self._pod_changed(pod)

    def _enqueue_template_pods(self, template: Object) -> None:
        for pod in self.pods.by_index("claim template", meta.key(template)):
            self._pod_changed(pod)

    @override
    async def reconcile(self, key: str) -> None:
        if key.startswith(_POD_KEY_PREFIX):
            pod = self.pods.get(key.removeprefix(_POD_KEY_PREFIX))
            if pod is not None and not meta.is_deleting(pod) and not is_done(pod):
                await self._sync_pod(pod)
        else:
            claim = self.claims.get(key.removeprefix(_CLAIM_KEY_PREFIX))
            if claim is not None:
                await self._sync_claim(claim)

    # --- claims for pods

    async def _sync_pod(self, pod: v1.Pod) -> None:
        """Create the pod's claims from their templates and list them in its status. Reserve them if it is bound."""
        claim_names = {}
        for entry in pod["spec"]["resourceClaims"]:
            if template := entry.get("resourceClaimTemplateName"):
                try:
                    claim_names[entry["name"]] = await self._ensure_claim(pod, entry["name"], template)
                except Exception as error:
                    message = f"PodResourceClaim {entry['name']}: {error_text(error)}"
                    self.events.event(pod, "Warning", "FailedResourceClaimCreation", message)
                    raise
        reported = {s["name"]: s.get("resourceClaimName") for s in pod["status"].get("resourceClaimStatuses") or ()}
        if unreported := {name: claim for name, claim in claim_names.items() if reported.get(name) != claim}:
            entries = [{"name": name, "resourceClaimName": claim} for name, claim in unreported.items()]
            patch = {"metadata": {"uid": meta.uid(pod)}, "status": {"resourceClaimStatuses": entries}}

            await self.pods_api.patch(
                meta.name(pod), patch, meta.namespace(pod), content_type=STRATEGIC_MERGE_PATCH, subresource="status"
            )
        elif pods.node_name(pod):
            await self._reserve(pod)

    async def _ensure_claim(self, pod: v1.Pod, name: str, template: str) -> str:
        """Create the pod's claim for entry ``name`` unless it exists, and return the claim's name."""
        owned = self.claims.by_index("pod", meta.uid(pod))
        claim = next((candidate for candidate in owned if _entry_of(candidate) == name), None)
        claim = claim or self._created.get((meta.uid(pod), name))
        if claim is None:
            claim_template = self.templates.get(f"{meta.namespace(pod)}/{template}")
            if claim_template is None:
                missing = f'resourceclaimtemplate.resource.k8s.io "{template}" not found'
                text = f'resource claim template "{template}": {missing}'
                raise ApiError(404, {"reason": "NotFound", "message": text})
            claim = await self.api.create(claim_for(pod, name, claim_template))
            if self.claims.get(meta.key(claim)) is None and not self.claims.has_passed(claim):
                self._created[meta.uid(pod), name] = claim
            self.claims.expect(claim, self._claim_changed)
        return meta.name(claim)

    async def _reserve(self, pod: v1.Pod) -> None:
        """Reserve allocated claims for a pod that was bound without the scheduler."""
        for _, name, is_generated in resourceclaims.names(pod):
            claim = self.claims.get(f"{meta.namespace(pod)}/{name}")
            if claim is None or (is_generated and resourceclaims.not_for_pod(pod, claim)):
                continue
            if resourceclaims.allocation(claim) and not resourceclaims.is_reserved_for(pod, claim):
                users = [*resourceclaims.reserved_for(claim), resourceclaims.consumer(pod)]
                await self._update_status(claim, reservedFor=users)

    # --- deallocation

    async def _sync_claim(self, claim: Object) -> None:
        """Remove finished consumers from the claim. Once it is unused, deallocate it, and delete a leftover one."""
        reserved = resourceclaims.reserved_for(claim)
        users = [user for user in reserved if await self._is_used_by(claim, user)]
        allocated = resourceclaims.allocation(claim) is not None
        if len(users) < len(reserved) or (allocated and not users and meta.is_deleting(claim)):
            cleared = {} if users else {"allocation": None, "devices": None}
            claim = await self._update_status(claim, reservedFor=users or None, **cleared)
        is_releasable = not users and resourceclaims.allocation(claim) is None and meta.has_finalizer(claim, FINALIZER)
        if is_releasable and (reserved or meta.is_deleting(claim)):  # else the scheduler is about to allocate it
            finalizers = [finalizer for finalizer in meta.finalizers(claim) if finalizer != FINALIZER]
            claim = await self.api.update({**claim, "metadata": {**claim["metadata"], "finalizers": finalizers}})
        if not users and not meta.is_deleting(claim) and self._is_left_over(claim):
            await self.api.delete(meta.name(claim), meta.namespace(claim), uid=meta.uid(claim))

    async def _is_used_by(self, claim: Object, user: Object) -> bool:
        """Return whether a ``reservedFor`` entry is still in use. A pod missing from the cache is looked up on the API
        server.
        """
        if user["resource"] != "pods" or user.get("apiGroup"):
            return True  # not a pod: its own controller removes the entry
        pod = self.pods.get(f"{meta.namespace(claim)}/{user['name']}")
        if pod is None:
            try:
                pod = await self.pods_api.get(user["name"], meta.namespace(claim))
            except ApiError as error:
                if not error.not_found:
                    raise
                return False
        return meta.uid(pod) == user["uid"] and not is_done(pod)

    def _is_left_over(self, claim: Object) -> bool:
        """Return whether the claim was generated for a pod that has finished. Claims of deleted pods are left to the
        garbage collector.
        """
        owner = _pod_of(claim)
        if owner is None:
            return False
        pod = self.pods.get(f"{meta.namespace(claim)}/{owner['name']}")
        return pod is not None and (meta.uid(pod) != owner["uid"] or is_done(pod))

    async def _update_status(self, claim: Object, **changes: Any) -> Object:
        """Update fields of the claim's status; None removes a field. Fails on a conflict."""
        status = {key: value for key, value in {**claim["status"], **changes}.items() if value is not None}
        return await self.api.update_status({**claim, "status": status})


def _claims_of(pod: v1.Pod) -> list[str]:
    return [f"{meta.namespace(pod)}/{name}" for name in resourceclaims.known_names(pod)]


def _templates_of(pod: v1.Pod) -> list[str]:
    names = (entry.get("resourceClaimTemplateName") for entry in pod["spec"].get("resourceClaims") or ())
    return [f"{meta.namespace(pod)}/{name}" for name in names if name]


def _pod_of(claim: Object) -> meta.OwnerReference | None:
    """Return the ownerReference of the pod that controls the claim, or None if no pod does."""
    owner = meta.controller_of(claim)
    return owner if owner is not None and (owner["apiVersion"], owner["kind"]) == ("v1", "Pod") else None


def _entry_of(claim: Object) -> str:
    return meta.annotations(claim).get(POD_CLAIM, "")
