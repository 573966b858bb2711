"""Deletes a copy from a member without deleting its data."""

from minik8s.addons.federation import status, volumes
from minik8s.addons.federation.kinds import CLAIM, Kind
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.kubeclient import ApiError, ResourceClient


async def delete_copy(api: ResourceClient, copy: Object, *, keep_claims: bool = True) -> bool:
    """Delete a copy and its pods. Return False if it is too early, and the call must be repeated.

    A PersistentVolumeClaim is left, because its data exists nowhere else. A StatefulSet's ``whenDeleted: Delete`` is
    obeyed only without ``keep_claims``, which is for when the user has deleted the template.
    """
    if Kind.from_object(copy) == CLAIM or meta.is_deleting(copy):
        return True
    try:
        if keep_claims and volumes.claim_templates(copy) and not await _release_claims(api, copy):
            return False
        await api.delete(meta.name(copy), meta.namespace(copy), uid=meta.uid(copy), propagation_policy="Background")
    except ApiError as error:
        if not error.not_found:
            raise
    return True


async def _release_claims(api: ResourceClient, owner: Object) -> bool:
    """Take a StatefulSet out of its claims' ownerReferences. Return False while its controller might put it back."""
    name = meta.name(owner)
    namespace = meta.namespace(owner)
    if volumes.deletes_claims(owner, "whenDeleted"):
        patch = {"metadata": {"uid": meta.uid(owner)}, "spec": {volumes.RETENTION: {"whenDeleted": "Retain"}}}
        await api.patch(name, patch, namespace)
        return False
    if not status.is_observed(owner):
        return False
    claims = api.client.resource("v1", "persistentvolumeclaims", metadata_only=True)
    for claim in (await claims.list(namespace))["items"]:  # the controller releases only those that have a pod
        others = [ref for ref in meta.owner_references(claim) if ref["uid"] != meta.uid(owner)]
        if others != list(meta.owner_references(claim)):
            metadata = {"ownerReferences": others, "resourceVersion": claim["metadata"]["resourceVersion"]}
            try:
                await claims.patch(meta.name(claim), {"metadata": metadata}, namespace)
            except ApiError as error:
                if not (error.not_found or error.conflict):
                    raise
                return False
    return True
