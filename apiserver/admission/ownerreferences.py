"""The OwnerReferencesPermissionEnforcement plugin. Upstream: ``plugin/pkg/admission/gc``."""

from typing import override

from minik8s.apimachinery import resources, v1
from minik8s.apimachinery.meta import ReadOnlyObject
from minik8s.apiserver.admission.chain import Attributes, Plugin
from minik8s.apiserver.authorization.action import Action
from minik8s.apiserver.authorization.authorizer import Authorizer


class OwnerReferencesPermissionEnforcement(Plugin):
    """Keeps users from deleting an object, or blocking a deletion, through the garbage collector.

    Changing an object's owners needs the right to delete it, and ``blockOwnerDeletion`` the right to update the
    owner's ``finalizers``.
    """

    handles = frozenset({"CREATE", "UPDATE"})

    def __init__(self, authorizer: Authorizer) -> None:
        self._authorizer = authorizer

    @override
    async def validate(self, attributes: Attributes[ReadOnlyObject]) -> None:
        owners = _owners(attributes.obj)
        old_owners = _owners(attributes.old)
        if owners == old_owners or attributes.resource_path == "pods/status":
            return
        if attributes.operation != "CREATE":
            resource = attributes.resource
            delete_action = Action(
                "delete", resource.group, resource.plural, attributes.subresource, attributes.namespace, attributes.name
            )
            if not await self._authorizer.permits(attributes.user, delete_action):
                raise attributes.forbidden("cannot set an ownerRef on a resource you can't delete: , <nil>")
        blocking_already = {owner.get("uid") for owner in old_owners if owner.get("blockOwnerDeletion")}
        for owner in owners:
            if owner.get("blockOwnerDeletion") and owner.get("uid") not in blocking_already:
                await self._authorize_blocking(attributes, owner)

    async def _authorize_blocking(self, attributes: Attributes[ReadOnlyObject], owner: v1.OwnerReference) -> None:
        if await self._authorizer.permits(attributes.user, Action("update", "*", "*", "finalizers", name="*")):
            return  # whatever the owner's kind, which may not be served yet
        api_version = owner.get("apiVersion", "")
        kind = owner.get("kind", "")
        resource = resources.by_kind(api_version, kind)
        if resource is None:
            raise attributes.forbidden(
                "cannot set blockOwnerDeletion in this case because cannot find RESTMapping for "
                f'APIVersion {api_version} Kind {kind}: no matches for kind "{kind}" in version "{api_version}"'
            )
        namespace = attributes.namespace if resource.namespaced else ""
        finalize_action = Action(
            "update", resource.group, resource.plural, "finalizers", namespace, owner.get("name", "")
        )
        if not await self._authorizer.permits(attributes.user, finalize_action):
            raise attributes.forbidden(
                "cannot set blockOwnerDeletion if an ownerReference refers to a resource you can't set finalizers on: "
                ", <nil>"
            )


def _owners(obj: ReadOnlyObject | None) -> list[v1.OwnerReference]:
    return ((obj or {}).get("metadata") or {}).get("ownerReferences") or []
