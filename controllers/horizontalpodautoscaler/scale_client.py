"""Reads and updates the ``scale`` subresource of any built-in or custom kind, found through discovery."""

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.kubeclient import ApiError, Client, TransportError
from minik8s.kubeclient.discovery import ApiResource, served
from minik8s.util.errors import error_text
from minik8s.util.world import current_world

#: Minimum seconds between discovery refreshes for unknown kinds.
_REDISCOVERY_SECONDS = 10.0
_CONFLICT_RETRIES = 4


class NoTarget(Exception):
    """The referenced object cannot be scaled; the message says why."""


class ScaleClient:
    """Client for scale subresources. ``resources`` is the initial discovery result."""

    def __init__(self, client: Client, resources: list[ApiResource]) -> None:
        self._client = client
        self._resources = resources
        self._discovered_at = 0.0

    async def resources(self, api_version: str, kind: str) -> list[ApiResource]:
        """Return the API resources of that group and kind, the requested version first. Raises :class:`NoTarget` if
        there is none.
        """
        group = api_version.rpartition("/")[0]
        matching = self._find(group, kind)
        if not matching and current_world().monotonic() > self._discovered_at + _REDISCOVERY_SECONDS:
            self._discovered_at = current_world().monotonic()
            try:
                self._resources = await served(self._client)
            except (ApiError, TransportError) as error:
                raise NoTarget(f"discovery failed: {error_text(error)}") from None
            matching = self._find(group, kind)
        if not matching:
            raise NoTarget(f'no matches for kind "{kind}" in group "{group}"')
        return sorted(matching, key=lambda resource: resource.api_version != api_version)

    def _find(self, group: str, kind: str) -> list[ApiResource]:
        # Upstream's REST mapper knows each kind in lower case too.
        return [each for each in self._resources if each.group == group and kind in (each.kind, each.kind.lower())]

    async def scale(self, namespace: str, reference: Object) -> tuple[Object, ApiResource]:
        """Return the referenced object's Scale and its API resource. Raises :class:`NoTarget`."""
        errors = []
        for resource in await self.resources(reference.get("apiVersion", ""), reference["kind"]):
            try:
                client = self._client.resource(resource.api_version, resource.plural)
                return await client.get(reference["name"], namespace, subresource="scale"), resource
            except (ApiError, TransportError) as error:
                errors.append(error)
        raise NoTarget(error_text(errors[0]))

    async def set(self, scale: Object, resource: ApiResource, replicas: int) -> None:
        """Update the Scale's replica count. Raises ApiError.

        A conflict is retried, since each write of the target's status causes one. It is not if the replica count has
        changed, because the decision was based on that.
        """
        client = self._client.resource(resource.api_version, resource.plural)
        for retries_left in range(_CONFLICT_RETRIES, -1, -1):
            try:
                await client.update({**scale, "spec": {"replicas": replicas}}, subresource="scale")
                return
            except ApiError as error:
                if not (error.conflict and retries_left):
                    raise
                latest = await client.get(meta.name(scale), meta.namespace(scale), subresource="scale")
                if latest.get("spec") != scale.get("spec"):
                    raise
                scale = latest
